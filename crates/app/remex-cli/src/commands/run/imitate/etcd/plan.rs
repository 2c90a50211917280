//! Converts the options of etcd to the settings of a node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use remex::{Config, SpaceOptions, offline};
use remex_daemon::etcd::EtcdSettings;
use remex_daemon::settings::{self, Flags};
use remex_dialects::Plan;
use remex_input::path::expand_home;
use remex_input::time::duration;
use remex_migrate::adopt::{self, Adoption, Jwt};
use remex_model::SettingId;
use remex_tls::Subject;

use super::cluster;
use super::given::Given;
use super::tls::{self, Side};
use super::urls::{self, Url, resolve_all, resolve_clients};
use crate::commands::run::imitate::machine::ThisMachine;
use crate::terminal::exit::Failure;

/// The quota that etcd uses for the value 0.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

/// In the mode `revision`, a pause of the writes for this time drops older revisions.
const REVISION_MODE_AGE: Duration = Duration::from_secs(5);

/// The limit of the membership for the name of a member.
const NAME_BYTES_MAX: usize = 255;

const PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The settings of `remex serve`, the additional ones, and the directory of etcd that the node takes over.
type Planned = (Plan, EtcdSettings, Option<Adoption>);

/// Returns the settings for the options of etcd, and for those of `remex serve` that follow them.
pub(super) fn with_options(given: &Given, flags: &Flags) -> Result<Planned, Failure> {
    let name = name(given).map_err(Failure::usage)?;
    let adoption = find_adoption(given, name)?;
    let (mut plan, mut etcd) = of(given, name, adoption.is_some()).map_err(Failure::usage)?;
    let advertised = plan.setting("peer-advertise").map(str::to_owned);
    let is_list = |name: &str| settings::find(name).is_some_and(|setting| setting.is_list());
    plan.add_options(&flags.0, is_list, &ThisMachine);
    etcd.keeps_peer_address &= plan.setting("peer-advertise") == advertised.as_deref();
    Ok((plan, etcd, adoption))
}

fn name(given: &Given) -> Result<&str, String> {
    let name = given.get("name").unwrap_or("default").trim_end_matches('\r');
    if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
        return Err(given.locate(&["name"], format!(
            "--name has more than {NAME_BYTES_MAX} bytes or a control character; choose another name"
        )));
    }
    Ok(name)
}

fn data_dir(given: &Given, name: &str) -> String {
    given.get("data-dir").map_or_else(|| format!("{name}.etcd"), str::to_owned)
}

fn find_adoption(given: &Given, name: &str) -> Result<Option<Adoption>, Failure> {
    let expand = |path: &str| expand_home(Path::new(path)).map_err(Failure::usage);
    let data_dir = expand(&data_dir(given, name))?;
    let wal_dir = given.get("wal-dir").map(expand).transpose()?;
    let mut adoption = Adoption::find(&data_dir, wal_dir.as_deref(), given.is_on("adopt"))?;
    if let Some(adoption) = &mut adoption {
        adoption.is_forced = given.is_on("force-new-cluster");
        adoption.accepts_account_loss = given.is_on("accept-account-loss");
        adoption.logins.jwt = jwt(given);
        adoption.logins.has_certificates = given.is_on("client-cert-auth");
    }
    Ok(adoption)
}

fn jwt(given: &Given) -> Jwt {
    let mut parts = given.list("auth-token");
    if parts.next() != Some("jwt") {
        return Jwt::Refused;
    }
    let has_private_key =
        parts.any(|part| part.strip_prefix("priv-key=").is_some_and(|file| !file.is_empty()));
    if has_private_key { Jwt::Issued } else { Jwt::OnlyVerified }
}

