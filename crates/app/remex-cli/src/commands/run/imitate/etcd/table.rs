//! The options of etcd 3.4 to 3.7, and what Remex does with each. The parsers, the help and the reference use this table.

use remex_dialects::GoFlagKind::{self, Int, Switch, Text, Uint};

use self::Support::{Added, Differs, Ignored, Refused, Same};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    /// An option of Remex that etcd does not have.
    Added,
    Same,
    Differs,
    /// Accepted with a note.
    Ignored,
    /// An error unless the value turns the option off. Ignoring it would weaken a promise.
    Refused,
}

/// Options with the same kind of value and the same meaning.
#[derive(Debug)]
pub(super) struct Row {
    /// Separated by spaces. A name with the prefix `experimental-` is the same option as without it.
    names: &'static str,
    pub(super) kind: GoFlagKind,
    pub(super) support: Support,
    /// Whole sentences. For a refused option, they are the remedy.
    pub(super) text: &'static str,
}

const fn row(support: Support, kind: GoFlagKind, names: &'static str, text: &'static str) -> Row {
    Row { names, kind, support, text }
}

#[rustfmt::skip]
const ROWS: &[Row] = &[
    row(Added, Switch, "check", "Reports what will differ from etcd and what would stop the start, and exits. Converts the data of etcd in `TMPDIR`, compares it and keeps nothing, so etcd may be running."),
    row(Added, Switch, "prepare", "Like `--check`, but keeps the converted data in the data directory, so that `--adopt` converts only later writes."),
    row(Added, Switch, "adopt", "Takes over the data of etcd in the data directory, and leaves its files untouched. Also `ETCD_ADOPT` or `REMEX_ADOPT`."),
    row(Added, Switch, "accept-account-loss", "Lets `--adopt` and `--check` continue without the users, roles, passwords, permissions and JWTs that Remex cannot keep. Also `ETCD_ACCEPT_ACCOUNT_LOSS`."),
    row(Differs, Text, "name", "Name of the member, with at most 255 bytes. The default is `default`. A restart can change it, but not to the name of another member. Without the option, a member keeps its name."),
    row(Differs, Text, "data-dir", "The default is `NAME.etcd`. A directory with data of etcd needs `--adopt`. Files of other programs stay untouched."),
    row(Differs, Text, "wal-dir", "Separate directory for the log. Inside the data directory, it has no effect."),
    row(Differs, Text, "config-file", "YAML file that replaces all other options of etcd and their variables. Unlike in etcd, an empty file is refused."),
    row(Same, Switch, "version", "Prints the version of etcd that Remex imitates."),
    row(Same, Text, "listen-client-urls", "URLs for clients: `http://`, `https://`, or a socket as `unix://` or `unixs://`. The default is `http://localhost:2379`."),
    row(Differs, Text, "listen-client-http-urls", "More URLs for clients. They also serve gRPC."),
    row(Differs, Text, "advertise-client-urls", "The list of members has only the first URL, with `localhost` in place of `0.0.0.0`. The default is the first URL for clients."),
    row(Differs, Text, "listen-peer-urls", "URLs for other members, all with `http://` or all with `https://`. The default is `http://localhost:2380`. The members of etcd cannot connect."),
    row(Differs, Text, "initial-advertise-peer-urls", "Other members use only the first URL. Unlike in etcd, a new URL takes effect at the next start. The stored URL stays if the option is missing, or unchanged since `--adopt`."),
    row(Same, Text, "listen-metrics-urls", "URLs with only `/metrics`, `/health`, `/livez` and `/readyz`, which need no user."),
    row(Differs, Text, "initial-cluster", "Members as `NAME=URL`, all with the same scheme. A majority of them creates the cluster. At a restart, the node also searches there for moved members and for a second cluster."),
    row(Differs, Text, "initial-cluster-state", "`new` or `existing`. With `existing`, a node also joins without `etcdctl member add`, unless it was removed."),
    row(Differs, Switch, "force-new-cluster", "Removes all other members at each start, so that this one serves alone with its data. Unlike in etcd, it keeps writes that are in its log but were not committed."),
    row(Differs, Text, "discovery discovery-srv discovery-token discovery-endpoints", "Ignored if the member has data, as in etcd. Refused for a new member, like `discovery-config` in the file: list the members in `--initial-cluster`."),
    row(Differs, Switch, "strict-reconfig-check", "With `false`, members can be added while others do not run. A change that would lose the quorum is always refused."),
    row(Differs, Uint, "max-learners experimental-max-learners", "Maximum number of learners. The default is 1. Only the member that receives `etcdctl member add` checks it, and a restart does not."),
    row(Differs, Uint, "heartbeat-interval election-timeout", "In milliseconds. The defaults are 100 and 750."),
    row(Differs, Int, "quota-backend-bytes", "Size of the current keys and values at which the alarm `NOSPACE` is raised. 0 means 2 GiB. Without the option, there is no quota."),
    row(Differs, Uint, "max-request-bytes", "Allows values up to 10 MiB, and requests up to 12 MiB. A new cluster stores it, and `remex settings` changes it later. In a cluster with the default limit, a higher option applies to its member."),
    row(Differs, Uint, "max-txn-ops", "Limit of a new cluster, up to the maximum of Remex. `remex settings` changes it later."),
    row(Differs, Text, "auto-compaction-mode auto-compaction-retention", "The member drops its history after this time, or beyond this number of revisions. Give all members the same values. Without them, the history is limited in age and size."),
    row(Differs, Text, "watch-progress-notify-interval experimental-watch-progress-notify-interval", "The default is `5s`, and the minimum `100ms`."),
    row(Differs, Text, "auth-token", "`simple`, or `jwt` with its options. Only `ttl` counts: clients get tokens of Remex for their passwords, and a JWT from elsewhere is refused."),
    row(Differs, Uint, "auth-token-ttl", "Seconds after which an unused token expires, or up to a quarter later. The default is 300. Tokens survive a restart."),
    row(Differs, Text, "cert-file key-file peer-cert-file peer-key-file", "Certificate and key for URLs with TLS, reloaded every second. A key of RSA needs 2048, 3072 or 4096 bits."),
    row(Same, Text, "peer-client-cert-file peer-client-key-file", "Certificate and key with which this member connects to the others. The default is `--peer-cert-file` and its key."),
    row(Differs, Text, "trusted-ca-file", "Clients need a certificate of these CAs, without a key of RSA below 2048 bits or a signature with SHA-1. The file is reloaded, and a connection ends when its certificate expires."),
    row(Differs, Text, "client-crl-file peer-crl-file", "Revocation list in DER, which each new connection checks. PEM works with a warning. Unlike in etcd, a revocation also ends open connections, and no member connects to a revoked one."),
    row(Differs, Switch, "client-cert-auth", "The common name of a client is its user. Needs `--trusted-ca-file`."),
    row(Differs, Text, "peer-trusted-ca-file", "Members need a certificate of these CAs that is valid for their address. Members that have joined without this check stay. Required with `--peer-cert-file`."),
    row(Differs, Switch, "peer-client-cert-auth", "Needs `--peer-trusted-ca-file`, which has the same effect."),
    row(Differs, Switch, "peer-skip-client-san-verification experimental-peer-skip-client-san-verification", "The certificates of members need not be valid for their addresses. Unlike in etcd, this also applies to the members to which this node connects."),
    row(Same, Text, "peer-cert-allowed-cn", "Members need a certificate with one of these common names."),
    row(Same, Text, "client-cert-allowed-hostname peer-cert-allowed-hostname", "The other end needs a certificate for one of these hosts."),
    row(Differs, Switch, "auto-tls peer-auto-tls", "Encrypts without verifying anyone. The node creates its own certificates in the folder `tls/self-signed`, and does not use those of etcd."),
    row(Same, Text, "tls-min-version tls-max-version", "`TLS1.2` or `TLS1.3`."),
    row(Differs, Text, "cipher-suites", "Suites that the ports accept with TLS 1.2. Remex has only those with ECDHE and AES-GCM or ChaCha20."),
    row(Differs, Text, "host-whitelist", "More host names that requests over loopback may use. `*` has no effect."),
    row(Differs, Text, "log-level", "`debug`, `info`, `warn` or `error`. The levels `dpanic`, `panic` and `fatal` mean `error`."),
    row(Differs, Text, "log-format", "`json` or `console`, which is the default. JSON has `level`, `ts` and `msg` as in etcd, and the fields of Remex."),

    row(Ignored, Switch, "unsafe-no-fsync", "Remex always syncs its log."),
    row(Ignored, Text, "initial-cluster-token", "Each new cluster gets a random id."),
    row(Ignored, Text, "logger log-outputs log-output log-package-levels log-rotation-config-json", "The log goes to standard error."),
    row(Ignored, Switch, "debug enable-log-rotation", "The log goes to standard error, with the level of `--log-level`."),
    row(Ignored, Text, "snapshot-count snapshot-catchup-entries experimental-snapshot-catchup-entries max-snapshots max-wals backend-bbolt-freelist-type experimental-backend-bbolt-freelist-type backend-batch-interval backend-batch-limit compaction-batch-limit experimental-compaction-batch-limit compaction-sleep-interval experimental-compaction-sleep-interval bootstrap-defrag-threshold-megabytes experimental-bootstrap-defrag-threshold-megabytes", "Remex has another storage engine."),
    row(Ignored, Switch, "experimental-initial-corrupt-check experimental-compact-hash-check-enabled", "Remex always verifies the checksums of its data."),
    row(Ignored, Text, "corrupt-check-time experimental-corrupt-check-time compact-hash-check-time experimental-compact-hash-check-time", "The members always compare hashes of their states, which they exchange every second."),
    row(Ignored, Text, "feature-gates", "Remex has none of these switches."),
    row(Ignored, Switch, "pre-vote initial-election-tick-advance experimental-enable-lease-checkpoint experimental-enable-lease-checkpoint-persist experimental-txn-mode-write-with-shared-buffer experimental-stop-grpc-service-on-defrag memory-mlock experimental-memory-mlock socket-reuse-port socket-reuse-address experimental-set-member-localaddr", "These options tune the implementation of etcd."),
    row(Ignored, Text, "grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout max-concurrent-streams raft-read-timeout raft-write-timeout downgrade-check-time experimental-downgrade-check-time warning-apply-duration experimental-warning-apply-duration warning-unary-request-duration experimental-warning-unary-request-duration experimental-wait-cluster-ready-timeout", "Remex has its own timeouts and limits for connections."),
    row(Ignored, Switch, "enable-grpc-gateway", "The gateway always runs, with the same permissions as gRPC."),
    row(Ignored, Switch, "enable-v2", "Remex has only version 3 of the API."),
    row(Ignored, Text, "v2-deprecation experimental-enable-v2v3 proxy-failure-wait proxy-refresh-interval proxy-dial-timeout proxy-write-timeout proxy-read-timeout", "These options belong to version 2 of the API."),
    row(Ignored, Text, "cors", "Web pages of other origins never get access."),
    row(Ignored, Text, "bcrypt-cost", "The cost is always 10."),
    row(Ignored, Text, "client-cert-file client-key-file", "The node never connects to its own client port."),
    row(Ignored, Text, "self-signed-cert-validity", "These certificates are valid for ten years."),
    row(Ignored, Switch, "enable-pprof enable-distributed-tracing experimental-enable-distributed-tracing", "Remex has no profiler and sends no traces."),
    row(Ignored, Text, "metrics distributed-tracing-address experimental-distributed-tracing-address distributed-tracing-service-name experimental-distributed-tracing-service-name distributed-tracing-instance-id experimental-distributed-tracing-instance-id distributed-tracing-sampling-rate experimental-distributed-tracing-sampling-rate", "`/metrics` always has all metrics, and Remex sends no traces."),
    row(Ignored, Text, "discovery-fallback discovery-proxy discovery-srv-name discovery-dial-timeout discovery-request-timeout discovery-keepalive-time discovery-keepalive-timeout discovery-cert discovery-key discovery-cacert discovery-user discovery-password", "Remex has no discovery."),
    row(Ignored, Switch, "discovery-insecure-transport discovery-insecure-skip-tls-verify", "Remex has no discovery."),

    row(Refused, Text, "proxy", "Send the requests to a member, because every member serves them."),
];

