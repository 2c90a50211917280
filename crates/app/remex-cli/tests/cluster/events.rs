//! `GET /v1/cluster/events`, through the Rust client.

use remex_client::{ClusterEvent, ClusterEvents, Error, LiveCluster, Sample};
use remex_testkit::cluster::{Node, TEST_TIMEOUT};
use remex_testkit::wait;
use tokio::runtime::{Builder, Runtime};

use crate::cluster::users::User;
use crate::cluster::{get, put, rust_client, start, text_at};

pub(super) struct Events {
    runtime: Runtime,
    stream: ClusterEvents,
    /// The codes of the last findings. A node sends them only once, possibly while a test waits for another event.
    codes: Option<Vec<String>>,
}

impl Events {
    pub(super) fn open(nodes: &[&Node], token: Option<&str>) -> Self {
        let client = rust_client(nodes);
        let client = token.map_or(client.clone(), |token| client.with_token(token).unwrap());
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let stream = runtime.block_on(client.cluster_events()).unwrap();
        Self { runtime, stream, codes: None }
    }

    /// Returns the first result of `find`, or the first error that ends the stream.
    fn try_find<T>(&mut self, mut find: impl FnMut(ClusterEvent) -> Option<T>) -> Result<T, Error> {
        let finding = async {
            loop {
                let event = self.stream.next().await;
                if let Ok(ClusterEvent::Findings(all)) = &event {
                    self.codes = Some(all.iter().map(|it| it.code.clone()).collect());
                }
                match event.map(&mut find) {
                    Ok(Some(found)) => return Ok(found),
                    Err(error) if !error.is_transient() => return Err(error),
                    Ok(None) | Err(_) => {}
                }
            }
        };
        self.runtime.block_on(async { tokio::time::timeout(TEST_TIMEOUT, finding).await }).unwrap()
    }

    pub(super) fn cluster(&mut self, is_wanted: impl Fn(&LiveCluster) -> bool) -> LiveCluster {
        let find = |event| match event {
            ClusterEvent::Cluster(cluster) => Some(*cluster).filter(&is_wanted),
            _ => None,
        };
        self.try_find(find).unwrap()
    }

    pub(super) fn sample(&mut self, mut is_wanted: impl FnMut(&Sample) -> bool) -> Sample {
        let find = |event| match event {
            ClusterEvent::Sample(sample) => Some(sample).filter(&mut is_wanted),
            _ => None,
        };
        self.try_find(find).unwrap()
    }

    /// Waits until the findings have exactly these codes.
    pub(super) fn findings(&mut self, codes: &[&str]) {
        if self.codes.as_ref().is_some_and(|last| last == codes) {
            return;
        }
        let find = |event| match event {
            ClusterEvent::Findings(all) => all.iter().map(|it| &it.code).eq(codes).then_some(()),
            _ => None,
        };
        self.try_find(find).unwrap();
    }
}

fn prefixes(sample: &Sample) -> Vec<String> {
    sample.prefixes.iter().map(|load| load.prefix.to_string()).collect()
}

fn states(cluster: &LiveCluster) -> Vec<&str> {
    let mut states: Vec<&str> = cluster.members.iter().map(|member| &*member.state).collect();
    states.sort_unstable();
    states
}

#[test]
fn samples_have_the_requests_of_all_members_also_from_before_the_stream() {
    let cluster = start(3);
    let [first, second, third] = cluster.nodes() else { unreachable!() };
    for number in 0..20 {
        put(second, &format!("app/{number}"), "1");
        get(third, &format!("app/{number}"));
    }
    let too_old = third.get("/v1/kv/app/0?rev=999999").unwrap();
    assert_eq!(text_at(&too_old, "/code"), "future_revision");
    wait::until("samples with all requests", || {
        let past = Events::open(&[first], None).try_find(|event| match event {
            ClusterEvent::Samples(samples) => Some(samples),
            _ => None,
        });
        let past = past.unwrap();
        let sum = |count: fn(&Sample) -> f64| past.iter().map(count).sum::<f64>();
        let sums = [sum(|it| it.total.reads), sum(|it| it.total.writes), sum(|it| it.total.errors)];
        assert!(past.windows(2).all(|pair| pair[1].time_ms == pair[0].time_ms + 1000));
        sums == [21.0, 20.0, 1.0]
    });

    let mut events = Events::open(&[first], None);
    let sample = events.sample(|sample| {
        // The key is /registry/pods/default/web, through the gateway of etcd.
        let body = br#"{"key":"L3JlZ2lzdHJ5L3BvZHMvZGVmYXVsdC93ZWI=","value":"MQ=="}"#;
        assert_eq!(third.client().request("POST", "/v3/kv/put", &[], body).unwrap().status, 200);
        let is_measured = sample.total.write_p50_ms.is_some() && sample.total.sync_p99_ms.is_some();
        let has_prefix = prefixes(sample).contains(&"/registry/pods/".to_owned());
        is_measured && has_prefix && sample.members.len() == 3
    });
    let writers = sample.members.iter().filter(|member| member.load.write_p50_ms.is_some());
    assert!(writers.map(|member| &member.name).eq(["n3"]), "{sample:?}");
}

