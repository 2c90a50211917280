//! The pods of the StatefulSet, simulated by local processes.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::{Context, bail, ensure};
use yaml_rust2::{Yaml, YamlLoader};

use super::Manifest;
use super::container::{Container, Volume};
use super::manifest::find;
use super::name_server::NameServer;
use super::network::{Network, output_of, run};
use super::pod::{Image, Sandbox};
use super::probe::Endpoint;
use super::secrets::Secrets;

/// The Kubernetes namespace of all objects.
pub(super) const NAMESPACE: &str = "rehearsal";
/// The network namespace of the client.
pub(super) const CLIENT: &str = "client";
pub(super) const CLIENT_PORT: u16 = 7480;
/// Time limit for each expected change of the cluster.
const TIMEOUT: Duration = Duration::from_secs(90);
/// The rehearsal checks the pods at this interval. With the manifests in `deploy`, Kubernetes
/// checks readiness only every two seconds.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
struct Pod {
    process: Child,
    network: String,
}

/// The pods behind the services, by their names.
type Endpoints = Arc<Mutex<BTreeMap<String, Endpoint>>>;

#[derive(Debug)]
pub(super) struct Cluster {
    pub(super) manifest: Arc<Manifest>,
    pub(super) image: Arc<Image>,
    pub(super) name_server: NameServer,
    pub(super) secrets: Secrets,
    /// The repository.
    pub(super) root: PathBuf,
    pub(super) folder: PathBuf,
    network: Network,
    pods: BTreeMap<u64, Pod>,
    endpoints: Endpoints,
}

