//! Commands for users, quotas, the audit log and certificates.

pub(super) mod audit;
pub(super) mod auth;
pub(super) mod cert;
pub(super) mod quota;
