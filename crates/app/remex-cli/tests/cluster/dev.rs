//! `remex dev` starts and stops a local cluster with one command.
//!
//! A test name that starts with a letter and a number belongs to a row in `docs/reference/dialects`, for example U14.

use std::collections::BTreeMap;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use remex_testkit::cluster::{Logs, Process, Signal, TEST_TIMEOUT, new_command, ports};
use remex_testkit::http::HttpClient;
use remex_testkit::wait;
use tempfile::TempDir;

use crate::cluster::{CommandOutput, binary, expect_success, run};

/// Distance between the client ports of two nodes. The peer port of a node is its client port plus 1.
const STRIDE: u16 = 10;
const NODES: u16 = 3;

/// The address for clients and the address for peers of each node.
#[derive(Clone, Debug)]
struct Addresses(Vec<[SocketAddr; 2]>);

impl Addresses {
    /// Returns consecutive ports, like `--client-port` and `--peer-port`.
    fn consecutive(client: u16, peer: u16) -> Self {
        Self((0..NODES).map(|node| [local(client + node), local(peer + node)]).collect())
    }

    /// Returns the ports that `--port-base` selects.
    fn from_port_base(base: u16) -> Self {
        let client = |node| base + node * STRIDE;
        Self((0..NODES).map(|node| [local(client(node)), local(client(node) + 1)]).collect())
    }

    fn client(&self, node: usize) -> HttpClient {
        client(self.0[node][0])
    }

    fn wait_ready(&self, processes: &mut [Process], tail: impl Fn() -> String) {
        for node in 0..self.0.len() {
            wait::until("ready node", || {
                for process in &mut *processes {
                    let exited = process.exit_status().unwrap();
                    assert!(exited.is_none(), "{exited:?}\n{}", tail());
                }
                match self.client(node).get("/readyz") {
                    Ok(reply) if reply.status == 200 => Ok(()),
                    _ => Err(tail()),
                }
            });
        }
    }

    /// Waits until all ports are free, which means that all node processes have exited.
    fn wait_free(&self) {
        for address in self.0.iter().flatten() {
            wait::until("free port of an exited node", || ports::is_free(*address));
        }
    }
}

struct DevProcess {
    process: Process,
    logs: Logs,
    addresses: Addresses,
}

impl DevProcess {
    fn start(directory: &Path, base: u16, arguments: &[&str]) -> Self {
        let base_text = base.to_string();
        let arguments = [&["--port-base", &base_text], arguments].concat();
        Self::start_at(directory, Addresses::from_port_base(base), &arguments)
    }

    fn start_at(directory: &Path, addresses: Addresses, arguments: &[&str]) -> Self {
        let logs = Logs::new(directory, "dev");
        let arguments = [&["dev"], arguments].concat();
        let process = Process::start(binary(), &arguments, &logs).unwrap();
        let mut dev = Self { process, logs, addresses };
        let logs = dev.logs.clone();
        dev.addresses.wait_ready(std::slice::from_mut(&mut dev.process), || logs.tail());
        dev
    }

    fn wait_banner(&self) -> String {
        wait::until("banner", || self.logs.stdout().unwrap().contains("Ctrl-C stops the cluster"));
        self.logs.stdout().unwrap()
    }

    /// Runs a command of `remex` on the first node, and returns its standard output.
    fn run(&self, line: &str) -> String {
        let endpoint = self.addresses.0[0][0].to_string();
        let words: Vec<&str> = line.split(' ').chain(["-e", &endpoint]).collect();
        expect_success(run(&words))
    }

    fn revision(&self) -> u64 {
        let listing = self.addresses.client(0).get("/v1/kv?limit=1").unwrap().json().unwrap();
        listing["revision"].as_u64().unwrap()
    }

    /// Stops `remex dev` with a signal. The exit code must be 0.
    fn stop(mut self, signal: Signal) {
        self.process.signal(signal).unwrap();
        let status = self.process.wait_exit(TEST_TIMEOUT).unwrap();
        assert!(status.success(), "{status}\n{}", self.logs.tail());
        self.addresses.wait_free();
    }
}

/// Nodes that a shell starts with the commands that `remex dev --dry-run` or `--write` prints.
struct ShellNodes {
    processes: Vec<Process>,
    addresses: Addresses,
}