fn lock(endpoints: &Endpoints) -> MutexGuard<'_, BTreeMap<String, Endpoint>> {
    endpoints.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Cluster {
    /// Creates the network, the image and the name server. Starts no pod yet.
    pub(super) fn prepare(root: &Path, program: &Path, folder: &Path) -> anyhow::Result<Self> {
        let manifest = Manifest::read(&root.join("deploy/kubernetes"))?;
        let mut network = Network::build()?;
        let name_server = NameServer::start(Network::name_server())?;
        let image = folder.join("image");
        let image = Arc::new(Image::build(image, program, manifest.container.user, NAMESPACE)?);
        network.connect(CLIENT)?;
        let endpoints = Endpoints::default();
        let (server, shared_endpoints) = (name_server.clone(), Arc::clone(&endpoints));
        let (service, shared_image) = (manifest.name.clone(), Arc::clone(&image));
        thread::spawn(move || update_service(&server, &shared_endpoints, &shared_image, &service));
        Ok(Self {
            manifest: Arc::new(manifest),
            image,
            secrets: Secrets::default(),
            name_server,
            network,
            root: root.to_owned(),
            folder: folder.to_owned(),
            pods: BTreeMap::new(),
            endpoints,
        })
    }

    pub(super) fn pod_name(&self, pod: u64) -> String {
        format!("{}-{pod}", self.manifest.name)
    }

    /// Returns the folder of a volume claim.
    pub(super) fn claim(&self, name: &str) -> PathBuf {
        self.folder.join(format!("claim-{name}"))
    }

    fn volume(&self, pod: u64) -> PathBuf {
        self.claim(&format!("data-{}", self.pod_name(pod)))
    }

    /// Returns the name of the pod below the headless service.
    fn host(&self, pod: u64) -> String {
        format!("{}.{}.{NAMESPACE}", self.pod_name(pod), self.manifest.peers)
    }

    /// Returns the URL that the pod advertises.
    pub(super) fn url(&self, pod: u64) -> String {
        format!("http://{}.svc:{CLIENT_PORT}", self.host(pod))
    }

    /// Starts a pod with a new address.
    pub(super) fn start(&mut self, pod: u64) -> anyhow::Result<()> {
        let name = self.pod_name(pod);
        let address = self.network.connect(&name)?;
        let manifest = Arc::clone(&self.manifest);
        let sandbox = self.prepare_sandbox(&manifest.container, &name)?;
        let arguments = manifest.container.arguments(&sandbox.environment);
        let log = self.folder.join(format!("{name}.log"));
        let process = self.image.start(&sandbox, &arguments, &log)?;
        self.name_server.set(&self.host(pod), vec![address]);
        let endpoint = Endpoint { address, sandbox, readiness: manifest.readiness.clone() };
        lock(&self.endpoints).insert(name.clone(), endpoint);
        self.pods.insert(pod, Pod { process, network: name });
        Ok(())
    }

    /// Creates the volumes and the environment of the pod `name`.
    fn prepare_sandbox(&mut self, container: &Container, name: &str) -> anyhow::Result<Sandbox> {
        let mut sandbox = Sandbox { network: name.to_owned(), ..Sandbox::default() };
        for secret in &container.secrets {
            sandbox.environment.extend(self.secrets.get(secret)?);
        }
        sandbox.environment.extend(container.environment(name, NAMESPACE));
        for mount in &container.mounts {
            let folder = match &mount.volume {
                Volume::Own => self.claim(&format!("data-{name}")),
                Volume::Claim(claim) => self.claim(claim),
                Volume::Secret(volume) => self.secrets.mount(&self.folder, volume)?,
            };
            if !folder.exists() {
                self.image.make_volume(&folder)?;
            }
            sandbox.volumes.push((folder, mount.path.clone()));
        }
        Ok(sandbox)
    }

    /// Runs a pod outside of the StatefulSet, which must succeed.
    pub(super) fn run_pod(&mut self, container: &Container) -> anyhow::Result<()> {
        let sandbox = self.prepare_sandbox(container, CLIENT)?;
        let arguments = container.arguments(&sandbox.environment);
        output_of(&mut self.image.command(&sandbox, &arguments)?).map(drop)
    }

    fn endpoint(&self, pod: u64) -> anyhow::Result<Endpoint> {
        lock(&self.endpoints).get(&self.pod_name(pod)).cloned().context("no such pod")
    }

    pub(super) fn address(&self, pod: u64) -> anyhow::Result<Ipv4Addr> {
        Ok(self.endpoint(pod)?.address)
    }

    /// Runs `remex` in a pod, as `kubectl exec` does. Spaces separate the arguments.
    pub(super) fn exec(&self, pod: u64, line: &str) -> anyhow::Result<String> {
        let arguments: Vec<&str> = line.split(' ').collect();
        output_of(&mut self.image.command(&self.endpoint(pod)?.sandbox, &arguments)?)
    }

    /// Waits until each probe of a pod succeeds.
    pub(super) fn check_probes(&self, pod: u64) -> anyhow::Result<()> {
        let (endpoint, manifest) = (self.endpoint(pod)?, &self.manifest);
        [&manifest.startup, &manifest.liveness, &manifest.readiness].into_iter().try_for_each(
            |probe| wait_until("a probe", || endpoint.probe(&self.image, probe).map(|()| true)),
        )
    }

    /// Stops a pod as Kubernetes does: removes its address from the services, waits for `preStop`,
    /// and sends SIGTERM. Fails if the pod does not exit within the grace period. Returns the exit
    /// code.
    pub(super) fn terminate(&mut self, pod: u64) -> anyhow::Result<Option<i32>> {
        lock(&self.endpoints).remove(&self.pod_name(pod));
        thread::sleep(Duration::from_secs(self.manifest.pre_stop_s));
        self.signal(pod, "-TERM")?;
        let rest = self.manifest.grace_s - self.manifest.pre_stop_s;
        self.wait_exit(pod, Duration::from_secs(rest))
    }

    /// Kills a pod, as a power failure would.
    pub(super) fn kill(&mut self, pod: u64) -> anyhow::Result<()> {
        lock(&self.endpoints).remove(&self.pod_name(pod));
        self.signal(pod, "-KILL")?;
        self.wait_exit(pod, TIMEOUT).map(|_| ())
    }

    fn signal(&self, pod: u64, signal: &str) -> anyhow::Result<()> {
        let pod = self.pods.get(&pod).context("no such pod")?;
        run("kill", &[signal, &pod.process.id().to_string()])
    }

    /// Waits until a pod has exited, and removes its network. Returns the exit code.
    pub(super) fn wait_exit(&mut self, pod: u64, limit: Duration) -> anyhow::Result<Option<i32>> {
        let mut pod_process = self.pods.remove(&pod).context("no such pod")?;
        let begun = Instant::now();
        let status = loop {
            if let Some(status) = pod_process.process.try_wait()? {
                break status;
            }
            if begun.elapsed() > limit {
                pod_process.process.kill()?;
                pod_process.process.wait()?;
                bail!("{} does not exit", pod_process.network);
            }
            thread::sleep(Duration::from_millis(20));
        };
        lock(&self.endpoints).remove(&pod_process.network);
        self.name_server.set(&self.host(pod), Vec::new());
        Network::disconnect(&pod_process.network)?;
        Ok(status.code())
    }

    /// Deletes the volume of a stopped pod.
    pub(super) fn lose_volume(&self, pod: u64) -> anyhow::Result<()> {
        fs::remove_dir_all(self.volume(pod)).context("deleting a volume")
    }

    /// Waits until these pods are ready and all members of the cluster are voters on these pods.
    /// Returns the duration.
    pub(super) fn wait_healthy(&self, pods: &[u64]) -> anyhow::Result<Duration> {
        let begun = Instant::now();
        let mut want: Vec<String> = pods.iter().map(|&pod| self.pod_name(pod)).collect();
        want.sort();
        loop {
            let endpoints = lock(&self.endpoints).clone();
            let is_ready =
                |name: &String| endpoints.get(name).is_some_and(|it| it.is_ready(&self.image));
            let found = if want.iter().all(is_ready) { self.voters(pods[0])? } else { Vec::new() };
            if found == want {
                return Ok(begun.elapsed());
            }
            ensure!(begun.elapsed() < TIMEOUT, "{want:?} are not healthy; voters: {found:?}");
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns the members that a pod reports, or an empty list if the pod does not respond.
    fn members(&self, pod: u64) -> anyhow::Result<Vec<Yaml>> {
        let table =
            self.client_output(&["cluster", "members", "-o", "json", "-e", &self.url(pod)])?;
        // JSON is a subset of YAML.
        let documents = YamlLoader::load_from_str(&table)?;
        let members = documents.first().and_then(|table| table["members"].as_vec());
        Ok(members.cloned().unwrap_or_default())
    }

    /// Returns the names of the voters that a pod reports.
    fn voters(&self, pod: u64) -> anyhow::Result<Vec<String>> {
        let members = self.members(pod)?;
        let voters = members.iter().filter(|member| member["role"].as_str() == Some("voter"));
        let mut name_server: Vec<String> =
            voters.filter_map(|member| member["name"].as_str().map(str::to_owned)).collect();
        name_server.sort();
        // While the cluster has learners, a membership change is not complete.
        Ok(if name_server.len() == members.len() { name_server } else { Vec::new() })
    }

    /// Returns the pod of the leader.
    pub(super) fn leader(&self) -> anyhow::Result<u64> {
        let begun = Instant::now();
        loop {
            let members = self.members(0)?;
            let leader = members.iter().find(|member| member["leader"].as_bool() == Some(true));
            let name = leader.and_then(|leader| leader["name"].as_str());
            if let Some(&pod) =
                self.pods.keys().find(|&&pod| name == Some(self.pod_name(pod).as_str()))
            {
                return Ok(pod);
            }
            ensure!(begun.elapsed() < TIMEOUT, "the cluster has no leader");
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Runs a client command, and returns its standard output even if the command fails.
    pub(super) fn client_output(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = self.image.run_client(arguments)?;
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs a client command that must succeed.
    pub(super) fn run_client(&self, arguments: &[&str]) -> anyhow::Result<String> {
        Ok(String::from_utf8(self.client_bytes(arguments)?)?)
    }

    fn client_bytes(&self, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
        let output = self.image.run_client(arguments)?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "remex {}: {said}", arguments.join(" "));
        Ok(output.stdout)
    }

    /// Downloads a backup from a pod.
    pub(super) fn back_up(&self, pod: u64) -> anyhow::Result<Vec<u8>> {
        self.client_bytes(&["snapshot", "save", "-", "-e", &self.url(pod)])
    }

    /// Restores a backup to a new volume of the first pod.
    pub(super) fn restore(&mut self, backup: &[u8]) -> anyhow::Result<()> {
        let backups = self.claim("remex-backups");
        self.image.make_volume(&backups)?;
        fs::write(backups.join("FILE"), backup)?;
        let objects = self.read_extra("restore.yaml")?;
        self.run_pod(&Container::parse(&find(&objects, "Pod")?["spec"])?)
    }

    /// Reads a file in `deploy/kubernetes/extra`.
    pub(super) fn read_extra(&self, name: &str) -> anyhow::Result<Vec<Yaml>> {
        let text = fs::read_to_string(self.root.join("deploy/kubernetes/extra").join(name))?;
        Ok(YamlLoader::load_from_str(&text)?)
    }

    /// Returns the last log lines of each pod.
    pub(super) fn logs(&self) -> String {
        let mut text = String::new();
        for pod in 0..9 {
            let name = self.pod_name(pod);
            let log = fs::read_to_string(self.folder.join(format!("{name}.log")));
            let log = log.unwrap_or_default();
            let lines: Vec<&str> = log.lines().rev().take(15).collect();
            for line in lines.into_iter().rev() {
                text.push_str(&format!("{name}: {line}\n"));
            }
        }
        text
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for pod in self.pods.values_mut() {
            // If `kill` fails, the process of the pod still ends when `cargo xtask rehearse` exits.
            pod.process.kill().ok();
            pod.process.wait().ok();
        }
    }
}

/// Updates the name of the client service, so that it resolves to all pods that are ready.
fn update_service(name_server: &NameServer, endpoints: &Endpoints, image: &Image, service: &str) {
    loop {
        let pods: Vec<Endpoint> = lock(endpoints).values().cloned().collect();
        let ready = pods.iter().filter(|pod| pod.is_ready(image)).map(|pod| pod.address).collect();
        name_server.set(&format!("{service}.{NAMESPACE}"), ready);
        thread::sleep(POLL_INTERVAL);
    }
}

/// Repeats a check until it returns true without an error.
pub(super) fn wait_until(
    what: &str,
    check: impl Fn() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let begun = Instant::now();
    loop {
        let result = check();
        if matches!(result, Ok(true)) {
            return Ok(());
        }
        ensure!(begun.elapsed() < TIMEOUT, "timed out waiting for {what}: {result:?}");
        thread::sleep(POLL_INTERVAL);
    }
}
