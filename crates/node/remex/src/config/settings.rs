//! The settings of a node and their validation.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use remex_consensus::Config as CoreConfig;
use remex_input::hint::NodeOption::{Heartbeat, Join, PeerTimeout, Wait};
use remex_input::memory;
use remex_log::{Options as LogOptions, Owner};
use remex_model::{Limits, NodeId, SettingId, majority};

use crate::{OpenError, Security};

/// Settings of one node. [`Config::new`] returns the defaults for a cluster of one node on the loopback
/// interface.
#[derive(Clone, Debug)]
pub struct Config {
    /// Name of the node. The default is the host name, or `node`.
    pub name: Option<String>,
    /// Directory for all data that has no other directory. The node creates the directory, and locks it while
    /// it runs.
    pub data_dir: PathBuf,
    /// Separate directory for the log, for example on a faster disk. The first start stores the path in
    /// `data_dir`. Later starts can omit the path. They can change it only if the operator has moved the
    /// data. The same applies to `engine_dir` and `snapshot_dir`.
    pub log_dir: Option<PathBuf>,
    /// Separate directory for the storage engine.
    pub engine_dir: Option<PathBuf>,
    /// Separate directory for snapshots.
    pub snapshot_dir: Option<PathBuf>,
    /// Address at which the node listens for peers. With port 0 the system chooses a free port.
    pub peer_listen: SocketAddr,
    /// Address that the node announces to its peers, as `host:port`. The default is the listen address.
    pub peer_advertise: Option<String>,
    /// Whether peers connect to a port that the caller shares with other protocols. Then the node does not
    /// listen on `peer_listen`, and the caller passes the connections to [`crate::PeerPort`]. `peer_listen`
    /// is only announced to peers, so its port must not be 0.
    pub single_port: bool,
    /// How the node authenticates other nodes. By default, it accepts every node.
    pub security: Security,
    /// URL that the node announces to clients and peers.
    pub client_url: String,
    /// Peer addresses (`host:port`) of the cluster to join, or, with `expect`, of the nodes that create a
    /// cluster. The list may contain this node. It has no effect once the node is a member.
    pub join: Vec<String>,
    /// Together with `join`: the nodes create a cluster once this many of them are connected. If a cluster
    /// exists, the node joins it.
    pub expect: Option<usize>,
    /// Whether this is the first start of the cluster. Then a majority of the nodes in `join` can create it,
    /// or as many as `expect` says. The other nodes are voters too, and can start later.
    ///
    /// `first_start` must be false from the second start of the cluster on. A node that lost its disk looks
    /// like a new node, so a majority of such nodes would create a second, empty cluster.
    pub first_start: bool,
    /// Whether a node with an empty directory waits until a member adds it. A node that was removed from its
    /// cluster also waits, under a new node id.
    pub wait: bool,
    /// Together with `wait`: a node that is removed while it runs does not fail, but waits until a member
    /// adds it again. When it joins a cluster, its old data is moved to quarantine.
    pub wait_after_removal: bool,
    /// Limits for keys, values and requests.
    pub limits: Limits,
    /// Interval of the leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// Election timeout in milliseconds. A follower without a heartbeat starts an election after a random
    /// time between 1 and 1.5 times this value.
    pub election_timeout_ms: u64,
    /// Timeout for connections, handshakes and short requests between nodes, in milliseconds. A peer that
    /// sends nothing for three times this value is disconnected.
    pub peer_timeout_ms: u64,
    /// Time after which a request that was forwarded to the leader fails, in milliseconds. The write may
    /// still have been applied. `None` uses only the deadline of the request.
    pub forward_timeout_ms: Option<u64>,
    /// Failed attempts to connect to a peer before the log reports it as unreachable. The node continues to
    /// retry.
    pub connect_retries: u32,
    /// Pause after the first failed attempt to connect to a peer, in milliseconds. Each further failure
    /// doubles it.
    pub connect_pause_ms: u64,
    /// Longest pause between attempts to connect to a peer, in milliseconds.
    pub connect_pause_max_ms: u64,
    /// Size of a log segment in bytes. A short log and a small disk get smaller segments.
    pub segment_bytes: u64,
    /// Size of the log that is kept for lagging members, in bytes. A member that lags more gets a snapshot.
    pub log_keep_bytes: u64,
    /// Size of the write buffer of the state in bytes. A full buffer is written to the engine. A small store
    /// and a small disk get a smaller buffer.
    pub buffer_bytes: usize,
    /// Maximum size of the history in bytes, before compression. A small disk gets less. Reads and watches
    /// can only start at revisions in the history. With 0, only the newest revision can be read, and watches
    /// do not work.
    pub history_bytes: u64,
    /// Maximum age of the history in milliseconds.
    pub history_age_ms: u64,
    /// Maximum size of all pending requests in bytes. The node rejects further requests.
    pub pending_bytes_max: usize,
}

