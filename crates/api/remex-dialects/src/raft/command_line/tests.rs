use std::fs;

use tempfile::TempDir;

use super::*;
use crate::command_line::{FakeMachine, RunMode, arguments};

/// The example command line in the documentation of the imitated store `raft`.
const EXAMPLE: &str = "--id=node-1 --api-port=7777 --rpc-port=6666 \
    --log-entry-path=./local-cluster/node-1/data/entry \
    --log-metadata-path=./local-cluster/node-1/data/metadata/metadata.json \
    --raft-state-path=./local-cluster/node-1/state/state.json --join-mode=cluster-file \
    --cluster-config-path=./local-cluster/node-1/cluster/config.json --election-timeout=3000 \
    --heartbeat=500 --rpc-timeout=1000 --api-timeout=2000 --api-fwd-timeout=1500 \
    --max-conn-retry-attempts=3 --snapshot-path=./local-cluster/node-1/snapshot";

const FOLDERS: &str = "--log-entry-path=l --log-metadata-path=m --raft-state-path=s \
                       --snapshot-path=p";

fn read_on(line: &str, machine: &dyn Machine) -> Result<Plan, UsageError> {
    plan(&arguments(line), machine)
}

fn read(line: &str) -> Result<Plan, UsageError> {
    read_on(line, &FakeMachine::default())
}

#[test]
fn u7_documented_line_gives_a_plan() {
    let plan = read(EXAMPLE).unwrap();
    assert_eq!(
        plan.arguments(),
        "--name node-1 --data-dir ./local-cluster/node-1/state \
         --log-dir ./local-cluster/node-1/data/entry \
         --snapshot-dir ./local-cluster/node-1/snapshot --listen 0.0.0.0:7777 \
         --peer-listen 0.0.0.0:6666 --cluster-file ./local-cluster/node-1/cluster/config.json \
         --first-start --election-timeout 3000ms --heartbeat 500ms --peer-timeout 1000ms \
         --request-timeout 2000ms --forward-timeout 1500ms --connect-retries 3"
    );
    assert_eq!(plan.folders, [Path::new("./local-cluster/node-1/data/metadata")]);
    assert!(plan.remarks[0].contains("--log-metadata-path"), "{:?}", plan.remarks);
    assert_eq!(plan.run_mode, RunMode::Serve);
}

#[test]
fn u7_error_names_the_missing_option() {
    for (flag, shown) in [
        ("--id=node-1", "--id (or the environment variable NODE_ID)"),
        ("--api-port=7777", "--api-port"),
        ("--rpc-port=6666", "--rpc-port"),
        ("--log-entry-path=./local-cluster/node-1/data/entry", "--log-entry-path"),
        (
            "--log-metadata-path=./local-cluster/node-1/data/metadata/metadata.json",
            "--log-metadata-path",
        ),
        ("--raft-state-path=./local-cluster/node-1/state/state.json", "--raft-state-path"),
        ("--snapshot-path=./local-cluster/node-1/snapshot", "--snapshot-path"),
        (
            "--cluster-config-path=./local-cluster/node-1/cluster/config.json",
            "--cluster-config-path (or the environment variable CLUSTER_CONFIG_PATH)",
        ),
    ] {
        assert!(EXAMPLE.contains(flag));
        let failure = read(&EXAMPLE.replace(flag, "")).unwrap_err();
        assert_eq!(failure.message, format!("Missing required flag: {shown}"));
        assert!(!failure.is_from_flag_package);
    }
}

#[test]
fn u9_timeouts_and_attempts_have_the_defaults_of_the_program() {
    let line = format!("--id a --api-port 1 --rpc-port 2 {FOLDERS} --cluster-config-path c");
    let native = read(&line).unwrap().arguments();
    assert!(
        native.ends_with(
            "--election-timeout 2000ms --heartbeat 500ms --peer-timeout 1000ms \
             --request-timeout 2000ms --forward-timeout 1500ms --connect-retries 5"
        ),
        "{native}"
    );
    for (more, want) in [
        ("--heartbeat 700", "--heartbeat (700 ms) must be at most a third of --election-timeout"),
        ("--heartbeat-interval 700", "--heartbeat-interval (700 ms) must be at most"),
        ("--rpc-timeout 500", "--rpc-timeout (500 ms) must be longer than --heartbeat (500 ms)"),
        ("--api-timeout 0", "--api-timeout: '0' is invalid: the value must be at least 1"),
        (
            "--api-fwd-timeout=-1",
            "--api-fwd-timeout: '-1' is invalid: the value must be at least 1",
        ),
        (
            "--max-conn-retry-attempts 0",
            "--max-conn-retry-attempts: '0' is invalid: the value must be at least 1",
        ),
        ("--api-port 2", "--api-port and --rpc-port are the same"),
        ("--api-port 0", "--api-port: '0' is invalid: the port must be"),
        ("--rpc-port 65536", "--rpc-port: '65536' is invalid: the port must be"),
        ("--join-mode static", "--join-mode: 'static' is invalid: the mode must be"),
        ("--id a/b", "--id: 'a/b' is invalid: a node name must be"),
    ] {
        let failure = read(&format!("{line} {more}")).unwrap_err();
        assert!(failure.message.starts_with(want), "{}", failure.message);
    }
}