#[test]
fn stream_shows_an_election_continues_on_another_node_and_needs_no_quorum() {
    let mut cluster = start(3);
    let leader = cluster.wait_leader().unwrap();
    let order = [1, 0, 2].map(|offset| (leader + offset) % 3);
    let mut events = Events::open(&order.map(|node| &cluster.nodes()[node]), None);
    let healthy = events.cluster(|it| {
        let has_lags = it.cluster.members.iter().all(|member| member.lag.is_some());
        has_lags && it.members.iter().all(|member| member.revision.and(member.uptime_ms).is_some())
    });
    assert_eq!(states(&healthy), ["follower", "follower", "leader"]);
    assert_eq!(healthy.summary, "3 of 3 voters reachable; can lose 1 more");
    assert_eq!(healthy.node, cluster.nodes()[order[0]].name());

    cluster.node(leader).kill().unwrap();
    let elected = events.cluster(|it| states(it) == ["down", "follower", "leader"]);
    assert!(elected.cluster.term > healthy.cluster.term && elected.members[leader].state == "down");
    events.findings(&["unreachable", "no_margin"]);

    cluster.node(order[0]).kill().unwrap();
    let alone = events.cluster(|it| it.summary == "LOST: 1 of 3 voters reachable, 2 needed");
    assert_eq!(alone.node, cluster.nodes()[order[2]].name());
    events.findings(&["quorum_lost"]);
    events.sample(|sample| sample.members.len() == 1);
}

#[test]
fn user_sees_only_readable_prefixes_until_the_token_is_revoked() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let root = User(node, "").auth("enable");
    let root = User(node, &root);
    let token = root.add_user("ada", "read");
    for path in ["/v1/cluster/events", "/v1/doctor"] {
        assert_eq!(node.get(path).unwrap().status, 401);
    }
    let [mut all, mut own] = [root.1, &token].map(|token| Events::open(&[node], Some(token)));
    let write =
        || ["secret/a", "app/a"].map(|key| root.send(&format!("PUT /v1/kv/{key} 1")).status);
    all.sample(|sample| write().iter().all(|status| *status < 300) && sample.prefixes.len() == 2);
    assert_eq!(prefixes(&own.sample(|sample| !sample.prefixes.is_empty())), ["app/"]);

    let diagnosis = User(node, &token).send("GET /v1/doctor").json().unwrap();
    let hidden = diagnosis["checks"].as_array().unwrap().iter();
    let hidden = hidden.filter(|check| check["skipped"][0] == "needs the role root");
    assert!(hidden.map(|check| &check["name"]).eq(["disk_space", "certificates", "exposure"]));

    assert!(root.send("DELETE /v1/auth/users/ada").status < 300);
    assert_eq!(own.try_find(|_| None::<()>).unwrap_err().code, "unauthenticated");
}

#[test]
fn stream_counts_as_a_stream_and_ends_with_goodbye() {
    let mut cluster = start(1);
    let mut client = cluster.nodes()[0].client();
    let reading = std::thread::spawn(move || client.get("/v1/cluster/events").unwrap());
    let node = cluster.node(0);
    node.wait_reply("/metrics", |reply| reply.text().contains("remex_http_streams 1\n")).unwrap();
    node.terminate().unwrap();
    let reply = reading.join().unwrap();
    assert_eq!(reply.header("content-type"), Some("text/event-stream"));
    let text = reply.text();
    let last = text.trim_end().rsplit("\n\n").next().unwrap();
    assert!(last.starts_with("event: goodbye\n") && last.contains("draining"), "{text}");
    assert!(node.wait_exit(TEST_TIMEOUT).unwrap().success());
}
