//! The findings about the certificates and the open ports of this node.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_input::address::Address;
use remex_input::hint::Hint::RestartWithTls;
use remex_input::hint::NodeOption::SecurityTransition;
use remex_input::shell::quoted;
use remex_model::monitor::Finding;
use remex_model::{ClusterView, Context, MemberView};
use remex_tls::{EXPIRY_WARNING_DAYS, Files, NodeTls, Subject, days_until};

use super::checks::{Check, critical_if, wait_command};
use crate::peers::protocol::address::REMEDY;
use crate::requests::context::NodeContext;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::requests::monitor::security";

/// With fewer days left, an expiring certificate is critical.
const CRITICAL_DAYS: i64 = 7;

/// Time limit of an attempt to learn whether the cluster has users, and the pause after it.
const ATTEMPT: Duration = Duration::from_secs(1);

pub(super) fn findings(node: &NodeContext, own: &MemberView, view: &ClusterView) -> Vec<Finding> {
    let all_tls = node.config.security.tls.iter().chain(node.security_options.client_port.tls());
    let files = all_tls
        .flat_map(|tls| [expiring_ca(tls), expiring_node(tls, own), list_in_old_format(tls, own)]);
    let addresses = view.members.iter().map(|member| other_address(node, member));
    let exposure = [without_tls(node, own, view), without_users(node)];
    files.chain(addresses).chain(exposure).flatten().collect()
}

fn other_address(node: &NodeContext, member: &MemberView) -> Option<Finding> {
    let exemptions = node.config.security.exemptions()?.borrow();
    let (_, reason) = exemptions.in_use().find(|(link, _)| link.id == member.id.get())?;
    let name = &member.name;
    Some(Check::Certificates.finding(
        "certificate_address",
        Some(name),
        format!("The peer certificate of {name} is for another address"),
        format!(
            "{name} stays a member, but could not join again, and etcd would refuse it: {reason}. \
             To correct this, {REMEDY}. Restart {name}, and wait until it is ready:"
        ),
        wait_command(member),
    ))
}

fn list_in_old_format(tls: &NodeTls, own: &MemberView) -> Option<Finding> {
    let file = quoted_path(&tls.revocation_list_in_old_format()?);
    Some(Check::Certificates.finding(
        "revocation_list_format",
        Some(&own.name),
        format!("A revocation list of {} is in PEM or of version 1", own.name),
        "After a return to etcd 3.6 or later, the port would refuse every certificate. Issue the list \
         with a CRL number, which makes it version 2, and convert it to DER:",
        format!("openssl crl -in {file} -outform DER -out {file}"),
    ))
}

/// Returns how a certificate expires, and whether that is critical. Returns `None` if it is valid for long enough.
fn describe_expiry(time_s: i64) -> Option<(String, bool)> {
    let days = days_until(time_s);
    let text = match days {
        EXPIRY_WARNING_DAYS.. => return None,
        ..0 => "has expired".to_owned(),
        0 => "expires within a day".to_owned(),
        1 => "expires in 1 day".to_owned(),
        _ => format!("expires in {days} days"),
    };
    Some((text, days < CRITICAL_DAYS))
}

fn quoted_path(path: &Path) -> String {
    quoted(&std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).to_string_lossy())
}

/// Returns the quoted directory of the certificates, if it has the layout of `remex cert init`.
fn own_directory(tls: &NodeTls) -> Option<String> {
    let (files, directory) = (tls.files(), tls.files().cert.parent()?);
    let is_own = !tls.is_foreign() && *files == Files::of_node(directory, &tls.subject().name);
    is_own.then(|| quoted_path(&Path::new(".").join(directory)))
}

