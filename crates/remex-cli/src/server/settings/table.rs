//! The table of all settings of a server, and the options of `remex serve` that it defines.

use clap::{Arg, ArgAction, ArgMatches, Command};

#[derive(Debug)]
pub(crate) struct Setting {
    /// The option without dashes, which is also the key in the settings file.
    pub(crate) name: &'static str,
    /// The placeholder of the value in the help; empty for a switch.
    pub(crate) value: &'static str,
    pub(crate) default: Option<&'static str>,
    pub(crate) help: &'static str,
    /// The heading in the help; empty for a setting that the help leaves out.
    pub(crate) heading: &'static str,
    /// Whether the option can be repeated. The value is then a comma-separated list.
    pub(crate) is_list: bool,
}

impl Setting {
    /// Returns whether the option of this setting is a switch, which has no value on the command
    /// line.
    pub(crate) fn is_switch(&self) -> bool {
        self.value.is_empty()
    }

    /// Returns whether each node needs its own value of this setting if several nodes run on one
    /// machine.
    pub(crate) fn is_per_node(&self) -> bool {
        match self.name {
            "allow-host" | "allow-get-writes" => false,
            "worker-threads" => true,
            _ => [NODE, CLUSTER, SECURITY].contains(&self.heading),
        }
    }

    /// Returns the id of the option. A global option of the same name must have the same id, so that this option
    /// replaces it.
    fn id(&self) -> &'static str {
        match self.name {
            "key" => "key_file",
            name => name,
        }
    }

    /// Returns the name of the environment variable.
    pub(crate) fn variable(&self) -> String {
        format!("REMEX_{}", self.name.replace('-', "_").to_ascii_uppercase())
    }
}

const NODE: &str = "Node";
const CLUSTER: &str = "Cluster";
const SECURITY: &str = "Security";
const LIMITS: &str = "Limits";
const TUNING: &str = "Logs and tuning";
/// Heading of settings that the help does not list. Only tests change them, to need less data.
const HIDDEN: &str = "";

const fn setting(
    heading: &'static str,
    name: &'static str,
    value: &'static str,
    default: Option<&'static str>,
    help: &'static str,
) -> Setting {
    Setting { name, value, default, help, heading, is_list: false }
}

const fn list(
    heading: &'static str,
    name: &'static str,
    value: &'static str,
    help: &'static str,
) -> Setting {
    Setting { is_list: true, ..setting(heading, name, value, None, help) }
}

