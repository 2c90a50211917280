//! The service `Lock`. Its locks are those of the native API, and those that etcd's client libraries build from keys.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use remex_model::{Error, ErrorCode, Key, Revision, Value, Write};
use remex_ops::lock::{self, Acquisition, Lease, LockKey, LockName, Request};

use crate::context::Context;
use crate::convert;
use crate::proto::{HeaderResponse, LockRequest, LockResponse, UnlockRequest};
use crate::status::{Code, Status};

/// A client without a deadline waits forever.
pub(super) const FOREVER: Duration = Duration::from_secs(30 * 365 * 24 * 3600);

/// Time to live of the lease that a request without a lease gets.
const DEFAULT_TTL: Duration = Duration::from_secs(60);

pub(crate) async fn lock(context: &Context, request: LockRequest) -> Result<LockResponse, Status> {
    let (key, revision) = acquire(context, &request.name, request.lease, Value::default()).await?;
    Ok(LockResponse { header: context.header(revision), key: key.key.bytes().clone() })
}

pub(crate) async fn unlock(
    context: &Context,
    request: UnlockRequest,
) -> Result<HeaderResponse, Status> {
    if request.key.is_empty() {
        return Err(Status::new(Code::Unknown, Status::EMPTY_KEY.message()));
    }
    let written =
        context.call.write_all(vec![Write::Delete { key: Key::new(request.key) }]).await?;
    Ok(HeaderResponse { header: context.header(written.revision) })
}

/// Waits for a lock or an election. Returns the key of the client, and the revision of the store.
pub(super) async fn acquire(
    context: &Context,
    name: &Bytes,
    lease: i64,
    value: Value,
) -> Result<(LockKey, Revision), Status> {
    let lease =
        if lease == 0 { Lease::New(DEFAULT_TTL) } else { Lease::Existing(convert::lease(lease)) };
    let bytes = name.len() + value.bytes.len();
    let name = lock_name(name)?;
    context.check_space(bytes, || vec![name.key(0)]).await?;
    let request = Request::new(name, lease, FOREVER, value);
    let server = Arc::clone(&context.api.server);
    let shutdown = async move {
        server.drained().await;
        Error::new(ErrorCode::Draining, "the node is shutting down")
    };
    let (reader, stream) = (&context.api.lock_queues, context.begin_wait()?);
    let acquired = tokio::select! {
        acquired = lock::acquire(&context.call, reader, request, shutdown, stream) => acquired,
        never = context.hold_login() => match never {},
    };
    match acquired {
        Ok(Acquisition::Granted { key, revision }) => Ok((key, revision)),
        Ok(Acquisition::Held { .. }) => Err(Status::DEADLINE_EXCEEDED),
        Ok(Acquisition::KeyLost { .. }) => {
            Err(Status::fixed(Code::Unknown, "mutex: session is expired"))
        }
        // In etcd, this service loses the code of the error.
        Err(Error { code: ErrorCode::LeaseNotFound, .. }) => {
            Err(Status::new(Code::Unknown, Status::LEASE_NOT_FOUND.message()))
        }
        Err(error) => Err(error.into()),
    }
}

pub(super) fn lock_name(name: &[u8]) -> Result<LockName, Status> {
    let invalid = Status::fixed(
        Code::InvalidArgument,
        "the name of a lock or an election must be text in UTF-8",
    );
    str::from_utf8(name).map(LockName::new).or(Err(invalid))
}
