//! All settings of a server, parsed and checked.

use std::net::SocketAddr;
use std::path::PathBuf;

use remex::Config;
use remex_client::Endpoint;
use remex_dialects::Dialect;
use remex_model::{Limits, units};

use super::readers::{
    address, dialect_names, dialects, host_and_port, hosts, log_format, milliseconds, name, nodes,
    number, path, size, switch, url,
};
use super::security::SecuritySettings;
use super::{Layers, ports};
use crate::server::logs::{LogFilter, LogFormat};
use crate::terminal::exit::Failure;

/// Minimum size of a log segment and of the write buffer, in bytes.
const SIZE_MIN: u64 = 64 * 1024;

/// The settings of a server.
#[derive(Debug)]
pub(crate) struct Server {
    /// Address for clients.
    pub(crate) listen: SocketAddr,
    /// URL under which clients reach the node; `None` to make it from `listen`.
    pub(crate) advertise: Option<String>,
    /// APIs of other stores (dialects) that have their own address.
    pub(crate) dialects: Vec<(Dialect, SocketAddr)>,
    /// APIs of other stores (dialects) that `--dialect` adds to the client port.
    pub(crate) client_port_dialects: Vec<Dialect>,
    /// Additional host names of this node, from `--allow-host`.
    pub(crate) allow_hosts: Vec<String>,
    /// Dialects whose GET requests may write while users are enabled.
    pub(crate) allow_get_writes: Vec<Dialect>,
    /// Settings of the node. `client_url` and the peer addresses of the nodes in `join_urls` are added later.
    pub(crate) node: Config,
    /// Nodes in the `--join` list that are given by their URL for clients instead of their peer address.
    pub(crate) join_urls: Vec<Endpoint>,
    pub(crate) security: SecuritySettings,
    pub(crate) audit_file: Option<PathBuf>,
    pub(crate) request_timeout_ms: u64,
    pub(crate) log_format: LogFormat,
    pub(crate) log_level: LogFilter,
    /// Number of threads for requests. By default, it depends on the number of CPU cores.
    pub(crate) worker_threads: Option<usize>,
}

impl Server {
    /// Parses and checks every setting.
    pub(crate) fn from_layers(layers: &Layers) -> Result<Self, Failure> {
        let is_on = |name| Ok::<_, Failure>(layers.optional(name, switch)?.unwrap_or(false));
        let listen = layers.value("listen", address)?;
        let mut node = Config::new(layers.value("data-dir", path)?);
        node.name = layers.optional("name", name)?;
        node.log_dir = layers.optional("log-dir", path)?;
        node.engine_dir = layers.optional("engine-dir", path)?;
        node.snapshot_dir = layers.optional("snapshot-dir", path)?;
        node.single_port = is_on("single-port")?;
        node.peer_listen = peer_listen(layers, node.single_port, listen)?;
        node.peer_advertise = layers.optional("peer-advertise", host_and_port)?;
        let (dialects, client_port_dialects) =
            layers.optional("dialect", dialects)?.unwrap_or_default();
        let security = SecuritySettings::from_layers(layers)?;
        let nodes = |text: &str| nodes(text, security.join_token.is_some());
        let (join, join_urls) = layers.optional("join", nodes)?.unwrap_or_default();
        node.join = join;
        node.expect = layers.optional("expect", |text| number(text, 1, 99))?;
        node.first_start = is_on("first-start")?;
        node.wait = is_on("wait")?;
        node.wait_after_removal = is_on("wait-after-removal")?;
        node.log_keep_bytes = layers.value("log-keep-bytes", |text| size(text, 0))?;
        node.segment_bytes = layers.value("segment-bytes", |text| size(text, SIZE_MIN))?;
        let buffer_bytes = layers.value("buffer-bytes", |text| size(text, SIZE_MIN))?;
        node.buffer_bytes = usize::try_from(buffer_bytes).unwrap_or(usize::MAX);
        node.heartbeat_ms = layers.value("heartbeat", milliseconds)?;
        node.election_timeout_ms = layers.value("election-timeout", milliseconds)?;
        node.limits = limits(layers)?;
        node.peer_timeout_ms = layers.value("peer-timeout", milliseconds)?;
        node.forward_timeout_ms = layers.optional("forward-timeout", milliseconds)?;
        let retries = layers.value("connect-retries", |text| number(text, 1, 1_000_000))?;
        node.connect_retries = u32::try_from(retries).unwrap_or(u32::MAX);
        node.connect_pause_ms = layers.value("connect-pause", milliseconds)?;
        node.connect_pause_max_ms = layers.value("connect-pause-max", milliseconds)?;
        check_ports(listen, &node, &dialects)?;
        check(&node, &join_urls)?;
        Ok(Self {
            listen,
            advertise: layers.optional("advertise", url)?,
            dialects,
            client_port_dialects,
            allow_get_writes: layers
                .optional("allow-get-writes", dialect_names)?
                .unwrap_or_default(),
            allow_hosts: layers.optional("allow-host", hosts)?.unwrap_or_default(),
            node,
            join_urls,
            security,
            audit_file: layers.optional("audit-file", path)?,
            request_timeout_ms: layers.value("request-timeout", milliseconds)?,
            log_format: layers.value("log-format", log_format)?,
            log_level: layers.value("log-level", str::parse)?,
            worker_threads: layers.optional("worker-threads", |text| number(text, 1, 1024))?,
        })
    }
}

