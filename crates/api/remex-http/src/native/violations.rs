//! The field `violations`: the stored values that a new `value-format` or `value-schema` would refuse.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use remex_model::{ClusterSettings, Error, KeyRange, SettingChange};
use remex_ops::Call;
use remex_ops::value_check::find_violations;
use serde::Serialize;

use super::query;

/// The keys whose values violate a rule.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ViolationsBody {
    items: Vec<ViolationBody>,
    /// Present if some keys are not checked yet. A dry run of the setting continues with this value as its `cursor`.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ViolationBody {
    /// The key. Bytes that are not UTF-8 are replaced.
    key: String,
    /// The rule and the place in the value, for people.
    detail: String,
}

/// Checks the keys of a change as if it were applied. Returns `None` unless it sets a rule for values.
pub(super) async fn find(
    call: &Call,
    change: &SettingChange,
    cursor: Option<&str>,
) -> Result<Option<ViolationsBody>, Error> {
    if !change.setting.is_value_rule() || change.value.is_none() {
        return Ok(None);
    }
    let mut range = KeyRange::prefix(change.prefix.clone());
    if let Some(cursor) = cursor {
        let start =
            URL_SAFE_NO_PAD.decode(cursor).ok().filter(|key| key.starts_with(&change.prefix));
        range.start = start
            .ok_or_else(|| query::invalid("cursor", cursor, "the field `next` of `violations`"))?
            .into();
    }
    let call = call.clone().with_follow_up(true);
    let mut settings = ClusterSettings::clone(&*call.settings().await?);
    settings.change(change);
    let page = find_violations(&call, settings.value_rules(), range).await?;
    let items = page.violations.into_iter().map(|violation| ViolationBody {
        key: String::from_utf8_lossy(violation.key.as_bytes()).into_owned(),
        detail: format!("the value {}", violation.reason),
    });
    let next = page.next.map(|key| URL_SAFE_NO_PAD.encode(key.as_bytes()));
    Ok(Some(ViolationsBody { items: items.collect(), next }))
}

/// Like [`find`], for a change that is stored. An error would suggest the opposite, so a failure leaves all keys to the next page.
pub(super) async fn find_after(call: &Call, change: &SettingChange) -> Option<ViolationsBody> {
    find(call, change, None).await.unwrap_or_else(|_unchecked| {
        Some(ViolationsBody {
            items: Vec::new(),
            next: Some(URL_SAFE_NO_PAD.encode(&change.prefix)),
        })
    })
}
