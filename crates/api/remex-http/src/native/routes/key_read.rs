//! [`KeyRead`]: the read of one key, with or without a wait before it.

use futures_util::FutureExt;
use http::header::IF_NONE_MATCH;
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use remex_model::{Consistency, Error, ErrorCode, Get, Key, Moment, Revision};
use remex_ops::json::Pointer;
use remex_ops::{Call, old_writes, within};

use crate::conventions::Problem;
use crate::native::history::request;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};
use crate::native::wire::RecordBody;
use crate::native::{convert, path, precondition};

/// A request for the value of a key.
pub(super) struct KeyRead {
    get: Get,
    at: Option<Moment>,
    consistency: Consistency,
    if_none_match: Vec<HeaderValue>,
    path: Option<Pointer>,
    is_meta: bool,
    is_pretty: bool,
}

impl KeyRead {
    pub(super) fn parse(parts: &Parts, query: &Query<'_>) -> Result<Self, Error> {
        let (is_meta, is_pretty) = (query.flag("meta")?, query.flag("pretty")?);
        let (options, consistency) = (convert::read_options(query)?, convert::consistency(query)?);
        let path = query.text("path").map(Pointer::parse).transpose()?;
        let at = request::at(query)?;
        let key = if path.is_some() || at.is_some() { path::any_key } else { path::key };
        let get = Get { key: key(parts.uri.path(), query)?, options };
        let if_none_match = parts.headers.get_all(IF_NONE_MATCH).iter().cloned().collect();
        Ok(Self { get, at, consistency, if_none_match, path, is_meta, is_pretty })
    }

    pub(super) async fn respond(&self, call: &Call) -> HandlerResult {
        let get = request::get_as_of(call, self.get.clone(), self.at, self.consistency).await?;
        let (key, options) = (&self.get.key, get.options);
        let found = match self.at {
            // The box keeps the future of an ordinary read small.
            Some(_) => Box::pin(old_writes::get(call, get, self.consistency)).await?,
            None => call.get(get, self.consistency).await?,
        };
        let Some(mut record) = found.record else {
            return Err(missing(key, options.at).store_revision(found.revision));
        };
        if let Some(path) = &self.path {
            let missing = |error| Problem::from(error).store_revision(found.revision);
            let selected = Box::pin(path.select(record.value).map(Ok));
            let selected = within(call.deadline(), selected, || call.late_read()).await?;
            record.value = selected.map_err(missing)?;
        }
        let mut response = if precondition::client_has(&self.if_none_match, record.mod_revision) {
            response::empty(StatusCode::NOT_MODIFIED)
        } else if self.is_meta {
            response::json(StatusCode::OK, &RecordBody::new(key, &record), self.is_pretty)
        } else {
            response::value(&record.value, self.is_pretty)
        };
        response::add_revision(&mut response, found.revision);
        response::add_metadata(response.headers_mut(), &record);
        Ok(response)
    }
}

fn missing(key: &Key, at: Option<Revision>) -> Problem {
    let key = String::from_utf8_lossy(key.as_bytes());
    let detail = match at {
        None => format!("the key `{key}` does not exist"),
        Some(revision) => format!("the key `{key}` did not exist at revision {revision}"),
    };
    Error::new(ErrorCode::KeyNotFound, detail).into()
}