/// Returns the address for the other nodes. With a single port, that is the address for clients.
fn peer_listen(
    layers: &Layers,
    single_port: bool,
    listen: SocketAddr,
) -> Result<SocketAddr, Failure> {
    let peer_listen = layers.value("peer-listen", address)?;
    if !single_port {
        return Ok(peer_listen);
    }
    if layers.is_given("peer-listen") && peer_listen != listen {
        let message = format!(
            "--peer-listen is {peer_listen}, but with --single-port the other nodes connect to {listen}"
        );
        return Err(Failure::usage(message).remedy("leave --peer-listen out"));
    }
    Ok(listen)
}

/// Checks that no two addresses of the server overlap.
fn check_ports(
    listen: SocketAddr,
    node: &Config,
    dialects: &[(Dialect, SocketAddr)],
) -> Result<(), Failure> {
    let mut addresses = vec![("--listen".to_owned(), listen)];
    if !node.single_port {
        addresses.push(("--peer-listen".to_owned(), node.peer_listen));
    }
    let dialects = dialects.iter();
    addresses.extend(dialects.map(|(dialect, address)| (format!("--dialect {dialect}"), *address)));
    ports::check(&addresses)
}

/// Checks that the settings of the node are consistent.
fn check(node: &Config, join_urls: &[Endpoint]) -> Result<(), Failure> {
    let mut node = node.clone();
    // When the node starts, it resolves the URLs in `--join` and replaces port 0 by a free port. `Config::check` runs
    // earlier, so it gets the URLs as text, and port 1 instead of port 0.
    node.join.extend(join_urls.iter().map(ToString::to_string));
    if node.peer_listen.port() == 0 {
        node.peer_listen.set_port(1);
    }
    node.check().map_err(Failure::usage)?;
    let is_reachable = node.peer_advertise.is_some() || !node.peer_listen.ip().is_unspecified();
    if is_reachable || node.join.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(format!("other nodes cannot connect to {}", node.peer_listen))
        .remedy("add --peer-advertise HOST:PORT with an address that the other nodes can reach"))
}

