//! The lines of `remex status` about the expiry of certificates.

use std::time::Duration;

use futures_util::future::join_all;
use remex_client::{Call, CertificateExpiry, Cluster, Member};
use remex_tls::EXPIRY_WARNING_DAYS;

use crate::session::Session;
use crate::terminal::output;

/// Time limit of the request to each member.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Describes when the certificate of a node expires, or that of its CA.
pub(super) fn describe(expiry: &CertificateExpiry) -> String {
    let CertificateExpiry { expires, ca_expires, days_left } = expiry;
    let (owner, time) = if ca_expires < expires { ("CA ", ca_expires) } else { ("", expires) };
    let time = output::on_a_line(time, 40);
    match days_left {
        ..0 => format!("{owner}certificate has expired at {time}"),
        _ => format!("{owner}certificate expires in {days_left} days, at {time}"),
    }
}

/// Returns a line for each member whose certificate expires soon. Only the member knows its current certificate.
pub(super) async fn warnings(cluster: &Cluster, session: &Session<'_>) -> Vec<String> {
    let warning = async |member: &Member| {
        let node = session.elsewhere(member.client_url.parse().ok()?).ok()?;
        let call = Call::read("/v1/cluster");
        let response = tokio::time::timeout(TIMEOUT, node.client.once(&call)).await.ok()?.ok()?;
        let expiry = response.json::<Cluster>().ok()?.certificate?;
        let (name, text) = (output::on_a_line(&member.name, 80), describe(&expiry));
        let line = format!("{name}: {text}; to replace it: remex cert rotate --help");
        (expiry.days_left < EXPIRY_WARNING_DAYS).then_some(line)
    };
    let members = cluster.members.iter().filter(|_| cluster.certificate.is_some());
    join_all(members.map(warning)).await.into_iter().flatten().collect()
}
