//! Finds what would stop the start of a node, without starting it.
//!
//! The check covers the settings, folders, ports and certificates, and collects the problems, so that an operator can fix
//! them together. For `remex as etcd`, it also describes what the start would do with the data directory.
//!
//! If the node would adopt the data of etcd, the check *rehearses* the conversion of that data. Only
//! [`Rehearsal::Prepare`] keeps the result, for the *swap* in which Remex replaces etcd. Nothing else leaves a change.

use std::net::SocketAddr;
use std::path::Path;

use remex::offline::addresses::{find_own_mismatch, list_known_mismatches};
use remex::offline::last_membership;
use remex::{Config, Node, Security};
use remex_input::hint::NodeOption::{self, Listen, PeerListen};
use remex_input::lookup;
use remex_input::temporary::Temporary;
use remex_migrate::adopt::{Adoption, Progress, Rehearsal};
use rustix::fs::{Access, access};
use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

use super::etcd::{EtcdSettings, describe_old_lists, force, member, sockets};
use super::settings::{Layers, Server, with_placeholders};
use super::writable::check_writable;
use super::{bind, foreign_files, secure};
use crate::failure::Failure;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::server::check";

const NO_CLIENT_CA: &str = "clients will need no certificate; if etcd demands one, add its \
    client URLs, --client-cert-auth and --trusted-ca-file";

/// The result of a check.
#[derive(Debug, Default)]
pub struct Findings {
    /// Each of them stops the start.
    pub problems: Vec<Failure>,
    /// The node starts despite them.
    pub notes: Vec<String>,
    /// What the start would do with the data directory.
    pub data: Vec<String>,
    /// Whether the data of etcd is now prepared for the swap.
    pub is_prepared: bool,
    /// How the node would authenticate other nodes, if its files are usable.
    security: Security,
}

/// The data of etcd that the node would adopt.
#[derive(Clone, Copy, Debug)]
pub struct AdoptionCheck<'a> {
    /// Where the data is.
    pub adoption: &'a Adoption,
    /// Whether the conversion is kept.
    pub kind: Rehearsal,
    /// Runs the rehearsal, which can take minutes. The program shows its progress, and cancels it after a signal.
    pub supervise: fn(&Rehearse<'_>) -> Result<Vec<String>, Failure>,
}

/// Rehearses an adoption, and describes what the swap would do.
pub type Rehearse<'a> = dyn Fn(Progress) -> Result<Vec<String>, Failure> + Sync + 'a;

/// Checks the settings of a node, and logs the warnings that it would log. `layers` has the settings from all sources,
/// and `etcd` those of `remex as etcd`.
pub fn run(
    layers: &Layers,
    etcd: Option<EtcdSettings>,
    rehearsal: Option<AdoptionCheck<'_>>,
) -> Findings {
    layers.warnings().iter().for_each(|warning| tracing::warn!(target: LOG_TARGET, "{warning}"));
    let mut findings = Findings { problems: layers.invalid().collect(), ..Findings::default() };
    // All further checks need valid settings.
    if !findings.problems.is_empty() {
        return findings;
    }
    let mut server = match Server::from_layers(layers) {
        Ok(server) => server,
        Err(failure) => {
            findings.problems.push(failure);
            return findings;
        }
    };
    if let Some(etcd) = etcd {
        server.add_etcd(etcd);
    }
    let adoption = rehearsal.map(|it| it.adoption);
    let contents_check = foreign_files::check_server(&server, layers, adoption);
    let can_describe = contents_check.is_ok();
    find_problems(&server, adoption, contents_check, &mut findings);
    if let Some(etcd) = &server.etcd
        && can_describe
        && let Err(failure) = describe_data(rehearsal, etcd, &server.node, &mut findings)
    {
        findings.problems.push(failure);
    }
    findings
}

