//! Converts the options of etcd to the settings of a node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use remex::{SpaceOptions, offline};
use remex_dialects::Plan;
use remex_input::time::duration;
use remex_model::SettingId;
use remex_tls::Subject;

use super::given::Given;
use super::tls::{self, Side};
use super::urls::{Url, resolve_all};
use crate::server::etcd::EtcdSettings;

/// The quota that etcd uses for the value 0.
const DEFAULT_QUOTA_BYTES: u64 = 2 << 30;

/// In the mode `revision`, a pause of the writes for this time drops older revisions.
const REVISION_MODE_AGE: Duration = Duration::from_secs(5);

const PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);

pub(super) fn of(given: &Given) -> Result<(Plan, EtcdSettings), String> {
    let mut plan = Plan { remarks: given.remarks.clone(), ..Plan::default() };
    let name = given.get("name").unwrap_or("default");
    let data_dir = given.get("data-dir").map_or_else(|| format!("{name}.etcd"), str::to_owned);
    let is_member = offline::is_member(Path::new(&data_dir));
    plan.set("name", name).set("data-dir", &data_dir);
    if let Some(directory) = given.get("wal-dir") {
        let [wal, data] = [directory, &data_dir].map(|path| resolve_links(Path::new(path)));
        if wal != data && wal.starts_with(data) {
            plan.remarks.push(format!(
                "--wal-dir has no effect inside the data directory, where the log has the folder {data_dir}/log"
            ));
        } else {
            plan.set("log-dir", directory);
        }
    }
    let files = tls::files(given).chain(given.get("config-file")).map(str::to_owned).collect();
    let mut etcd = EtcdSettings { api: api(given)?, files, ..EtcdSettings::default() };
    clients(given, &mut plan, &mut etcd)?;
    let listening = peers(given, &mut plan, &mut etcd)?;
    cluster(given, name, &listening, is_member, &mut plan)?;
    limits(given, &mut plan);
    etcd.space = auto_compaction(given, &mut plan)?;
    etcd.space.quota_bytes = etcd.api.quota_bytes;
    log(given, &mut plan);
    Ok((plan, etcd))
}

/// Returns the absolute path without symbolic links, even if its end does not exist yet.
fn resolve_links(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolve =
        |start: &Path| Some(start.canonicalize().ok()?.join(path.strip_prefix(start).ok()?));
    path.ancestors().find_map(resolve).unwrap_or_else(|| path.clone())
}

fn clients(given: &Given, plan: &mut Plan, etcd: &mut EtcdSettings) -> Result<(), String> {
    let mut urls = Url::list(given, "listen-client-urls", Some("http://localhost:2379"))?;
    urls.extend(Url::list(given, "listen-client-http-urls", None)?);
    etcd.clients = resolve_all(&urls)?;
    etcd.monitoring = resolve_all(&Url::list(given, "listen-metrics-urls", None)?)?;
    let encrypted = etcd.monitoring.iter().filter(|url| !url.is_plain);
    let all: Vec<_> = etcd.clients.iter().chain(encrypted).copied().collect();
    etcd.client_tls = tls::of(given, Side::Client, &all, &mut plan.remarks)?;
    plan.set("listen", etcd.clients[0].address.to_string());

    let urls = [Url::list(given, "advertise-client-urls", None)?, urls].concat();
    if urls[0].port != 0 {
        plan.set("advertise", urls[0].reachable().to_string());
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
        return Err("--listen-peer-urls mixes http:// and https://; use one of them".to_owned());
    }
    etcd.peers = resolve_all(&urls)?;
    etcd.peer_tls = tls::of(given, Side::Peer, &etcd.peers, &mut plan.remarks)?;
    plan.set("peer-listen", etcd.peers[0].address.to_string());
    Ok(urls.swap_remove(0))
}

