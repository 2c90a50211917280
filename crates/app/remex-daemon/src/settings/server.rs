//! All settings of a server, parsed and checked.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use remex::Config;
use remex_client::Endpoint;
use remex_dialects::Dialect;
use remex_input::hint::NodeOption::{self, Listen, PeerAdvertise, PeerListen};
use remex_model::{Limits, SettingId};

use super::layers::Layers;
use super::log::{LogFilter, LogFormat};
use super::mirror::{MirrorSettings, SourceOptions};
use super::security::SecuritySettings;
use super::{definitions as setting, ports};
use crate::etcd::{ClientAddress, EtcdSettings};
use crate::failure::Failure;

/// The settings of a server.
#[derive(Debug)]
pub struct Server {
    /// Address for clients.
    pub(crate) listen: SocketAddr,
    /// URL under which clients reach the node; `None` to make it from `listen`.
    pub advertise: Option<String>,
    /// APIs of other stores (dialects) that have their own address.
    pub(crate) dialects: Vec<(Dialect, SocketAddr)>,
    /// APIs of other stores (dialects) that `--dialect` adds to the client port.
    pub(crate) client_port_dialects: Vec<Dialect>,
    /// Additional host names of this node, from `--allow-host`.
    pub(crate) allow_hosts: Vec<String>,
    /// Dialects whose GET requests may write while users are enabled.
    pub(crate) allow_get_writes: Vec<Dialect>,
    /// Settings of the node. `client_url` and the peer addresses of the nodes in `join_urls` are added later.
    pub node: Config,
    /// Nodes in the `--join` list that are given by their URL for clients instead of their peer address.
    pub(crate) join_urls: Vec<Endpoint>,
    pub(crate) security: SecuritySettings,
    /// The etcd that the node follows.
    pub mirror: Option<MirrorSettings>,
    pub(crate) audit_file: Option<PathBuf>,
    pub(crate) request_timeout_ms: u64,
    /// The program writes the log in this format.
    pub log_format: LogFormat,
    /// The level at the start. The API can change it.
    pub log_level: LogFilter,
    /// Number of threads for requests. By default, it depends on the number of CPU cores.
    pub worker_threads: Option<usize>,
    /// The settings that only `remex as etcd` has.
    pub(crate) etcd: Option<EtcdSettings>,
}

impl Server {
    /// Parses and checks every setting.
    pub fn from_layers(layers: &Layers) -> Result<Self, Failure> {
        let listen = layers.value(&setting::LISTEN)?;
        let mut node = Config::new(layers.value(&setting::DATA_DIR)?);
        node.name = layers.optional(&setting::NAME)?;
        node.log_dir = layers.optional(&setting::LOG_DIR)?;
        node.engine_dir = layers.optional(&setting::ENGINE_DIR)?;
        node.snapshot_dir = layers.optional(&setting::SNAPSHOT_DIR)?;
        node.single_port = layers.is_on(&setting::SINGLE_PORT)?;
        node.peer_listen = peer_listen(layers, node.single_port, listen)?;
        node.peer_advertise = layers.optional(&setting::PEER_ADVERTISE)?;
        let (dialects, client_port_dialects) =
            layers.optional(&setting::DIALECT)?.unwrap_or_default();
        let security = SecuritySettings::from_layers(layers)?;
        let (join, join_urls) = layers.optional(&setting::JOIN)?.unwrap_or_default();
        node.join = join;
        node.expect = layers.optional(&setting::EXPECT)?;
        node.first_start = layers.is_on(&setting::FIRST_START)?;
        node.wait = layers.is_on(&setting::WAIT)?;
        node.wait_after_removal = layers.is_on(&setting::WAIT_AFTER_REMOVAL)?;
        node.log_keep_bytes = layers.value(&setting::LOG_KEEP_BYTES)? as u64;
        node.segment_bytes = layers.value(&setting::SEGMENT_BYTES)? as u64;
        node.buffer_bytes = layers.value(&setting::BUFFER_BYTES)?;
        node.heartbeat_ms = layers.value(&setting::HEARTBEAT)?;
        node.election_timeout_ms = layers.value(&setting::ELECTION_TIMEOUT)?;
        node.limits = limits(layers, &node.data_dir)?;
        node.peer_timeout_ms = layers.value(&setting::PEER_TIMEOUT)?;
        node.forward_timeout_ms = layers.optional(&setting::FORWARD_TIMEOUT)?;
        let retries = layers.value(&setting::CONNECT_RETRIES)?;
        node.connect_retries = u32::try_from(retries).unwrap_or(u32::MAX);
        node.connect_pause_ms = layers.value(&setting::CONNECT_PAUSE)?;
        node.connect_pause_max_ms = layers.value(&setting::CONNECT_PAUSE_MAX)?;
        check_ports(listen, &node, &dialects)?;
        check(&node, &join_urls)?;
        let server = Self {
            listen,
            advertise: layers.optional(&setting::ADVERTISE)?,
            dialects,
            client_port_dialects,
            allow_get_writes: layers.optional(&setting::ALLOW_GET_WRITES)?.unwrap_or_default(),
            allow_hosts: layers.optional(&setting::ALLOW_HOST)?.unwrap_or_default(),
            node,
            join_urls,
            security,
            mirror: mirror(layers)?,
            audit_file: layers.optional(&setting::AUDIT_FILE)?,
            request_timeout_ms: layers.value(&setting::REQUEST_TIMEOUT)?,
            log_format: layers.value(&setting::LOG_FORMAT)?,
            log_level: layers.value(&setting::LOG_LEVEL)?,
            worker_threads: layers.optional(&setting::WORKER_THREADS)?,
            etcd: None,
        };
        layers.invalid().next().map_or(Ok(server), Err)
    }

