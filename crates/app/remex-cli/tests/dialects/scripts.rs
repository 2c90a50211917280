//! Tests of the Ruby scripts in `scripts`, which start a cluster with the options of the imitated store `raft`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};

use remex_testkit::cluster::{new_command, ports};

use crate::dialects::{Sandbox, binary};

/// Runs a script in the directory.
fn script(sandbox: &Sandbox, name: &str, arguments: &[&str]) -> Output {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../scripts");
    let mut command = new_command(scripts.join(name));
    command.args(arguments).env("REMEX", binary()).current_dir(sandbox.path()).stdin(Stdio::null());
    command.output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Returns the first of six unused ports.
fn free_ports() -> u16 {
    ports::free_base(&[0, 1, 2, 3, 4, 5]).unwrap()
}

#[test]
#[ignore = "needs ruby"]
fn u14_scripts_print_commands_that_start_a_cluster() {
    let sandbox = &mut Sandbox::new();
    let base = free_ports();
    let [rpc, api] = [base, base + 3].map(|port| port.to_string());
    let options = ["--rpcport-start", &rpc, "--apiport-start", &api];
    let output = script(sandbox, "setup_cluster_dir.rb", &options);
    let printed = text(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(printed.lines().count(), 3, "{printed}");
    let config = sandbox.path().join("local-cluster/node-1/cluster/config.json");
    assert!(fs::read_to_string(config).unwrap().contains(r#""node_id":"node-3""#));

    // `cluster_manager.rb` and `setup_cluster_dir.rb` must print the same commands for starting the nodes.
    let options = ["--rpc-port", &rpc, "--api-port", &api, "--generate", "--launch", "--dry-run"];
    let output = script(sandbox, "cluster_manager.rb", &options);
    assert_eq!(text(&output.stdout), printed, "{output:?}");

    let nodes: Vec<usize> = printed
        .lines()
        .enumerate()
        .map(|(at, line)| {
            let mut command = new_command("sh");
            command.args(["-c", &format!("exec {line}")]);
            command.current_dir(sandbox.path()).stdin(Stdio::null());
            sandbox.launch(&format!("node-{}", at + 1), command)
        })
        .collect();
    let address = |at: u16| ([127, 0, 0, 1], base + 3 + at).into();
    let set = ("POST", "/v1/data", r#"{"k":"a", "v":"1"}"#);
    sandbox.until(nodes[0], address(0), set, |reply| reply.status == 200);
    for at in 0..3 {
        let get = ("GET", "/v1/data/a", "");
        sandbox.until(nodes[usize::from(at)], address(at), get, |reply| reply.status == 200);
    }
}

#[test]
#[ignore = "needs ruby"]
fn u14_scripts_accept_the_documented_options() {
    let sandbox = &Sandbox::new();
    let base = free_ports();
    let [first, same] = [base, base + 2].map(|port| port.to_string());
    let options = ["--nodeid-prefix", "raft", "--cluster-size", "2", "--cluster-dir", "./other"];
    let more = ["--run-cluster=false", "--rpcport-start", &first, "--apiport-start", &same];
    let options = [&options[..], &more].concat();
    let output = script(sandbox, "setup_cluster_dir.rb", &options);
    let printed = text(&output.stdout);
    assert!(printed.lines().nth(1).unwrap().contains("--id=raft-2 "), "{output:?}");
    assert!(sandbox.path().join("other/raft-2/cluster/config.json").is_file());

    // Overlapping port ranges are an error, and no file is written.
    let overlap = ["--rpcport-start", &first, "--apiport-start", &first];
    let output = script(sandbox, "setup_cluster_dir.rb", &overlap);
    assert!(!output.status.success() && text(&output.stderr).contains("--rpc-port"), "{output:?}");
    assert!(!sandbox.path().join("local-cluster").exists());

    // With `--dry-run`, the script prints its `docker run` commands instead of running them.
    let docker = ["--generate", "--launch", "--dry-run", "--docker-mode", "--cluster-size", "1"];
    let network = ["--docker-network-name", "net"];
    let output = script(sandbox, "cluster_manager.rb", &[&docker[..], &network].concat());
    let printed = text(&output.stdout);
    assert_eq!(printed.lines().count(), 1, "{output:?}");
    assert!(printed.starts_with("docker run --detach --name node-1 "), "{printed}");
    assert!(printed.contains(" --network net --publish 127.0.0.1:7777:7480 "), "{printed}");

    for name in ["setup_cluster_dir.rb", "cluster_manager.rb"] {
        let output = script(sandbox, name, &["--nope"]);
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        assert!(text(&output.stderr).contains("--nope"), "{output:?}");
    }
    let left: Vec<PathBuf> =
        fs::read_dir(sandbox.path()).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(left, [sandbox.path().join("other")]);
}
