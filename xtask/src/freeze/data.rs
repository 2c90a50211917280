//! Lets a released program write everything that it can store, and records what it then responds.
//!
//! The same writes happen twice. Those below `engine/` reach the engine. Those below `log/` are
//! only in the log, as after a crash: the fixture has the engine from before these writes.

use std::fmt::Write;
use std::fs;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde_json::{Value, json};

/// A node flushes small changes after a minute.
const WAIT_MAX: Duration = Duration::from_secs(150);

/// The time to live of leases, and the retention of the audit log: a hundred years.
const FOREVER: &str = "876000h";

/// The longest time to live of a token. A fixture with users must be recorded again after it.
const TOKEN_TTL: &str = "3650d";

const PASSWORD: &str = "only an example";

/// The content of the files of a fixture.
#[derive(Debug)]
pub(super) struct Fixture {
    pub(super) directory: String,
    pub(super) snapshot: Vec<u8>,
    pub(super) responses: String,
}

pub(super) fn record(program: &Path) -> anyhow::Result<Fixture> {
    let addresses = {
        let free = [TcpListener::bind("127.0.0.1:0")?, TcpListener::bind("127.0.0.1:0")?];
        [free[0].local_addr()?, free[1].local_addr()?]
    };
    let folder = tempfile::tempdir()?;
    let data = folder.path().join("data");
    let mut client = Client { address: addresses[0], token: None, checks: Vec::new() };
    let node = Node::start(program, &data, addresses)?;
    // Leases, sessions, settings, quotas, users and the audit log came with cluster version 3.
    let has_leases = client.send(&request("GET", "/v1/leases", "")).is_ok();
    client.write_all("engine", has_leases)?;
    let current = || fs::read(data.join("engine").join("current")).ok();
    let before = current();
    wait("the flush", || current() != before)?;
    drop(node);
    let is_engine = |path: &Path| path.starts_with("engine");
    let engine = dump(&data, is_engine)?;

    let node = Node::start(program, &data, addresses)?;
    client.write_all("log", has_leases)?;
    let responses = client.check_all(has_leases)?;
    drop(node);
    let directory = engine + &dump(&data, |path| !is_engine(path))?;

    let _node = Node::start(program, &data, addresses)?;
    let snapshot = curl(client.address, &client.authorized(request("GET", "/v1/snapshot", "")))?;
    Ok(Fixture { directory, snapshot, responses })
}

/// A running node, which is killed when it is dropped.
struct Node(Child);

impl Node {
    fn start(program: &Path, data: &Path, [listen, peer]: [SocketAddr; 2]) -> anyhow::Result<Self> {
        let mut command = Command::new(program);
        command.args(["serve", "--name", "n1", "--data-dir"]).arg(data).stdin(Stdio::null());
        command.args([format!("--listen={listen}"), format!("--peer-listen={peer}")]);
        let node =
            Self(command.spawn().with_context(|| format!("starting {}", program.display()))?);
        wait("the node", || curl(listen, &request("GET", "/readyz", "")).is_ok())?;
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

    /// Sends a write whose retry must return the same result.
    fn write_once(&mut self, path: &str, idempotency_key: &str) -> anyhow::Result<()> {
        let mut write = request("PUT", path, "once");
        write["headers"]["Idempotency-Key"] = json!(idempotency_key);
        self.send(&write)?;
        self.checks.push(write);
        Ok(())
    }

    fn write_all(&mut self, part: &str, has_leases: bool) -> anyhow::Result<()> {
        if has_leases {
            self.write_rules(part)?;
            self.write_leases(part)?;
        }
        self.write_keys(part)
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
        self.write_once(&format!("/v1/kv/{part}/once"), part)?;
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
        self.write_once(&format!("/v1/kv/{part}/session"), &key)?;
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
            let settings = json!({"audit-age": FOREVER, "max-txn-ops": 64});
            self.write("PUT", "/v1/settings", &settings.to_string())?;
            self.post("/v1/auth/users", &json!({"name": "admin", "roles": ["root"]}))?;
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

    /// Sends the checks, and returns one line for each, with its request and its response.
    fn check_all(&mut self, has_leases: bool) -> anyhow::Result<String> {
        self.check("/v1/kv");
        let mut cluster = request("GET", "/v1/cluster", "");
        if let Some(version) = self.send(&cluster)?.get("cluster_version") {
            cluster["response"] = json!({"cluster_version": version});
            self.checks.push(cluster);
        }
        if has_leases {
            for path in ["leases", "settings", "quotas", "auth/users", "auth/roles", "audit"] {
                self.check(&format!("/v1/{path}"));
            }
            // A login is the only way to check a password. It adds to the audit log, so it is last.
            for user in ["engine", "log"] {
                let login = json!({"user": user, "password": PASSWORD}).to_string();
                let mut login = request("POST", "/v1/auth/login", &login);
                login["response"] = json!({"user": user});
                self.checks.push(login);
            }
        }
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