impl ShellNodes {
    fn start(directory: &Path, addresses: &Addresses, printed: &str) -> Self {
        let start = |(at, line): (usize, &str)| {
            let logs = Logs::new(directory, &format!("by-hand-{at}"));
            // `exec` replaces the shell by the node, so that signals reach the node.
            let script = format!("exec {line}");
            Process::start(Path::new("/bin/sh"), &["-c", &script], &logs).unwrap()
        };
        let processes: Vec<Process> = printed.lines().enumerate().map(start).collect();
        assert_eq!(processes.len(), addresses.0.len(), "{printed}");
        let mut nodes = Self { processes, addresses: addresses.clone() };
        nodes.addresses.wait_ready(&mut nodes.processes, || {
            (0..NODES).map(|at| Logs::new(directory, &format!("by-hand-{at}")).tail()).collect()
        });
        nodes
    }

    fn stop(mut self) {
        for process in &self.processes {
            process.signal(Signal::TERM).unwrap();
        }
        for process in &mut self.processes {
            assert!(process.wait_exit(TEST_TIMEOUT).unwrap().success());
        }
        self.addresses.wait_free();
    }
}

fn local(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

fn client(address: SocketAddr) -> HttpClient {
    HttpClient::new(address, TEST_TIMEOUT)
}

/// Returns a value for `--port-base` whose six ports are free.
fn free_base() -> u16 {
    let distances = (0..NODES).flat_map(|node| [node * STRIDE, node * STRIDE + 1]);
    ports::free_base(&Vec::from_iter(distances)).unwrap()
}

/// Returns the first ports of three separate ranges of free ports, one port per node.
fn free_ranges() -> [u16; 3] {
    let first = ports::free_base(&Vec::from_iter(0..3 * NODES)).unwrap();
    [first + NODES, first, first + 2 * NODES]
}

fn put(addresses: &Addresses, node: usize, key: &str, value: &str) {
    let target = format!("/v1/kv/{key}");
    let reply = addresses.client(node).request("PUT", &target, &[], value.as_bytes()).unwrap();
    assert_eq!(reply.status, 201, "{}", reply.text());
}

fn get(addresses: &Addresses, node: usize, key: &str) -> String {
    addresses.client(node).get(&format!("/v1/kv/{key}")).unwrap().text()
}

/// Returns the paths and texts of all files below a directory, without the data directories of nodes.
fn files(folder: &Path) -> BTreeMap<PathBuf, String> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_file() {
            files.insert(path.clone(), fs::read_to_string(&path).unwrap());
        } else if path.file_name().unwrap() != "data" {
            files.extend(self::files(&path));
        }
    }
    files
}

fn assert_refused(output: &CommandOutput, code: i32, parts: &[&str]) {
    assert_eq!((output.code, output.stdout.as_str()), (Some(code), ""), "{output:?}");
    assert_eq!(output.stderr.lines().count(), 1, "{output:?}");
    assert!(parts.iter().all(|part| output.stderr.contains(part)), "{parts:?}: {output:?}");
}

#[test]
fn dev_stops_all_nodes_on_sigterm_and_reuses_kept_data() {
    let directory = tempfile::tempdir().unwrap();
    let keep = directory.path().join("kept");
    let flags = ["--keep", keep.to_str().unwrap()];
    let dev = DevProcess::start(directory.path(), free_base(), &flags);
    put(&dev.addresses, 0, "color", "blue");
    assert_eq!(get(&dev.addresses, 1, "color"), "blue");
    for [address, _] in &dev.addresses.0 {
        let address = address.to_string();
        wait::until("address on standard output", || dev.logs.stdout().unwrap().contains(&address));
    }
    let printed = dev.logs.stdout().unwrap();
    let process_ids: Vec<_> = printed.lines().filter_map(|it| it.split_once("  pid ")).collect();
    let lock = |node: usize| fs::read_to_string(keep.join(format!("n{}/data/lock", node + 1)));
    assert_eq!(process_ids.len(), usize::from(NODES), "{printed}");
    for (node, (_, id)) in process_ids.into_iter().enumerate() {
        assert_eq!(lock(node).unwrap(), format!("process {id}\n"), "{printed}");
    }
    let addresses = dev.addresses.clone();
    dev.stop(Signal::TERM);

    // `remex dev --keep` stores the ports of the nodes in its directory, so the second start does not need
    // `--port-base`.
    let again = DevProcess::start_at(directory.path(), addresses, &flags);
    assert_eq!(get(&again.addresses, 2, "color"), "blue");
    again.stop(Signal::INT);
}

