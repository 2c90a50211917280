//! An API server on loopback. It accepts only TLS, so `curl` sends the requests.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use remex_testkit::cluster::{Logs, Process, ports};

use super::metrics::Metrics;
use crate::cluster::Cluster;
use crate::process::{output, output_bytes};
use crate::run::Run;
use crate::wait;

const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Each attempt starts `curl`, which takes processor time from the API server.
const POLL_PAUSE: Duration = Duration::from_millis(100);

/// The number of writes that are in progress at the same time.
const CLIENTS: &str = "32";

#[derive(Debug)]
pub(super) struct Write {
    pub(super) method: &'static str,
    pub(super) path: String,
    /// JSON with only printable ASCII, for which Rust and `curl` have the same escapes.
    pub(super) body: String,
}

#[derive(Debug)]
pub(super) struct ApiServer {
    process: Process,
    program: PathBuf,
    options: String,
    directory: PathBuf,
    url: String,
    /// The lines of a configuration file of `curl` that each request needs.
    curl_config: String,
}

impl ApiServer {
    pub(super) fn start(run: &Run, cluster: &Cluster, more_options: &str) -> anyhow::Result<Self> {
        let program = std::path::absolute(&run.api_server)?;
        ensure!(
            program.is_file(),
            "{} does not exist: run `dev/acceptance/install kubernetes`, or use --api-server",
            program.display()
        );
        let directory = cluster.processes.directory().to_owned();
        let address = ports::free_address()?;
        let url = format!("https://{address}");
        let token = format!("{:x}", fastrand::u128(..));
        output(Command::new("openssl").args(["genrsa", "-out", "key"]).current_dir(&directory))?;
        fs::write(directory.join("tokens"), format!("{token},admin,admin,system:masters\n"))?;
        // HTTP/1.1 and protobuf cost the API server the least time.
        let curl_config = format!(
            "fail\nhttp1.1\nmax-time 60\nnoproxy *\ncacert pki/apiserver.crt\noauth2-bearer {token}\n\
             header accept:application/vnd.kubernetes.protobuf\n"
        );
        fs::write(directory.join("curl-config"), &curl_config)?;
        let stores: Vec<_> = cluster.addresses().iter().map(|it| format!("http://{it}")).collect();
        let options = format!(
            "--etcd-servers={} --secure-port={} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 \
             --endpoint-reconciler-type=none --cert-dir=pki --token-auth-file=tokens \
             --authorization-mode=RBAC --service-cluster-ip-range=10.96.0.0/24 \
             --service-account-issuer={url} --service-account-key-file=key \
             --service-account-signing-key-file=key {more_options}",
            stores.join(","),
            address.port()
        );
        let process = launch(&program, &options, &directory)?;
        Ok(Self { process, program, options, directory, url, curl_config })
    }

    pub(super) fn kill(&mut self) -> anyhow::Result<()> {
        self.process.kill()
    }

    pub(super) fn start_again(&mut self) -> anyhow::Result<()> {
        self.process = launch(&self.program, &self.options, &self.directory)?;
        Ok(())
    }

    /// Waits until a GET of this path succeeds.
    pub(super) fn wait_for(&mut self, path: &str) -> anyhow::Result<()> {
        wait::until(&format!("{path} of the API server"), START_TIMEOUT, || {
            let has_exited = self.process.exit_status()?.is_some();
            ensure!(!has_exited, "the API server has exited\n{}", self.process.logs().tail());
            if self.request(path, &[]).is_ok() {
                return Ok(Some(()));
            }
            wait::sleep(POLL_PAUSE)?;
            Ok(None)
        })
    }

    /// Sends one request with these options of `curl`, and returns the body of the response.
    pub(super) fn request(&self, path: &str, options: &[&str]) -> anyhow::Result<Vec<u8>> {
        wait::check_interrupt()?;
        let mut curl = self.new_curl("curl-config");
        curl.args(options).arg(format!("{}{path}", self.url));
        output_bytes(&mut curl).with_context(|| format!("requesting {path}"))
    }

    /// Sends the writes from one process, which reuses its connections. All of them must succeed.
    pub(super) fn write_all(&self, writes: &[Write]) -> anyhow::Result<()> {
        wait::check_interrupt()?;
        let mut sections = Vec::new();
        for Write { method, path, body } in writes {
            sections.push(format!(
                "{}request {method}\nurl {}{path}\nheader content-type:application/json\n\
                 data-raw {body:?}\noutput /dev/null\n",
                self.curl_config, self.url
            ));
        }
        fs::write(self.directory.join("curl-writes"), sections.join("next\n"))?;
        let mut curl = self.new_curl("curl-writes");
        curl.args(["--fail-early", "--parallel", "--parallel-immediate"]);
        output(curl.args(["--parallel-max", CLIENTS])).map(drop)
    }

    pub(super) fn read_metrics(&self) -> anyhow::Result<Metrics> {
        Ok(Metrics(String::from_utf8(self.request("/metrics", &[])?)?))
    }

    fn new_curl(&self, config: &str) -> Command {
        let mut curl = Command::new("curl");
        // `--disable` ignores the user's `.curlrc`.
        curl.args(["--disable", "--no-progress-meter", "--config", config]);
        curl.current_dir(&self.directory);
        curl
    }
}

fn launch(program: &Path, options: &str, directory: &Path) -> anyhow::Result<Process> {
    let mut command = Command::new(program);
    command.args(options.split_whitespace()).current_dir(directory).stdin(Stdio::null());
    Process::launch(command, &Logs::new(directory, "kube-apiserver"))
}