    /// Adds the settings of `remex as etcd`. The options of `remex serve` can replace its first addresses.
    pub fn add_etcd(&mut self, mut etcd: EtcdSettings) {
        self.node.name.clone_from(&etcd.name);
        self.advertise = self.advertise.take().or(etcd.advertised_socket.take());
        if let Some(first) = etcd.clients.iter_mut().find(|url| url.address.tcp().is_some()) {
            first.address = ClientAddress::Tcp(self.listen);
        }
        if let Some(first) = etcd.peers.first_mut() {
            first.address = self.node.peer_listen;
        }
        self.security.options.refuses_removed_members = true;
        self.security.options.logs_etcd_phrases = true;
        if self.log_format == LogFormat::Json {
            self.log_format = LogFormat::EtcdJson;
        }
        self.etcd = Some(etcd);
    }
}

fn mirror(layers: &Layers) -> Result<Option<MirrorSettings>, Failure> {
    use setting::{
        MIRROR, SOURCE_CACERT, SOURCE_CERT, SOURCE_KEY, SOURCE_PASSWORD_FILE, SOURCE_USER,
    };
    for (given, needed) in [
        (SOURCE_CACERT.name, MIRROR.name),
        (SOURCE_CERT.name, MIRROR.name),
        (SOURCE_USER.name, MIRROR.name),
        (SOURCE_CERT.name, SOURCE_KEY.name),
        (SOURCE_KEY.name, SOURCE_CERT.name),
        (SOURCE_USER.name, SOURCE_PASSWORD_FILE.name),
        (SOURCE_PASSWORD_FILE.name, SOURCE_USER.name),
    ] {
        if layers.is_given(given) && !layers.is_given(needed) {
            let [given, needed] = [given, needed].map(NodeOption::render_setting);
            return Err(Failure::usage(format!("{given} needs {needed}"))
                .remedy(format!("add {needed}, or leave {given} out")));
        }
    }
    let password_file = layers.optional(&SOURCE_PASSWORD_FILE)?;
    let access = SourceOptions {
        source_cacert: layers.optional(&SOURCE_CACERT)?,
        source_cert: layers.optional(&SOURCE_CERT)?,
        source_key: layers.optional(&SOURCE_KEY)?,
        source_user: layers.optional(&SOURCE_USER)?,
        source_password_file: password_file.map(|path| path.display().to_string()),
    };
    Ok(layers.optional(&MIRROR)?.map(|urls| MirrorSettings { urls, access }))
}

/// Returns the address for the other nodes. With a single port, that is the address for clients.
fn peer_listen(
    layers: &Layers,
    single_port: bool,
    listen: SocketAddr,
) -> Result<SocketAddr, Failure> {
    let peer_listen = layers.value(&setting::PEER_LISTEN)?;
    if !single_port {
        return Ok(peer_listen);
    }
    if layers.is_given(setting::PEER_LISTEN.name) && peer_listen != listen {
        let message = format!(
            "{PeerListen} is {peer_listen}, but with --single-port the other nodes connect to {listen}"
        );
        return Err(Failure::usage(message).remedy(format!("leave {PeerListen} out")));
    }
    Ok(listen)
}