/// All settings of `remex serve`.
#[rustfmt::skip] // One line per setting makes this list a table.
pub(crate) const TABLE: &[Setting] = &[
    setting(NODE, "name", "NAME", None, "Name of this node in the cluster [default: the host name]"),
    setting(NODE, "data-dir", "DIR", Some("./remex-data"), "Directory for all data of this node"),
    setting(NODE, "log-dir", "DIR", None, "Separate directory for the Raft log, for example on a faster disk; later starts can omit this option"),
    setting(NODE, "engine-dir", "DIR", None, "Separate directory for keys and their history; later starts can omit this option"),
    setting(NODE, "snapshot-dir", "DIR", None, "Separate directory for snapshots that are being written or received; later starts can omit this option"),
    setting(NODE, "listen", "ADDR", Some("127.0.0.1:7480"), "Address on which this node accepts requests of clients"),
    setting(NODE, "advertise", "URL", None, "URL under which clients reach this node [default: made from --listen]"),
    setting(NODE, "peer-listen", "ADDR", Some("127.0.0.1:7481"), "Address on which this node accepts connections of the other nodes"),
    setting(NODE, "peer-advertise", "ADDR", None, "Address under which the other nodes reach this node [default: --peer-listen]"),
    setting(NODE, "single-port", "", None, "Accept connections of the other nodes on the port of --listen, instead of --peer-listen"),
    list(NODE, "dialect", "NAME[=ADDR]", "Also serve the API of another store: raft-example=ADDR, hraftd=ADDR, raftexample=ADDR, or tailfeather without an address; can be repeated"),
    list(NODE, "allow-host", "HOSTS", "Additional host names under which clients reach this node, for example through a proxy on the same machine"),
    list(NODE, "allow-get-writes", "APIS", "APIs of other stores whose GET requests may write while users are enabled, such as tailfeather; the requests still need a token"),
    list(CLUSTER, "join", "ADDRS", "Join the cluster of these nodes: peer addresses, or http:// URLs for clients, separated by commas; the list can include this node"),
    setting(CLUSTER, "expect", "N", None, "With --join: create the cluster once N nodes are connected, unless the cluster exists; N is the number of nodes in --join"),
    setting(CLUSTER, "first-start", "", None, "With --join: create a new cluster once a majority of the listed nodes is connected; remove this option after the first start"),
    setting(CLUSTER, "wait", "", None, "Wait until a member adds this node (remex cluster add), instead of creating a cluster"),
    setting(CLUSTER, "wait-after-removal", "", None, "With --wait: after a removal from the cluster, wait until a member adds this node again, instead of exiting with code 9"),
    setting(CLUSTER, "cluster-file", "FILE", None, "JSON file with the addresses of all nodes; together with --name it replaces --listen, --peer-listen, --join and --expect"),
    setting(SECURITY, "tls", "DIR", None, "Use TLS for clients and other nodes, with the certificates in this directory (remex cert init)"),
    setting(SECURITY, "cert", "FILE", None, "Instead of --tls: certificate of this node, with the subject /OU=remex-node/CN=NAME"),
    setting(SECURITY, "key", "FILE", None, "With --cert: private key of this node"),
    setting(SECURITY, "cacert", "FILE", None, "With --cert: certificates of the trusted CAs"),
    setting(SECURITY, "token-file", "FILE", None, "With --join: get the certificate of this node with the token in this file (remex cluster join-token), or in REMEX_JOIN_TOKEN"),
    setting(SECURITY, "require-client-cert", "", None, "With TLS: refuse clients without a certificate of a trusted CA"),
    setting(SECURITY, "peer-secret-file", "FILE", None, "Without TLS: refuse nodes that do not know the secret in this file; at least 16 bytes"),
    setting(SECURITY, "security-transition", "", None, "While a running cluster changes to --tls or --peer-secret-file: also accept nodes and clients that have not changed yet"),
    setting(SECURITY, "audit-file", "FILE", None, "Append the audit log of the cluster to this file as JSON lines; at 64 MiB, the file is renamed to FILE.1"),
    setting(LIMITS, "max-key-chars", "N", Some("128"), "Maximum length of a key, in characters; at most 4096"),
    setting(LIMITS, "max-value-bytes", "SIZE", Some("16KiB"), "Maximum size of a value; at most 1536KiB"),
    setting(LIMITS, "max-batch-ops", "N", Some("1024"), "Maximum number of operations in a batch request"),
    setting(LIMITS, "max-txn-ops", "N", Some("128"), "Maximum number of conditions in a transaction, and of operations in each of its branches"),
    setting(LIMITS, "max-request-bytes", "SIZE", Some("2MiB"), "Maximum size of a batch or a transaction"),
    setting(LIMITS, "max-list-keys", "N", Some("10000"), "Maximum number of keys on one page of a list"),
    setting(LIMITS, "request-timeout", "TIME", Some("5s"), "Time limit of a request of a client"),
    setting(TUNING, "log-format", "FORMAT", Some("text"), "Format of the log: text or json; the log goes to standard error"),
    setting(TUNING, "log-level", "LEVEL", Some("info"), "Log level: error, warn, info, debug, trace, or a level per module, such as info,remex_http=debug"),
    setting(TUNING, "log-keep-bytes", "SIZE", Some("64MiB"), "Size of the Raft log that is kept for lagging members; a member that needs older entries receives a snapshot"),
    setting(TUNING, "heartbeat", "TIME", Some("100ms"), "Interval between heartbeats of the leader"),
    setting(TUNING, "election-timeout", "TIME", Some("750ms"), "Time without a message from the leader after which a follower starts an election"),
    setting(TUNING, "peer-timeout", "TIME", Some("5s"), "Time limit for connecting to another node and for small requests to it; a node that is silent for three times as long is disconnected"),
    setting(TUNING, "forward-timeout", "TIME", None, "Time limit of a request that this node forwards to the leader [default: the time left for the request]"),
    setting(TUNING, "connect-retries", "N", Some("5"), "Number of failed connection attempts after which the log reports another node as unreachable"),
    setting(TUNING, "connect-pause", "TIME", Some("50ms"), "Pause after the first failed attempt to connect to another node; each further failure doubles the pause"),
    setting(TUNING, "connect-pause-max", "TIME", Some("1s"), "Longest pause between two attempts to connect to another node"),
    setting(HIDDEN, "segment-bytes", "SIZE", Some("64MiB"), "Size of one file of the Raft log"),
    setting(HIDDEN, "buffer-bytes", "SIZE", Some("32MiB"), "Size of the write buffer of the storage engine"),
    setting(TUNING, "worker-threads", "N", None, "Number of threads that serve requests [default: one less than the number of cores, from 1 to 4]"),
];

/// The settings that the user has given as command line options, with their values as text.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flags(pub(crate) Vec<(&'static str, String)>);

impl clap::Args for Flags {
    fn augment_args(command: Command) -> Command {
        TABLE.iter().fold(command, |command, setting| {
            if command.get_arguments().any(|global| global.get_id() == setting.id()) {
                return command;
            }
            let default = setting.default.map(|text| format!(" [default: {text}]"));
            let arg = Arg::new(setting.id())
                .long(setting.name)
                .help_heading(setting.heading)
                .help(format!("{}{}", setting.help, default.unwrap_or_default()))
                .hide(setting.heading == HIDDEN);
            command.arg(if setting.is_switch() {
                arg.action(ArgAction::SetTrue)
            } else if setting.is_list {
                arg.value_name(setting.value).action(ArgAction::Append)
            } else {
                arg.value_name(setting.value)
            })
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for Flags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |setting: &Setting| {
            if setting.is_switch() {
                return matches.get_flag(setting.name).then(|| (setting.name, "true".to_owned()));
            }
            let texts: Vec<&str> =
                matches.get_many::<String>(setting.id())?.map(String::as_str).collect();
            Some((setting.name, texts.join(",")))
        };
        Ok(Self(TABLE.iter().filter_map(given).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