fn limits(layers: &Layers) -> Result<Limits, Failure> {
    let size = |text: &str, max: usize| match units::size(text)? {
        0 => Err("the size must be at least 1 byte".to_owned()),
        bytes if bytes > max => Err(format!("the size must be at most {max} bytes")),
        bytes => Ok(bytes),
    };
    Ok(Limits {
        key_chars_max: layers
            .value("max-key-chars", |text| number(text, 1, Limits::KEY_CHARS_CEILING))?,
        value_bytes_max: layers
            .value("max-value-bytes", |text| size(text, Limits::VALUE_BYTES_CEILING))?,
        batch_writes_max: layers.value("max-batch-ops", |text| number(text, 1, 1_000_000))?,
        transaction_operations_max: layers
            .value("max-txn-ops", |text| number(text, 1, Limits::BATCH_WRITES_CEILING))?,
        request_bytes_max: layers.value("max-request-bytes", |text| size(text, 1 << 30))?,
        list_keys_max: layers.value("max-list-keys", |text| number(text, 1, 1_000_000))?,
        ..Limits::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::settings::Flags;

    fn read(flags: &[(&'static str, &str)]) -> Result<Server, Failure> {
        let flags = flags.iter().map(|&(name, text)| (name, text.to_owned())).collect();
        Server::from_layers(&Layers::read(Flags(flags), None)?)
    }

    #[test]
    fn defaults_equal_those_of_the_library() {
        let server = read(&[]).unwrap();
        assert_eq!(server.node.limits, Limits::default());
        let config = Config::new("./remex-data");
        assert_eq!(server.node.heartbeat_ms, config.heartbeat_ms);
        assert_eq!(server.node.election_timeout_ms, config.election_timeout_ms);
        assert_eq!(server.node.peer_timeout_ms, config.peer_timeout_ms);
        assert_eq!(server.node.forward_timeout_ms, config.forward_timeout_ms);
        assert_eq!(server.node.connect_retries, config.connect_retries);
        assert_eq!(server.node.connect_pause_ms, config.connect_pause_ms);
        assert_eq!(server.node.connect_pause_max_ms, config.connect_pause_max_ms);
        assert_eq!(server.node.log_keep_bytes, config.log_keep_bytes);
        assert_eq!(server.node.segment_bytes, config.segment_bytes);
        assert_eq!(server.node.buffer_bytes, config.buffer_bytes);
        assert_eq!(server.request_timeout_ms, 5000);
        assert_eq!(server.node.data_dir, config.data_dir);
    }

    #[test]
    fn join_accepts_peer_addresses_and_urls() {
        let server = read(&[("join", "a:1, http://b:2,http://c")]).unwrap();
        assert_eq!(server.node.join, ["a:1"]);
        let urls: Vec<String> = server.join_urls.iter().map(ToString::to_string).collect();
        assert_eq!(urls, ["http://b:2", "http://c:7480"]);
        assert!(read(&[("wait", "true")]).unwrap().node.wait);
    }

    #[test]
    fn dialect_has_own_address_or_client_port() {
        let text = "hraftd=127.0.0.1:11000,raftexample=localhost:0";
        let server = read(&[("dialect", text)]).unwrap();
        let names: Vec<&str> =
            server.dialects.iter().map(|(dialect, _)| dialect.protocol().name).collect();
        assert_eq!(names, ["hraftd", "raftexample"]);
        assert_eq!(server.dialects[0].1, "127.0.0.1:11000".parse().unwrap());
        assert!(server.client_port_dialects.is_empty());
        let server = read(&[("dialect", "tailfeather, hraftd=127.0.0.1:11000")]).unwrap();
        assert_eq!(server.client_port_dialects, ["tailfeather".parse().unwrap()]);
        assert_eq!(server.dialects.len(), 1);
        let server = read(&[("dialect", "tailfeather=127.0.0.1:9079")]).unwrap();
        assert!(server.client_port_dialects.is_empty() && server.dialects.len() == 1);
        let hosts = read(&[("allow-host", "kv.example.com, A.b")]).unwrap().allow_hosts;
        assert_eq!(hosts, ["kv.example.com", "a.b"]);
    }

    #[test]
    fn single_port_uses_listen_for_peers() {
        let flags = [("single-port", "true"), ("listen", "127.0.0.1:9079")];
        let node = read(&flags).unwrap().node;
        assert!(node.single_port);
        assert_eq!(node.peer_listen, "127.0.0.1:9079".parse().unwrap());
        read(&[("single-port", "true"), ("listen", "127.0.0.1:0")]).unwrap();
        let given_twice = [flags[0], flags[1], ("peer-listen", "127.0.0.1:9079")];
        assert!(read(&given_twice).unwrap().node.single_port);
    }

    #[test]
    fn from_layers_rejects_invalid_settings() {
        for (flags, want) in [
            (&[("listen", "nonsense")][..], "an address has a host and a port"),
            (&[("expect", "3")], "--expect needs --join"),
            (&[("expect", "0"), ("join", "a:1")], "a number from 1"),
            (&[("join", "a:1,b")], "'b' is wrong: an address must be HOST:PORT"),
            (&[("join", "a:1"), ("peer-listen", "0.0.0.0:7481")], "cannot connect"),
            (&[("max-value-bytes", "2MiB")], "the size must be at most"),
            (&[("max-key-chars", "4097")], "from 1 to 4096"),
            (&[("heartbeat", "500ms")], "three heartbeats"),
            (&[("log-format", "xml")], "text or json"),
            (&[("log-level", "loud")], "the log level must be error"),
            (&[("advertise", "ftp://a")], "https://"),
            (&[("advertise", "n1")], "did you mean http://n1?"),
            (&[("advertise", "http://!")], "host"),
            (&[("advertise", "http://0.0.0.0:7480")], "connect to"),
            (&[("join", "http://")], "is not an endpoint"),
            (&[("join", "a:1"), ("wait", "true")], "use one of them"),
            (&[("wait", "perhaps")], "true or false"),
            (&[("wait-after-removal", "true")], "requires --wait"),
            (&[("name", "a b")], "letters"),
            (&[("connect-pause", "2s")], "longer than --connect-pause-max (1000 ms)"),
            (&[("peer-timeout", "100ms")], "longer than a heartbeat (100 ms)"),
            (&[("connect-retries", "0")], "a number from 1"),
            (&[("forward-timeout", "0")], "at least 1ms"),
            (&[("dialect", "hraftd")], "needs an address: hraftd=HOST:PORT"),
            (&[("dialect", "raft")], "every node always serves the API of raft"),
            (&[("dialect", "etcd=127.0.0.1:1")], "the known APIs are "),
            (&[("dialect", "hraftd=nowhere")], "an address has a host and a port"),
            (&[("dialect", "hraftd=127.0.0.1:7480")], "--listen and --dialect hraftd"),
            (&[("peer-listen", "0.0.0.0:7480")], "--single-port"),
            (&[("single-port", "true"), ("peer-listen", "127.0.0.1:7481")], "leave --peer"),
            (&[("allow-host", "a b")], "'a b' is wrong: a host name"),
        ] {
            let failure = read(flags).unwrap_err();
            assert!(failure.message.contains(want), "{flags:?}: {}", failure.message);
        }
    }
}
