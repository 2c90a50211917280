//! `GET /v1/kv` with `delimiter` or `q`: folders and searches.
//!
//! Their cursor is that of a listing, followed by a dot and the encoded [`Browse`].

use http::StatusCode;
use remex_input::hint::for_http;
use remex_kube::{Object, View};
use remex_model::{Error, ErrorCode};
use remex_ops::Call;
use remex_ops::browse::{self, Browse, Decode, Excerpt};
use serde::Serialize;

use crate::native::convert::Listing;
use crate::native::cursor::{Cursor, seal, unseal};
use crate::native::query::{Query, invalid};
use crate::native::response::{self, HandlerResult};
use crate::native::wire::{KeyBody, RecordBody};

/// A page of keys.
// The OpenAPI document also uses this type for a plain listing, which has a part of these fields.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KeyPage))]
pub(super) struct BrowseBody<'a> {
    revision: u64,
    items: Vec<FoundBody<'a>>,
    /// The folders. Only a request with `delimiter` or `q` has this field.
    #[cfg_attr(test, schema(required = false))]
    prefixes: Vec<KeyBody<'a>>,
    /// Number of keys in the range. `null` with `delimiter` or `q`, because counting would read all of them.
    count: Option<u64>,
    /// The `cursor` of the next page, or `null` on the last page.
    next: Option<&'a str>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = ListedKey))]
struct FoundBody<'a> {
    #[serde(flatten)]
    record: RecordBody<'a>,
    #[serde(rename = "match", skip_serializing_if = "Option::is_none")]
    excerpt: Option<MatchBody<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    object: Option<ObjectMatchBody<'a>>,
}

/// The first place in the YAML of an object of Kubernetes that has the text of a search.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct ObjectMatchBody<'a> {
    #[serde(rename = "match")]
    excerpt: MatchBody<'a>,
}

/// The first place in a value that has the text of a search.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct MatchBody<'a> {
    line: usize,
    column: usize,
    before: &'a str,
    text: &'a str,
    after: &'a str,
}

impl<'a> From<&'a Excerpt> for MatchBody<'a> {
    fn from(Excerpt { line, column, before, text, after, .. }: &'a Excerpt) -> Self {
        Self { line: *line, column: *column, before, text, after }
    }
}

/// Returns what the query or its cursor asks for. `None` for a plain listing.
pub(super) fn parse(query: &Query<'_>) -> Result<Option<Browse>, Error> {
    let asked = of_parameters(query)?;
    let Some(cursor) = query.text("cursor") else { return Ok(asked) };
    let continued = cursor.split_once('.').map(|(_, text)| from_text(text)).transpose()?;
    if asked.is_some() && asked != continued {
        let detail = "the cursor belongs to a listing with another delimiter or search";
        return Err(Error::new(ErrorCode::BadRequest, detail)
            .hint(for_http("send the cursor alone, or with the parameters of the first page")));
    }
    Ok(continued)
}

fn of_parameters(query: &Query<'_>) -> Result<Option<Browse>, Error> {
    let (delimiter, text) = (query.bytes("delimiter")?, query.text("q"));
    let is_asked = delimiter.is_some() || text.is_some();
    let mut browse = Browse::folders(delimiter.unwrap_or_default());
    (browse.text, browse.in_values) = (text.unwrap_or_default().to_owned(), query.flag("values")?);
    if browse.in_values && text.is_none() {
        return Err(Error::new(ErrorCode::BadRequest, "the parameter `values` needs `q`").hint(
            "to search keys and values, send q=TEXT&values; a listing has values by default",
        ));
    }
    browse.depth = match query.number("depth")? {
        None => 1,
        Some(depth) => (usize::try_from(depth).ok())
            .filter(|depth| *depth > 0 && !browse.delimiter.is_empty())
            .ok_or_else(|| {
                invalid("depth", &depth.to_string(), "it must be at least 1, and needs `delimiter`")
            })?,
    };
    Ok(is_asked.then_some(browse))
}

fn to_text(browse: &Browse) -> String {
    seal(|encoder| {
        encoder.bytes(&browse.delimiter);
        encoder.u64(browse.depth as u64);
        encoder.bytes(browse.text.as_bytes());
        encoder.bool(browse.in_values);
    })
}

fn from_text(text: &str) -> Result<Browse, Error> {
    unseal(text, |decoder| {
        let mut browse = Browse::folders(decoder.bytes("delimiter")?);
        browse.depth = usize::try_from(decoder.u64("depth")?).unwrap_or(usize::MAX);
        (browse.text, browse.in_values) = (decoder.text("text")?, decoder.bool("values")?);
        Ok(browse)
    })
}

pub(super) async fn respond(
    call: &Call,
    Listing { list, consistency, .. }: Listing,
    browse: &Browse,
    shows_secrets: bool,
    is_pretty: bool,
) -> HandlerResult {
    let decode: Decode = match shows_secrets {
        true => |value| Object::decode_for_search(value, View::of_kubectl(true)),
        false => |value| Object::decode_for_search(value, View::of_kubectl(false)),
    };
    let page = browse::page_with(call, &list, browse, decode, consistency).await?;
    let next = page.after.clone().map(|after| {
        let (revision, range, order) = (page.revision, list.range.clone(), list.order);
        let cursor = Cursor { revision, count: None, range, order, after };
        format!("{}.{}", cursor.to_text(), to_text(browse))
    });
    let items = page.items.iter().map(|(item, excerpt)| FoundBody {
        record: match list.keys_only {
            true => RecordBody::without_value(&item.key, &item.record),
            false => RecordBody::new(&item.key, &item.record),
        },
        excerpt: excerpt.as_ref().map(MatchBody::from),
        object: page.decoded.get(&item.key).map(|it| ObjectMatchBody { excerpt: it.into() }),
    });
    let body = BrowseBody {
        revision: page.revision.get(),
        items: items.collect(),
        prefixes: page.folders.iter().map(KeyBody).collect(),
        count: None,
        next: next.as_deref(),
    };
    let mut response = response::json(StatusCode::OK, &body, is_pretty);
    response::add_revision(&mut response, page.revision);
    let next = next.map(|cursor| if shows_secrets { cursor + "&show_secrets" } else { cursor });
    response::add_next_link(&mut response, next.as_deref(), &list, is_pretty);
    Ok(response)
}