#[test]
fn u10_heartbeat_has_two_flags() {
    for flag in ["--heartbeat=250", "--heartbeat-interval=250", "-heartbeat-interval 250"] {
        let plan = read(&EXAMPLE.replace("--heartbeat=500", flag)).unwrap();
        assert_eq!(plan.setting("heartbeat").unwrap(), "250ms");
    }
    let failure = read(&format!("{EXAMPLE} --heartbeat-interval=250")).unwrap_err();
    assert!(failure.message.contains("differ"), "{}", failure.message);
}

#[test]
fn directories_in_the_data_directory_have_no_effect() {
    // In the container image of the imitated store `raft`, the metadata directory is inside of the
    // log directory.
    let line = "--id=a --api-port=1 --rpc-port=2 --cluster-config-path=c \
                --log-entry-path=./data/log --log-metadata-path=./data/log/meta/metadata.json \
                --raft-state-path=./data/state/state.json --snapshot-path=./data/snapshot";
    let plan = read(line).unwrap();
    assert_eq!(plan.setting("data-dir"), Some("./data/state"));
    assert_eq!(plan.setting("log-dir"), Some("./data/log"));
    assert_eq!(plan.setting("snapshot-dir"), Some("./data/snapshot"));
    assert!(plan.folders.is_empty(), "the directory of the log must be empty");
    for root in [".", "./data", "data/"] {
        let line = format!(
            "--id=a --api-port=1 --rpc-port=2 --cluster-config-path=c --log-entry-path={root} \
             --log-metadata-path={root} --raft-state-path={root} --snapshot-path={root}/snapshot"
        );
        let plan = read(&line).unwrap();
        assert_eq!(plan.setting("data-dir"), Some(root));
        assert_eq!((plan.setting("log-dir"), plan.setting("snapshot-dir")), (None, None));
        assert_eq!(plan.remarks.len(), 3, "{:?}", plan.remarks);
        assert!(plan.folders.is_empty());
    }
}

fn config_file(folder: &TempDir, json: &str) -> String {
    let path = folder.path().join("raft.json");
    fs::write(&path, json).unwrap();
    path.display().to_string()
}

#[test]
fn u11_configuration_file_replaces_all_flags() {
    let folder = tempfile::tempdir().unwrap();
    let path = config_file(
        &folder,
        r#"{"node_id":"node-2","api_port":7778,"rpc_port":"6667","write_ahead_log_entry_path":"l",
            "log_metadata_path":"m","raft_state_path":"s/state.json","cluster_mode":"cluster-file",
            "cluster_config_path":"c.json","election_timeout_in_millis":1500,"heartbeat":400,
            "Rpc_Timeout_In_Millis":900,"max_conn_retry_attempts":2,"snapshot_path":"p",
            "metrics_port":1,"api_timeout":null}"#,
    );
    let plan = read(&format!("--id=other --heartbeat=1 --config-file={path}")).unwrap();
    assert_eq!(
        plan.arguments(),
        "--name node-2 --data-dir s --log-dir l --snapshot-dir p --listen 0.0.0.0:7778 \
         --peer-listen 0.0.0.0:6667 --cluster-file c.json --first-start --election-timeout 1500ms \
         --heartbeat 400ms --peer-timeout 900ms --request-timeout 2000ms --forward-timeout 1500ms \
         --connect-retries 2"
    );
    assert!(plan.remarks[0].ends_with("arguments: --heartbeat --id"), "{:?}", plan.remarks);
    assert!(plan.remarks[1].contains("metrics_port"), "{:?}", plan.remarks);
    assert_eq!(plan.folders, [Path::new("m")]);
}

