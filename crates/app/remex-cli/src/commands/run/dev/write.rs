//! Writes the files of a cluster. The user can start the nodes by hand, or move them to other machines.

use std::path::Path;
use std::{fs, io};

use remex_input::lookup;

use super::directory::{self, Directory};
use super::launch::{Cluster, client_port_dialects};
use super::layout::{Member, local};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

/// Files that `remex dev --write` may create in the folder of a node.
const NODE_CONTENTS: [&str; 2] = ["data", "remex.toml"];

/// Directories of a node that `remex as raft` starts, with the command line of the imitated store `raft`.
const RAFT_CONTENTS: [&str; 4] = ["cluster", "data", "snapshot", "state"];

/// Writes the settings files, the cluster file and the data directories for `remex dev --write`. Existing files with
/// the same text are kept.
///
/// # Errors
/// Returns an error if the directory contains files that `remex dev` did not write. Then nothing is written.
pub(super) fn write(cluster: &Cluster) -> Result<(), Failure> {
    let Cluster { layout, directory, log_level, .. } = cluster;
    let log_level = log_level.as_deref().unwrap_or("info");
    let settings = |member: &Member| {
        let text = settings_text(member, directory, log_level);
        (directory.settings_file(&member.name), text)
    };
    let mut files: Vec<(String, String)> = layout.members.iter().map(settings).collect();
    files.push((directory.cluster_file(), directory::cluster_text(layout)));
    check(cluster, &files, &NODE_CONTENTS)?;
    for member in &layout.members {
        directory::create(&directory.data_dir(&member.name))?;
    }
    write_missing(files)
}

/// Writes the files of a cluster whose nodes `remex as raft` starts, with the command line of the imitated store
/// `raft`.
pub(super) fn write_as_raft(cluster: &Cluster) -> Result<(), Failure> {
    let Cluster { layout, directory, .. } = cluster;
    let text = directory::cluster_text(layout);
    let copies = layout.members.iter().map(|member| directory.raft_cluster_file(&member.name));
    let files = copies.chain([directory.cluster_file()]).map(|file| (file, text.clone()));
    let files: Vec<(String, String)> = files.collect();
    check(cluster, &files, &RAFT_CONTENTS)?;
    for member in &layout.members {
        let data = directory.data_dir(&member.name);
        if lookup::exists(&Path::new(&data).join("identity"))? {
            let message = format!("{data} has the data of a node of remex serve");
            let path = shell::quoted(&directory.path);
            return Err(Failure::new(Exit::Protected, message).remedy(format!(
                "continue with remex dev --keep {path}, or use another directory"
            )));
        }
        for folder in RAFT_CONTENTS {
            directory::create(&format!("{}/{folder}", directory.folder(&member.name)))?;
        }
    }
    write_missing(files)
}

fn write_missing(files: Vec<(String, String)>) -> Result<(), Failure> {
    for (file, text) in files {
        if !lookup::exists(Path::new(&file))? {
            fs::write(&file, text).map_err(|error| directory::failed("write", &file, error))?;
        }
    }
    Ok(())
}

/// Checks that the directory contains nothing but data of the nodes, and `files` that already have the right text.
fn check(
    cluster: &Cluster,
    files: &[(String, String)],
    node_contents: &[&str],
) -> Result<(), Failure> {
    let Cluster { layout, directory, .. } = cluster;
    for name in directory::contents(&directory.path)? {
        let is_node = layout.members.iter().any(|member| member.name == name);
        if !is_node && directory.cluster_file() != directory.folder(&name) {
            return Err(directory::foreign(&directory.path, &name));
        }
    }
    for member in &layout.members {
        let folder = directory.folder(&member.name);
        let contents = directory::contents(&folder)?;
        if let Some(name) = contents.iter().find(|name| !node_contents.contains(&name.as_str())) {
            return Err(directory::foreign(&folder, name));
        }
    }
    for (file, text) in files {
        match fs::read_to_string(file) {
            Ok(found) if found == *text => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Ok(_) => {
                let message = format!(
                    "{file} exists, and its content does not match the options of this command"
                );
                return Err(Failure::new(Exit::Protected, message).remedy(format!(
                    "repeat the command with the options that created {file}, delete \
                         {file}, or use another directory"
                )));
            }
            Err(error) => return Err(directory::failed("read", file, error)),
        }
    }
    Ok(())
}

/// Returns the settings file of a node.
fn settings_text(member: &Member, directory: &Directory, log_level: &str) -> String {
    let name = &member.name;
    let own_ports = member.dialects.iter();
    let own_ports = own_ports.map(|(dialect, port)| format!("{dialect}={}", local(*port)));
    let dialects = client_port_dialects().map(|dialect| dialect.to_string()).chain(own_ports);
    let dialects: Vec<String> = dialects.map(|dialect| toml(&dialect)).collect();
    format!(
        "\
# Settings of the node {name}, written by remex dev --write. To start the node:
#
#   remex serve --config {file}
#
# Every option of remex serve can be set here (remex serve --help lists them). An option on the command
# line or a REMEX_* variable overrides this file.
#
# To run the node on another machine, copy this file and the cluster file there, and change data-dir and
# cluster-file below. In the cluster file, replace 127.0.0.1 by addresses that the other machines can
# reach. The cluster file must be the same on every machine. Without TLS (remex cert --help), only
# trusted machines should reach the ports.

# The name of this node in the cluster file.
name = {name_text}

# The directory for all data of this node. No other node may use it.
data-dir = {data_dir}

# The addresses of all nodes. This node listens on its own addresses: api_url is for clients, and rpc_url
# is for the other nodes.
cluster-file = {cluster_file}

# APIs of other stores: tailfeather on the client port, others on their own address, for example
# \"raftexample=127.0.0.1:12380\". Remove tailfeather before other machines can reach this node: it accepts
# writes by GET, so any web page in the browser of a user could write.
dialect = [{dialects}]

# The level of the log on standard error: error, warn, info, debug or trace.
log-level = {log_level}
",
        file = shell::quoted(&directory.settings_file(name)),
        name_text = toml(name),
        dialects = dialects.join(", "),
        data_dir = toml(&directory.data_dir(name)),
        cluster_file = toml(&directory.cluster_file()),
        log_level = toml(log_level),
    )
}

/// Formats a string for TOML. Every JSON string is valid in TOML.
fn toml(text: &str) -> String {
    serde_json::to_string(text).expect("a text becomes JSON")
}
