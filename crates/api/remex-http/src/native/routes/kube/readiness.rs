//! `GET /v1/kube/readiness`: whether workloads run, for example after an undo.

use axum::Extension;
use http::StatusCode;
use http::request::Parts;
use remex_kube::undo::{ObjectReadiness, readiness};
use remex_ops::Call;
use serde::Serialize;

use crate::native::objects::{self, ObjectIdBody};
use crate::native::query::Query;
use crate::native::response::{self, HandlerResult};

const PARAMETERS: [&str; 5] = ["kind", "name", "namespace", "etcd_prefix", "pretty"];

/// The state of the workloads in a namespace.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeReadiness))]
pub(crate) struct ReadinessBody<'a> {
    revision: u64,
    /// Whether the cluster has no Node, so that no Pod can become ready.
    lacks_nodes: bool,
    items: Vec<ObjectReadinessBody<'a>>,
}

#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = KubeObjectReadiness))]
struct ObjectReadinessBody<'a> {
    #[serde(flatten)]
    id: ObjectIdBody<'a>,
    /// A name such as `deployment/web`.
    object: String,
    ready: bool,
    /// For people, such as `1 of 2 Pods; pod/web-1: ImagePullBackOff`.
    detail: &'a str,
}

impl<'a> From<&'a ObjectReadiness> for ObjectReadinessBody<'a> {
    fn from(ObjectReadiness { id, is_ready, detail }: &'a ObjectReadiness) -> Self {
        Self { id: id.into(), object: id.to_string(), ready: *is_ready, detail }
    }
}

pub(crate) async fn get(Extension(call): Extension<Call>, parts: Parts) -> HandlerResult {
    let query = Query::parse(parts.uri.query(), &PARAMETERS)?;
    let is_pretty = query.flag("pretty")?;
    let found = Box::pin(readiness(&call, &objects::selector(&query))).await?;
    let items = found.objects.iter().map(Into::into).collect();
    let body =
        ReadinessBody { revision: found.revision.get(), lacks_nodes: found.lacks_nodes, items };
    Ok(response::json(StatusCode::OK, &body, is_pretty))
}
