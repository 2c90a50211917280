//! Stops a move from etcd that would lose users, roles, passwords or permissions.

use crate::Failure;

/// A message names this many losses.
const NAMED_MAX: usize = 20;

/// Fails if there are losses that the operator has not accepted.
pub fn check(losses: &[String], is_accepted: bool) -> Result<(), Failure> {
    if losses.is_empty() || is_accepted {
        return Ok(());
    }
    let (named, others) = losses.split_at(losses.len().min(NAMED_MAX));
    let mut message = format!("clients of etcd would lose their access: {}", named.join("; "));
    if !others.is_empty() {
        message += &format!("; and {} more", others.len());
    }
    Err(Failure::Refused(message)
        .remedy("change these accounts in etcd, or add --accept-account-loss to continue without these parts"))
}