#[test]
fn dev_logs_a_normal_start_only_on_request() {
    for (options, has_log) in [(&[][..], false), (&["--log-level", "info"], true)] {
        let directory = tempfile::tempdir().unwrap();
        let dev = DevProcess::start(directory.path(), free_base(), options);
        assert!(dev.wait_banner().starts_with("The cluster serves:"));
        let logs = dev.logs.clone();
        dev.stop(Signal::TERM);
        assert_eq!(logs.stderr().unwrap().contains("INFO"), has_log, "{}", logs.tail());
    }
}

#[test]
fn sample_has_mistakes_to_undo_and_a_restart_adds_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let keep = directory.path().join("kept");
    let flags = ["--sample", "--keep", keep.to_str().unwrap()];
    let dev = DevProcess::start(directory.path(), free_base(), &flags);
    let banner = dev.wait_banner();
    let (_, after_undo) = banner.split_once("kube undo ").unwrap();
    let bad_rollout: u64 = after_undo.split(' ').next().unwrap().parse().unwrap();
    let log = dev.run("kube log -n shop -o table");
    let row = log.lines().find(|row| row.contains("kubectl-set")).unwrap();
    assert!(row.contains(&bad_rollout.to_string()) && row.contains("deployment/web"), "{log}");

    dev.run(&format!("kube undo {bad_rollout} --yes"));
    let restored = dev.run(&format!("kube undo -n shop --only-deleted --to {bad_rollout} --yes"));
    assert!(restored.contains("service/web"), "{restored}");
    assert!(dev.run("kube get deployment/web -n shop").contains("shop/web:1.4.2"));
    assert!(dev.run("kube get service/web -n shop").contains("ClusterIP"));
    dev.run("del --prefix app/ --yes");
    let revision = dev.revision();
    let addresses = dev.addresses.clone();
    dev.stop(Signal::TERM);

    let other_logs = tempfile::tempdir().unwrap();
    let again = DevProcess::start_at(other_logs.path(), addresses, &flags);
    assert!(again.wait_banner().contains("--sample has added nothing"));
    assert_eq!(again.revision(), revision);
    again.stop(Signal::TERM);
}

#[test]
fn nodes_exit_when_dev_is_killed() {
    let directory = tempfile::tempdir().unwrap();
    let keep = directory.path().join("kept");
    let mut dev =
        DevProcess::start(directory.path(), free_base(), &["--keep", keep.to_str().unwrap()]);
    dev.process.kill().unwrap();
    dev.addresses.wait_free();
}

#[test]
fn port_in_use_error_names_port() {
    let base = free_base();
    let taken = TcpListener::bind(local(base + STRIDE)).unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    assert_refused(&run(&["dev", "--port-base", &base.to_string()]), 1, &[&port, "in use"]);
}

#[test]
fn u14_dry_run_prints_commands_that_start_the_cluster() {
    let directory = tempfile::tempdir().unwrap();
    // Special characters in a path must be quoted for the shell.
    let keep = directory.path().join("it's $HOME; a `cluster`");
    let base = free_base();
    let (base_text, keep_text) = (base.to_string(), keep.to_str().unwrap());
    let printed =
        expect_success(run(&["dev", "--dry-run", "--port-base", &base_text, "--keep", keep_text]));
    assert!(!keep.exists());
    Addresses::from_port_base(base).wait_free();

    let addresses = Addresses::from_port_base(base);
    let nodes = ShellNodes::start(directory.path(), &addresses, &printed);
    put(&addresses, 0, "color", "blue");
    assert_eq!(get(&addresses, 2, "color"), "blue");
    nodes.stop();
}