/// Checks the folders, the audit file, the ports and the certificates. `contents_check` is the result of the search for
/// foreign files in the folders.
fn find_problems(
    server: &Server,
    adoption: Option<&Adoption>,
    contents_check: Result<(), Failure>,
    findings: &mut Findings,
) {
    let mut node = server.node.clone();
    let folders = [&node.log_dir, &node.engine_dir, &node.snapshot_dir].into_iter().flatten();
    let mut results: Vec<_> =
        folders.chain([&node.data_dir]).map(|it| check_writable(it)).collect();
    results.push(contents_check);
    // The checks for write access and for foreign files report the same failure if they cannot examine the data
    // directory.
    results.dedup();
    let are_folders_usable = results.iter().all(Result::is_ok);
    results.extend(server.audit_file.iter().map(|file| check_audit_file(file, &node.data_dir)));
    results.extend(check_ports(server));
    if let Some(etcd) = &server.etcd {
        results.extend(sockets::check(etcd, true));
        // `remex as etcd` can rename a node, so its name need not match the stored name.
        node.name = None;
    }
    if let Some(adoption) = adoption {
        node = adoption.first_config(&node);
    }
    let node_check = match secure::inspect(server) {
        Ok(Some(security)) if are_folders_usable => check_node(server, &node, security, findings),
        // The node cannot be checked: its folders have a problem, or it gets its certificate only at the start.
        Ok(_) => Ok(()),
        Err(failure) => Err(failure),
    };
    results.push(node_check);
    findings.problems.extend(results.into_iter().filter_map(Result::err));
}

/// Completes the configuration as a start would, and passes it to [`Node::check`].
fn check_node(
    server: &Server,
    node: &Config,
    security: Security,
    findings: &mut Findings,
) -> Result<(), Failure> {
    let mut config = Config { security, ..node.clone() };
    let mut options = server.security.options.clone();
    if let Some(etcd) = &server.etcd {
        // New certificates must not be written to the data directory.
        let scratch = etcd
            .signs_certificates()
            .then(|| Temporary::create(tempfile::tempdir))
            .transpose()
            .map_err(|error| {
                Failure::other(format!("cannot create a temporary directory: {error}"))
                    .remedy("set TMPDIR to a writable directory")
            })?;
        if let Some(scratch) = &scratch {
            config.data_dir = scratch.path().to_owned();
        }
        let lockouts = etcd.configure(&mut config, &mut options)?;
        // The revocation lists would lock clients or members out. The check fails for that, although a start continues.
        if !lockouts.is_empty() {
            return Err(Failure::usage(lockouts.join("; ")));
        }
        config.data_dir.clone_from(&node.data_dir);
        findings.notes.extend(describe_old_lists(&config, &options));
        findings.security = config.security.clone();
    }
    secure::list_addresses(server, &config, &mut options);
    secure::warn_if_open(server, &config, &options);
    let config = with_placeholders(config, &server.join_urls);
    Node::check(&config, &options).map_err(Failure::from)
}

/// Records what `remex as etcd` would do with the data directory, and rehearses the adoption if there is one.
fn describe_data(
    rehearsal: Option<AdoptionCheck<'_>>,
    etcd: &EtcdSettings,
    node: &Config,
    findings: &mut Findings,
) -> Result<(), Failure> {
    let node = &Config { security: findings.security.clone(), ..node.clone() };
    // Before the swap, only the rehearsal knows the members.
    if rehearsal.is_none_or(|it| it.adoption.is_complete) {
        check_addresses(node, findings)?;
    }
    let directory = node.data_dir.display();
    let old_name = member::replaced_name(node)?;
    let stored_name = remex::offline::node_name(&node.data_dir);
    findings.data = match (rehearsal, stored_name) {
        (Some(AdoptionCheck { adoption, kind: wanted, supervise }), _) => {
            // Converted data would only take space if the node cannot start.
            let kind = if findings.problems.is_empty() { wanted } else { Rehearsal::Check };
            let listeners: Vec<_> = etcd.peers.iter().map(|url| url.address).collect();
            let mut lines =
                supervise(&|progress| Ok(adoption.rehearse(node, &listeners, kind, progress)?))?;
            // etcd may get its CA from a variable that this command lacks. All clients would still work, so the operator would not notice.
            if etcd.client_tls.as_ref().is_none_or(|tls| tls.trusted.is_none()) {
                lines.push(NO_CLIENT_CA.to_owned());
            }
            findings.is_prepared = kind == Rehearsal::Prepare && !adoption.is_complete;
            lines
        }
        (None, Some(name)) => vec![format!("{directory} has the data of the Remex node {name}")],
        (None, None) => {
            vec![format!("{directory} has no data of etcd or Remex, so the node starts empty")]
        }
    };
    if etcd.forces_new_cluster {
        findings.data.push(force::EFFECT.to_owned());
    }
    if let Some(old_name) = old_name {
        findings.data.push(format!("the start renames {old_name} to {}", node.node_name()));
    }
    Ok(())
}