fn of(given: &Given, name: &str, is_adopted: bool) -> Result<(Plan, EtcdSettings), String> {
    let mut plan = Plan { remarks: given.remarks.clone(), ..Plan::default() };
    let mut etcd = EtcdSettings { api: api(given)?, ..EtcdSettings::default() };
    let data_dir = data_dir(given, name);
    directories(given, Path::new(&data_dir), is_adopted, &mut plan);
    etcd.is_adopted = is_adopted;
    etcd.forces_new_cluster = given.is_on("force-new-cluster");
    let is_member = etcd.is_adopted || offline::is_member(Path::new(&data_dir));
    let joins = given.get("initial-cluster-state") == Some("existing");
    etcd.misses_data = given.is_on("adopt") && !is_member && !joins;
    etcd.name = (given.get("name").is_some() || !is_member).then(|| name.to_owned());
    if jwt(given) == Jwt::OnlyVerified {
        plan.remarks.push(
            "Remex refuses the JWTs that --auth-token verifies; clients need a password or a certificate"
                .to_owned(),
        );
    }
    clients(given, &mut plan, &mut etcd)?;
    let listening = peers(given, &mut plan, &mut etcd)?;
    cluster::plan(given, name, &listening, is_member, &mut plan)?;
    etcd.keeps_peer_address =
        given.get("initial-advertise-peer-urls").is_none() && listening.port != 0;
    limits(given, &mut plan);
    etcd.space = auto_compaction(given, &mut plan)?;
    etcd.space.quota_bytes = etcd.api.quota_bytes;
    log(given, &mut plan);
    check_values_of_file(given, &plan)?;
    Ok((plan, etcd))
}

/// Checks the values that become settings without a check. The node would refuse them too, but does not know their lines.
fn check_values_of_file(given: &Given, plan: &Plan) -> Result<(), String> {
    for (option, name) in [
        ("heartbeat-interval", "heartbeat"),
        ("election-timeout", "election-timeout"),
        ("log-level", "log-level"),
        ("log-format", "log-format"),
    ] {
        if given.lines.contains_key(option)
            && let Some(text) = plan.setting(name)
            && let Some(setting) = settings::find(name)
            && let Err(why) = setting.check(text)
        {
            return Err(given.locate(&[option], format!("--{option} is {text}: {why}")));
        }
    }
    Ok(())
}

/// Chooses the directories for data and log. Beside the data of etcd, the node has its own folders.
fn directories(given: &Given, data_dir: &Path, is_adopted: bool, plan: &mut Plan) {
    let wal_dir = given.get("wal-dir").map(Path::new);
    let own = |directory: &Path| match is_adopted {
        true => directory.join(adopt::FOLDER).display().to_string(),
        false => directory.display().to_string(),
    };
    plan.set("data-dir", own(data_dir));
    if let Some(wal_dir) = wal_dir {
        let [wal, data] = [wal_dir, data_dir].map(resolve_links);
        if wal != data && wal.starts_with(data) {
            plan.remarks.push(format!(
                "--wal-dir has no effect inside the data directory, where the log has the folder {}/log",
                own(data_dir)
            ));
        } else {
            plan.set("log-dir", own(wal_dir));
        }
    }
}

/// Returns the absolute path without symbolic links, even if its end does not exist yet.
fn resolve_links(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolve =
        |start: &Path| Some(start.canonicalize().ok()?.join(path.strip_prefix(start).ok()?));
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.clone())
}

fn clients(given: &Given, plan: &mut Plan, etcd: &mut EtcdSettings) -> Result<(), String> {
    let mut listening: Vec<&str> = given.list("listen-client-urls").collect();
    if listening.is_empty() {
        listening.push("http://localhost:2379");
    }
    let resolve = |option| {
        resolve_clients(option, given.list(option)).map_err(|why| given.locate(&[option], why))
    };
    etcd.clients = resolve_clients("listen-client-urls", listening.iter().copied())
        .map_err(|why| given.locate(&["listen-client-urls"], why))?;
    etcd.clients.extend(resolve("listen-client-http-urls")?);
    etcd.monitoring = resolve("listen-metrics-urls")?;
    let encrypted = etcd.monitoring.iter().filter(|url| !url.is_plain);
    let all: Vec<_> = etcd.clients.iter().chain(encrypted).cloned().collect();
    etcd.client_tls = tls::of(given, Side::Client, &all, &mut plan.remarks)?;
    // With only Unix sockets, the setting opens no port, and must not overlap with another address.
    let first = etcd.clients.iter().find_map(|url| url.address.tcp());
    plan.set("listen", first.map_or_else(|| "127.0.0.1:0".to_owned(), |it| it.to_string()));

    let texts = given.list("advertise-client-urls").chain(listening);
    let texts: Vec<&str> = texts.chain(given.list("listen-client-http-urls")).collect();
    let (sockets, others): (Vec<&str>, Vec<&str>) =
        texts.iter().partition(|text| urls::socket(text).is_some());
    let urls = others.iter().map(|text| Url::parse("advertise-client-urls", text));
    let urls: Result<Vec<Url>, String> = urls.collect();
    let urls = urls.map_err(|why| given.locate(&["advertise-client-urls"], why))?;
    match urls.first().filter(|url| url.port != 0 && others.first() == texts.first()) {
        Some(url) => _ = plan.set("advertise", url.reachable().to_string()),
        None => etcd.advertised_socket = sockets.first().map(|url| (*url).to_owned()),
    }
    let hosts = urls.iter().map(|url| url.reachable().bare_host().to_owned());
    let hosts = hosts.chain(given.list("host-whitelist").map(str::to_owned));
    etcd.hosts = hosts.filter(|host| Subject::is_host(host)).collect();
    let is_name = |host: &&str| host.parse::<std::net::IpAddr>().is_err() && !host.contains('*');
    let names: Vec<&str> = etcd.hosts.iter().map(String::as_str).filter(is_name).collect();
    if !names.is_empty() {
        plan.set("allow-host", names.join(","));
    }
    Ok(())
}