impl Config {
    /// Maximum of the election timeout, the peer timeout and the pauses between connection attempts: ten minutes, in
    /// milliseconds. A longer time is usually a wrong unit.
    pub const TIME_MAX_MS: u64 = 600_000;

    /// Returns the settings of a cluster of one node that listens on a free port of the loopback interface.
    pub fn new(data_dir: impl Into<PathBuf>) -> Self {
        Self {
            name: None,
            data_dir: data_dir.into(),
            log_dir: None,
            engine_dir: None,
            snapshot_dir: None,
            peer_listen: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
            peer_advertise: None,
            single_port: false,
            security: Security::default(),
            client_url: String::new(),
            join: Vec::new(),
            expect: None,
            first_start: false,
            wait: false,
            wait_after_removal: false,
            limits: Limits::default(),
            heartbeat_ms: 100,
            election_timeout_ms: 750,
            peer_timeout_ms: 5_000,
            forward_timeout_ms: None,
            connect_retries: 5,
            connect_pause_ms: 50,
            connect_pause_max_ms: 1_000,
            segment_bytes: 64 * 1024 * 1024,
            log_keep_bytes: 64 * 1024 * 1024,
            buffer_bytes: memory::scale(32 * 1024 * 1024),
            history_bytes: SettingId::HISTORY_BYTES.default_value(),
            history_age_ms: SettingId::HISTORY_AGE.default_value(),
            pending_bytes_max: memory::scale(256 * 1024 * 1024),
        }
    }

    /// Returns the name that a new node gets: `name`, the name in its certificate, the host name, or `node`.
    pub fn node_name(&self) -> String {
        let certified = || self.security.tls.as_ref()?.node_name();
        self.name.clone().or_else(certified).unwrap_or_else(default_name)
    }

    /// Returns how many nodes must be connected to create a cluster. `None` means that the node joins a
    /// cluster or creates one alone.
    pub(crate) fn expected(&self) -> Option<usize> {
        let creates = self.first_start && !self.join.is_empty();
        self.expect.or_else(|| creates.then(|| majority(self.join.len())))
    }

    /// Checks that the settings do not contradict each other. [`Node::open`](crate::Node::open) calls this
    /// function.
    ///
    /// # Errors
    /// Returns [`OpenError::Config`] if two settings contradict each other. The message contains both
    /// settings, their values and a solution.
    pub fn check(&self) -> Result<(), OpenError> {
        let checks = [check_forming, check_sizes, check_pace, check_peers];
        checks.into_iter().try_for_each(|check| check(self)).map_err(OpenError::Config)
    }
}

fn check_forming(config: &Config) -> Result<(), String> {
    let nodes = config.join.len();
    if let Some(expect) = config.expect.filter(|expect| 2 * expect <= nodes) {
        return Err(format!(
            "--expect {expect} is too low for {nodes} addresses in {Join}: two groups of nodes \
             could create two clusters; use --expect {nodes}"
        ));
    }
    if let Some(expect) = config.expect.filter(|expect| *expect < nodes && !config.first_start) {
        return Err(format!(
            "--expect {expect} is less than the {nodes} addresses in {Join}: {expect} nodes that \
             have lost their disks could create an empty cluster; use --expect {nodes}. If this \
             cluster has never run before, add --first-start, and after the first start replace \
             --expect {expect} --first-start with --expect {nodes}"
        ));
    }
    if config.first_start && config.join.is_empty() && !config.wait {
        return Err(format!("--first-start needs {Join} with the peer addresses of all nodes"));
    }
    check_outsider(config)?;
    if config.expect.is_some() && config.join.is_empty() {
        return Err(format!("--expect needs {Join} with the peer addresses of all nodes"));
    }
    if config.expect == Some(0) {
        return Err("--expect must be at least 1".to_owned());
    }
    if config.wait_after_removal && !config.wait {
        return Err(format!("--wait-after-removal requires {Wait}"));
    }
    if config.wait && !config.join.is_empty() {
        return Err(format!(
            "{Wait} and {Join} exclude each other: with {Wait}, the node joins only after an \
             invitation; use one of them"
        ));
    }
    Ok(())
}

/// Checks that a node outside of its own `--join` list cannot create a second cluster. Such a node counts
/// itself in addition to the listed nodes. Without this check, two such nodes could each create a cluster
/// with half of the list.
fn check_outsider(config: &Config) -> Result<(), String> {
    let Some(expect) = config.expected().filter(|&expect| expect > 0) else { return Ok(()) };
    let listen = config.peer_listen.to_string();
    let own = config.peer_advertise.as_ref().unwrap_or(&listen);
    let listed = config.join.len();
    if listed == 0 || config.join.contains(own) || 2 * (expect - 1) > listed {
        return Ok(());
    }
    Err(format!(
        "--expect {expect} of {listed} addresses in {Join} is too low, because none of them is \
         the address of this node ({own}): two nodes outside of the list could create two \
         clusters; add this node to {Join}"
    ))
}