/// Names the members whose certificates are for another address. That is a problem only for a node that has yet to join.
fn check_addresses(config: &Config, findings: &mut Findings) -> Result<(), Failure> {
    let mut own = config.peer_advertise.clone().unwrap_or_default();
    let mut others = config.join.clone();
    // The stored addresses of a member take precedence over its options.
    let stored = last_membership(&config.data_dir);
    if let Some((member, membership)) = &stored {
        own.clone_from(&member.peer_address);
        others = membership.members().map(|(it, _)| it.peer_address.clone()).collect();
    }
    others.retain(|address| *address != own);
    let mismatch = find_own_mismatch(config, &own, &others).map_err(|error| {
        Failure::other(format!("cannot check the peer certificate: {error}"))
            .remedy("raise the limit of open files, and try again")
    })?;
    let must_join = stored.is_none() && !others.is_empty();
    if must_join {
        findings.problems.extend(mismatch.map(Failure::usage));
    } else {
        findings.notes.extend(mismatch);
    }
    findings.notes.extend(list_known_mismatches(config)?);
    Ok(())
}

/// Checks that the node could write or create the audit file, without creating it.
fn check_audit_file(file: &Path, data_dir: &Path) -> Result<(), Failure> {
    let parent = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    let folder = parent.unwrap_or(Path::new("."));
    let absolute = |path| std::path::absolute(path).unwrap_or_default();
    let cause = match access(file, Access::WRITE_OK) {
        _ if lookup::is_dir(file)? => "it is a directory".to_owned(),
        Ok(()) => return Ok(()),
        // The node creates its data directory before it opens the file.
        Err(Errno::NOENT)
            if lookup::is_dir(folder)? || absolute(data_dir).starts_with(absolute(folder)) =>
        {
            return check_writable(folder);
        }
        Err(error) => error.to_string(),
    };
    Err(Failure::usage(format!("cannot open the audit file {}: {cause}", file.display()))
        .remedy("create its directory, or change --audit-file"))
}

/// Binds each address without listening on it. The ports of a running node are in use until its restart.
fn check_ports(server: &Server) -> Vec<Result<(), Failure>> {
    // Each item has an address, who connects to it, and the option that changes it. The main ports of `remex as etcd`
    // are left to `sockets::check`.
    let mut ports = Vec::new();
    if server.etcd.is_none() {
        ports.push((server.listen, "clients".to_owned(), Listen.to_string()));
    }
    if server.etcd.is_none() && !server.node.single_port {
        ports.push((server.node.peer_listen, "other nodes".to_owned(), PeerListen.to_string()));
    }
    for (dialect, address) in &server.dialects {
        let option = NodeOption::render_dialect(dialect.protocol().name, "=ADDR");
        ports.push((*address, format!("clients of {dialect}"), option));
    }
    let is_running = is_running(&server.node.data_dir);
    let check = |(address, clients, option): (SocketAddr, String, String)| {
        bind::check(address, &clients, &option, is_running)
    };
    ports.into_iter().map(check).collect()
}

/// Returns whether the process in the file `lock` exists. Taking the lock could prevent a start at the same time.
fn is_running(data_dir: &Path) -> bool {
    let text = remex_input::text::read_first_line(&data_dir.join("lock")).unwrap_or_default();
    let number = text.strip_prefix("process ").and_then(|number| number.parse::<i32>().ok());
    let process = number.filter(|number| *number > 0).and_then(Pid::from_raw);
    // A process of another user answers with a permission error, so only "no such process" means that it has ended.
    process.is_some_and(|process| test_kill_process(process) != Err(Errno::SRCH))
}