/// Returns the first URL on which the node listens for other members.
fn peers(given: &Given, plan: &mut Plan, etcd: &mut EtcdSettings) -> Result<Url, String> {
    let mut urls = Url::list(given, "listen-peer-urls", Some("http://localhost:2380"))?;
    if urls.iter().any(|url| url.is_plain != urls[0].is_plain) {
        return Err(given.locate(
            &["listen-peer-urls"],
            "--listen-peer-urls mixes http:// and https://; use one of them",
        ));
    }
    etcd.peers = resolve_all(&urls).map_err(|why| given.locate(&["listen-peer-urls"], why))?;
    etcd.peer_tls = tls::of(given, Side::Peer, &etcd.peers, &mut plan.remarks)?;
    plan.set("peer-listen", etcd.peers[0].address.to_string());
    Ok(urls.swap_remove(0))
}

fn limits(given: &Given, plan: &mut Plan) {
    let within = |setting: SettingId, value: u64| {
        value.clamp(*setting.range().start(), *setting.range().end()).to_string()
    };
    if let Some(bytes) = given.number("max-request-bytes").filter(|bytes| *bytes > 0) {
        plan.set("max-request-bytes", within(SettingId::REQUEST_BYTES, bytes));
        plan.set("max-value-bytes", within(SettingId::VALUE_BYTES, bytes));
        let value_bytes_max = *SettingId::VALUE_BYTES.range().end();
        if bytes > value_bytes_max {
            plan.remarks.push(format!("one value can have at most {value_bytes_max} bytes"));
        }
    }
    if let Some(count) = given.number("max-txn-ops").filter(|count| *count > 0) {
        plan.set("max-txn-ops", within(SettingId::TRANSACTION_OPERATIONS, count));
    }
    let heartbeat_ms = given.number("heartbeat-interval").unwrap_or_default();
    if heartbeat_ms >= Config::new("").peer_timeout_ms {
        plan.set("peer-timeout", format!("{}ms", heartbeat_ms.saturating_mul(3)));
    }
    for (option, setting) in
        [("heartbeat-interval", "heartbeat"), ("election-timeout", "election-timeout")]
    {
        if let Some(ms) = given.number(option) {
            plan.set(setting, format!("{ms}ms"));
        }
    }
}

fn api(given: &Given) -> Result<remex_etcd::Options, String> {
    let time = |option: &str, text| {
        duration(text).map_err(|why| given.locate(&[option], format!("--{option}: {why}")))
    };
    let mut api = remex_etcd::Options::default();
    let option = "watch-progress-notify-interval";
    let interval = given.get(option).map(|text| time(option, text)).transpose()?;
    if let Some(interval) = interval.filter(|interval| !interval.is_zero()) {
        api.progress_interval = interval.max(PROGRESS_INTERVAL_MIN);
    }
    api.quota_bytes = given
        .number("quota-backend-bytes")
        .map(|bytes| if bytes == 0 { DEFAULT_QUOTA_BYTES } else { bytes });
    let mut token = given.list("auth-token");
    let ttl = match token.next() {
        None | Some("simple") => given.number("auth-token-ttl").map(Duration::from_secs),
        Some("jwt") => {
            let ttl = token.find_map(|part| part.strip_prefix("ttl="));
            ttl.map(|text| time("auth-token", text)).transpose()?
        }
        Some(_) => {
            return Err(given.locate(&["auth-token"], "--auth-token must begin with simple or jwt"));
        }
    };
    let ttl = ttl.filter(|ttl| !ttl.is_zero()).unwrap_or(api.token_ttl);
    api.token_ttl = ttl.min(Duration::from_secs(u32::MAX.into()));
    if let Some(count) = given.number("max-learners") {
        api.learners_max = usize::try_from(count).unwrap_or(usize::MAX);
    }
    api.checks_new_members = given.get("strict-reconfig-check") != Some("false");
    api.has_public_members = true;
    api.has_own_probes = true;
    Ok(api)
}

