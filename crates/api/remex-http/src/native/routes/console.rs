//! `/console/`: the files of the web console, which are in `crates/api/remex-http/console/src`.
//!
//! The files contain no data, so any page may link to them. The console gets everything else from the public API.

use axum::response::Response;
use http::header::{
    CONTENT_SECURITY_POLICY, ETAG, IF_NONE_MATCH, LOCATION, REFERRER_POLICY, X_FRAME_OPTIONS,
};
use http::request::Parts;
use http::{HeaderName, HeaderValue, StatusCode};

use crate::native::path;
use crate::native::response::{self, HandlerResult};

/// Returns pairs of name and content.
macro_rules! files {
    ($($name:literal)*) => {
        &[$(($name, include_str!(concat!("../../../console/src/", $name)))),*]
    };
}

const FILES: &[(&str, &str)] = files![
    "api.js" "base.css" "bytes.js" "cluster.js" "difference.js" "dom.js" "format.js" "forms.js"
    "icon.svg" "index.html" "main.js" "marks.js" "route.js" "session.js" "syntax.js" "ui.js" "unchanged.js"
    "value.js" "views.css"
    "views/audit.js" "views/backups.js" "views/changes.js" "views/chart.js" "views/editor.js"
    "views/history.js" "views/key.js" "views/keys.js" "views/kubernetes.js" "views/leases.js"
    "views/login.js" "views/members.js" "views/overview.js" "views/picture.js"
    "views/readiness.js" "views/revert.js" "views/settings.js" "views/snapshot.js" "views/timeline.js"
    "views/sizes.js" "views/transfer.js" "views/tree.js" "views/undo.js" "views/users.js"
];

/// The console runs only its own files and contacts only its own node. Trusted Types refuse every way from text to HTML.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'; trusted-types 'none'";

const PROTECTIONS: [(HeaderName, &str); 5] = [
    (CONTENT_SECURITY_POLICY, POLICY),
    (X_FRAME_OPTIONS, "DENY"),
    // With `no-referrer`, browsers would send `Origin: null` with the writes of the console.
    (REFERRER_POLICY, "same-origin"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
];

pub(crate) async fn file(parts: Parts) -> HandlerResult {
    let name = path::placeholders(&parts).next().unwrap_or("index.html");
    let Some((_, content)) = FILES.iter().find(|(known, _)| *known == name) else {
        return response::unknown_path(&parts.method, &parts.uri);
    };
    let tag = format!("\"{:08x}\"", crc32c::crc32c(content.as_bytes()));
    let mut response = match parts.headers.get(IF_NONE_MATCH).is_some_and(|known| *known == tag) {
        true => response::empty(StatusCode::NOT_MODIFIED),
        false => response::text(media_type(name), (*content).to_owned()),
    };
    let headers = response.headers_mut();
    headers.insert(ETAG, HeaderValue::try_from(tag).expect("digits in quotes are a header value"));
    headers.extend(PROTECTIONS.map(|(name, value)| (name, HeaderValue::from_static(value))));
    Ok(response)
}

/// Adds the final slash, which the relative URLs of the console need.
pub(crate) async fn redirect() -> Response {
    let mut response = response::empty(StatusCode::PERMANENT_REDIRECT);
    response.headers_mut().insert(LOCATION, HeaderValue::from_static("console/"));
    response
}

fn media_type(name: &str) -> HeaderValue {
    HeaderValue::from_static(match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    })
}
