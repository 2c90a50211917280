//! Runs the examples of the documents against real processes.

use remex_testkit::cluster::{Cluster, Logs, Process, new_command};
use remex_testkit::wait;
use serde_json::{Map, Value};

use crate::cluster::{expect_success, get, put, run_on, start, wait_for_settings};

const REFERENCE: &str = include_str!("../../../../../docs/reference/http-api.md");
const TUTORIAL: &str = include_str!("../../../../../docs/tutorial/first-application.md");

/// Replaces the addresses of `remex dev` by those of a cluster.
fn with_addresses(text: &str, cluster: &Cluster) -> String {
    [7480, 7490, 7500].iter().zip(cluster.nodes()).fold(text.to_owned(), |text, (port, node)| {
        text.replace(&format!("localhost:{port}"), &node.address().to_string())
    })
}

/// Runs the `curl` commands of a page in order. Each response must be successful, and have the printed fields.
fn run_curl_commands(page: &str, cluster: &Cluster) {
    let page = with_addresses(page, cluster);
    let mut ids: Vec<(String, String)> = Vec::new();
    for (line, next) in page.lines().zip(page.lines().skip(1)) {
        let Some(arguments) = line.strip_prefix("$ curl ") else { continue };
        // The cluster of this test has no TLS.
        if arguments.starts_with("--cacert") {
            continue;
        }
        // A watch never ends by itself.
        let seconds = if arguments.starts_with("-N") { 3 } else { wait::TEST_TIMEOUT.as_secs() };
        let command = format!("curl -s -m {seconds} -w '%{{stderr}}%{{http_code}}' {arguments}");
        let command = ids.iter().fold(command, |text, (printed, real)| text.replace(printed, real));
        let output = new_command("sh")
            .args(["-c", &command])
            .current_dir(cluster.directory())
            .output()
            .unwrap();
        assert!(output.stderr.starts_with(b"2"), "{command}: {output:?}");
        let Ok(printed) = serde_json::from_str::<Map<String, Value>>(next) else { continue };
        let real: Map<String, Value> = serde_json::from_slice(&output.stdout).unwrap();
        assert!(printed.keys().eq(real.keys()), "{command}: {real:?}");
        for field in
            ["id", "lease", "token"].into_iter().filter(|field| printed.contains_key(*field))
        {
            ids.push([&printed, &real].map(|it| it[field].as_str().unwrap().to_owned()).into());
        }
    }
}

/// Returns whether a `curl` command has this method, and a path that matches a pattern such as `/v1/leases/{id}`.
fn is_request(command: &str, method: &str, pattern: &str) -> bool {
    let default = if command.contains(" -d ") { "POST" } else { "GET" };
    let used = command.split_once("-X ").map_or(default, |(_, rest)| rest);
    let path = command.split_once(":7480").unwrap().1.split([' ', '?', '\'']).next().unwrap();
    let matches = match pattern.split(['{', '}']).collect::<Vec<_>>()[..] {
        [start, _, end] => path.starts_with(start) && path.ends_with(end),
        _ => path == pattern,
    };
    matches && used.starts_with(method)
}

#[test]
fn http_reference_has_curl_command_for_each_endpoint() {
    let cluster = start(1);
    let mut endpoints = 0;
    for line in cluster.nodes()[0].get("/").unwrap().text().lines() {
        let Some(start) = line.find(" /") else { continue };
        let pattern = line[start + 1..].split([' ', '?']).next().unwrap();
        for method in
            ["GET", "PUT", "POST", "PATCH", "DELETE"].into_iter().filter(|it| line.contains(it))
        {
            let mut commands = REFERENCE.lines().filter(|line| line.starts_with("$ curl "));
            assert!(commands.any(|it| is_request(it, method, pattern)), "{method} {pattern}");
            endpoints += 1;
        }
    }
    assert!(endpoints > 30, "GET / lists only {endpoints} endpoints");
}