fn check_sizes(config: &Config) -> Result<(), String> {
    config.limits.check()?;
    let longest = entry_bytes_max(config);
    let room = segment_room(config.segment_bytes);
    if longest > room {
        return Err(format!(
            "a log entry can have {longest} bytes, but a log segment of {} bytes holds at most \
             {room}; lower --max-request-bytes or raise --segment-bytes",
            config.segment_bytes
        ));
    }
    Ok(())
}

/// Checks the heartbeat interval and the election timeout.
fn check_pace(config: &Config) -> Result<(), String> {
    let max_ms = Config::TIME_MAX_MS;
    let (heartbeat_ms, election_timeout_ms) = (config.heartbeat_ms, config.election_timeout_ms);
    if heartbeat_ms == 0 {
        return Err(
            "the heartbeat interval is 0 ms; use at least 1 ms (default: 100 ms)".to_owned()
        );
    }
    if heartbeat_ms.saturating_mul(3) > election_timeout_ms {
        return Err(format!(
            "the election timeout ({election_timeout_ms} ms) must be at least three heartbeats \
             (of {heartbeat_ms} ms), or every late heartbeat starts an election; raise \
             --election-timeout or lower {Heartbeat}"
        ));
    }
    if election_timeout_ms > max_ms {
        return Err(format!(
            "with an election timeout of {election_timeout_ms} ms, the cluster can be without a \
             leader for that long; use at most {max_ms} ms for --election-timeout"
        ));
    }
    Ok(())
}

/// Checks the timeouts and retries for peers.
fn check_peers(config: &Config) -> Result<(), String> {
    let max_ms = Config::TIME_MAX_MS;
    let (peer_timeout_ms, heartbeat_ms) = (config.peer_timeout_ms, config.heartbeat_ms);
    if peer_timeout_ms <= heartbeat_ms {
        return Err(format!(
            "the peer timeout ({peer_timeout_ms} ms) must be longer than a heartbeat \
             ({heartbeat_ms} ms); raise {PeerTimeout} or lower {Heartbeat}"
        ));
    }
    if peer_timeout_ms > max_ms {
        return Err(format!(
            "a peer timeout of {peer_timeout_ms} ms is too long to detect a failed peer; use at \
             most {max_ms} ms for {PeerTimeout}"
        ));
    }
    if config.forward_timeout_ms == Some(0) {
        return Err(
            "with a forward timeout of 0 ms, every forwarded request would time out; use a \
            longer one, or omit it to use the deadline of each request"
                .to_owned(),
        );
    }
    if config.connect_retries == 0 {
        return Err(
            "the number of connect retries is 0; use at least 1, because the log reports a peer \
             as unreachable after this many failed attempts"
                .to_owned(),
        );
    }
    let (pause_ms, pause_max_ms) = (config.connect_pause_ms, config.connect_pause_max_ms);
    if pause_ms == 0 {
        return Err(
            "a connect pause of 0 ms would use a whole CPU core while a peer is unreachable; use \
             at least 1 ms (default: 50 ms)"
                .to_owned(),
        );
    }
    if pause_ms > pause_max_ms {
        return Err(format!(
            "--connect-pause ({pause_ms} ms) is longer than --connect-pause-max ({pause_max_ms} \
             ms); lower --connect-pause or raise --connect-pause-max"
        ));
    }
    if pause_max_ms > max_ms {
        return Err(format!(
            "with a longest connect pause of {pause_max_ms} ms, a restarted peer would stay \
             disconnected for too long; use at most {max_ms} ms for --connect-pause-max"
        ));
    }
    if config.single_port && config.peer_listen.port() == 0 && config.peer_advertise.is_none() {
        return Err(format!(
            "with a single port, the node announces {} to its peers, but they cannot connect to \
             port 0; set a port in peer_listen, or an address in peer_advertise",
            config.peer_listen
        ));
    }
    Ok(())
}

/// Returns the maximum size of a log entry: a full batch and one more request. Kinds, lengths and leases add
/// at most 32 bytes to each operation.
pub(crate) fn entry_bytes_max(config: &Config) -> u64 {
    let limits = &config.limits;
    let framing = 32 * limits.batch_writes_max + limits.request_key_bytes_max + 1024;
    let batch = CoreConfig::new(NodeId(1), 0).entry_bytes_max;
    (batch + limits.request_bytes_max + framing) as u64
}

