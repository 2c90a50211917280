//! `/openapi.json`: the native API in OpenAPI 3.1.

use http::Uri;
use serde_json::value::RawValue;

use crate::native::response::{self, HandlerResult};

/// `cargo golden` generates this file from the module `description`, and a test fails if it is outdated.
const DOCUMENT: &str = include_str!("../../../openapi.json");

pub(crate) async fn document(uri: Uri) -> HandlerResult {
    let document: &RawValue = serde_json::from_str(DOCUMENT).expect("the document is JSON");
    response::info(&uri, &document)
}