#[test]
#[ignore = "needs curl"]
fn curl_commands_of_http_reference_succeed() {
    let mut cluster = start(3);
    wait_for_settings(&cluster.nodes()[0]);
    let waiting = cluster.add(&["--wait"]).unwrap();
    let waiting = cluster.node(waiting);
    waiting.start().unwrap();
    waiting.wait_reply("/livez", |reply| reply.status == 200).unwrap();
    let page = REFERENCE.replace("10.0.0.4:7481", &waiting.peer_address().to_string());
    // No API server runs that would create the namespace.
    let create = r#"$ curl -X PUT localhost:7480/v1/kv/%2Fregistry/namespaces/shop -d '{"apiVersion":"v1","kind":"Namespace","metadata":{"uid":"1"}}'"#;
    let page = page.replace("## Changes in Kubernetes", create);
    let backups = cluster.directory().join("backups");
    run_curl_commands(&page.replace("/var/backups/remex", backups.to_str().unwrap()), &cluster);
}

/// Runs the `remex` commands of that section of the tutorial, and calls `after_mistake` after the first one.
fn break_and_undo_configuration(cluster: &Cluster, after_mistake: impl Fn()) {
    let node = &cluster.nodes()[0];
    let good =
        node.get("/v1/kv/orders/prefix?meta").unwrap().json().unwrap()["revision"].to_string();
    let section =
        TUTORIAL.split("\n## ").find(|it| it.contains("Break the configuration")).unwrap();
    let commands = section.lines().filter_map(|line| line.strip_prefix("$ remex "));
    for (position, command) in commands.enumerate() {
        let command = command.replace("--to 14", &format!("--to {good}")) + " --yes";
        expect_success(run_on(node, &command.split(' ').collect::<Vec<_>>()));
        if position == 0 {
            after_mistake();
        }
    }
    assert_eq!(get(node, "orders/prefix"), "\"B-\"");
}

#[test]
#[ignore = "needs curl and Python"]
fn application_of_tutorial_survives_loss_of_node_and_of_its_leader() {
    let mut cluster = start(3);
    let (before, after) = TUTORIAL.split_once("$ python3 orders.py").unwrap();
    run_curl_commands(before, &cluster);
    let blocks = before.split("```python").skip(1).filter_map(|rest| rest.split("```").next());
    let program = with_addresses(&blocks.collect::<String>(), &cluster);
    let output = |worker: &Process| worker.logs().stdout().unwrap();
    let wait_output =
        |worker: &Process, text: &str| wait::until(text, || output(worker).contains(text));
    let launch = |name: &str| {
        let mut command = new_command("python3");
        command.args(["-u", "-c", &program, name]);
        Process::launch(command, &Logs::new(cluster.directory(), name)).unwrap()
    };
    let mut anna = launch("anna");
    wait_output(&anna, "anna leads");
    let ben = launch("ben");
    wait_output(&ben, "order A-");
    run_curl_commands(after, &cluster);
    wait_output(&ben, "order B-");
    break_and_undo_configuration(&cluster, || wait_output(&ben, "order None"));
    let has_recovered = || output(&ben).rsplit("None").next().unwrap().contains("order B-");
    wait::until("the earlier prefix", has_recovered);

    cluster.node(0).kill().unwrap();
    cluster.wait_leader().unwrap();
    put(&cluster.nodes()[1], "orders/prefix", "\"C-\"");
    [&anna, &ben].iter().for_each(|worker| wait_output(worker, "order C-"));
    assert!(!output(&ben).contains("leads"));
    anna.kill().unwrap();
    wait_output(&ben, "ben leads");
    let printed = output(&anna) + &output(&ben);
    let mut numbers: Vec<_> =
        printed.lines().filter_map(|line| Some(line.split_once('-')?.1)).collect();
    numbers.sort_unstable();
    assert!(numbers.windows(2).all(|pair| pair[0] != pair[1]), "{printed}");
}
