//! `/v1/kube/`: the objects of Kubernetes and their past.

pub(super) mod changes;
mod cursor;
pub(super) mod objects;
pub(super) mod readiness;
pub(super) mod undo;
