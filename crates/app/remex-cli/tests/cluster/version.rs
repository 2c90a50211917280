//! Nodes name their version, their commit and their kind of build.

use std::path::Path;

use remex_testkit::cluster::new_command;
use remex_testkit::wait;

use super::{expect_success, run_on, start};

#[test]
fn commit_is_that_of_the_checkout() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
    let head = root.join(".git").exists().then(|| {
        let output = new_command("git").args(["rev-parse", "HEAD"]).current_dir(root).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    });
    let expected = option_env!("REMEX_COMMIT").or(head.as_deref());
    assert_eq!(crate::COMMIT, expected.map(|hash| hash.get(..8).unwrap_or(hash)));
    if option_env!("COMMIT_ONLY_IN_REMEX_CLI").is_some() {
        assert_eq!(remex::COMMIT, None, "each commit would rebuild the library");
    }
}

#[test]
fn status_and_metric_show_version_and_commit() {
    let cluster = start(3);
    let node = &cluster.nodes()[0];
    let own = expect_success(run_on(node, &["version"])).replace("remex ", "");
    for command in [&["status"][..], &["cluster", "members"]] {
        wait::until("the versions of all members", || {
            run_on(node, &[command, &["-o", "table"]].concat()).stdout.matches(&own).count() == 3
        });
    }
    let version = node.get("/version").unwrap().json().unwrap();
    assert_eq!(version["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(version["commit"].as_str(), crate::COMMIT);
    let commit = crate::COMMIT.unwrap_or("unknown");
    let series = format!(r#"remex_build_info{{version="{}",commit="{commit}","#, remex::VERSION);
    assert!(node.get("/metrics").unwrap().text().contains(&series), "{series}");
}

#[test]
fn only_a_debug_build_reports_that_it_is_slow() {
    let cluster = start(1);
    let (node, expected) = (&cluster.nodes()[0], usize::from(cfg!(debug_assertions)));
    for protocol in ["grpc", "http"] {
        let line = format!("bench get --protocol {protocol} --rate 0.01 --warmup 0 --duration 1s");
        let output = run_on(node, &line.split(' ').collect::<Vec<_>>());
        let warnings = output.stderr.matches("this program and a node are debug builds");
        assert_eq!((output.code, warnings.count()), (Some(0), expected), "{output:?}");
    }
    assert_eq!(node.logs().stderr().unwrap().matches("slow debug build").count(), expected);
}
