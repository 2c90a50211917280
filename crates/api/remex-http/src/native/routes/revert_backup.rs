//! `/v1/revert/backup`: gives a key or a prefix the state that the client has read from a backup.

use axum::Extension;
use axum::extract::Request;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, Moment, Record, Revision, Write};
use remex_ops::revert::{self, Revert, SavedKeys};
use remex_ops::{Call, compute};
use serde::Deserialize;

use super::body;
use super::revert::{RevertRequestBody, respond};
use crate::native::history::readable::Forms;
use crate::native::history::wire::KeyField;
use crate::native::query::Query;
use crate::native::response::HandlerResult;
use crate::native::{idempotency, lease, precondition, value};

const BODY_HINT: &str =
    r#"the body is {"revert":{"prefix":"app/","to":41},"keys":[{"key":"app/a","base64":"MQ=="}]}"#;

/// A saved key is a list item with at most six fields, and the request has fewer than 32 other fields.
const KEY_ITEMS_MAX: u64 = 7;
const OTHER_ITEMS_MAX: u64 = 32;

/// A revert, and the state of its keys in a backup.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = RevertToBackup))]
#[cfg_attr(test, schema(examples(json!({
    "revert": {"prefix": "app/", "to": 41, "dry_run": true},
    "keys": [{"key": "app/a", "base64": "MQ==", "json": true}]
}))))]
#[serde(deny_unknown_fields, expecting = "a JSON object with `revert` and `keys`")]
pub(super) struct BackupRevertBody {
    /// Its `to` is the revision of the backup.
    revert: RevertRequestBody,
    /// All selected keys of the backup, from `start` on and before `end`. The revert deletes the other keys.
    keys: Vec<SavedKeyBody>,
    /// With `steps`: the first key of the backup that `keys` omits.
    end: Option<KeyField>,
}

/// A key of a backup.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = SavedKey))]
#[serde(deny_unknown_fields)]
struct SavedKeyBody {
    key: KeyField,
    /// The stored value.
    base64: String,
    /// Whether the value is stored as JSON.
    #[serde(default)]
    json: bool,
    lease: Option<String>,
    /// The last write of the key, for `to_revision` of its difference.
    #[serde(default)]
    revision: u64,
}

impl SavedKeyBody {
    fn add_to(self, saved: &mut SavedKeys) -> Result<(), Error> {
        let record = Record {
            create_revision: Revision(self.revision),
            mod_revision: Revision(self.revision),
            version: 1,
            lease: self.lease.as_deref().map_or(Ok(0), lease::parse)?,
            owner: 0,
            time_ms: 0,
            value: value::of_put(None, None, Some(&self.base64), Some(self.json))?,
        };
        saved.records.insert(self.key.into_key()?, record);
        Ok(())
    }
}

fn parse(bytes: &[u8]) -> Result<(Revert, SavedKeys), Error> {
    let invalid = |detail| Err(Error::new(ErrorCode::BadRequest, detail).hint(for_http(BODY_HINT)));
    // One write cannot check more keys.
    let items_max = KEY_ITEMS_MAX * Write::LARGE_RANGE_KEYS_MAX + OTHER_ITEMS_MAX;
    let items_max = usize::try_from(items_max).unwrap_or(usize::MAX);
    let body: BackupRevertBody = body::parse_items(bytes, items_max, BODY_HINT)?;
    let is_first_step = body.revert.start.is_none();
    let revert = body.revert.into_revert()?;
    let Moment::Revision(revision) = revert.to else {
        return invalid("`to` must be the revision of the backup");
    };
    if body.end.is_some() && !revert.in_steps {
        return invalid("`end` needs `steps`");
    }
    if body.keys.is_empty() && is_first_step {
        let detail =
            "the backup has none of the selected keys, so the revert would delete them all";
        return Err(Error::new(ErrorCode::KeyNotFound, detail)
            .hint("check the name, or use another backup"));
    }
    let end = body.end.map(KeyField::into_key).transpose()?;
    let mut saved = SavedKeys { revision: Revision(revision), end, ..SavedKeys::default() };
    for key in body.keys {
        key.add_to(&mut saved)?;
    }
    Ok((revert, saved))
}

pub(crate) async fn execute(Extension(call): Extension<Call>, request: Request) -> HandlerResult {
    let (parts, body) = request.into_parts();
    precondition::none(&parts.headers)?;
    let query = Query::parse(parts.uri.query(), &["lines", "show_secrets", "pretty"])?;
    let forms = Forms::parse(&query)?;
    let is_pretty = query.flag("pretty")?;
    let request_key = idempotency::request_key(&parts.headers)?;
    let body = body::bytes(&call, &parts, body).await?;
    let (revert, saved) = compute(move || parse(&body)).await??;
    let reverted = Box::pin(revert::revert_to_backup(&call, &revert, &saved, request_key)).await;
    respond(&revert, reverted, forms, is_pretty).await
}
