//! `/docs/errors/{code}`: a page for each error code. The field `type` of an error response links to it.

use http::HeaderValue;
use http::header::{CACHE_CONTROL, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode};

use crate::native::path;
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};

/// Returns pairs of error code and page. The pages are in `crates/api/remex-http/docs/errors`.
macro_rules! pages {
    ($($code:ident)*) => {
        &[$((
            stringify!($code),
            include_str!(concat!("../../../docs/errors/", stringify!($code), ".md")),
        )),*]
    };
}

const PAGES: &[(&str, &str)] = pages![
    already_exists bad_request change_in_progress compacted conflict denied draining
    future_revision internal invalid_json invalid_key key_not_found key_too_long
    lease_not_found lock_held member_exists member_not_found method_not_allowed no_leader no_space not_found not_ready other_cluster
    overloaded patch_failed path_not_found quota_exceeded rate_limited
    refused request_too_large request_too_old revision_mismatch timeout unknown_parameter
    unauthenticated unsupported_media_type value_too_large would_lose_quorum
];

/// Returns the page of an error code, or a list of all codes. The pages are plain text, so that a browser runs no code in
/// them.
pub(crate) async fn page(parts: Parts) -> HandlerResult {
    Query::parse(parts.uri.query(), &[])?;
    let named = path::placeholder(&parts);
    let text = if named.is_empty() {
        let root = parts.uri.path().trim_end_matches('/');
        PAGES.iter().map(|(code, _)| format!("{root}/{code}\n")).collect()
    } else {
        let page = PAGES.iter().find(|(code, _)| *code == named).ok_or_else(|| {
            Error::new(ErrorCode::NotFound, format!("the error code `{named}` does not exist"))
                .hint(for_http("list the codes: GET /docs/errors"))
        })?;
        page.1.to_owned()
    };
    let mut response = response::text(response::TEXT, text);
    let headers = response.headers_mut();
    // Browsers can cache the page for an hour. Another version of the program may have other pages.
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("max-age=3600"));
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    Ok(response)
}
