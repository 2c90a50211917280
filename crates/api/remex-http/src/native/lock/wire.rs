//! Types of request and response bodies for locks.

use std::time::Duration;

use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, Failure, Value, units};
use remex_ops::lock::{Lease, LockKey, LockName, Queue, Request};
use serde::{Deserialize, Serialize};

use crate::native::lease;
use crate::native::value::ValueFields;
use crate::native::wire::KeyBody;

pub(crate) const HINT: &str = r#"the body is {"ttl":"30s","wait":"10s"}; all fields are optional"#;

/// Time to live of a new lease.
const TTL_DEFAULT: Duration = Duration::from_secs(30);

/// Maximum time for which a request can wait.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(600);

/// Request body of `POST /v1/locks/{name}`.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = LockRequest))]
#[serde(deny_unknown_fields, expecting = "a JSON object, or an empty body")]
pub(crate) struct RequestBody {
    #[cfg_attr(test, schema(examples("30s")))]
    ttl: Option<String>,
    #[cfg_attr(test, schema(examples("10s")))]
    wait: Option<String>,
    lease: Option<String>,
    value: Option<String>,
}

impl RequestBody {
    pub(crate) fn into_request(self, name: LockName) -> Result<Request, Error> {
        let lease = match (self.lease, self.ttl) {
            (None, ttl) => Lease::New(duration("ttl", ttl)?.unwrap_or(TTL_DEFAULT)),
            (Some(lease), None) => match lease::parse(&lease)? {
                0 => return Err(Failure::LeaseNotFound(0).into()),
                lease => Lease::Existing(lease),
            },
            (Some(_), Some(_)) => {
                let detail = "`ttl` is the time to live of a new lease, so it excludes `lease`";
                return Err(Error::new(ErrorCode::BadRequest, detail)
                    .hint("omit `ttl` to use the existing lease"));
            }
        };
        let wait = duration("wait", self.wait)?.unwrap_or_default();
        if wait > WAIT_MAX {
            let [wait, max] = [wait, WAIT_MAX].map(remex_input::time::format);
            let detail = format!("`wait` is {wait}; it must be at most {max}");
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("repeat the request until you have the lock"));
        }
        Ok(Request::new(name, lease, wait, Value::from(self.value.unwrap_or_default())))
    }
}

fn duration(name: &str, text: Option<String>) -> Result<Option<Duration>, Error> {
    let Some(text) = text else { return Ok(None) };
    units::duration(&text).map(Some).map_err(|reason| {
        let detail = format!("`{name}` is `{text}`; {reason}");
        Error::new(ErrorCode::BadRequest, detail).hint(for_http(HINT))
    })
}

/// Response to `POST /v1/locks/{name}`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = HeldLock))]
pub(crate) struct HeldBody<'a> {
    pub(crate) name: &'a str,
    #[serde(flatten)]
    pub(crate) key: LockKeyBody<'a>,
}

/// A key that holds a lock or waits for it.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LockKeyBody<'a> {
    key: KeyBody<'a>,
    lease: String,
    revision: u64,
    #[serde(flatten)]
    value: Option<ValueFields<'a>>,
}

impl<'a> LockKeyBody<'a> {
    pub(crate) fn new(key: &'a LockKey, value: Option<&'a Value>) -> Self {
        Self {
            key: KeyBody(&key.key),
            lease: lease::text(key.lease),
            revision: key.revision.get(),
            value: value.map(ValueFields::from),
        }
    }
}

/// Response to `GET /v1/locks/{name}`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct LockBody<'a> {
    name: &'a str,
    revision: u64,
    holder: Option<LockKeyBody<'a>>,
    waiters: Vec<LockKeyBody<'a>>,
}

impl<'a> LockBody<'a> {
    pub(crate) fn new(name: &'a LockName, queue: &'a Queue, value: Option<&'a Value>) -> Self {
        Self {
            name: name.as_str(),
            revision: queue.revision().get(),
            holder: queue.holder().map(|holder| LockKeyBody::new(holder, value)),
            waiters: queue.waiters().map(|key| LockKeyBody::new(key, None)).collect(),
        }
    }
}
