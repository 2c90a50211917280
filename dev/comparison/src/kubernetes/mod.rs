//! The parts that run the real API server of Kubernetes on each store. They have no controllers and no kubelets.

mod api_server;
pub(crate) mod idle;
mod metrics;
pub(crate) mod objects;