/// Checks that no two addresses of the server overlap.
fn check_ports(
    listen: SocketAddr,
    node: &Config,
    dialects: &[(Dialect, SocketAddr)],
) -> Result<(), Failure> {
    let mut addresses = vec![(Listen.to_string(), listen)];
    if !node.single_port {
        addresses.push((PeerListen.to_string(), node.peer_listen));
    }
    for (dialect, address) in dialects {
        addresses.push((NodeOption::render_dialect(dialect.protocol().name, ""), *address));
    }
    ports::check(&addresses)
}

/// Prepares settings for checks before the start. When the node starts, it resolves the URLs in `--join` and replaces port 0
/// by a free port. The checks get the URLs as text, and port 1 instead of port 0.
pub(crate) fn with_placeholders(mut node: Config, join_urls: &[Endpoint]) -> Config {
    node.join.extend(join_urls.iter().map(ToString::to_string));
    node.peer_listen.set_port(node.peer_listen.port().max(1));
    node
}

/// Checks that the settings of the node are consistent.
fn check(node: &Config, join_urls: &[Endpoint]) -> Result<(), Failure> {
    let node = with_placeholders(node.clone(), join_urls);
    node.check().map_err(Failure::usage)?;
    let is_reachable = node.peer_advertise.is_some() || !node.peer_listen.ip().is_unspecified();
    if is_reachable || node.join.is_empty() {
        return Ok(());
    }
    Err(Failure::usage(format!("other nodes cannot connect to {}", node.peer_listen)).remedy(
        format!("add {PeerAdvertise} HOST:PORT with an address that the other nodes can reach"),
    ))
}