#[test]
fn u12_u14_written_files_start_cluster_by_hand_and_with_dev() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = directory.path().join("local-cluster");
    let [client_port, peer_port, dialect_port] = free_ranges();
    let (client_text, peer_text) = (client_port.to_string(), peer_port.to_string());
    let dialect = format!("hraftd={dialect_port}");
    let ports = ["--client-port", &client_text, "--peer-port", &peer_text, "--dialect", &dialect];
    let write = ["dev", "--name-prefix", "node-", "--write", cluster.to_str().unwrap()];
    let write_files = || run(&[&write[..], &ports].concat());
    let printed = expect_success(write_files());
    let written = files(&cluster);
    let names: Vec<_> = written.keys().map(|path| path.strip_prefix(&cluster).unwrap()).collect();
    assert_eq!(
        names,
        ["cluster.json", "node-1/remex.toml", "node-2/remex.toml", "node-3/remex.toml"]
            .map(Path::new)
    );
    let addresses = Addresses::consecutive(client_port, peer_port);
    addresses.wait_free();
    let entries: serde_json::Value =
        serde_json::from_str(&written[&cluster.join("cluster.json")]).unwrap();
    let third = serde_json::json!({
        "node_id": "node-3",
        "rpc_url": format!("127.0.0.1:{}", peer_port + 2),
        "api_url": format!("127.0.0.1:{}", client_port + 2),
    });
    assert_eq!((entries.as_array().unwrap().len(), &entries[2]), (3, &third));

    let nodes = ShellNodes::start(directory.path(), &addresses, &printed);
    put(&addresses, 0, "color", "blue");
    let status = client(local(dialect_port + 1)).get("/status").unwrap();
    assert!(status.text().contains("node-2"), "{}", status.text());
    nodes.stop();
    // A second run of `remex dev --write` changes no file.
    assert_eq!(expect_success(write_files()), printed);
    assert_eq!(files(&cluster), written);

    let flags = ["--keep", cluster.to_str().unwrap()];
    let dev = DevProcess::start_at(directory.path(), addresses, &flags);
    assert_eq!(get(&dev.addresses, 1, "color"), "blue");
    dev.stop(Signal::TERM);
}

#[test]
fn write_and_keep_refuse_directory_with_other_files() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap();
    fs::write(directory.path().join("letter"), "dear").unwrap();
    assert_refused(&run(&["dev", "--write", path]), 9, &["letter", "empty directory"]);
    assert_eq!(files(directory.path()).len(), 1);

    fs::remove_file(directory.path().join("letter")).unwrap();
    expect_success(run(&["dev", "--write", path]));
    let edited = directory.path().join("n2/remex.toml");
    fs::write(&edited, "name = 'n2'\n").unwrap();
    assert_refused(&run(&["dev", "--write", path]), 9, &["n2/remex.toml", "options"]);
    assert_eq!(fs::read_to_string(&edited).unwrap(), "name = 'n2'\n");

    let kept = tempfile::tempdir().unwrap();
    fs::create_dir(kept.path().join("n1")).unwrap();
    fs::write(kept.path().join("n1/thesis"), "").unwrap();
    let base = free_base().to_string();
    let output = run(&["dev", "--port-base", &base, "--keep", kept.path().to_str().unwrap()]);
    assert_refused(&output, 9, &["thesis", "empty directory"]);
}

#[test]
fn keep_refuses_options_that_contradict_kept_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().to_str().unwrap();
    expect_success(run(&["dev", "--nodes", "5", "--write", path]));
    for other in [["--nodes", "3"], ["--port-base", "9000"], ["--name-prefix", "x"]] {
        let output = run(&[&["dev", "--keep", path], &other[..]].concat());
        assert_refused(
            &output,
            2,
            &["a cluster of 5 nodes", "n5 on 7520 and 7521", "leave out", other[0]],
        );
    }
    let printed = expect_success(run(&["dev", "--dry-run", "--keep", path]));
    assert_eq!(printed.lines().count(), 5);
}

#[test]
fn u14_overlapping_ports_are_refused_before_files_are_written() {
    let directory = tempfile::tempdir().unwrap();
    let keep = directory.path().join("kept");
    for (options, parts) in [
        (
            &["--client-port", "7777", "--peer-port", "7779"][..],
            &["7777 to 7779 for clients", "7779 to 7781 for peers", "try --peer-port 7780"][..],
        ),
        (
            &["--nodes", "2", "--dialect", "raftexample=7481"],
            &["7481, 7491 for peers", "7481 to 7482 for clients of raftexample", "=7482"],
        ),
        (
            &["--dialect", "raftexample=50000+10000"],
            &["50000 to 70000 (--dialect raftexample=50000+10000)", "use a first port of 45535"],
        ),
        (&["--peer-port", "65534"], &["65534 to 65536 (--peer-port 65534)", "65533 or less"]),
        (&["--dialect", "hraftd=1,hraftd=9"], &["hraftd is given twice"]),
        (
            &["--port-base", "1", "--client-port", "7", "--peer-port", "77"],
            &["no effect", "leave it out"],
        ),
    ] {
        let keep_text = keep.to_str().unwrap();
        for form in [&["--keep", keep_text][..], &["--write", keep_text], &["--dry-run"]] {
            assert_refused(&run(&[&["dev"], options, form].concat()), 2, parts);
        }
        assert!(!keep.exists());
    }
}

