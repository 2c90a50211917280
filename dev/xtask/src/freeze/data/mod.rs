//! Lets a released program write everything that it can store, and records what it then responds.
//!
//! The same writes happen twice. Those below `engine/` reach the engine. Those below `log/` are
//! only in the log, as after a crash: the fixture has the engine from before these writes.

mod adopted;

use std::fmt::Write;
use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use crate::commands::run;

/// A node flushes small changes after a minute.
const WAIT_MAX: Duration = Duration::from_secs(150);

/// The time to live of leases, and the retention of the history and the audit log: a hundred years.
const FOREVER: &str = "876000h";

/// The longest time to live of a token. A fixture with users must be recorded again after it.
const TOKEN_TTL: &str = "3650d";

const PASSWORD: &str = "only an example";

/// The bcrypt hash of [`PASSWORD`] in Base64, as an import from etcd brings it.
const HASHED_PASSWORD: &str =
    "JDJiJDA0JEJwTEtpUEhrNVRGSm5ZZkUveGpXUy5TRy5KYkozMnNtYUR5TlJCTGRpc1lVVFZxU1ZSRldL";

/// The destination of the backups. The standard input of the recorded node is a folder. That of a node in a test is not,
/// so the schedule in the fixture can never write to the machine that runs the tests.
const DESTINATION: &str = "/dev/stdin/backups";

/// Returns the names and the content of the files of a fixture. Needs `curl`, `etcd` and `etcdctl`.
pub(super) fn record(program: &Path) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
    let adopted = adopted::record(program)?;
    let addresses = find_free_addresses()?;
    let folder = tempfile::tempdir()?;
    let data = folder.path().join("data");
    let mut client = Client { address: addresses[0], token: None, checks: Vec::new() };
    let node = Node::start(program, &data, addresses)?;
    client.write_all("engine")?;
    let current = || fs::read(data.join("engine").join("current")).ok();
    let before = current();
    wait("the flush", || current() != before)?;
    drop(node);
    let is_engine = |path: &Path| path.starts_with("engine");
    ensure!(!files(&data.join("engine/values"))?.is_empty(), "the engine has no value file");
    let engine = dump(&data, is_engine)?;

    let node = Node::start(program, &data, addresses)?;
    client.write_all("log")?;
    let responses = client.check_all()?;
    drop(node);
    let directory = engine + &dump(&data, |path| !is_engine(path))?;

    let _node = Node::start(program, &data, addresses)?;
    let snapshot = curl(client.address, &client.authorized(request("GET", "/v1/snapshot", "")))?;
    client.back_up()?;
    let backup = files(&folder.path().join("backups"))?.pop().context("no backup")?;
    let files = [
        ("directory.hex", directory.into()),
        ("responses.ndjson", responses.into()),
        ("adopted.hex", adopted.directory.into()),
        ("adopted.ndjson", adopted.responses.into()),
        ("backup.snapshot", snapshot),
        // The name of a backup is a part of its format.
        (&backup.file_name().unwrap_or_default().to_string_lossy(), fs::read(&backup)?),
        ("etcdctl.snapshot", save_with_etcdctl(client.address, &folder.path().join("etcdctl"))?),
    ];
    Ok(files.map(|(name, content)| (name.to_owned(), content)).into())
}

/// Returns an address for clients and one for peers.
fn find_free_addresses() -> anyhow::Result<[SocketAddr; 2]> {
    let free = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
    Ok([free[0].local_addr()?, free[1].local_addr()?])
}

fn save_with_etcdctl(address: SocketAddr, file: &Path) -> anyhow::Result<Vec<u8>> {
    let (endpoint, user) = (format!("--endpoints={address}"), format!("--user=admin:{PASSWORD}"));
    run("etcdctl", &[&endpoint, &user, "snapshot", "save", &file.display().to_string()], &[])?;
    Ok(fs::read(file)?)
}

/// A running node, which is killed when it is dropped.
struct Node(Child);

