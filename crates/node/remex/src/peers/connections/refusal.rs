//! Describes a failed attempt to connect to a peer, for the operator.

use crate::Security;
use crate::peers::cluster::{Cause, Obstacle};
use crate::peers::protocol::connect::ConnectError;
use crate::peers::protocol::refusal::{Refusal, RefusalCode};

/// Returns why the node `local` has no connection to the member `remote`. Returns `None` if no node has responded.
pub(super) fn describe(
    error: &ConnectError,
    security: &Security,
    local: &str,
    remote: &str,
) -> Option<Obstacle> {
    let (cause, detail) = match error {
        ConnectError::Silent => return None,
        ConnectError::Broken(error) if Refusal::is_authentication(error) => {
            (Cause::Authentication, format!("{local} and {remote} have different peer secrets"))
        }
        ConnectError::Broken(error) => {
            (Cause::Certificate, remex_tls::explain_peer_failure(error, local, remote)?)
        }
        ConnectError::Refused(refusal) if refusal.code == RefusalCode::Authentication => {
            let detail =
                format!("{remote} requires TLS or a peer secret that {local} does not use");
            (Cause::Authentication, detail)
        }
        ConnectError::Distrusted(refusal) if refusal.code == RefusalCode::Authentication => {
            let method = if security.tls.is_some() { "TLS" } else { "a peer secret" };
            (Cause::Authentication, format!("{local} uses {method}, but {remote} does not"))
        }
        // A new node belongs to the cluster as soon as it is invited, so a member without one has lost its disk.
        ConnectError::Refused(refusal) if refusal.code == RefusalCode::Waiting => {
            (Cause::NoData, format!("{remote} runs, but has no data of this cluster"))
        }
        ConnectError::Refused(refusal) | ConnectError::Distrusted(refusal) => {
            (Cause::Refused, format!("{local} cannot connect to {remote}: {refusal}"))
        }
    };
    Some(Obstacle::new(cause, detail))
}
