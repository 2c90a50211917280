//! `GET /v1/sizes`: the keys and bytes of each folder.
//!
//! Its cursor is that of a listing, followed by a dot and the depth.

use axum::Extension;
use http::StatusCode;
use http::request::Parts;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, Key};
use remex_ops::Call;
use remex_ops::browse::Sizes;
use serde::Serialize;

use crate::native::convert::{self, Listing};
use crate::native::cursor::{Cursor, seal, unseal};
use crate::native::history::request::list_as_of;
use crate::native::query::{Query, invalid};
use crate::native::response::{self, HandlerResult};
use crate::native::wire::KeyBody;

const PARAMETERS: [&str; 8] =
    ["prefix", "depth", "cursor", "rev", "at", "consistency", "min_revision", "pretty"];

/// The figures for a part of the keys. Add those of all pages.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct SizesBody<'a> {
    revision: u64,
    /// Number of keys that this page has counted, also outside of the folders.
    keys: u64,
    /// Length of these keys and their values.
    bytes: u64,
    /// The folders of these keys, in the order of their names.
    folders: Vec<FolderSizeBody<'a>>,
    /// The `cursor` of the next page, or `null` on the last page.
    next: Option<String>,
}

/// A folder, including its subfolders.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct FolderSizeBody<'a> {
    prefix: KeyBody<'a>,
    keys: u64,
    bytes: u64,
}

pub(crate) async fn read(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let query = Query::parse_binary(parts.uri.query(), &PARAMETERS, &["prefix"])?;
    let is_pretty = query.flag("pretty")?;
    let depth = depth(&query)?;
    let listing = convert::listing(&query, &call.service().limits())?;
    let Listing { list, consistency, .. } = list_as_of(&call, &query, listing, true).await?;
    let levels = usize::try_from(depth).unwrap_or(usize::MAX);
    let Sizes { revision, total, folders, after, .. } =
        Sizes::read(&call, &list, levels, consistency).await?;
    let next = after.map(|after| {
        let cursor = Cursor { revision, count: None, range: list.range, order: list.order, after };
        format!("{}.{}", cursor.to_text(), seal(|encoder| encoder.u64(depth)))
    });
    let folders = Vec::from_iter(folders.into_iter().map(|(name, size)| (Key::new(name), size)));
    let folders = folders.iter().map(|(name, size)| FolderSizeBody {
        prefix: KeyBody(name),
        keys: size.keys,
        bytes: size.bytes,
    });
    let body = SizesBody {
        revision: revision.get(),
        keys: total.keys,
        bytes: total.bytes,
        folders: folders.collect(),
        next,
    };
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, revision);
    Ok(response)
}

/// Returns the depth of the query or of its cursor.
fn depth(query: &Query<'_>) -> Result<u64, Error> {
    let asked = query.number("depth")?;
    if asked == Some(0) {
        return Err(invalid("depth", "0", "it must be at least 1"));
    }
    let Some(cursor) = query.text("cursor") else { return Ok(asked.unwrap_or(1)) };
    let (_, sealed) = cursor.split_once('.').unwrap_or_default();
    let continued = unseal(sealed, |decoder| decoder.u64("depth"))?;
    if asked.is_some_and(|asked| asked != continued) {
        return Err(Error::new(ErrorCode::BadRequest, "the cursor belongs to another depth")
            .hint(for_http("send the cursor alone, or with the parameters of the first page")));
    }
    Ok(continued)
}