#[test]
fn contradicting_options_are_usage_errors() {
    for options in [
        &["--dry-run", "--tmux"][..],
        &["--dry-run", "--write", "x"],
        &["--sample", "--dry-run"],
        &["--tmux", "--write", "x"],
        &["--keep", "x", "--write", "x"],
        &["--name-prefix", "a b"],
        &["--dialect", "tailfeather=1"],
        &["--dialect", "raftexample"],
        &["--client-port", "0"],
        &["--nodes", "0"],
        &["--log-level", "loud"],
    ] {
        let output = run(&[&["dev"], options].concat());
        assert_eq!(output.code, Some(2), "{options:?}: {output:?}");
        assert!(output.stderr.contains("\nhint: "), "{options:?}: {output:?}");
    }
}

#[test]
fn r9_every_node_serves_dialect_on_its_own_port() {
    let directory = tempfile::tempdir().unwrap();
    let distances =
        (0..NODES).flat_map(|node| [node * STRIDE, node * STRIDE + 1, node * STRIDE + 2]);
    let base = ports::free_base(&Vec::from_iter(distances)).unwrap();
    let dialect = format!("raftexample={}+{STRIDE}", base + 2);
    let dev = DevProcess::start(directory.path(), base, &["--dialect", &dialect]);
    let dialect_client = |node: u16| client(local(base + node * STRIDE + 2));
    let reply = dialect_client(0).request("PUT", "/my-key", &[], b"hello").unwrap();
    assert_eq!(reply.status, 204, "{}", reply.text());
    let read = || dialect_client(2).get("/my-key").is_ok_and(|reply| reply.text() == "hello");
    wait::until("value on another node", read);
    // `remex dev` also enables the API of the store TailFeather on the client port of every node.
    let target = "/tailfeather/key-val/read?key=my-key&mode=quorum";
    let reply = dev.addresses.client(1).get(target).unwrap();
    assert_eq!(reply.status, 200, "{}", reply.text());
    dev.stop(Signal::TERM);
}

/// Writes a script that replaces tmux. The script appends its arguments to the file `asked`, one per line. Its exit code
/// for `tmux has-session` is `code`.
fn fake_tmux(directory: &TempDir, code: u8) -> String {
    let path = directory.path().join("tmux");
    let script = format!(
        "#!/bin/sh\nprintf '%s\\n' \"$@\" >> '{}'\n[ \"$1\" != has-session ] || exit {code}\n",
        directory.path().join("asked").display()
    );
    fs::write(&path, script).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    directory.path().to_str().unwrap().to_owned()
}

fn run_with_path(path: &str, variables: &[(&str, &str)], arguments: &[&str]) -> CommandOutput {
    let mut command = new_command(binary());
    command.args(arguments).env("PATH", path).envs(variables.iter().copied());
    // The tests compare the variables that the panes get.
    command.env_remove("REMEX_REQUEST_TIMEOUT");
    // `remex dev` must not see `TMUX`, although the test itself may run in a tmux session.
    command.env_remove("TMUX").stdin(Stdio::null());
    command.output().unwrap().into()
}

