//! The dashboard and the alert rules in `deploy/monitoring`, against real clusters and a real Prometheus.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use remex_testkit::cluster::{Cluster, Logs, Process, TEST_TIMEOUT, new_command, ports};
use remex_testkit::http::HttpClient;
use remex_testkit::wait;
use serde_json::Value;
use yaml_rust2::{Yaml, YamlLoader};

use super::tls::{init, launch, remex_on};
use super::{binary, expect_success, prepare, put, send};

const GUIDE: &str = include_str!("../../../../../docs/how-to/monitoring.md");

/// Labels that Prometheus adds to every series.
const TARGET_LABELS: [&str; 2] = ["job", "instance"];

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/monitoring")
}

fn read(file: &str) -> String {
    fs::read_to_string(folder().join(file)).unwrap()
}

/// An expression in PromQL, and the template that shows the labels of its result.
#[derive(Debug)]
struct Query {
    expression: String,
    template: String,
}

fn dashboard_queries() -> Vec<Query> {
    let dashboard: Value = serde_json::from_str(&read("dashboard.json")).unwrap();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let panels = dashboard["panels"].as_array().unwrap().iter();
    let targets = panels.filter(|it| it["type"] != "row").map(|it| it["targets"].as_array());
    let queries = targets.flat_map(Option::unwrap).map(|target| {
        let expression = text(&target["expr"]);
        assert!(expression.contains("job=\"$job\""), "{expression} mixes clusters");
        Query { expression, template: text(&target["legendFormat"]) }
    });
    let clusters = text(&dashboard["templating"]["list"][1]["query"]);
    let arguments = clusters.strip_prefix("label_values(").unwrap().trim_end_matches(')');
    let (series, label) = arguments.split_once(", ").unwrap();
    let expression = format!("count by ({label}) ({series})");
    queries.chain([Query { expression, template: String::new() }]).collect()
}

fn rules() -> Vec<Yaml> {
    let file = YamlLoader::load_from_str(&read("alerts.yaml")).unwrap().remove(0);
    file["groups"].clone().into_iter().flat_map(|group| group["rules"].clone()).collect()
}

fn rule_query(rule: &Yaml) -> Query {
    let texts = ["summary", "description"].map(|it| rule["annotations"][it].as_str().unwrap());
    Query { expression: rule["expr"].as_str().unwrap().to_owned(), template: texts.concat() }
}

/// Returns the labels and values in a text such as `a="1", b=~"2|3"`.
fn label_values(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let pairs = text.split(',').filter_map(|pair| pair.split_once('"'));
    pairs.map(|(label, value)| (label.trim_matches([' ', '=', '!', '~']), value.trim_matches('"')))
}

/// Returns the metrics that an expression selects, each with its matchers, and the labels by which it groups or joins.
fn parse(mut rest: &str) -> (Vec<(&str, &str)>, Vec<&str>) {
    let (mut selectors, mut labels) = (Vec::new(), Vec::new());
    while let Some(start) = rest.find(|it: char| it.is_ascii_alphabetic() || it == '[') {
        rest = &rest[start..];
        let end = rest.find(|it: char| !it.is_ascii_alphanumeric() && it != '_');
        let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
        rest = after.trim_start();
        match word {
            "" => rest = rest.split_once(']').unwrap().1,
            "and" | "or" | "unless" | "bool" => {}
            "by" | "without" | "on" | "ignoring" => {
                let list;
                (list, rest) = rest[1..].split_once(')').unwrap();
                labels.extend(list.split(',').map(str::trim));
            }
            _ if rest.starts_with('(') || rest.starts_with("by ") => {}
            metric => {
                let matchers;
                let braces = rest.strip_prefix('{').and_then(|it| it.split_once('}'));
                (matchers, rest) = braces.unwrap_or(("", rest));
                selectors.push((metric, matchers));
            }
        }
    }
    (selectors, labels)
}

