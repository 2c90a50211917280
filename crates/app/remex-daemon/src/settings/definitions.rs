//! The definition of each setting of a node, in the order of the help. [The module](super) explains how to add one.

use std::net::SocketAddr;
use std::path::PathBuf;

use remex::{Config, Protection};
use remex_dialects::Dialect;
use remex_model::{Limits, SettingId};

use super::log::{LogFilter, LogFormat};
use super::parsers::{Count, Invalid, List, RelatedTime, Size, Switch, Text, Time};
use super::setting::{Group, Setting};
use super::texts::{self, Dialects, Nodes};

const DIRECTORY: Text<PathBuf> = Text("DIR", texts::path);
const FILE: Text<PathBuf> = Text("FILE", texts::path);

/// Returns the defaults of a node.
fn node() -> Config {
    Config::new("")
}

/// Defines a constant for each setting, and the list of all of them.
macro_rules! settings {
    ($($constant:ident: $parser:ty = $setting:expr;)+) => {
        $(pub(super) const $constant: Setting<$parser> = $setting;)+

        /// All settings of `remex serve`.
        pub const ALL: &[&Setting] = &[$(&$constant),+];
    };
}

settings! {
    NAME: Text<String> = Setting::new(
        Group::Node, "name", Text("NAME", texts::name),
        "Name of this node in the cluster",
    )
    .otherwise("the host name");

    DATA_DIR: Text<PathBuf> = Setting::new(
        Group::Node, "data-dir", DIRECTORY,
        "Directory for all data of this node",
    )
    .default("./remex-data")
    .details("At the first start, it must not contain files of other programs");

    LOG_DIR: Text<PathBuf> = Setting::new(
        Group::Node, "log-dir", DIRECTORY,
        "Separate directory for the Raft log, for example on a faster disk; later starts can omit \
         this option",
    )
    .details("Without it, this directory is in `--data-dir`");

    ENGINE_DIR: Text<PathBuf> = Setting::new(
        Group::Node, "engine-dir", DIRECTORY,
        "Separate directory for keys and their history; later starts can omit this option",
    )
    .details("Without it, this directory is in `--data-dir`");

    SNAPSHOT_DIR: Text<PathBuf> = Setting::new(
        Group::Node, "snapshot-dir", DIRECTORY,
        "Separate directory for snapshots that are being written or received; later starts can \
         omit this option",
    )
    .details("Without it, this directory is in `--data-dir`");

    LISTEN: Text<SocketAddr, Invalid> = Setting::new(
        Group::Node, "listen", Text("ADDR", texts::client_listen),
        "Address on which this node accepts requests of clients",
    )
    .default("127.0.0.1:7480");

    ADVERTISE: Text<String> = Setting::new(
        Group::Node, "advertise", Text("URL", texts::url),
        "URL under which clients reach this node",
    )
    .otherwise("made from --listen")
    .details("Other nodes give it to clients");

    PEER_LISTEN: Text<SocketAddr, Invalid> = Setting::new(
        Group::Node, "peer-listen", Text("ADDR", texts::peer_listen),
        "Address on which this node accepts connections of the other nodes",
    )
    .default("127.0.0.1:7481");

    PEER_ADVERTISE: Text<String> = Setting::new(
        Group::Node, "peer-advertise", Text("ADDR", texts::peer_advertise),
        "Address under which the other nodes reach this node",
    )
    .otherwise("--peer-listen")
    .details("Required with `--join` if `--peer-listen` is `0.0.0.0`");

    SINGLE_PORT: Switch = Setting::new(
        Group::Node, "single-port", Switch,
        "Accept connections of the other nodes on the port of --listen, instead of --peer-listen",
    );

    DIALECT: List<Dialects, Invalid> = Setting::new(
        Group::Node, "dialect", List("NAME[=ADDR]", texts::dialects),
        "Also serve the API of another store: raft-example=ADDR, hraftd=ADDR, raftexample=ADDR, \
         or tailfeather without an address; can be repeated",
    )
    .details("See [APIs of other stores](dialects/README.md)");

    ALLOW_HOST: List<Vec<String>> = Setting::new(
        Group::Node, "allow-host", List("HOSTS", texts::hosts),
        "Additional host names under which clients reach this node, for example through a proxy \
         on the same machine",
    )
    .per_node(false)
    .details("See [requests from web pages](dialects/README.md#requests-from-web-pages)");

    ALLOW_GET_WRITES: List<Vec<Dialect>> = Setting::new(
        Group::Node, "allow-get-writes", List("APIS", texts::dialect_names),
        "APIs of other stores whose GET requests may write while users are enabled, such as \
         tailfeather; the requests still need a token",
    )
    .per_node(false)
    .details("See [web pages](../how-to/users.md#web-pages)");

    JOIN: List<Nodes> = Setting::new(
        Group::Cluster, "join", List("ADDRS", texts::nodes),
        "Join the cluster of these nodes: peer addresses, or http:// URLs for clients, separated \
         by commas; the list can include this node",
    )
    .details("A host without a port has port 7481. A member uses the list only to find members that have moved");

    EXPECT: Count = Setting::new(
        Group::Cluster, "expect", Count(1..=99),
        "With --join: create the cluster once N nodes are connected, unless the cluster exists; N \
         is the number of nodes in --join",
    );

    FIRST_START: Switch = Setting::new(
        Group::Cluster, "first-start", Switch,
        "With --join: create a new cluster once a majority of the listed nodes is connected; \
         remove this option after the first start",
    )
    .details("See [Create a cluster](../how-to/operations.md#create-a-cluster)");

    WAIT: Switch = Setting::new(
        Group::Cluster, "wait", Switch,
        "Wait until a member adds this node (remex cluster add), instead of creating a cluster",
    )
    .details("Members ignore it");

    WAIT_AFTER_REMOVAL: Switch = Setting::new(
        Group::Cluster, "wait-after-removal", Switch,
        "With --wait: after a removal from the cluster, wait until a member adds this node again, \
         instead of exiting with code 9",
    );

    CLUSTER_FILE: Text<PathBuf> = Setting::new(
        Group::Cluster, "cluster-file", FILE,
        "JSON file with the addresses of all nodes; together with --name it replaces --listen, \
         --peer-listen, --join and --expect",
    )
    .details("See [one file for all nodes](../how-to/tuning.md#one-file-for-all-nodes)");

    TLS: Text<PathBuf> = Setting::new(
        Group::Security, "tls", DIRECTORY,
        "Use TLS for clients and other nodes, with the certificates in this directory (remex cert \
         init)",
    )
    .details("See [TLS](../how-to/tls.md)");

    CERT: Text<PathBuf> = Setting::new(
        Group::Security, "cert", FILE,
        "Instead of --tls: certificate of this node, with the subject /OU=remex-node/CN=NAME",
    );

    KEY: Text<PathBuf> = Setting::new(
        Group::Security, "key", FILE,
        "With --cert: private key of this node",
    );

    CACERT: Text<PathBuf> = Setting::new(
        Group::Security, "cacert", FILE,
        "With --cert: certificates of the trusted CAs",
    );

    SHARED_CERT: Switch = Setting::new(
        Group::Security, "shared-cert", Switch,
        "With --cert: all nodes have this certificate; it needs no special subject, but the hosts \
         in --peer-advertise of all nodes",
    );

    TOKEN_FILE: Text<PathBuf> = Setting::new(
        Group::Security, "token-file", FILE,
        "With --join: get the certificate of this node with the token in this file (remex cluster \
         join-token), or in REMEX_JOIN_TOKEN",
    );

    REQUIRE_CLIENT_CERT: Switch = Setting::new(
        Group::Security, "require-client-cert", Switch,
        "With TLS: refuse clients without a certificate of a trusted CA",
    );

    PEER_SECRET_FILE: Text<PathBuf> = Setting::new(
        Group::Security, "peer-secret-file", FILE,
        "Without TLS: refuse nodes that do not know the secret in this file; at least 16 bytes",
    );

    SECURITY_TRANSITION: Switch = Setting::new(
        Group::Security, "security-transition", Switch,
        "While a running cluster changes to --tls or --peer-secret-file: also accept nodes and \
         clients that have not changed yet",
    );

    DROP_SECURITY: List<Vec<Protection>> = Setting::new(
        Group::Security, "drop-security", List("NAMES", texts::protections),
        "Start without a protection that the node had at its last start: tls, peer-secret or \
         client-cert, separated by commas; needed only once",
    )
    .per_node(false)
    .details("See [Turn a protection off](../how-to/tls.md#turn-a-protection-off)");

    AUDIT_FILE: Text<PathBuf> = Setting::new(
        Group::Security, "audit-file", FILE,
        "Append the audit log of the cluster to this file as JSON lines; at 64 MiB, the file is \
         renamed to FILE.1",
    )
    .details("See [the audit log](../how-to/audit.md#write-the-log-to-a-file)");

    MIRROR: List<String> = Setting::new(
        Group::Mirror, "mirror", List("URLS", texts::etcd_urls),
        "Be a read-only copy of the etcd at these client URLs, with a history of its changes",
    )
    .details("See [Mirror a running etcd](../how-to/import-from-etcd.md#mirror-a-running-etcd)");

    SOURCE_CACERT: Text<PathBuf> = Setting::new(
        Group::Mirror, "source-cacert", FILE,
        "With --mirror: certificates of the CAs of etcd",
    );

    SOURCE_CERT: Text<PathBuf> = Setting::new(
        Group::Mirror, "source-cert", FILE,
        "With --mirror: client certificate for etcd",
    );

    SOURCE_KEY: Text<PathBuf> = Setting::new(
        Group::Mirror, "source-key", FILE,
        "With --source-cert: its private key",
    );

    SOURCE_USER: Text<String> = Setting::new(
        Group::Mirror, "source-user", Text("NAME", |text| Ok(text.to_owned())),
        "With --mirror: user of etcd that may read all keys",
    );

    SOURCE_PASSWORD_FILE: Text<PathBuf> = Setting::new(
        Group::Mirror, "source-password-file", FILE,
        "With --source-user: file with its password",
    );

    MAX_KEY_CHARS: Count = Setting::new(
        Group::Limits, SettingId::KEY_CHARS.name(), Count(SettingId::KEY_CHARS.range()),
        "Maximum length of a key, in characters; at most {max}",
    )
    .default_from(|| SettingId::KEY_CHARS.default_value());

    MAX_VALUE_BYTES: Size = Setting::new(
        Group::Limits, SettingId::VALUE_BYTES.name(), Size(SettingId::VALUE_BYTES.range()),
        "Maximum size of a value; at most {max}",
    )
    .default_from(|| SettingId::VALUE_BYTES.default_value())
    .details("It must not exceed `--max-request-bytes`, which also lowers its default. A [higher value](limits.md#huge-values) raises the default of that option");

    MAX_BATCH_OPS: Count = Setting::new(
        Group::Limits, SettingId::BATCH_WRITES.name(), Count(SettingId::BATCH_WRITES.range()),
        "Maximum number of operations in a batch request",
    )
    .default_from(|| SettingId::BATCH_WRITES.default_value());

    MAX_TXN_OPS: Count = Setting::new(
        Group::Limits, SettingId::TRANSACTION_OPERATIONS.name(), Count(SettingId::TRANSACTION_OPERATIONS.range()),
        "Maximum number of conditions in a transaction, and of operations in each of its branches",
    )
    .default_from(|| SettingId::TRANSACTION_OPERATIONS.default_value());

    MAX_REQUEST_BYTES: Size = Setting::new(
        Group::Limits, SettingId::REQUEST_BYTES.name(), Size(SettingId::REQUEST_BYTES.range()),
        "Maximum size of a batch or a transaction",
    )
    .default_from(|| SettingId::REQUEST_BYTES.default_value());

    MAX_LIST_KEYS: Count = Setting::new(
        Group::Limits, "max-list-keys", Count(1..=1_000_000),
        "Maximum number of keys on one page of a list",
    )
    .default_from(|| Limits::default().list_keys_max as u64);

    REQUEST_TIMEOUT: Time = Setting::new(
        Group::Limits, "request-timeout", Time::UP_TO_A_DAY,
        "Time limit of a request of a client",
    )
    .default_from(|| remex_http::Options::default().request_timeout_ms);

    LOG_FORMAT: Text<LogFormat> = Setting::new(
        Group::Tuning, "log-format", Text("FORMAT", texts::log_format),
        "Format of the log: text or json; the log goes to standard error",
    )
    .default("text");

    LOG_LEVEL: Text<LogFilter> = Setting::new(
        Group::Tuning, "log-level", Text("LEVEL", str::parse),
        "Log level: error, warn, info, debug, trace, or a level per module, such as \
         info,remex_http=debug",
    )
    .default("info");

    LOG_KEEP_BYTES: Size = Setting::new(
        Group::Tuning, "log-keep-bytes", Size(0..=u64::MAX),
        "Size of the Raft log that is kept for lagging members; a member that needs older entries \
         receives a snapshot",
    )
    .default_from(|| node().log_keep_bytes);

    HEARTBEAT: RelatedTime = Setting::new(
        Group::Tuning, "heartbeat", RelatedTime(1..=Config::TIME_MAX_MS / 3),
        "Interval between heartbeats of the leader",
    )
    .default_from(|| node().heartbeat_ms)
    .details("At most a third of `--election-timeout`");

    ELECTION_TIMEOUT: RelatedTime = Setting::new(
        Group::Tuning, "election-timeout", RelatedTime(3..=Config::TIME_MAX_MS),
        "Time without a message from the leader after which a follower starts an election",
    )
    .default_from(|| node().election_timeout_ms);

    PEER_TIMEOUT: RelatedTime = Setting::new(
        Group::Tuning, "peer-timeout", RelatedTime(2..=Config::TIME_MAX_MS),
        "Time limit for connecting to another node and for small requests to it; a node that is \
         silent for three times as long is disconnected",
    )
    .default_from(|| node().peer_timeout_ms)
    .details("Longer than `--heartbeat`");

    FORWARD_TIMEOUT: Time = Setting::new(
        Group::Tuning, "forward-timeout", Time::UP_TO_A_DAY,
        "Time limit of a request that this node forwards to the leader",
    )
    .otherwise("the time left for the request");

    CONNECT_RETRIES: Count = Setting::new(
        Group::Tuning, "connect-retries", Count(1..=1_000_000),
        "Number of failed connection attempts after which the log reports another node as \
         unreachable",
    )
    .default_from(|| node().connect_retries.into())
    .details("The attempts continue");

    CONNECT_PAUSE: RelatedTime = Setting::new(
        Group::Tuning, "connect-pause", RelatedTime(1..=Config::TIME_MAX_MS),
        "Pause after the first failed attempt to connect to another node; each further failure \
         doubles the pause",
    )
    .default_from(|| node().connect_pause_ms)
    .details("At most `--connect-pause-max`");

    CONNECT_PAUSE_MAX: RelatedTime = Setting::new(
        Group::Tuning, "connect-pause-max", RelatedTime(1..=Config::TIME_MAX_MS),
        "Longest pause between two attempts to connect to another node",
    )
    .default_from(|| node().connect_pause_max_ms);

    // `Config::check` enforces the minimum, which depends on the limits.
    SEGMENT_BYTES: Size = Setting::new(
        Group::Hidden, "segment-bytes", Size(0..=u64::MAX),
        "Size of one file of the Raft log",
    )
    .default_from(|| node().segment_bytes);

    BUFFER_BYTES: Size = Setting::new(
        Group::Hidden, "buffer-bytes", Size(64 * 1024..=u64::MAX),
        "Size of the write buffer of the storage engine",
    )
    .default_from(|| node().buffer_bytes as u64);

    WORKER_THREADS: Count = Setting::new(
        Group::Tuning, "worker-threads", Count(1..=1024),
        "Number of threads that serve requests",
    )
    .otherwise("one less than the number of cores, from 1 to 4")
    .per_node(true);
}

/// Returns the setting with this name.
pub fn find(name: &str) -> Option<&'static Setting> {
    ALL.iter().copied().find(|setting| setting.name == name)
}
