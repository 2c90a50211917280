//! [`Hint`]: advice for which a front end needs other steps, not only another name of an option.

use std::fmt;

use super::{FrontEnd, NodeOption, Reader};
use crate::listed_enum;

listed_enum! {
    /// Advice, or the part of it that differs between front ends. It displays in the words of the current [`Reader`].
    pub enum Hint {
        /// A whole hint: how a removed node joins again.
        Rejoin,
        /// A whole hint: how a node without data joins an existing cluster.
        JoinMember,
        /// A whole hint: what a join token needs besides.
        CompleteJoinToken,
        /// A whole hint: what to use instead of an address for clients.
        UsePeerAddress,
        /// A whole hint: what nodes need to accept each other.
        ShareAuthentication,
        /// A whole hint: how a new node gets accepted by a cluster with TLS.
        ProvideCertificate,
        /// A whole hint, after "Then": how a cluster begins to use its new certificates.
        RestartWithTls,
        /// After "start it with": no data.
        EmptyData,
        /// After "start it with": no data, and waiting to be added to a cluster.
        EmptyDataAndWait,
        /// After "the": the configured addresses of the other nodes.
        JoinList,
        /// After "add" or "remove": the options that turn on TLS.
        TlsOptions,
        /// After "the same" or "a new": what identifies the retries of a write.
        IdempotencyKey,
    }
}

const RAFT_DIRECTORIES: &str =
    "empty directories in --raft-state-path, --log-entry-path and --snapshot-path";

impl fmt::Display for Hint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.render())
    }
}

impl Hint {
    fn render(self) -> String {
        use FrontEnd::{Etcd, Hraftd, Raft, Raftexample, Tailfeather};
        use NodeOption::{Join, PeerListen, SecurityTransition};
        let front_end = FrontEnd::current();
        match self {
            Self::Rejoin => {
                format!("to let this node join again, start it with {}", rejoining(front_end))
            }
            Self::JoinMember => match front_end {
                Hraftd => "add -join with the -haddr of a member".into(),
                Raftexample => "add --join and let a member add the node".into(),
                Tailfeather => "leave --Bootstrap out and invite the node".into(),
                _ => format!("add {Join} with the peer address of a member"),
            },
            Self::CompleteJoinToken => match front_end {
                // These stores do not know the address of a member when they start.
                Hraftd | Raftexample | Tailfeather => {
                    "leave the token out, and use --tls DIR".into()
                }
                _ => format!("add {Join} HOST:PORT"),
            },
            Self::UsePeerAddress => match front_end {
                Etcd => "use one of its --listen-peer-urls".into(),
                Raft => "use the --rpc-port of that node".into(),
                Raftexample => "use the URL of that node in its own --cluster".into(),
                _ => format!("use the address of {PeerListen}, or write http:// in front of it"),
            },
            Self::ShareAuthentication => {
                let tls = if front_end == Etcd { "https:// URLs for members" } else { "--tls" };
                format!("all nodes need {tls} with the same CA, or the same --peer-secret-file")
            }
            Self::ProvideCertificate => {
                let options = match front_end {
                    Etcd => "--peer-cert-file and --peer-key-file",
                    _ => "--token-file with a token of `remex cluster join-token`",
                };
                format!("a node without a certificate needs {options}")
            }
            Self::RestartWithTls => match front_end {
                Etcd => "restart all nodes with https:// URLs, their own files in --cert-file, \
                         --key-file, --peer-cert-file and --peer-key-file, and ca.crt in \
                         --peer-trusted-ca-file"
                    .into(),
                _ => format!(
                    "restart each node with --tls remex-tls {SecurityTransition}, and once more \
                     without the last option"
                ),
            },
            Self::EmptyData => empty_data(front_end),
            Self::EmptyDataAndWait => waiting(front_end),
            Self::JoinList => match front_end {
                Raft => "list of nodes".into(),
                Raftexample => "--cluster list".into(),
                _ => format!("{Join} list"),
            },
            Self::TlsOptions => match front_end {
                Etcd => "https:// URLs with certificates".into(),
                _ => "--tls DIR (or --cert, --key and --cacert)".into(),
            },
            Self::IdempotencyKey => match Reader::current() {
                Reader::Http => "Idempotency-Key".into(),
                Reader::Program | Reader::Terminal | Reader::Operator(_) => {
                    "idempotency key".into()
                }
            },
        }
    }
}

fn empty_data(front_end: FrontEnd) -> String {
    match front_end {
        FrontEnd::Etcd => "an empty --data-dir (and --wal-dir)".into(),
        FrontEnd::Raft => RAFT_DIRECTORIES.into(),
        FrontEnd::Raftexample => "empty directories raftexample-ID and raftexample-ID-snap".into(),
        _ => format!("an empty {}", NodeOption::DataDir),
    }
}

/// Returns the options with which a node without data waits until a member adds it.
fn waiting(front_end: FrontEnd) -> String {
    let empty = empty_data(front_end);
    match front_end {
        FrontEnd::Etcd => format!(
            "{empty}, --initial-cluster-state existing, and itself and the members in \
             --initial-cluster"
        ),
        FrontEnd::Raft => format!("{empty}, and the members in its list of nodes"),
        FrontEnd::Tailfeather => format!("{empty}, without --Bootstrap"),
        _ => format!("{empty} and {}", NodeOption::Wait),
    }
}

/// Returns the options with which a removed node joins again.
fn rejoining(front_end: FrontEnd) -> String {
    use NodeOption::{Join, Wait};
    let empty = empty_data(front_end);
    match front_end {
        FrontEnd::Serve | FrontEnd::RaftDashExample => {
            format!("{empty} and {Join}, or start it with {Wait} and add it as a new member")
        }
        FrontEnd::Etcd => format!(
            "{empty} and --initial-cluster-state existing, after `etcdctl member add` has printed \
             its --initial-cluster"
        ),
        FrontEnd::Hraftd => "-join and the -haddr of a member".into(),
        FrontEnd::Raft => RAFT_DIRECTORIES.into(),
        FrontEnd::Raftexample => "--join and add it as a new member".into(),
        FrontEnd::Tailfeather => format!("{empty}, and invite it"),
    }
}
