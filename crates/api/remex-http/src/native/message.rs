//! The parameter `message`, with which any write can store a reason.
//!
//! It is not a header, because a node of an earlier release refuses an unknown parameter, but would drop a header silently.

use axum::extract::Request;
use http::Uri;
use remex_model::{Error, ErrorCode, Message};
use remex_ops::Call;

use super::query::Query;

pub(super) const NAME: &str = "message";

/// Moves the message from the query of a write to its [`Call`], so that no handler needs to know it.
pub(super) fn move_to_call(request: &mut Request) -> Result<(), Error> {
    let pairs = request.uri().query().unwrap_or_default().split('&');
    let is_message = |pair: &&str| pair.split('=').next() == Some(NAME);
    if request.method().is_safe() || !pairs.clone().any(|pair| is_message(&pair)) {
        return Ok(());
    }
    let (own, others): (Vec<_>, Vec<_>) = pairs.partition(is_message);
    let own = own.join("&");
    let query = Query::parse(Some(&own), &[NAME])?;
    let message = Message::parse(query.text(NAME).unwrap_or_default())?;
    let remaining = Uri::try_from(format!("{}?{}", request.uri().path(), others.join("&")));
    *request.uri_mut() =
        remaining.map_err(|error| Error::new(ErrorCode::BadRequest, error.to_string()))?;
    if let Some(call) = request.extensions_mut().remove::<Call>() {
        request.extensions_mut().insert(call.with_message(message));
    }
    Ok(())
}