fn auto_compaction(given: &Given, plan: &mut Plan) -> Result<SpaceOptions, String> {
    let option = "auto-compaction-retention";
    let text = given.get(option).unwrap_or("0");
    let time = |text: &str| {
        duration(text).map_err(|why| given.locate(&[option], format!("--{option}: {why}")))
    };
    let mut space = SpaceOptions::default();
    match (given.get("auto-compaction-mode").unwrap_or("periodic"), text.parse::<u64>()) {
        ("periodic" | "revision", Ok(0)) => {}
        ("periodic", Ok(hours)) => space.compaction_age = Some(time(&format!("{hours}h"))?),
        ("periodic", Err(_)) => space.compaction_age = Some(time(text)?).filter(|it| !it.is_zero()),
        ("revision", Ok(count)) => {
            (space.compaction_age, space.spared_revisions) = (Some(REVISION_MODE_AGE), count);
        }
        // etcd keeps one revision for each nanosecond of a duration, so it never compacts.
        ("revision", Err(_)) => plan.remarks.push(format!(
            "Remex ignores --auto-compaction-retention {text}; the mode revision needs a number"
        )),
        (other, _) => {
            return Err(given.locate(
                &["auto-compaction-mode"],
                format!("--auto-compaction-mode is {other}; use periodic or revision"),
            ));
        }
    }
    Ok(space)
}