#[test]
fn u11_error_in_the_configuration_file_names_the_file() {
    let folder = tempfile::tempdir().unwrap();
    for (json, want) in [
        ("{}", "raft.json has no node_id (or the environment variable NODE_ID)"),
        (r#"{"node_id":"a"}"#, "raft.json has no api_port"),
        (r#"{"node_id":"a","api_port":true}"#, "api_port is neither a text nor a number"),
        (r#"{"node_id":"a","api_port":-1}"#, "invalid value \"-1\" for flag -api-port"),
        ("[]", "raft.json: invalid type"),
        ("{", "raft.json: EOF"),
    ] {
        let path = config_file(&folder, json);
        let failure = read(&format!("--config-file {path}")).unwrap_err();
        assert!(failure.message.contains(want), "{json}: {}", failure.message);
        assert!(!failure.is_from_flag_package);
    }
    let failure = read("--config-file nowhere.json").unwrap_err();
    assert!(
        failure.message.starts_with("--config-file: cannot read nowhere.json: "),
        "{}",
        failure.message
    );
}

/// Creates a directory like that of the downward API in Kubernetes.
fn pod_folder(labels: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("labels"), labels).unwrap();
    fs::write(folder.path().join("k8s-ns"), "raft-k8s").unwrap();
    folder
}

const LABELS: &str = "app=\"raft\"\nraft-cluster/id=\"raft000\"\nraft-cluster/size=\"3\"\n\
                      raft-cluster/svcName=\"raft-svc\"\ntier=\"datastore\"";

fn pod_line(node: &str, folder: &TempDir) -> String {
    format!(
        "--id={node} --api-port=7777 --rpc-port=6666 {FOLDERS} --join-mode=k8s \
         --cluster-config-path={}",
        folder.path().display()
    )
}

#[test]
fn u8_pod_finds_its_peers_by_its_labels() {
    let folder = pod_folder(LABELS);
    let native = read(&pod_line("raft000-1", &folder)).unwrap().arguments();
    assert!(
        native.contains(
            "--listen 0.0.0.0:7777 --peer-listen 0.0.0.0:6666 \
             --advertise http://raft000-1.raft-svc:7777 --peer-advertise raft000-1.raft-svc:6666 \
             --join raft000-0.raft-svc:6666,raft000-1.raft-svc:6666,raft000-2.raft-svc:6666 \
             --first-start --election"
        ),
        "{native}"
    );
    let alone = pod_folder(&LABELS.replace('3', "1"));
    let plan = read(&pod_line("raft000-0", &alone)).unwrap();
    assert_eq!(plan.setting("join"), None);
    let later = read(&pod_line("raft000-1", &alone)).unwrap();
    assert_eq!(later.setting("join").unwrap(), "raft000-0.raft-svc:6666");
}

#[test]
fn u8_error_names_the_invalid_label() {
    for (labels, want) in [
        (LABELS.replace("/size", "/sz"), "the pod has no label raft-cluster/size"),
        (LABELS.replace("\"raft000\"", "\"\""), "the pod has no label raft-cluster/id"),
        (LABELS.replace("\"3\"", "\"three\""), "'three' is not a number from 1 to 99"),
        (LABELS.replace("\"3\"", "\"0\""), "'0' is not a number from 1 to 99"),
        (LABELS.replace("\"raft\"", "raft"), "'app=raft' is not a label"),
    ] {
        let folder = pod_folder(&labels);
        let failure = read(&pod_line("raft000-0", &folder)).unwrap_err();
        assert!(failure.message.contains(want), "{}", failure.message);
        assert!(failure.message.contains("labels: "), "{}", failure.message);
    }
    let line = format!("--id a --api-port 1 --rpc-port 2 {FOLDERS} --join-mode k8s");
    let failure = read(&format!("{line} --cluster-config-path nowhere")).unwrap_err();
    assert!(failure.message.contains("nowhere/labels: "), "{}", failure.message);
    let failure = read(&line).unwrap_err();
    assert!(failure.message.contains("/etc/podinfo/labels: "), "{}", failure.message);
}

#[test]
fn u16_environment_variables_replace_missing_flags() {
    let folder = pod_folder(LABELS);
    let path: &'static str = Box::leak(folder.path().display().to_string().into_boxed_str());
    let variables = vec![("NODE_ID", "raft000-2"), ("CLUSTER_CONFIG_PATH", path)];
    let machine = FakeMachine { variables: variables.clone(), ..FakeMachine::default() };
    let line = format!("--api-port=7777 --rpc-port=6666 {FOLDERS}");
    let plan = read_on(&line, &machine).unwrap();
    assert_eq!(plan.setting("name").unwrap(), "raft000-2");
    assert_eq!(plan.setting("cluster-file").unwrap(), path);
    let plan = read_on(&format!("{line} --id=a --cluster-config-path=b"), &machine).unwrap();
    assert_eq!((plan.setting("name"), plan.setting("cluster-file")), (Some("a"), Some("b")));

    let in_pod = [variables, vec![("RUNNING_IN_K8S_ENV", "true")]].concat();
    let machine = FakeMachine { variables: in_pod, ..FakeMachine::default() };
    let plan = read_on(&line, &machine).unwrap();
    assert_eq!(plan.setting("peer-advertise").unwrap(), "raft000-2.raft-svc:6666");
    let plan = read_on(&format!("{line} --join-mode=cluster-file"), &machine).unwrap();
    assert_eq!(plan.setting("peer-advertise"), None);
}

#[test]
fn folder_of_a_file_is_its_parent() {
    for (path, want) in [
        ("./state/state.json", "./state"),
        ("state.json", "."),
        ("./state", "./state"),
        ("state/", "state/"),
        (".", "."),
        ("..", ".."),
    ] {
        assert_eq!(folder(path), Path::new(want), "{path}");
    }
    let dotted = tempfile::Builder::new().suffix(".d").tempdir().unwrap();
    assert_eq!(folder(&dotted.path().display().to_string()), dotted.path());
}
