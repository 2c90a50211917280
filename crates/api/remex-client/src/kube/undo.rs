//! The request that gives objects of Kubernetes their earlier state.

use http::Method;
use serde_json::Value;

use crate::Call;

impl Call {
    /// Creates `POST /v1/kube/undo`. With `if_revision`, the client can repeat it, which completes an interrupted undo.
    #[doc(hidden)]
    pub fn kube_undo(body: &Value) -> Self {
        let call =
            Self::write(Method::POST, "/v1/kube/undo").header("content-type", "application/json");
        let call = match body["backup"].is_null() {
            true => call.body(body.to_string()),
            false => call.secret_body(body.to_string()),
        };
        match (body["dry_run"] == true, body["if_revision"].is_null()) {
            (true, _) => call.without_effect(),
            (false, false) => call.idempotent(),
            (false, true) => call,
        }
    }
}