impl Node {
    fn start(program: &Path, data: &Path, [listen, peer]: [SocketAddr; 2]) -> anyhow::Result<Self> {
        let mut command = Command::new(program);
        command.args(["serve", "--name", "n1", "--data-dir"]).arg(data);
        command.stdin(File::open(data.parent().context("no folder for the backups")?)?);
        command.args([format!("--listen={listen}"), format!("--peer-listen={peer}")]);
        Self::launch(&mut command, listen, "/readyz")
    }

    /// Starts a server, and waits until a request for `ready_path` succeeds.
    fn launch(command: &mut Command, listen: SocketAddr, ready_path: &str) -> anyhow::Result<Self> {
        let node = Self(command.spawn().with_context(|| format!("starting {command:?}"))?);
        wait("the node", || curl(listen, &request("GET", ready_path, "")).is_ok())?;
        Ok(node)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

struct Client {
    address: SocketAddr,
    /// A token of root, once users are enabled.
    token: Option<String>,
    /// Requests that change nothing, and show what the writes have stored.
    checks: Vec<Value>,
}

impl Client {
    fn authorized(&self, mut request: Value) -> Value {
        if let (Some(token), None) = (&self.token, request["headers"].get("Authorization")) {
            request["headers"]["Authorization"] = json!(format!("Bearer {token}"));
        }
        request
    }

    /// Returns the body of the response: its JSON, a list of its JSON lines, or its text.
    fn send(&self, request: &Value) -> anyhow::Result<Value> {
        let body = curl(self.address, &self.authorized(request.clone()))?;
        let values = serde_json::Deserializer::from_slice(&body).into_iter::<Value>();
        Ok(match values.collect::<Result<Vec<_>, _>>() {
            Ok(mut values) if values.len() == 1 => values.remove(0),
            Ok(values) => values.into(),
            Err(_) => String::from_utf8_lossy(&body).into(),
        })
    }

    fn write(&self, method: &str, path: &str, body: &str) -> anyhow::Result<Value> {
        self.send(&request(method, path, body))
    }

    fn post(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        self.write("POST", path, &body.to_string())
    }

    fn check(&mut self, path: &str) {
        self.checks.push(request("GET", path, ""));
    }

    /// Adds a check of which only these fields of the response are stable.
    fn expect(&mut self, mut request: Value, fields: Value) {
        request["response"] = fields;
        self.checks.push(request);
    }

    /// Sends a write whose retry must return the same result.
    fn write_once(&mut self, mut write: Value, idempotency_key: &str) -> anyhow::Result<()> {
        write["headers"]["Idempotency-Key"] = json!(idempotency_key);
        self.send(&write)?;
        self.checks.push(write);
        Ok(())
    }

    fn write_all(&mut self, part: &str) -> anyhow::Result<()> {
        self.write_rules(part)?;
        self.write_leases(part)?;
        self.write_keys(part)?;
        self.write_updates(part)?;
        self.write_through_etcd(part)?;
        // The schedule raises the cluster version, without which a node writes no value files.
        self.write_backups(part)?;
        self.write_large_values(part)?;
        self.write_value_rules_and_reason(part)
    }

    /// Writes the settings and the message that came with cluster version 9.
    fn write_value_rules_and_reason(&mut self, part: &str) -> anyhow::Result<()> {
        let prefix = format!("{part}/checked/");
        for (name, value) in [("value-format", "json"), ("value-schema", r#"{"type":"integer"}"#)] {
            let path = format!("/v1/settings/{name}?prefix={prefix}");
            self.write("PUT", &path, value)?;
            self.check(&path);
        }
        self.write("PUT", "/v1/settings/preferred-leaders", "n1")?;
        self.write("PUT", &format!("/v1/kv/{prefix}port?message=for+the+sale"), "8080")?;
        let history = request("GET", &format!("/v1/history/{prefix}port"), "");
        let page = self.send(&history)?;
        ensure!(page["items"][0]["message"] == "for the sale", "no message in {page}");
        self.expect(history, json!({"items": page["items"]}));
        Ok(())
    }

    /// Writes a current, a replaced and a deleted value for the value files of cluster version 7.
    fn write_large_values(&mut self, part: &str) -> anyhow::Result<()> {
        let kept = format!("/v1/kv/{part}/large/kept");
        let deleted = format!("/v1/kv/{part}/large/deleted");
        self.write("PUT", &kept, &"replaced ".repeat(300))?;
        let before = &self.write("PUT", &deleted, &"deleted ".repeat(300))?["revision"];
        self.write("PUT", &kept, &"current ".repeat(300))?;
        self.write("DELETE", &deleted, "")?;
        self.check(&format!("/v1/kv?prefix={part}/large/&rev={before}"));
        Ok(())
    }

    /// Patches, reverts and forgets keys, which came with cluster version 5.
    fn write_updates(&mut self, part: &str) -> anyhow::Result<()> {
        let [counter, secret] = ["counter", "secret"].map(|name| format!("{part}/{name}"));
        let first = &self.write("PUT", &format!("/v1/kv/{counter}"), r#"{"n":1}"#)?["revision"];
        let increment = request("PATCH", &format!("/v1/kv/{counter}?incr=2&path=/n"), "");
        self.write_once(increment, &counter)?;
        self.post("/v1/revert", &json!({"key": counter, "to": first}))?;
        for value in ["forgotten", "current"] {
            self.write("PUT", &format!("/v1/kv/{secret}"), value)?;
        }
        self.post("/v1/forget", &json!({"key": secret}))?;
        for key in [counter, secret] {
            let history = request("GET", &format!("/v1/history/{key}"), "");
            let page = self.send(&history)?;
            // The revision of the store is another one after a restore.
            self.expect(history, json!({"items": page["items"]}));
        }
        Ok(())
    }

    /// Writes a password of bcrypt, a sliding token and the compaction mark, which came with cluster version 4.
    fn write_through_etcd(&mut self, part: &str) -> anyhow::Result<()> {
        let name = format!("{part}-etcd");
        self.post("/v3/auth/user/add", &json!({"name": name, "hashedPassword": HASHED_PASSWORD}))?;
        self.post("/v3/auth/authenticate", &json!({"name": name, "password": PASSWORD}))?;
        let status = self.send(&request("GET", "/v1/status", ""))?;
        let revision = status["revision"].as_u64().context("no revision")?;
        self.post("/v3/kv/compaction", &json!({"revision": revision}))?;
        let range = json!({"key": "YQ==", "revision": revision - 1}).to_string();
        let refusal = json!({"message": "etcdserver: mvcc: required revision has been compacted"});
        self.expect(request("POST", "/v3/kv/range", &range), refusal);
        Ok(())
    }

    /// Writes a schedule and a job, which came with cluster version 6. The calendar needs version 7.
    fn write_backups(&mut self, part: &str) -> anyhow::Result<()> {
        let keep = if part == "engine" { 7 } else { 8 };
        let schedule = json!({
            "to": DESTINATION, "every": "366d", "keep": keep,
            "at": "03:00+02:00", "keep_daily": 3, "keep_weekly": 2,
        });
        self.write("PUT", "/v1/backups/schedule", &schedule.to_string())?;
        let job = self.back_up()?;
        self.check(&job);
        Ok(())
    }

    /// Waits for a new backup, and returns the path of its job.
    fn back_up(&self) -> anyhow::Result<String> {
        let path = format!("/v1/backups/jobs/{}", self.write("POST", "/v1/backups", "")?["id"]);
        let job = || self.send(&request("GET", &path, ""));
        wait("the backup", || job().is_ok_and(|job| job["state"] == "succeeded"))?;
        Ok(path)
    }

    fn write_keys(&mut self, part: &str) -> anyhow::Result<()> {
        let put = |name, kind: &str, value| json!({"put": {"key": format!("{part}/{name}"), kind: value}});
        let batch = [
            put("json", "value", json!({"replicas": 3})),
            put("text", "text", json!("grün")),
            put("bytes", "base64", json!("AP8=")),
            put("deleted", "text", json!("only in the history")),
            put("range/1", "value", json!(1)),
            put("range/2", "value", json!(2)),
        ];
        let first = &self.post("/v1/batch", &json!(batch))?["revision"];
        self.write("PUT", &format!("/v1/kv/{part}/json"), r#"{"replicas":5}"#)?;
        self.write("DELETE", &format!("/v1/kv/{part}/deleted"), "")?;
        self.write("DELETE", &format!("/v1/kv?prefix={part}/range/"), "")?;
        self.write_once(request("PUT", &format!("/v1/kv/{part}/once"), "once"), part)?;
        self.check(&format!("/v1/kv?prefix={part}/&rev={first}"));
        Ok(())
    }

    fn write_leases(&mut self, part: &str) -> anyhow::Result<()> {
        let lease = &self.post("/v1/leases", &json!({"ttl": FOREVER}))?["id"];
        let put = json!({"put": {"key": format!("{part}/leased"), "value": 1, "lease": lease}});
        self.post("/v1/txn", &json!({"if": [{"key": "absent", "exists": false}], "then": [put]}))?;
        self.write("PUT", &format!("/v1/kv/{part}/ttl?ttl={FOREVER}"), "expires")?;
        self.post(&format!("/v1/locks/{part}-lock"), &json!({"lease": lease, "value": "holder"}))?;
        let session = &self.post("/v1/sessions", &json!({"ttl": "2h"}))?["id"];
        let key = format!("session={}; request=1", session.as_str().context("no session")?);
        self.write_once(request("PUT", &format!("/v1/kv/{part}/session"), "once"), &key)?;
        self.check(&format!("/v1/leases/{}", lease.as_str().context("no lease")?));
        self.check(&format!("/v1/locks/{part}-lock"));
        Ok(())
    }

    /// Writes a user with a role, a password and a token, settings and a quota.
    fn write_rules(&mut self, part: &str) -> anyhow::Result<()> {
        let prefix = format!("{part}/");
        let token = |client: &Self, user| -> anyhow::Result<String> {
            let created =
                client.post("/v1/auth/tokens", &json!({"user": user, "ttl": TOKEN_TTL}))?;
            Ok(created["token"].as_str().context("no token")?.to_owned())
        };
        if self.token.is_none() {
            let settings = json!({"audit-age": FOREVER, "history-age": FOREVER, "max-txn-ops": 64});
            self.write("PUT", "/v1/settings", &settings.to_string())?;
            self.post(
                "/v1/auth/users",
                &json!({"name": "admin", "password": PASSWORD, "roles": ["root"]}),
            )?;
            self.token = Some(token(self, "admin")?);
            self.write("POST", "/v1/auth/enable", "")?;
        }
        self.post("/v1/auth/roles", &json!({"name": part}))?;
        let grant = json!({"verb": "read,write", "prefix": prefix});
        self.post(&format!("/v1/auth/roles/{part}/grant"), &grant)?;
        self.post("/v1/auth/users", &json!({"name": part, "password": PASSWORD, "roles": [part]}))?;
        let mut whoami = request("GET", "/v1/auth/whoami", "");
        whoami["headers"]["Authorization"] = json!(format!("Bearer {}", token(self, part)?));
        self.checks.push(whoami);
        self.write("PUT", &format!("/v1/settings/audit-keys?prefix={part}/json"), "on")?;
        let quota = json!({"prefix": prefix, "keys": 100});
        self.write("PUT", &format!("/v1/quotas/{part}"), &quota.to_string()).map(drop)
    }

    /// Adds the checks of the whole store, and sends all checks.
    fn check_all(&mut self) -> anyhow::Result<String> {
        self.check("/v1/kv");
        let cluster = request("GET", "/v1/cluster", "");
        let version = &self.send(&cluster)?["cluster_version"];
        self.expect(cluster, json!({"cluster_version": version}));
        let backups = request("GET", "/v1/backups", "");
        let schedule = &self.send(&backups)?["schedule"];
        // A restore pauses the schedule.
        let stable = ["to", "every_ms", "keep", "at", "keep_daily", "keep_weekly"];
        let stable = stable.map(|field| (field, schedule[field].clone()));
        self.expect(backups, json!({"schedule": Value::from_iter(stable)}));
        for path in ["leases", "settings", "quotas", "auth/users", "auth/roles", "audit"] {
            self.check(&format!("/v1/{path}"));
        }
        // A login is the only way to check a password. It adds to the audit log, so it is last.
        for user in ["engine", "engine-etcd", "log", "log-etcd"] {
            let login = json!({"user": user, "password": PASSWORD}).to_string();
            self.expect(request("POST", "/v1/auth/login", &login), json!({"user": user}));
        }
        self.send_checks()
    }

    /// Returns one line for each check, with its request and its response.
    fn send_checks(&self) -> anyhow::Result<String> {
        let mut lines = String::new();
        for check in &self.checks {
            let mut check = self.authorized(check.clone());
            if check.get("response").is_none() {
                check["response"] = self.send(&check)?;
            }
            writeln!(lines, "{check}")?;
        }
        Ok(lines)
    }
}

fn request(method: &str, path: &str, body: &str) -> Value {
    json!({"method": method, "path": path, "headers": {}, "body": body})
}

/// Sends a request, and returns the body of a successful response.
fn curl(address: SocketAddr, request: &Value) -> anyhow::Result<Vec<u8>> {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut command = Command::new("curl");
    command.args(["--silent", "--fail-with-body", "--noproxy", "*", "--request"]);
    command.args([text(&request["method"]), format!("http://{address}{}", text(&request["path"]))]);
    for (name, value) in request["headers"].as_object().into_iter().flatten() {
        command.args(["--header", &format!("{name}: {}", text(value))]);
    }
    if request["body"] != "" {
        command.args(["--data-raw", &text(&request["body"])]);
    }
    let output = command.output().context("starting curl")?;
    ensure!(output.status.success(), "{request}: {}", String::from_utf8_lossy(&output.stdout));
    Ok(output.stdout)
}

fn wait(what: &str, is_done: impl Fn() -> bool) -> anyhow::Result<()> {
    let start = Instant::now();
    while !is_done() {
        ensure!(start.elapsed() < WAIT_MAX, "waited {WAIT_MAX:?} for {what}");
        std::thread::sleep(Duration::from_millis(500));
    }
    Ok(())
}

/// Returns all files and folders below a folder, sorted.
fn files(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("reading {}", folder.display()))? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(files(&path)?);
        }
        found.push(path);
    }
    found.sort();
    Ok(found)
}

/// Prints the wanted paths of a directory as lines `folder PATH`, `file PATH LENGTH` and `at OFFSET HEX`. It omits
/// the zeros, which fill almost all of a log segment.
fn dump(directory: &Path, is_wanted: impl Fn(&Path) -> bool) -> anyhow::Result<String> {
    const ROW: usize = 64;
    let mut text = String::new();
    for path in files(directory)? {
        let name = path.strip_prefix(directory)?;
        if !is_wanted(name) {
            continue;
        }
        let name = name.display();
        if path.is_dir() {
            writeln!(text, "folder {name}")?;
            continue;
        }
        let mut content = fs::read(&path)?;
        if path.ends_with("owner") {
            // This text names the data directory for people. A fixture has no path of one machine.
            let temporary = directory.display().to_string();
            content = String::from_utf8(content)?.replace(&temporary, "/var/lib/remex").into();
        }
        writeln!(text, "file {name} {}", content.len())?;
        for (number, row) in content.chunks(ROW).enumerate() {
            if let Some(last) = row.iter().rposition(|byte| *byte != 0) {
                write!(text, "at {} ", number * ROW)?;
                row[..=last].iter().try_for_each(|byte| write!(text, "{byte:02x}"))?;
                text.push('\n');
            }
        }
    }
    Ok(text)
}