/// Returns the maximum size of an entry in a log segment of this size.
pub(crate) fn segment_room(segment_bytes: u64) -> u64 {
    LogOptions { segment_bytes, ..LogOptions::new(Owner::default(), 0) }.entry_bytes_max()
}

/// Returns the host name, or `node` if the machine has no host name.
pub(crate) fn default_name() -> String {
    Some(host_name()).filter(|name| !name.is_empty()).unwrap_or_else(|| "node".to_owned())
}

/// Returns the host name of this machine. It can be empty.
pub fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(change: impl FnOnce(&mut Config)) -> String {
        let mut config = Config::new("unused");
        change(&mut config);
        config.check().unwrap_err().to_string()
    }

    #[test]
    fn default_settings_are_valid() {
        Config::new("unused").check().unwrap();
    }

    #[test]
    fn error_names_both_contradicting_values() {
        let text = refusal(|config| config.heartbeat_ms = 251);
        assert!(text.contains("750 ms") && text.contains("251 ms"), "{text}");
        let text = refusal(|config| config.peer_timeout_ms = 100);
        assert!(text.contains("timeout (100 ms)") && text.contains("heartbeat (100 ms)"), "{text}");
        let text = refusal(|config| config.connect_pause_ms = 1_001);
        assert!(text.contains("1001 ms") && text.contains("1000 ms"), "{text}");
        let text = refusal(|config| {
            config.join = vec!["a:1".to_owned(), "b:1".to_owned()];
            config.expect = Some(1);
        });
        assert!(text.contains("--expect 1") && text.contains("2 addresses"), "{text}");
    }

    #[test]
    fn expect_below_list_length_requires_first_start() {
        let config = |expect, first_start| {
            let mut config = Config::new("unused");
            config.peer_advertise = Some("a:1".to_owned());
            config.join = ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec();
            (config.expect, config.first_start) = (expect, first_start);
            config
        };
        config(Some(3), false).check().unwrap();
        config(Some(2), true).check().unwrap();
        config(None, true).check().unwrap();
        assert_eq!(config(None, true).expected(), Some(2));
        assert_eq!(config(None, false).expected(), None);
        let text = config(Some(2), false).check().unwrap_err().to_string();
        for part in ["--expect 2", "3 addresses", "lost their disks", "--expect 3", "--first-start"]
        {
            assert!(text.contains(part), "no {part:?} in {text}");
        }
        config(Some(1), true).check().unwrap_err();
        let alone = Config { first_start: true, ..Config::new("unused") };
        assert!(alone.check().unwrap_err().to_string().contains("--join"));
        // A node that waits until a member adds it does not create a cluster.
        let waiting = Config { wait: true, ..alone };
        waiting.check().unwrap();
        assert_eq!(waiting.expected(), None);
    }

    #[test]
    fn node_outside_of_its_join_list_must_expect_more() {
        let config = |own: &str, expect| {
            let mut config = Config::new("unused");
            config.peer_advertise = Some(own.to_owned());
            config.join = ["a:1", "b:1", "c:1"].map(str::to_owned).to_vec();
            config.expect = Some(expect);
            config.first_start = true;
            config
        };
        config("a:1", 2).check().unwrap();
        config("d:1", 3).check().unwrap();
        let text = config("d:1", 2).check().unwrap_err().to_string();
        assert!(text.contains("--expect 2 of 3") && text.contains("d:1"), "{text}");
    }

    #[test]
    fn limits_are_inclusive() {
        let mut config = Config::new("unused");
        config.heartbeat_ms = 250;
        config.peer_timeout_ms = 251;
        config.connect_pause_ms = 1_000;
        config.forward_timeout_ms = Some(1);
        config.connect_retries = 1;
        config.check().unwrap();

        for change in [
            (|config| config.heartbeat_ms = 0) as fn(&mut Config),
            |config| config.heartbeat_ms = u64::MAX,
            |config| config.election_timeout_ms = Config::TIME_MAX_MS + 1,
            |config| config.peer_timeout_ms = 0,
            |config| config.peer_timeout_ms = Config::TIME_MAX_MS + 1,
            |config| config.forward_timeout_ms = Some(0),
            |config| config.connect_retries = 0,
            |config| config.connect_pause_ms = 0,
            |config| config.connect_pause_max_ms = Config::TIME_MAX_MS + 1,
            |config| config.single_port = true,
        ] {
            refusal(change);
        }
    }

    #[test]
    fn single_port_requires_announced_address() {
        let mut config = Config::new("unused");
        config.single_port = true;
        config.peer_listen.set_port(8500);
        config.check().unwrap();
        config.peer_listen.set_port(0);
        config.peer_advertise = Some("n1.example:8500".to_owned());
        config.check().unwrap();
    }
}
