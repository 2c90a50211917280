//! The name and the peer address of a member that restarts. Its options may differ from those of its first start.

use std::path::Path;
use std::{fs, io};

use remex::{Config, offline};
use remex_input::address::Address;
use remex_input::hint::NodeOption::{DataDir, Name};
use remex_input::private_file;
use remex_input::shell::quoted;

use super::EtcdSettings;
use crate::failure::Failure;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::server::etcd::member";

/// Has the peer address that the options had at the adoption, or [`CHANGED`].
const ADOPTED_ADDRESS: &str = "adopted-peer-option";
const CHANGED: &str = "changed";

/// Returns the stored name if the start renames the node.
pub(crate) fn replaced_name(config: &Config) -> Result<Option<String>, Failure> {
    let Some(name) = &config.name else { return Ok(None) };
    let stored = offline::node_name(&config.data_dir);
    let Some(stored) = stored.filter(|stored| stored != name) else { return Ok(None) };
    if let Some((own, membership)) = offline::last_membership(&config.data_dir)
        && membership.named(name).is_some_and(|(other, _)| other.id != own.id)
    {
        let directory = config.data_dir.display();
        return Err(Failure::usage(format!(
            "the data directory {directory} belongs to the member {stored}, and another member is \
             called {name}"
        ))
        .remedy(format!("start it with {Name} {}, or choose another {DataDir}", quoted(&stored))));
    }
    Ok(Some(stored))
}

/// Stores a new name, and completes the configuration with the stored peer address.
pub(crate) fn update(settings: &EtcdSettings, config: &mut Config) -> Result<(), Failure> {
    if let Some(before) = replaced_name(config)? {
        offline::rename(config).map_err(Failure::of_directory)?;
        tracing::info!(target: LOG_TARGET, %before, name = %config.node_name(), "renamed this member");
    }
    let mut keeps_address = settings.keeps_peer_address;
    if settings.is_adopted
        && let Some(address) = &config.peer_advertise
    {
        let file = config.data_dir.join(ADOPTED_ADDRESS);
        keeps_address |= is_as_adopted(&file, address).map_err(|error| {
            Failure::other(format!("cannot write {}: {error}", file.display()))
                .remedy("check the free space and the permissions of the directory")
        })?;
    }
    // A restored member has no address until its first start.
    if keeps_address
        && let Some((own, _)) = offline::last_membership(&config.data_dir)
        && Address::parse_peer(&own.peer_address).is_ok()
    {
        config.peer_advertise = Some(own.peer_address);
    }
    Ok(())
}

/// Returns whether the options have had this peer address at every start since the adoption. etcd has ignored it, so it may be
/// outdated. It counts again once an operator changes it.
fn is_as_adopted(file: &Path, address: &str) -> io::Result<bool> {
    match &*fs::read_to_string(file).unwrap_or_default() {
        "" => private_file::write(file, address).map(|()| true),
        CHANGED => Ok(false),
        adopted if adopted == address => Ok(true),
        _ => private_file::write(file, CHANGED).map(|()| false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peer_address_of_an_adopted_member_counts_from_its_first_change() {
        let directory = tempfile::tempdir().unwrap();
        let start = |address| is_as_adopted(&directory.path().join("file"), address).unwrap();
        assert_eq!(["a:1", "a:1", "b:1", "a:1"].map(start), [true, true, false, false]);
    }
}
