//! Compares the configuration of a node with its identity and its certificate. No check changes a file.

use remex_input::hint::Hint::{JoinMember, Rejoin};
use remex_input::hint::NodeOption::{DataDir, Name};
use remex_input::lookup;
use remex_input::shell::quoted;

use crate::config::security::SecurityOptions;
use crate::disk::access::check_directories;
use crate::disk::contents::Contents;
use crate::disk::data_directory::{RESTORED, read_identity};
use crate::disk::identity::{Identity, Phase};
use crate::disk::protections::Protections;
use crate::disk::second_cluster;
use crate::membership::changes::naming::is_unnamed;
use crate::{Config, OpenError};

/// Runs the checks of a start that need no lock, so the node may be running.
pub(super) fn check_unlocked(config: &Config, options: &SecurityOptions) -> Result<(), OpenError> {
    check_before_opening(config)?;
    check_directories(config)?;
    Protections::check(&config.data_dir, &config.security, options)?;
    let identity = read_identity(&config.data_dir.join("identity"))?;
    match &identity {
        Some(identity) => check_identity(config, identity)?,
        None => check_certificate(config, &config.node_name())?,
    }
    if identity.is_none_or(|it| it.phase == Phase::Fresh) && config.join.is_empty() && !config.wait
    {
        check_ca_has_no_cluster(config)?;
    }
    Ok(())
}

/// Checks the settings, whose data the directory has, and the name of a restored node. Its user may have to repeat the
/// restore, so the directories for log and snapshots must not belong to it yet.
pub(super) fn check_before_opening(config: &Config) -> Result<(), OpenError> {
    config.check()?;
    let directory = &config.data_dir;
    Contents::of(directory)?.check(directory)?;
    let is_restored = lookup::exists(&directory.join(RESTORED))?;
    let Some(name) = config.name.as_ref().filter(|_| is_restored) else {
        return Ok(());
    };
    let other = read_identity(&directory.join("identity"))?.filter(|it| it.name != *name);
    let Some(Identity { name: own, .. }) = other else { return Ok(()) };
    // Other stores derive the address of a node from its name, so their users cannot choose another one.
    let (directory, name) = (quoted(&directory.to_string_lossy()), quoted(name));
    Err(OpenError::Identity(format!(
        "the data directory {directory} was restored for node {own}, not for {name}; move it away, \
         and repeat the restore or the import with this name, as in: \
         remex snapshot restore FILE --data-dir {directory} --name {name}"
    )))
}

/// Checks that the node of an existing data directory may start with this configuration.
pub(super) fn check_identity(config: &Config, identity: &Identity) -> Result<(), OpenError> {
    let Identity { name: own, id, phase, .. } = identity;
    if let Some(name) = config.name.as_ref()
        && name != own
        && !is_unnamed(config)
    {
        return Err(OpenError::Identity(format!(
            "the data directory {} belongs to node {own} ({id}), not to {name}; start it with \
             {Name} {own}, or choose another {DataDir}",
            config.data_dir.display(),
        )));
    }
    check_certificate(config, own)?;
    match phase {
        Phase::Removed { cluster } if !config.wait => Err(OpenError::Removed(format!(
            "this node ({own}, {id}) was removed from cluster {cluster}; {Rejoin}"
        ))),
        Phase::Member { cluster, .. } => second_cluster::check(&config.data_dir, *cluster),
        _ => Ok(()),
    }
}

/// The first node of a cluster often has no `--join`. After the loss of its data, it would create a cluster without
/// users, where every client could get a certificate that the other members trust.
pub(super) fn check_ca_has_no_cluster(config: &Config) -> Result<(), OpenError> {
    let Some(tls) = &config.security.tls else { return Ok(()) };
    let marker = tls.files().joined_marker();
    if !lookup::exists(&marker)? {
        return Ok(());
    }
    Err(OpenError::Config(format!(
        "this node has no data, but its CA belongs to an existing cluster; {JoinMember}, or \
         delete {} to create a new cluster",
        marker.display()
    )))
}

/// Checks that other nodes will accept the certificate of this node.
pub(super) fn check_certificate(config: &Config, name: &str) -> Result<(), OpenError> {
    let Some(tls) = &config.security.tls else { return Ok(()) };
    let Some(owner) = tls.node_name() else { return Ok(()) };
    let file = tls.files().cert.display();
    let invalid =
        |reason| OpenError::Config(format!("{file} has the common name {owner:?}, but {reason}"));
    remex_model::check_node_name(&owner).map_err(invalid)?;
    match owner == name {
        true => Ok(()),
        false => Err(invalid(format!(
            "this node is {name}; add {Name} {name}, and use a certificate with that name"
        ))),
    }
}