fn expiring_node(tls: &NodeTls, own: &MemberView) -> Option<Finding> {
    let (name, (expiry, is_critical)) = (&own.name, describe_expiry(tls.expiry().node_s)?);
    let (step, fix) = match own_directory(tls) {
        Some(directory) => (
            format!("Issue a new one on the machine with ca.key, and copy its files to {name}:"),
            format!("remex cert issue {directory} --node={}", quoted(name)),
        ),
        None => (
            format!("Get a new one from your CA, replace this file on {name}, and check it:"),
            format!("remex cert show {}", quoted_path(&tls.expiring_file())),
        ),
    };
    let finding = Check::Certificates.finding(
        "certificate_expires",
        Some(name),
        format!("The certificate of {name} {expiry}"),
        format!("Clients and other nodes refuse an expired certificate. {step}"),
        fix,
    );
    Some(critical_if(is_critical, finding))
}

fn expiring_ca(tls: &NodeTls) -> Option<Finding> {
    let (expiry, is_critical) = describe_expiry(tls.expiry().ca_s)?;
    let (step, fix) = match own_directory(tls) {
        Some(directory) => (
            "Replace it on the machine with ca.key. Each of the three steps prints the next one:",
            format!("remex cert rotate add-ca {directory}"),
        ),
        None => (
            "Renew the CA, replace this file on all nodes and clients, and check it:",
            format!("remex cert show {}", quoted_path(&tls.files().cacert)),
        ),
    };
    let detail = format!("All certificates of a CA become invalid when it expires. {step}");
    let title = format!("The CA {expiry}");
    let finding = Check::Certificates.finding("ca_expires", None, title, detail, fix);
    Some(critical_if(is_critical, finding))
}

fn without_tls(node: &NodeContext, own: &MemberView, view: &ClusterView) -> Option<Finding> {
    let (name, address) = (&own.name, node.security_options.open_without_tls(&node.config)?);
    let (step, fix) = if node.config.security.transition && node.config.security.tls.is_some() {
        let step = format!(
            "Once all nodes and clients use TLS, restart it without {SecurityTransition}, and wait \
         until it is ready:"
        );
        (step, wait_command(own))
    } else {
        let step = format!("Create certificates with this command. Then {RestartWithTls}:");
        (step, format!("remex cert init{}", view.members.iter().map(subject).collect::<String>()))
    };
    let detail = format!(
        "Other machines can reach {address} without TLS, so they may read and change the data. \
         {step}"
    );
    let title = format!("{name} listens beyond loopback without TLS");
    Some(Check::Exposure.finding("no_tls", Some(name), title, detail, fix))
}

/// Returns the option of `remex cert init` for a member, after a space.
fn subject(member: &MemberView) -> String {
    let host = Address::parse_peer(&member.peer_address).map(|address| address.host);
    let host = host.ok().filter(|host| Subject::is_host(host));
    let hosts = host.map(|host| format!("={host}")).unwrap_or_default();
    format!(" --node={}", quoted(&format!("{}{hosts}", member.name)))
}

fn without_users(node: &NodeContext) -> Option<Finding> {
    let address = node.security_options.open_without_client_cert()?;
    // A node without data does not know whether its cluster has users.
    node.requests.ready_replica().filter(|_| !node.requests.rules.get().is_enabled)?;
    let detail = format!(
        "Every client that reaches {address} may read and change all keys, and remove members. \
         Require credentials, and keep the token that this command prints:"
    );
    let title = "The cluster listens beyond loopback without users";
    Some(Check::Exposure.finding("no_users", None, title, detail, "remex auth enable"))
}

/// Warns once if other machines can use a node with TLS without credentials. A node without TLS has its own warning.
pub(crate) async fn warn_without_users(node: Arc<NodeContext>) {
    let options = &node.security_options;
    let (Some(address), None) =
        (options.open_without_client_cert(), options.open_without_tls(&node.config))
    else {
        return;
    };
    loop {
        node.requests.next_replica().await;
        let context = Context::of_node(Instant::now() + ATTEMPT);
        if node.requests.wait_readable(&context, None).await.is_ok() {
            break;
        }
        tokio::time::sleep(ATTEMPT).await;
    }
    if without_users(&node).is_some() {
        tracing::warn!(
            target: LOG_TARGET,
            %address,
            "other machines can use this node without credentials, so they may read and change its \
             data; run: remex auth enable"
        );
    }
}