#[test]
fn u13_tmux_session_has_one_pane_per_node() {
    let directory = tempfile::tempdir().unwrap();
    let path = fake_tmux(&directory, 1);
    let base = free_base();
    let (base_text, keep) = (base.to_string(), directory.path().join("kept"));
    let options = ["--port-base", &base_text, "--keep", keep.to_str().unwrap()];
    let variables = [("REMEX_HEARTBEAT", "50ms"), ("REMEX_LISTEN", "127.0.0.1:1")];
    let tmux = [&["dev", "--tmux", "--name-prefix", "node-"], &options[..]].concat();
    let output = run_with_path(&path, &variables, &tmux);
    assert_eq!(output.code, Some(0), "{output:?}");
    for part in ["tmux attach -t remex-dev-node", "tmux kill-session -t remex-dev-node", "node-3"] {
        assert!(output.stdout.contains(part), "{part}: {output:?}");
    }
    let asked = fs::read_to_string(directory.path().join("asked")).unwrap();
    let commands: Vec<Vec<&str>> =
        asked.split("\n;\n").map(|command| command.lines().collect()).collect();
    let panes: Vec<&Vec<&str>> =
        commands.iter().filter(|command| command.contains(&"--")).collect();
    assert_eq!(panes.len(), usize::from(NODES), "{asked}");
    assert!(panes[0].contains(&"new-session") && panes[1].contains(&"split-window"), "{asked}");
    for (at, pane) in panes.iter().enumerate() {
        let command = pane.iter().position(|word| *word == "--").unwrap() + 1;
        let listen = format!("127.0.0.1:{}", base + u16::try_from(at).unwrap() * STRIDE);
        let name = format!("node-{}", at + 1);
        // The nodes inherit REMEX_HEARTBEAT but not REMEX_LISTEN, because each node needs its own address.
        let program = ["env", "REMEX_HEARTBEAT=50ms", binary().to_str().unwrap(), "serve"];
        assert_eq!(&pane[command..command + program.len()], program, "{asked}");
        for pair in [["--name", &name], ["--listen", &listen]] {
            assert!(pane.windows(2).any(|words| words == pair), "{pair:?}: {asked}");
        }
    }

    let existing = tempfile::tempdir().unwrap();
    let output = run_with_path(&fake_tmux(&existing, 0), &[], &tmux);
    assert_refused(&output, 1, &["a tmux session remex-dev-node already", "tmux kill-session -t"]);
    let nothing = tempfile::tempdir().unwrap();
    let output = run_with_path(nothing.path().to_str().unwrap(), &[], &tmux);
    assert_refused(&output, 1, &["tmux is not installed", "--dry-run"]);
}

#[test]
fn u13_makefile_starts_documented_cluster() {
    let makefile = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../Makefile");
    let makefile = fs::read_to_string(makefile).unwrap();
    let targets = "build test-all run-local-cluster setup-local-cluster run-docker-cluster \
                   destroy-docker-cluster k8s-deploy k8s-undeploy clean build-docker-container";
    for target in targets.split(' ') {
        assert!(makefile.contains(&format!("\n{target}: ")), "{target}");
    }
    let options = makefile.lines().find_map(|line| line.strip_prefix("LOCAL_CLUSTER = ")).unwrap();
    let options: Vec<&str> = options.split(' ').collect();
    let nowhere = ["dev", "--dry-run", "--keep", "/nonexistent"];
    let printed = expect_success(run(&[&nowhere[..], &options].concat()));
    let first = printed.lines().next().unwrap();
    assert!(first.contains("--name node-1 "), "{first}");
    assert!(first.contains("--listen 127.0.0.1:7777 --peer-listen 127.0.0.1:6666 "), "{first}");
    let last = printed.lines().last().unwrap();
    assert!(last.contains("--name node-3 "), "{last}");
    assert!(last.contains("--listen 127.0.0.1:7779 --peer-listen 127.0.0.1:6668 "), "{last}");
}

#[test]
#[ignore = "needs make"]
fn u13_make_clean_deletes_nothing_before_nodes_have_exited() {
    let directory = tempfile::tempdir().unwrap();
    // This process stands for a node, which needs some time to stop.
    let stopping = "until [ -e stop ]; do sleep 0.05; done; sleep 0.5; touch exited";
    let mut command = new_command("sh");
    command.args(["-c", &format!("echo $$ > pid; {stopping}")]).current_dir(&directory);
    let mut node = Process::launch(command, &Logs::new(directory.path(), "node")).unwrap();
    wait::until("process id", || {
        fs::read(directory.path().join("pid")).is_ok_and(|it| !it.is_empty())
    });
    for (program, script) in [
        ("tmux", r#"if [ "$1" = list-panes ]; then cat pid; else touch stop; fi"#),
        ("cargo", "test -e exited"),
    ] {
        let path = directory.path().join(program);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    let mut command = new_command("make");
    command.arg("-f").arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../Makefile"));
    let path = format!("{}:{}", directory.path().display(), std::env::var("PATH").unwrap());
    command.arg("clean").env("PATH", path).current_dir(&directory);
    let mut make = Process::launch(command, &Logs::new(directory.path(), "make")).unwrap();
    node.wait_exit(TEST_TIMEOUT).unwrap();
    assert!(make.wait_exit(TEST_TIMEOUT).unwrap().success(), "{}", make.logs().tail());
}