/// Returns the name of an option without the prefix `experimental-`, and its row.
pub(super) fn find(name: &str) -> Option<(&'static str, &'static Row)> {
    ROWS.iter().find_map(|row| {
        let known = row.names.split(' ').find(|known| *known == name)?;
        Some((known.strip_prefix("experimental-").unwrap_or(known), row))
    })
}

pub(super) fn help() -> String {
    let mut text = "Usage: etcd [OPTIONS], or: remex as etcd [OPTIONS]\n\n\
        Runs a node of Remex. Each option is also a variable, such as ETCD_DATA_DIR.\n\n"
        .to_owned();
    for row in ROWS {
        text.extend(row.names.split(' ').map(|name| format!("  --{name}\n")));
        text.push_str(&format!("      {}\n", row.meaning()));
    }
    text + "\n"
}

impl Row {
    fn meaning(&self) -> String {
        match self.support {
            Added | Same | Differs => self.text.to_owned(),
            Ignored => format!("Ignored. {}", self.text),
            Refused => format!("Refused. {}", self.text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_of_options_is_current() {
        let rows = ROWS.iter().map(|row| {
            let names: Vec<_> = row.names.split(' ').map(|name| format!("`--{name}`")).collect();
            let support = match row.support {
                Added => "added",
                Same => "same",
                Differs => "differs",
                Ignored | Refused => "absent",
            };
            [names.join(", "), support.to_owned(), row.meaning()]
        });
        let heading = ["option", "in Remex", "meaning"];
        remex_testkit::generated_table::check("etcd-options.md", heading, rows);
    }

    #[test]
    fn each_option_has_one_row() {
        for row in ROWS {
            for name in row.names.split(' ') {
                assert_eq!(find(name).unwrap().1.names, row.names, "{name}");
            }
        }
    }
}
