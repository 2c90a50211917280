//! The files of a cluster that `remex dev` runs:
//!
//! ```text
//! cluster.json        names and addresses of all nodes, for `remex serve --cluster-file`
//! tls/                CA and certificates, with `--tls`
//! n1/remex.toml       settings of n1, if `--write` created the directory
//! n1/data/            data of n1
//! n2/…
//! ```
//!
//! `remex dev --write --as raft` creates the directories of the imitated store `raft` instead, with a copy of
//! `cluster.json` in `n1/cluster/config.json`.

use std::path::{Path, PathBuf};
use std::{fs, io};

use remex::offline::{Contents, list_dev_nodes};
use remex_daemon::settings::cluster_file::{Line, parse};
use remex_input::lookup::{self, Need};
use remex_tls::{Authority, Files};

use super::layout::{Layout, Member, local};
use super::ports::{Ports, Purpose};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

/// The names of the nodes in a cluster file, and the ports for clients and peers.
type RecordedNodes = (Vec<String>, [Ports; 2]);

/// The paths of a cluster's files.
#[derive(Debug)]
pub(super) struct Directory {
    /// Absolute path of the directory, so that printed commands work in every working directory. The path is valid
    /// UTF-8.
    pub(super) path: String,
}

impl Directory {
    /// Makes the path of the cluster's directory absolute, but does not create the directory.
    pub(super) fn new(path: &Path) -> Result<Self, Failure> {
        let absolute = std::path::absolute(path)
            .map_err(|error| Failure::usage(format!("'{}': {error}", path.display())))?;
        match absolute.into_os_string().into_string() {
            Ok(path) if !path.contains(char::is_control) => Ok(Self { path }),
            Ok(path) => Err(format!("the directory name {path:?} contains a control character")),
            Err(path) => Err(format!("the directory name {} is not UTF-8", path.display())),
        }
        .map_err(|message| Failure::usage(message).remedy("use another directory"))
    }

    pub(super) fn cluster_file(&self) -> String {
        format!("{}/cluster.json", self.path)
    }

    /// Returns the directory of the certificates, if the cluster has TLS.
    pub(super) fn tls(&self) -> Option<String> {
        Some(self.folder("tls")).filter(|folder| Authority::exists(Path::new(folder)))
    }

    /// Creates the CA of the cluster, unless it exists. The nodes create their own certificates.
    pub(super) fn create_ca(&self) -> Result<(), Failure> {
        if self.tls().is_none() {
            Authority::create(Path::new(&self.folder("tls")))?;
        }
        Ok(())
    }

    pub(super) fn cacert(&self) -> Option<PathBuf> {
        self.tls().map(|folder| Files::of_ca(Path::new(&folder)).cert)
    }

    /// Returns the URL of a port for clients.
    pub(super) fn url(&self, port: u16) -> String {
        format!("{}://{}", if self.tls().is_some() { "https" } else { "http" }, local(port))
    }

    pub(super) fn folder(&self, name: &str) -> String {
        format!("{}/{name}", self.path)
    }

    pub(super) fn data_dir(&self, name: &str) -> String {
        format!("{}/{name}/data", self.path)
    }

    pub(super) fn settings_file(&self, name: &str) -> String {
        format!("{}/{name}/remex.toml", self.path)
    }

    /// Returns the path of a node's own copy of the cluster file. Only nodes with the command line of the imitated
    /// store `raft` have such a copy.
    pub(super) fn raft_cluster_file(&self, name: &str) -> String {
        format!("{}/{name}/cluster/config.json", self.path)
    }

    /// Reads the names and ports of the nodes from the cluster file, if the file exists.
    pub(super) fn recorded(&self) -> Result<Option<RecordedNodes>, Failure> {
        let file = self.cluster_file();
        lookup::check_access(Path::new(&file), Need::Read)
            .map_err(|error| error.within(Path::new(&self.path)))?;
        match fs::read_to_string(&file) {
            Ok(text) => read(&text, &file).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed("read", &file, error)),
        }
    }

    /// Returns an error if the directory has data that these nodes would not serve, or cannot be examined.
    pub(super) fn check_data(&self, layout: &Layout) -> Result<(), Failure> {
        let path = Path::new(&self.path);
        let has = |name| lookup::exists(&path.join(name)).map_err(|error| error.within(path));
        // A directory that already has a cluster may also have unrelated folders.
        if has("identity")? || has("member")? || !has("cluster.json")? {
            self.check_no_other_data(layout)?;
        }
        for member in &layout.members {
            let data_dir = PathBuf::from(self.data_dir(&member.name));
            Contents::of(&data_dir).map_err(|error| error.within(path))?.check(&data_dir)?;
        }
        Ok(())
    }

    fn check_no_other_data(&self, layout: &Layout) -> Result<(), Failure> {
        let path = Path::new(&self.path);
        let refuse = |found: &str| {
            let message =
                format!("the directory {} contains {found}; nothing was changed", self.path);
            Failure::new(Exit::Protected, message)
        };
        let refuse_node = |data_dir: &Path| {
            let data_dir = shell::quoted(&data_dir.to_string_lossy());
            refuse("the data of a single node, such as a restored one")
                .remedy(format!("to start that node, run: remex serve --data-dir {data_dir}"))
        };
        match Contents::of(path)? {
            Contents::Node => return Err(refuse_node(path)),
            Contents::ParentOf(data_dir) => return Err(refuse_node(&data_dir)),
            Contents::DevCluster => {}
            other => other.check(path)?,
        }
        for name in list_dev_nodes(path)? {
            if layout.members.iter().all(|member| member.name != name) {
                return Err(refuse(&format!("the data of the node {name}, which would not start"))
                    .remedy(
                        "put cluster.json back, or repeat the earlier --nodes and --name-prefix",
                    ));
            }
        }
        Ok(())
    }

    /// Creates the directory and the cluster file, if they do not exist.
    pub(super) fn record(&self, layout: &Layout) -> Result<(), Failure> {
        for member in &layout.members {
            let folder = self.folder(&member.name);
            let contents = contents(&folder)?;
            if !contents.is_empty() && !contents.iter().any(|name| name == "data") {
                return Err(foreign(&folder, &contents[0]));
            }
        }
        create(&self.path)?;
        let file = self.cluster_file();
        if lookup::exists(Path::new(&file))? {
            return Ok(());
        }
        fs::write(&file, cluster_text(layout)).map_err(|error| failed("write", &file, error))
    }
}

