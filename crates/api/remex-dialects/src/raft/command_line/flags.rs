//! The command line options of the key/value store `raft`, which Remex imitates.

use crate::command_line::go_flags::Kind::{Int, Text, Uint};
use crate::command_line::go_flags::{Program, flag};

pub(super) static PROGRAM: Program = Program {
    usage: "Usage of raft:",
    flags: &[
        flag("api-fwd-timeout", Int, "1500", "milliseconds for a request to the leader"),
        flag("api-port", Uint, "", "port of the REST API (required)"),
        flag("api-timeout", Int, "2000", "milliseconds for a request of the REST API"),
        flag("cluster-config-path", Text, "", CLUSTER_CONFIG_PATH),
        flag("config-file", Text, "", "JSON file that replaces all other flags"),
        flag("election-timeout", Int, "2000", "milliseconds without a leader until an election"),
        flag("heartbeat", Int, "500", HEARTBEAT),
        flag("heartbeat-interval", Int, "", "the same as -heartbeat"),
        flag("id", Text, "", "ID of the node (required)"),
        flag("join-mode", Text, "cluster-file", "source of the peers: cluster-file or k8s"),
        flag("log-entry-path", Text, "", "directory of the log (required)"),
        flag("log-metadata-path", Text, "", "not used (required)"),
        flag("max-conn-retry-attempts", Uint, "5", "failed connections until a warning"),
        flag("raft-state-path", Text, "", "file in the directory for all other data (required)"),
        flag("rpc-port", Uint, "", "port for the other nodes (required)"),
        flag("rpc-timeout", Int, "1000", RPC_TIMEOUT),
        flag("snapshot-path", Text, "", "directory of the snapshots (required)"),
    ],
};

const CLUSTER_CONFIG_PATH: &str = "cluster file (required), or with -join-mode=k8s the directory of \
                                   the pod's labels (default /etc/podinfo)";
const HEARTBEAT: &str = "milliseconds between heartbeats; at most a third of -election-timeout";
const RPC_TIMEOUT: &str = "milliseconds for a response of another node; longer than -heartbeat";
