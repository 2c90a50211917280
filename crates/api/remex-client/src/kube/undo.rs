//! The requests that give objects of Kubernetes their earlier state.

use http::Method;
use serde_json::Value;

use super::KubeObjects;
use crate::Call;

impl Call {
    /// Creates `POST /v1/kube/undo`. With `if_revision`, the client can repeat it, which completes an interrupted undo.
    #[doc(hidden)]
    pub fn kube_undo(body: &Value) -> Self {
        let call = Self::with_kube_body("/v1/kube/undo", body);
        let only_reads = body["dry_run"] == true || body["check"] == true;
        match (only_reads, body["if_revision"].is_null()) {
            (true, _) => call.without_effect(),
            (false, false) => call.idempotent(),
            (false, true) => call,
        }
    }

    /// Creates `POST /v1/kube/manifests`, which has the body of an undo.
    #[doc(hidden)]
    pub fn kube_manifests(body: &Value) -> Self {
        Self::with_kube_body("/v1/kube/manifests", body).without_effect()
    }

    /// Creates `GET /v1/kube/readiness`.
    #[doc(hidden)]
    pub fn kube_readiness(objects: &KubeObjects) -> Self {
        let parameters = objects.parameters().into_iter();
        parameters
            .fold(Self::read("/v1/kube/readiness"), |call, (name, value)| call.query(name, &value))
    }

    fn with_kube_body(path: &'static str, body: &Value) -> Self {
        let call = Self::write(Method::POST, path).header("content-type", "application/json");
        // A backup contains Secrets, which `--verbose` must not print.
        if body["backup"].is_null() {
            call.body(body.to_string())
        } else {
            call.secret_body(body.to_string())
        }
    }
}