/// Returns the text of the cluster file, with one line per node.
pub(super) fn cluster_text(layout: &Layout) -> String {
    let line = |member: &Member| {
        let line = Line {
            node_id: member.name.clone(),
            rpc_url: member.peer_address(),
            api_url: local(member.client_port),
        };
        let json = serde_json::to_string(&line).expect("texts become JSON");
        format!("    {json}")
    };
    let lines: Vec<String> = layout.members.iter().map(line).collect();
    format!("[\n{}\n]\n", lines.join(",\n"))
}

/// Parses the cluster file.
fn read(text: &str, file: &str) -> Result<RecordedNodes, Failure> {
    let invalid = |why: String| {
        Failure::usage(format!("{file}: {why}"))
            .remedy("correct the file, or use another directory")
    };
    let nodes = parse(text).map_err(invalid)?;
    if nodes.is_empty() {
        return Err(invalid("the file lists no nodes".to_owned()));
    }
    let ports = |purpose, address: fn(&Line) -> &str| {
        let list: Result<_, _> = nodes.iter().map(|node| local_port(address(node))).collect();
        let list = list.map_err(invalid)?;
        Ok::<_, Failure>(Ports { purpose, list, step: 1, origin: file.to_owned() })
    };
    let ports = [
        ports(Purpose::Clients, |node| &node.api_url)?,
        ports(Purpose::Peers, |node| &node.rpc_url)?,
    ];
    Ok((nodes.into_iter().map(|node| node.node_id).collect(), ports))
}

/// Returns the port of a loopback address.
fn local_port(address: &str) -> Result<u16, String> {
    let port = ["127.0.0.1:", "localhost:"].iter().find_map(|host| address.strip_prefix(host));
    port.and_then(|port| port.parse().ok()).ok_or_else(|| {
        format!(
            "{address} is not a loopback address, but remex dev runs all nodes on this machine; start \
             each node with remex serve --config"
        )
    })
}

/// Returns the sorted names of the files in a directory, or nothing if the directory does not exist.
pub(super) fn contents(path: &str) -> Result<Vec<String>, Failure> {
    let names = lookup::list(Path::new(path))?;
    Ok(names.iter().map(|name| name.to_string_lossy().into_owned()).collect())
}

/// Creates a directory and its parents.
pub(super) fn create(path: &str) -> Result<(), Failure> {
    fs::create_dir_all(path).map_err(|error| failed("create", path, error))
}

/// Returns the error for a file that `remex dev` did not create.
pub(super) fn foreign(folder: &str, name: &str) -> Failure {
    let message = format!("{folder} contains {name}, which remex dev did not create");
    Failure::new(Exit::Protected, message).remedy("use a new or empty directory")
}

/// Returns the error for a failed access to the disk.
pub(super) fn failed(action: &str, path: &str, error: io::Error) -> Failure {
    Failure::new(Exit::Failure, format!("cannot {action} {path}: {error}"))
        .remedy("check the path, its owner and its permissions")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::run::dev::layout::ports;

    #[test]
    fn read_returns_what_cluster_text_wrote() {
        let [client, peer] = ["7777", "6666"].map(|range| Some(range.parse().unwrap()));
        let ports = ports(3, 1, client, peer).unwrap();
        let names = ["node-1", "node-2", "node-3"].map(str::to_owned).to_vec();
        let layout = Layout::new(names.clone(), ports.into()).unwrap();
        let text = cluster_text(&layout);
        assert_eq!(
            text.lines().nth(1).unwrap().trim(),
            r#"{"node_id":"node-1","rpc_url":"127.0.0.1:6666","api_url":"127.0.0.1:7777"},"#
        );
        let (read_names, ports) = read(&text, "f").unwrap();
        assert_eq!(read_names, names);
        assert_eq!(Layout::new(names, ports.into()).unwrap().members, layout.members);
    }

    #[test]
    fn read_names_file_and_invalid_node() {
        let node = |id: &str, rpc: &str, api: &str| {
            format!(r#"{{"node_id":"{id}","rpc_url":"{rpc}","api_url":"{api}"}}"#)
        };
        let first = node("a", "localhost:1", "localhost:2");
        for (nodes, want) in [
            (String::new(), "no nodes"),
            (node("a b", "localhost:1", "localhost:2"), "'a b' is invalid"),
            (node("a", "localhost:1", "10.0.0.1:2"), "10.0.0.1:2 is not a loopback address"),
            (
                format!("{first},{}", node("b", "localhost:1", "localhost:4")),
                "have the same address",
            ),
            (format!("{first},7"), "line 1"),
        ] {
            let failure = read(&format!("[{nodes}]"), "dir/cluster.json").unwrap_err();
            assert!(failure.message.starts_with("dir/cluster.json: "), "{}", failure.message);
            assert!(failure.message.contains(want), "{}", failure.message);
        }
    }
}
