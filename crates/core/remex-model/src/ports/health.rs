//! [`HealthCheck`]: one condition for the readiness or the liveness of a node.

/// The result of one health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthCheck {
    /// Name of the check, as in `/readyz/{name}`.
    pub name: &'static str,
    /// Whether the check passed.
    pub ok: bool,
    /// Description of the result, for people.
    pub detail: String,
}
