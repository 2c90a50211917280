//! The keys and moments that a request about the past names.

use remex_input::hint::for_http;
use remex_model::{Consistency, Error, ErrorCode, Get, Key, KeyRange, Moment};
use remex_ops::{Call, browse, history};

use crate::native::convert::Listing;
use crate::native::query::Query;
use crate::parse::{PlusSign, decode};

/// Returns the range of the parameter `key` or `prefix`, or of the encoded key in the path. `None` without any of them.
pub(crate) fn range(query: &Query<'_>, in_path: Option<&str>) -> Result<Option<KeyRange>, Error> {
    let in_path = in_path.map(|key| decode(key, PlusSign::Literal)).transpose()?;
    match (in_path.map(|key| key.into_owned()), query.bytes("key")?, query.bytes("prefix")?) {
        (None, None, None) => Ok(None),
        (None, None, Some(prefix)) => Ok(Some(KeyRange::prefix(prefix))),
        (Some(key), None, None) | (None, Some(key), None) => single(key).map(Some),
        _ => Err(Error::new(ErrorCode::BadRequest, "the request names several keys or prefixes")
            .hint(for_http("name one key, or use the parameter `prefix` alone"))),
    }
}

fn single(key: Vec<u8>) -> Result<KeyRange, Error> {
    if key.is_empty() {
        return Err(Error::new(ErrorCode::InvalidKey, "the key is empty")
            .hint(for_http("name a key, or use the parameter prefix= for all keys")));
    }
    Ok(KeyRange::single(&Key::new(key)))
}

/// Returns a parameter as a moment.
pub(crate) fn moment(query: &Query<'_>, name: &'static str) -> Result<Option<Moment>, Error> {
    let Some(text) = query.text(name) else { return Ok(None) };
    // An unescaped plus sign of an offset, as `date -Iseconds` prints it, arrives as a space.
    let spaced = text.rsplit_once("  ").filter(|(time, _)| time.contains(':'));
    let repaired = match spaced {
        Some((time, offset)) => Some(format!("{time} +{offset}")),
        None => text.rsplit_once(' ').map(|(time, offset)| format!("{time}+{offset}")),
    };
    let moment = Moment::parse(text)
        .or_else(|reason| repaired.and_then(|it| Moment::parse(&it).ok()).ok_or(reason));
    moment.map(Some).map_err(|reason| {
        Error::new(ErrorCode::BadRequest, format!("the parameter `{name}` is invalid: {reason}"))
            .hint(for_http("correct or omit this query parameter"))
    })
}

/// Returns the parameter `at` of a read.
pub(crate) fn at(query: &Query<'_>) -> Result<Option<Moment>, Error> {
    let at = moment(query, "at")?;
    if at.is_some() && query.text("rev").is_some() {
        return Err(Error::new(ErrorCode::BadRequest, "`at` cannot be combined with `rev`")
            .hint(for_http("omit the parameter `rev`, because `at` also accepts a revision")));
    }
    Ok(at)
}

/// Returns a read that has the revision of a moment.
pub(crate) async fn get_as_of(
    call: &Call,
    mut get: Get,
    moment: Option<Moment>,
    consistency: Consistency,
) -> Result<Get, Error> {
    if let Some(moment) = moment {
        let range = KeyRange::single(&get.key);
        // The box keeps the future of an ordinary read small.
        get.options.at = Some(Box::pin(history::resolve(call, &range, moment, consistency)).await?);
    }
    Ok(get)
}

/// Applies the parameter `at` to the first page of a listing. Later pages have the revision of their cursor.
pub(crate) async fn list_as_of(
    call: &Call,
    query: &Query<'_>,
    mut listing: Listing,
    is_browse: bool,
) -> Result<Listing, Error> {
    let Listing { list, consistency, .. } = &mut listing;
    if let Some(moment) = at(query)?.filter(|_| list.options.at.is_none()) {
        list.options.at = Some(match is_browse {
            true => browse::resolve(call, &list.range, moment, *consistency).await?,
            false => history::resolve(call, &list.range, moment, *consistency).await?,
        });
    }
    Ok(listing)
}