/// Returns the metrics, labels and values of labels that a query uses, but that are not in this output of `/metrics`.
fn missing(query: &Query, metrics: &str) -> Vec<String> {
    let (selectors, mut labels) = parse(&query.expression);
    assert!(!selectors.is_empty(), "{query:?}");
    for field in query.template.split("{{").skip(1) {
        let field = field.trim_start().trim_start_matches("$labels.");
        labels.extend(field.split([' ', '}']).next().filter(|label| *label != "$value"));
    }
    labels.retain(|label| !TARGET_LABELS.contains(label));
    let mut missing = Vec::new();
    // Prometheus creates the metric `up`.
    for (metric, matchers) in selectors.into_iter().filter(|(metric, _)| *metric != "up") {
        let lines = metrics.lines().filter_map(|line| line.strip_prefix(metric));
        let series: Vec<&str> = lines.filter(|rest| rest.starts_with([' ', '{'])).collect();
        missing.extend(series.is_empty().then(|| metric.to_owned()));
        let braces = series.iter().filter_map(|it| it.strip_prefix('{')?.split_once('}'));
        let real: BTreeSet<_> = braces.flat_map(|(inside, _)| label_values(inside)).collect();
        labels.retain(|label| real.iter().all(|(known, _)| known != label));
        for (label, values) in label_values(matchers).filter(|it| !TARGET_LABELS.contains(&it.0)) {
            let unknown = values.split('|').filter(|value| !real.contains(&(label, *value)));
            missing.extend(unknown.map(|value| format!("{label}={value}")));
        }
    }
    missing.extend(labels.into_iter().map(str::to_owned));
    missing
}

/// Starts three nodes with TLS, and returns the directory of their certificates.
fn start_with_tls(flags: &str) -> (Cluster, String) {
    let mut cluster = prepare(3);
    let dir = init(&cluster, "--node n1 --node n2 --node n3");
    for node in cluster.nodes_mut() {
        let join = node.flags().join(" ");
        launch(node, &format!("{join} --tls {dir} {flags}"));
    }
    for node in cluster.nodes() {
        expect_success(remex_on(node, &dir, "health --wait"));
    }
    (cluster, dir)
}

#[test]
fn dashboard_and_alerts_query_only_series_and_labels_of_a_real_cluster() {
    // Only a node with TLS reports certificates. During the transition, it also accepts plain HTTP.
    let (mut cluster, _) = start_with_tls("--security-transition");
    let leader = cluster.wait_leader().unwrap();
    let node = &cluster.nodes()[leader];
    put(node, "color", "blue");
    for target in ["/v1/kv", "/v1/batch", "/v1/txn", "/version"] {
        send(&mut node.client(), "GET", target, &[]);
    }
    wait::until("round trip", || node.metric("remex_peer_rtt_seconds", "").unwrap().is_some());
    let mut metrics = node.get("/metrics").unwrap().text();
    // The status 5xx appears with the first such response.
    (1..3).for_each(|offset| cluster.node((leader + offset) % 3).kill().unwrap());
    cluster.node(leader).wait_reply("/readyz", |reply| reply.status == 503).unwrap();
    metrics += &cluster.nodes()[leader].get("/metrics").unwrap().text();

    for query in dashboard_queries().into_iter().chain(rules().iter().map(rule_query)) {
        assert_eq!(missing(&query, &metrics), [""; 0], "{query:?}");
    }
    let wrong = Query {
        expression: r#"sum by (zone) (rate(remex_members{role=~"voter|guest"}[5m])) > remex_disk"#
            .to_owned(),
        template: "{{role}} {{ $labels.peer }} {{ $value }}".to_owned(),
    };
    assert_eq!(missing(&wrong, &metrics), ["role=guest", "remex_disk", "zone", "peer"]);
}

#[test]
fn every_alert_names_a_command_and_fires_in_a_test() {
    let tests = read("alerts.test.yaml");
    for rule in rules() {
        let name = rule["alert"].as_str().unwrap();
        assert!(tests.contains(&format!("alertname=\"{name}\"")), "no test expects {name}");
        let text = rule_query(&rule).template;
        assert!(text.contains("`remex ") || text.contains("`promtool "), "{name} has no command");
    }
}