/// Decides whether the node creates a cluster or joins one, and which address it announces.
fn cluster(
    given: &Given,
    name: &str,
    listening: &Url,
    is_member: bool,
    plan: &mut Plan,
) -> Result<(), String> {
    let mut members: Vec<(&str, Url)> = Vec::new();
    for entry in given.list("initial-cluster") {
        // `etcdctl member add` prints no name for a member that has not started.
        let (member, url) = entry.split_once('=').ok_or_else(|| {
            format!("--initial-cluster has the entry {entry}; write it as NAME=URL")
        })?;
        members.push((member, Url::parse("initial-cluster", url)?));
    }
    let listed: Vec<&Url> = members.iter().filter(|it| it.0 == name).map(|it| &it.1).collect();
    let advertised = Url::list(given, "initial-advertise-peer-urls", None)?;
    let own = advertised.first().or(listed.first().copied()).unwrap_or(listening);
    let is_existing = match given.get("initial-cluster-state") {
        None | Some("new") => false,
        Some("existing") => true,
        Some(other) => {
            return Err(format!("--initial-cluster-state is {other}; use new or existing"));
        }
    };
    let is_own =
        |url: &&Url| *url == own || url.resolve().is_some_and(|it| Some(it) == own.resolve());
    if !is_member && !members.is_empty() && !listed.iter().any(is_own) {
        return Err(format!(
            "--initial-cluster has no entry {name}={own}; add it, or correct --name or \
             --initial-advertise-peer-urls"
        ));
    }
    if !is_member && members.iter().any(|(_, url)| url.is_plain != listening.is_plain) {
        return Err(format!(
            "--initial-cluster has another scheme than {listening}; all members must use \
             http://, or all https://"
        ));
    }
    if own.port != 0 {
        plan.set("peer-advertise", own.reachable().authority());
    }
    let is_first = |position: usize, member: &str| {
        member.is_empty() || members[..position].iter().all(|(other, _)| *other != member)
    };
    let others = members.iter().enumerate().filter(|(at, it)| it.0 != name && is_first(*at, it.0));
    let mut join: Vec<String> = others.map(|(_, (_, url))| url.authority()).collect();
    if join.is_empty() {
        return match is_existing && !is_member {
            true => Err("--initial-cluster-state is existing, but --initial-cluster has no other \
                member; use the variables that `etcdctl member add` has printed"
                .to_owned()),
            false => Ok(()),
        };
    }
    join.push(own.reachable().authority());
    plan.set("join", join.join(","));
    if !is_existing && !is_member {
        plan.switch_on("first-start");
    }
    Ok(())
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
    for (option, setting) in
        [("heartbeat-interval", "heartbeat"), ("election-timeout", "election-timeout")]
    {
        if let Some(ms) = given.number(option) {
            plan.set(setting, format!("{ms}ms"));
        }
    }
}

fn api(given: &Given) -> Result<remex_etcd::Options, String> {
    let time = |option: &str, text| duration(text).map_err(|why| format!("--{option}: {why}"));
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
        Some(_) => return Err("--auth-token must begin with simple or jwt".to_owned()),
    };
    let ttl = ttl.filter(|ttl| !ttl.is_zero()).unwrap_or(api.token_ttl);
    api.token_ttl = ttl.min(Duration::from_secs(u32::MAX.into()));
    if let Some(count) = given.number("max-learners") {
        api.learners_max = usize::try_from(count).unwrap_or(usize::MAX);
    }
    api.checks_new_members = given.get("strict-reconfig-check") != Some("false");
    Ok(api)
}

fn auto_compaction(given: &Given, plan: &mut Plan) -> Result<SpaceOptions, String> {
    let text = given.get("auto-compaction-retention").unwrap_or("0");
    let time =
        |text: &str| duration(text).map_err(|why| format!("--auto-compaction-retention: {why}"));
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
            return Err(format!("--auto-compaction-mode is {other}; use periodic or revision"));
        }
    }
    Ok(space)
}

fn log(given: &Given, plan: &mut Plan) {
    if let Some(level) = given.get("log-level") {
        plan.set("log-level", if matches!(level, "panic" | "fatal") { "error" } else { level });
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
        of(&Given::read(&words, variables)?)
    }

    #[test]
    fn defaults_are_those_of_etcd() {
        let (plan, etcd) = read("", &[]).unwrap();
        for (name, value) in [
            ("name", "default"),
            ("data-dir", "default.etcd"),
            ("listen", "127.0.0.1:2379"),
            ("advertise", "http://localhost:2379"),
            ("peer-listen", "127.0.0.1:2380"),
            ("peer-advertise", "localhost:2380"),
        ] {
            assert_eq!(plan.setting(name), Some(value));
        }
        assert_eq!((etcd.api, plan.remarks), (remex_etcd::Options::default(), Vec::new()));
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
            ("--force-new-cluster", "remex cluster recover"),
            ("--peer-crl-file a", "no revocation lists"),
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