fn log(given: &Given, plan: &mut Plan) {
    if let Some(level) = given.get("log-level") {
        plan.set(
            "log-level",
            match &*level.to_lowercase() {
                "dpanic" | "panic" | "fatal" => "error",
                "warning" => "warn",
                _ => level,
            },
        );
    }
    if let Some(format) = given.get("log-format") {
        plan.set("log-format", if format == "console" { "text" } else { format });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(line: &str, variables: &[(&str, &str)]) -> Result<(Plan, EtcdSettings), String> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let variables = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
        let mut given = Given::read(&words, variables)?;
        given.refusals().next().map_or(Ok(()), Err)?;
        given.remarks.extend(given.describe_ignored());
        of(&given, name(&given)?, false)
    }

    #[test]
    fn defaults_are_those_of_etcd() {
        let (plan, etcd) = read("", &[]).unwrap();
        for (name, value) in [
            ("data-dir", "default.etcd"),
            ("listen", "127.0.0.1:2379"),
            ("advertise", "http://localhost:2379"),
            ("peer-listen", "127.0.0.1:2380"),
            ("peer-advertise", "localhost:2380"),
        ] {
            assert_eq!(plan.setting(name), Some(value));
        }
        assert_eq!(etcd.name.as_deref(), Some("default"));
        let mut api = remex_etcd::Options::default();
        api.has_public_members = true;
        api.has_own_probes = true;
        assert_eq!((etcd.api, plan.remarks), (api, Vec::new()));
    }

    #[test]
    fn options_precede_variables_and_ignored_ones_share_a_note() {
        let line = "-name a --quota-backend-bytes=0 --unsafe-no-fsync --snapshot-count 5 \
            --experimental-initial-corrupt-check=true --force-new-cluster=false \
            --experimental-watch-progress-notify-interval 1m30s --auto-compaction-retention 2";
        let variables = [("ETCD_NAME", "b"), ("ETCD_AUTH_TOKEN_TTL", "7"), ("ETCD_VERSION", "3.5")];
        let (plan, EtcdSettings { api, space, .. }) = read(line, &variables).unwrap();
        assert_eq!(plan.setting("data-dir"), Some("a.etcd"));
        assert_eq!(
            (space.compaction_age, space.quota_bytes),
            (Some(Duration::from_secs(7200)), Some(2 << 30))
        );
        assert_eq!((api.progress_interval.as_secs(), api.token_ttl.as_secs()), (90, 7));
        assert_eq!(api.quota_bytes, Some(2 << 30));
        let [variables, ignored] = &plan.remarks[..] else { panic!("{:?}", plan.remarks) };
        assert!(variables.ends_with("ETCD_NAME, ETCD_VERSION"), "{variables}");
        let names = "--experimental-initial-corrupt-check, --snapshot-count, --unsafe-no-fsync;";
        assert!(ignored.contains(names), "{ignored}");
    }

    #[test]
    fn log_has_its_own_folder_inside_the_data_directory() {
        for (wal, is_used) in
            [("data/wal", false), ("./data/member/wal", false), ("data-wal", true)]
        {
            let (plan, _) = read(&format!("--data-dir data --wal-dir {wal}"), &[]).unwrap();
            assert_eq!(
                (plan.setting("log-dir").is_some(), plan.remarks.is_empty()),
                (is_used, is_used)
            );
        }
    }

    #[test]
    fn unusual_values_of_etcd_are_accepted() {
        for (line, setting, value) in [
            ("--log-level FATAL", "log-level", Some("error")),
            ("--log-level dpanic", "log-level", Some("error")),
            ("--heartbeat-interval 6000", "peer-timeout", Some("18000ms")),
            ("--name a --initial-cluster default=http://localhost:2380", "join", None),
        ] {
            assert_eq!(read(line, &[]).unwrap().0.setting(setting), value, "{line}");
        }
    }

    #[test]
    fn wildcard_replaces_single_addresses_with_its_port() {
        let clients = |urls| read(&format!("--listen-client-urls {urls}"), &[]).unwrap().1.clients;
        assert_eq!(clients("http://[::1]:1,http://0.0.0.0:1"), clients("http://[::]:1"));
    }

    #[test]
    fn sockets_have_the_paths_that_etcd_gives_them() {
        for (url, path, is_plain) in [
            ("unix://etcd.socket:2379", "etcd.socket:2379", true),
            ("unix://data/etcd.sock", "data/etcd.sock", true),
            ("unixs:///data/localhost:2379", "/data/localhost:2379", false),
        ] {
            let (_, etcd) = read(&format!("--listen-client-urls {url} --auto-tls"), &[]).unwrap();
            let [socket] = &etcd.clients[..] else { panic!("{etcd:?}") };
            assert_eq!((&*socket.address.to_string(), socket.is_plain), (path, is_plain));
            assert_eq!(etcd.advertised_socket.as_deref(), Some(url));
        }
    }

    #[test]
    fn file_replaces_all_variables_except_that_for_adoption() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        std::fs::write(path, "name: a").unwrap();
        for adopt in ["ETCD_ADOPT", "REMEX_ADOPT"] {
            let variables =
                [("ETCD_MAX_TXN_OPS", "many"), (adopt, "1"), ("ETCD_CONFIG_FILE", path)];
            let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let given = Given::read(&["--check".to_owned()], variables.into_iter()).unwrap();
            assert!(given.is_on("adopt") && given.is_on("check"), "{given:?}");
        }
    }

    #[test]
    fn auto_compaction_has_two_modes() {
        for (mode, retention, seconds, revisions) in [
            ("periodic", "5m", Some(300), 0),
            ("periodic", "0s", None, 0),
            ("revision", "1000", Some(5), 1000),
            ("revision", "0", None, 0),
            ("revision", "5m", None, 0),
        ] {
            let line =
                format!("--auto-compaction-mode {mode} --auto-compaction-retention {retention}");
            let space = read(&line, &[]).unwrap().1.space;
            assert_eq!(space.compaction_age, seconds.map(Duration::from_secs), "{line}");
            assert_eq!(space.spared_revisions, revisions, "{line}");
        }
    }

    #[test]
    fn mistakes_and_unsafe_options_are_refused() {
        let https = "--listen-client-urls https://127.0.0.1:1";
        for (line, expected) in [
            ("--nmae a", "flag provided but not defined: -nmae"),
            ("--client-cert-auth false", "'false' is not a valid flag"),
            ("--proxy on", "every member serves them"),
            ("--discovery-srv example.test", "--discovery-srv for a new member"),
            ("--listen-peer-urls unix://peer:1", "only over TCP"),
            (&format!("{https} --auto-tls --tls-max-version TLS1.1"), "use TLS1.2 or TLS1.3"),
            ("--listen-client-urls localhost:1", "expected http://HOST:PORT"),
            ("--initial-cluster a=http://localhost:1", "no entry default="),
            ("--initial-cluster-state existing", "no other member"),
            (https, "needs --cert-file"),
            (&format!("{https} --auto-tls --client-cert-auth"), "add --trusted-ca-file"),
        ] {
            let error = read(line, &[]).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