fn run_to_success(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs promtool"]
fn alert_rules_pass_their_tests() {
    let arguments = ["test", "rules", "alerts.test.yaml"];
    run_to_success(new_command("promtool").args(arguments).current_dir(folder()));
}

/// Enables users, and follows the guide to write the files of Prometheus into the directory of the certificates.
fn configure_prometheus(cluster: &Cluster, dir: &str) {
    let node = &cluster.nodes()[0];
    let root_token = expect_success(remex_on(node, dir, "auth enable"));
    let commands = GUIDE.split("```sh").nth(1).unwrap().split("```").next().unwrap();
    let script = format!("remex() {{ \"$0\" \"$@\"; }}{commands}");
    let mut shell = new_command("sh");
    shell.args(["-ec", &script]).arg(binary()).current_dir(dir);
    shell.env("REMEX_ENDPOINTS", node.address().to_string()).env("REMEX_CACERT", "ca.crt");
    run_to_success(shell.env("REMEX_TOKEN", root_token.trim()));
    fs::write(format!("{dir}/root.token"), root_token).unwrap();

    let mut configuration = read("prometheus.yaml").replace("15s", "2s");
    for (port, node) in [7480, 7490, 7500].iter().zip(cluster.nodes()) {
        let target = format!("\"{}\"", node.address());
        configuration = configuration.replace(&format!("\"127.0.0.1:{port}\""), &target);
    }
    fs::write(format!("{dir}/prometheus.yaml"), configuration).unwrap();
    fs::write(format!("{dir}/alerts.yaml"), read("alerts.yaml")).unwrap();
    let arguments = ["check", "config", "prometheus.yaml"];
    run_to_success(new_command("promtool").args(arguments).current_dir(dir));
}

/// Waits until an expression has a result. Replaces the variables as Grafana does.
fn wait_for_result(prometheus: &mut HttpClient, expression: &str) {
    let expression = expression.replace("$job", "remex").replace("$__rate_interval", "1m");
    let escaped: String = expression.bytes().map(|byte| format!("%{byte:02X}")).collect();
    wait::until(&format!("result of {expression}"), || {
        let Ok(reply) = prometheus.get(&format!("/api/v1/query?query={escaped}")) else {
            return false;
        };
        assert!(matches!(reply.status, 200 | 503), "{expression}: {}", reply.text());
        reply.json().is_ok_and(|json| json["data"]["result"][0].is_object())
    });
}

#[test]
#[ignore = "needs prometheus and promtool"]
fn prometheus_scrapes_with_users_and_tls_and_notices_killed_nodes() {
    let (mut cluster, dir) = start_with_tls("");
    configure_prometheus(&cluster, &dir);
    let run_as = |user: &str, line: &str| {
        let line = format!("{line} --token-file {dir}/{user}.token");
        remex_on(&cluster.nodes()[0], &dir, &line)
    };
    expect_success(run_as("root", "put color blue"));
    expect_success(run_as("root", &format!("backup schedule --to {dir}/backups --every 1h")));
    assert_eq!(run_as("remex", "get color").code, Some(5));

    let address = ports::free_address().unwrap();
    let mut command = new_command("prometheus");
    command.args(["--config.file=prometheus.yaml", "--storage.tsdb.path=prometheus-data"]);
    command.arg(format!("--web.listen-address={address}")).current_dir(&dir);
    let _server = Process::launch(command, &Logs::new(cluster.directory(), "prometheus")).unwrap();
    let prometheus = &mut HttpClient::new(address, TEST_TIMEOUT);
    wait_for_result(prometheus, "sum(up) == 3");
    for query in dashboard_queries() {
        wait_for_result(prometheus, &query.expression);
    }

    // The alerts are pending at first. The tests of promtool cover the time until they fire.
    cluster.node(2).kill().unwrap();
    let instance = cluster.nodes()[2].address();
    let down = format!(r#"ALERTS{{alertname="RemexNodeDown", instance="{instance}"}}"#);
    wait_for_result(prometheus, &down);
    wait_for_result(prometheus, r#"ALERTS{alertname="RemexNoMargin"}"#);
    cluster.node(1).kill().unwrap();
    wait_for_result(prometheus, r#"ALERTS{alertname="RemexNoQuorum"} and on () sum(up) == 1"#);
    wait_for_result(prometheus, "max(remex_quorum_margin) < 0");
    let rules = prometheus.get("/api/v1/rules").unwrap().text();
    assert!(!rules.contains("\"lastError\"") && !rules.contains("error expanding"), "{rules}");
}
