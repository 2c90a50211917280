//! A process of etcd, and the client for its JSON gateway.

use std::time::Duration;

use remex_testkit::cluster::{Deadline, Logs, Process, ports};
use remex_testkit::http::HttpClient;
use serde_json::{Value as Json, json};

const TIMEOUT: Duration = Duration::from_secs(60);

const INSTALL: &str = "etcd is not in PATH; .ci/install-tools shows how to install it";

/// The fields that contain revisions.
const REVISIONS: [&str; 3] = ["revision", "create_revision", "mod_revision"];

/// An etcd with one node. Its revisions are shown as if the store was new after [`Etcd::reset`].
pub(crate) struct Etcd {
    client: HttpClient,
    /// Number of revisions before the last reset.
    hidden: u64,
    process: Process,
    _directory: tempfile::TempDir,
}

impl Etcd {
    #[expect(clippy::disallowed_methods, reason = "the program is searched in PATH")]
    pub(crate) fn start() -> Self {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let mut programs = std::env::split_paths(&path).map(|folder| folder.join("etcd"));
        let program = programs.find(|program| program.is_file()).expect(INSTALL);
        let directory = tempfile::tempdir().unwrap();
        let (client, peer) = (ports::free_address().unwrap(), ports::free_address().unwrap());
        let arguments = [
            format!("--data-dir={}", directory.path().join("data").display()),
            format!("--listen-client-urls=http://{client}"),
            format!("--advertise-client-urls=http://{client}"),
            format!("--listen-peer-urls=http://{peer}"),
            format!("--initial-advertise-peer-urls=http://{peer}"),
            format!("--initial-cluster=default=http://{peer}"),
            // The minimum time to live of a lease is 1.5 times the election timeout, rounded up to seconds.
            "--heartbeat-interval=10".to_owned(),
            "--election-timeout=100".to_owned(),
            "--unsafe-no-fsync".to_owned(),
            "--log-level=error".to_owned(),
        ];
        let logs = Logs::new(directory.path(), "etcd");
        let process = Process::start(&program, &arguments, &logs).unwrap();
        let client = HttpClient::new(client, TIMEOUT);
        let mut etcd = Self { client, hidden: 0, process, _directory: directory };
        let mut deadline = Deadline::default();
        let body = b"{\"key\":\"YQ==\"}";
        let is_ready = |etcd: &mut Self| {
            let reply = etcd.client.request("POST", "/v3/kv/range", &[], body);
            reply.is_ok_and(|reply| reply.status == 200)
        };
        while !is_ready(&mut etcd) {
            assert!(deadline.pause(), "etcd does not start\n{}", etcd.process.logs().tail());
        }
        etcd
    }

    /// Deletes all keys and leases.
    pub(crate) fn reset(&mut self) {
        self.hidden = 0;
        let leases = self.request("lease/leases", &json!({})).unwrap();
        for lease in leases["leases"].as_array().into_iter().flatten() {
            self.request("lease/revoke", lease).unwrap();
        }
        let all = json!({ "key": "AA==", "range_end": "AA==" });
        let deleted = self.request("kv/deleterange", &all).unwrap();
        let revision = deleted["header"]["revision"].as_str().unwrap();
        self.hidden = revision.parse::<u64>().unwrap() - 1;
    }

    /// Returns whether the time of a lease has not passed yet.
    pub(crate) fn is_alive(&mut self, lease: &Json) -> bool {
        let response = self.request("lease/timetolive", &json!({ "ID": lease })).unwrap();
        response["TTL"] != "-1"
    }

    /// Waits until etcd has ended a lease, which can be some time after the end of its time to live.
    pub(crate) fn wait_ended(&mut self, lease: &Json) {
        let id = json!({ "ID": lease.to_string() });
        let mut deadline = Deadline::default();
        loop {
            let leases = self.request("lease/leases", &json!({})).unwrap();
            if !leases["leases"].as_array().is_some_and(|leases| leases.contains(&id)) {
                return;
            }
            assert!(deadline.pause(), "etcd does not end a lease");
        }
    }

    /// Sends a request. Returns the response without the ids of the cluster and its node, or the error text.
    pub(crate) fn request(&mut self, path: &str, body: &Json) -> Result<Json, String> {
        let mut body = body.clone();
        each_field(&mut body, &mut |name, value| {
            if let Some(number) = value.as_u64().filter(|number| *number > 0)
                && REVISIONS.contains(&name)
            {
                *value = (number + self.hidden).into();
            }
        });
        let (target, body) = (format!("/v3/{path}"), body.to_string());
        let reply = self.client.request("POST", &target, &[], body.as_bytes());
        let reply = reply.unwrap_or_else(|error| {
            panic!("{path} {body}: {error}\n{}", self.process.logs().tail())
        });
        let mut response = reply.json().unwrap();
        if let Some(error) = response["error"].as_str() {
            return Err(error.trim_start_matches("etcdserver: ").to_owned());
        }
        each_field(&mut response, &mut |name, value| {
            if let Some(number) = value.as_str().filter(|_| REVISIONS.contains(&name)) {
                *value = (number.parse::<u64>().unwrap() - self.hidden).to_string().into();
            }
            if let ("header", Some(header)) = (name, value.as_object_mut()) {
                header.retain(|name, _| name == "revision");
            }
        });
        Ok(response)
    }
}

/// Calls `change` for each field of a JSON value, also for those in lists and other fields.
fn each_field(value: &mut Json, change: &mut impl FnMut(&str, &mut Json)) {
    match value {
        Json::Array(items) => items.iter_mut().for_each(|item| each_field(item, change)),
        Json::Object(fields) => {
            for (name, value) in fields {
                change(name, value);
                each_field(value, change);
            }
        }
        _ => {}
    }
}