/// Returns the limits that apply until the cluster has stored its own. An upgrade does not change their defaults, because
/// a cluster with members of an earlier release may never store them.
fn limits(layers: &Layers, data_dir: &Path) -> Result<Limits, Failure> {
    let is_earlier = remex::offline::has_earlier_defaults(data_dir);
    let kept = |id: SettingId, value| match is_earlier && !layers.is_given(id.name()) {
        true => usize::try_from(id.earlier_default()).unwrap_or(value),
        false => value,
    };
    let value_bytes_max = kept(SettingId::VALUE_BYTES, layers.value(&setting::MAX_VALUE_BYTES)?);
    let mut request_bytes_max = layers.value(&setting::MAX_REQUEST_BYTES)?;
    if value_bytes_max > Limits::VALUE_BYTES_CEILING
        && !layers.is_given(SettingId::REQUEST_BYTES.name())
    {
        // A request keeps the space for keys that it has by default.
        request_bytes_max += value_bytes_max - Limits::VALUE_BYTES_CEILING;
    }
    Ok(Limits {
        key_chars_max: kept(SettingId::KEY_CHARS, layers.value(&setting::MAX_KEY_CHARS)?),
        value_bytes_max,
        batch_writes_max: layers.value(&setting::MAX_BATCH_OPS)?,
        transaction_operations_max: layers.value(&setting::MAX_TXN_OPS)?,
        request_bytes_max,
        list_keys_max: layers.value(&setting::MAX_LIST_KEYS)?,
        ..Limits::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Flags;

    fn read(flags: &[(&'static str, &str)]) -> Result<Server, Failure> {
        let flags = flags.iter().map(|&(name, text)| (name, text.to_owned())).collect();
        Server::from_layers(&Layers::read(Flags(flags), None)?)
    }

    #[test]
    fn node_of_an_earlier_release_keeps_its_default_limits() {
        let folder = tempfile::tempdir().unwrap();
        let limits = |more: &[(&'static str, &str)]| {
            let flags = [&[("data-dir", folder.path().to_str().unwrap())], more].concat();
            let limits = read(&flags).unwrap().node.limits;
            (limits.key_chars_max, limits.value_bytes_max >> 10)
        };
        assert_eq!(limits(&[]), (4096, 1536));
        std::fs::write(folder.path().join("identity"), "").unwrap();
        assert_eq!(limits(&[]), (128, 16));
        assert_eq!(limits(&[("max-value-bytes", "1536KiB")]), (128, 1536));
        std::fs::write(folder.path().join("defaults"), "").unwrap();
        assert_eq!(limits(&[]), (4096, 1536));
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

    /// A range in the help, in the reference or in a message must be the range with which a node starts.
    #[test]
    fn node_accepts_exactly_the_range_of_each_setting() {
        // These values leave room for both ends of the range of any one setting.
        let others = [
            ("max-value-bytes", "1"),
            ("heartbeat", "1ms"),
            ("election-timeout", "10m"),
            ("peer-timeout", "10m"),
            ("connect-pause", "1ms"),
            ("connect-pause-max", "10m"),
        ];
        for setting in setting::ALL {
            let (name, Some(range)) = (setting.name, setting.parser.range()) else { continue };
            let read = |number: u64| {
                let text = setting.parser.format(number);
                let nodes: Vec<String> = (0..number.min(200)).map(|n| format!("n{n}:1")).collect();
                let nodes = nodes.join(",");
                let mut flags = vec![(name, text.as_str())];
                flags.extend(others);
                if name == "expect" {
                    flags.extend([("join", nodes.as_str()), ("peer-advertise", "n0:1")]);
                }
                read(&flags).map(drop).map_err(|failure| failure.message)
            };
            // The range of this hidden setting has no bounds, because they depend on the limits.
            if name != "segment-bytes" {
                assert_eq!(read(*range.start()), Ok(()), "{name}");
            }
            assert_eq!(read(*range.end()), Ok(()), "{name}");
            for outside in
                range.start().checked_sub(1).into_iter().chain(range.end().checked_add(1))
            {
                assert!(read(outside).is_err_and(|why| why.contains(name)), "{name}: {outside}");
            }
        }
    }

    #[test]
    fn message_for_a_value_far_out_of_range_names_the_enforced_bound() {
        for (name, text, want) in [
            ("max-batch-ops", "2000000", "from 1 to 65536"),
            ("max-request-bytes", "2GiB", "at most 12582912 bytes"),
            ("election-timeout", "2d", "at most 600000 ms"),
            ("election-timeout", "0", "at least 3ms"),
            ("peer-timeout", "2d", "at most 600000 ms"),
            ("peer-timeout", "0", "at least 2ms"),
            ("connect-pause-max", "2d", "at most 600000 ms"),
            ("connect-pause", "2d", "longer than --connect-pause-max"),
            ("heartbeat", "2d", "three heartbeats"),
            ("segment-bytes", "1", "raise --segment-bytes"),
            ("request-timeout", "2d", "at most 1d"),
        ] {
            let message = read(&[(name, text)]).unwrap_err().message;
            assert!(message.contains(want), "{name}: {message}");
        }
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
    fn addresses_without_a_port_have_the_default_port() {
        let flags = [
            ("join", "a; b:1 [::1]"),
            ("listen", "http://127.0.0.2"),
            ("peer-listen", "127.0.0.2"),
        ];
        let server = read(&flags).unwrap();
        assert_eq!(server.node.join, ["a:7481", "b:1", "[::1]:7481"]);
        assert_eq!(server.listen, "127.0.0.2:7480".parse().unwrap());
        assert_eq!(server.node.peer_listen, "127.0.0.2:7481".parse().unwrap());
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
            (&[("listen", "non!sense")][..], "a host name or an IP address"),
            (&[("expect", "3")], "--expect needs --join"),
            (&[("expect", "0"), ("join", "a:1")], "a number from 1"),
            (&[("join", "a:1,b:x")], "'b:x' is wrong: the port must be a number"),
            (&[("listen", ":80")], "the host is missing, as in 127.0.0.1:80"),
            (&[("listen", "https://127.0.0.1:80")], "--tls"),
            (&[("peer-advertise", "a")], "HOST:PORT"),
            (&[("join", "a:1"), ("peer-listen", "0.0.0.0:7481")], "cannot connect"),
            (&[("max-value-bytes", "11MiB")], "the size must be at most"),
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
            (&[("mirror", "ftp://a")], "--mirror"),
            (&[("source-cacert", "ca.crt")], "--source-cacert needs --mirror"),
            (&[("mirror", "http://a:1"), ("source-user", "b")], "needs --source-password-file"),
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
