//! Membership changes while clients write and leaders are killed.

use std::thread;
use std::time::Duration;

use remex_testkit::cluster::{Cluster, Plan, TEST_TIMEOUT};
use remex_testkit::http::Reply;
use remex_testkit::wait;

use crate::cluster::load::{HistoryCounts, Load};
use crate::cluster::{expect_success, get, put, run_on, start, start_small, wait_for_log_line};

/// Exit code of a removed node and of a refused change that would lose the quorum.
const PROTECTED: i32 = 9;

/// Requests a membership change. Returns `None` if there was no response.
fn request_change(
    cluster: &Cluster,
    node: usize,
    change: &Change,
    headers: &[(&str, &str)],
) -> Option<Reply> {
    let mut client = cluster.nodes()[node].client();
    let (method, path, body) = match change {
        Change::Add(number) => {
            let peer = cluster.nodes()[*number].peer_address();
            let body = format!("{{\"peer_url\":\"{peer}\"}}");
            ("POST", "/v1/cluster/members".to_owned(), body)
        }
        Change::Remove(number) => {
            ("DELETE", format!("/v1/cluster/members/n{}", number + 1), String::new())
        }
    };
    client.request(method, &path, headers, body.as_bytes()).ok()
}

enum Change {
    Add(usize),
    Remove(usize),
}

/// A cluster and the indexes of its current members.
struct ChangingCluster {
    cluster: Cluster,
    members: Vec<usize>,
    random: fastrand::Rng,
    kills: usize,
}

impl ChangingCluster {
    fn names(&self) -> Vec<String> {
        let mut names: Vec<String> =
            self.members.iter().map(|number| format!("n{}", number + 1)).collect();
        names.sort_unstable();
        names
    }

    /// Changes the membership while the leader is killed and restarted. Repeats the request after a lost response or a
    /// temporary error, like an operator.
    fn change(&mut self, change: &Change) {
        self.kill_during(change);
        wait::until("the membership change", || {
            let node = self.members[self.random.usize(..self.members.len())];
            match (request_change(&self.cluster, node, change, &[]), change) {
                (Some(reply), Change::Add(_)) if matches!(reply.status, 200 | 202) => return Ok(()),
                (Some(reply), Change::Remove(_)) if matches!(reply.status, 200 | 404) => {
                    return Ok(());
                }
                (Some(reply), _) => {
                    let retried = matches!(reply.status, 409 | 429 | 503 | 504);
                    assert!(retried, "{}: {}", reply.status, reply.text());
                }
                (None, _) => {}
            }
            Err(self.cluster.log_tails())
        });
        match change {
            Change::Add(number) => self.members.push(*number),
            Change::Remove(number) => self.members.retain(|member| member != number),
        }
        let names = self.names();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        self.cluster.wait_voters(self.members[0], &names);
    }

    /// Sends the request once, and kills the leader up to 250 ms later.
    fn kill_during(&mut self, change: &Change) {
        let through = self.members[self.random.usize(..self.members.len())];
        let delay = Duration::from_millis(self.random.u64(0..250));
        // Without its leader, a small cluster has no quorum, so only this limit ends the request.
        let limit = [("remex-timeout-ms", "3000")];
        let Self { cluster, .. } = self;
        let leader = cluster.wait_leader().unwrap();
        thread::scope(|scope| {
            let asking = scope.spawn(|| {
                // There is no response if the node that received the request is the killed leader.
                request_change(cluster, through, change, &limit).is_some()
            });
            thread::sleep(delay);
            cluster.nodes()[leader].kill_process().unwrap();
            asking.join().unwrap()
        });
        self.cluster.node(leader).kill().unwrap();
        self.cluster.node(leader).start().unwrap();
        self.kills += 1;
    }
}

#[test]
fn cluster_replaces_its_node_while_leaders_are_killed() {
    grow_and_shrink(2, &[0], 10);
}

#[test]
#[ignore = "slow"]
fn cluster_grows_and_shrinks_while_leaders_are_killed() {
    // Remove the nodes in another order than they were added.
    let counts = grow_and_shrink(5, &[2, 0, 4, 1], 30);
    assert!(counts.kept > 5 && counts.written > 200, "{counts:?}");
}

/// Grows a single node to `nodes`, and then removes some. Each change has one kill, and is followed by `writes`.
fn grow_and_shrink(nodes: usize, removals: &[usize], writes: u64) -> HistoryCounts {
    let mut cluster = start_small(1);
    for _ in 1..nodes {
        let added = cluster.add(&["--wait"]).unwrap();
        cluster.node(added).start().unwrap();
        cluster.node(added).wait_reply("/livez", |reply| reply.status == 200).unwrap();
    }
    put(&cluster.nodes()[0], "color", "blue");
    let load = Load::start(&mut cluster, 4);
    load.keep_full_speed();
    load.use_nodes(&[0]);
    load.wait_writes(writes);
    let random = fastrand::Rng::with_seed(5);
    let mut changing = ChangingCluster { cluster, members: vec![0], random, kills: 0 };
    for added in 1..nodes {
        changing.change(&Change::Add(added));
        load.use_nodes(&changing.members);
        load.wait_writes(writes);
    }
    for node in changing.cluster.nodes_mut() {
        // With `--wait`, a removed node would wait for a new cluster instead of exiting.
        node.set_flags(&[]);
    }
    for &removed in removals {
        changing.change(&Change::Remove(removed));
        load.use_nodes(&changing.members);
        let node = changing.cluster.node(removed);
        let status = node.wait_exit(TEST_TIMEOUT).unwrap();
        assert_eq!(status.code(), Some(PROTECTED), "{}", node.logs().tail());
        load.wait_writes(writes);
    }
    assert_eq!(changing.kills, nodes - 1 + removals.len());
    let counts = load.check_history_on(&changing.members);
    assert_eq!(get(&changing.cluster.nodes()[changing.members[0]], "color"), "blue");
    counts
}

/// Starts three nodes whose election timeout is longer than any wait of a test, so only a transfer changes the leader.
pub(super) fn start_with_steady_leader() -> Cluster {
    // Nodes that create a cluster together would wait for the election timeout. A single node leads at once.
    let plan = Plan::new(crate::binary(), 1, &["--election-timeout=600s"]);
    let mut cluster = Cluster::start(&plan).unwrap();
    let first = cluster.nodes()[0].peer_address().to_string();
    for _ in 0..2 {
        let added = cluster.add(&["--join", &first]).unwrap();
        cluster.node(added).start().unwrap();
    }
    for node in 0..3 {
        cluster.wait_voters(node, &["n1", "n2", "n3"]);
    }
    cluster.wait_ready().unwrap();
    cluster
}

fn term(cluster: &Cluster, node: usize) -> u64 {
    let status = cluster.nodes()[node].get("/v1/status").unwrap().json().unwrap();
    status["term"].as_u64().unwrap()
}

#[test]
fn removed_leader_transfers_leadership_and_no_write_fails() {
    let mut cluster = start_with_steady_leader();
    let load = Load::start(&mut cluster, 4);
    load.keep_full_speed();
    load.wait_writes(50);
    let leader = cluster.wait_leader().unwrap();
    let before = term(&cluster, leader);
    let name = format!("n{}", leader + 1);
    let printed =
        expect_success(run_on(&cluster.nodes()[(leader + 1) % 3], &["cluster", "remove", &name]));
    assert!(printed.starts_with(&name), "{printed}");
    let status = cluster.node(leader).wait_exit(TEST_TIMEOUT).unwrap();
    assert_eq!(status.code(), Some(PROTECTED), "{}", cluster.nodes()[leader].logs().tail());
    let rest: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    load.wait_writes(50);
    // A leadership transfer needs exactly one election.
    assert_eq!(term(&cluster, rest[0]), before + 1);
    let counts = load.check_history_on(&rest);
    assert!(counts.written >= 100, "{counts:?}");
}

#[test]
fn removed_node_exits_with_reason_when_restarted() {
    let mut cluster = start(3);
    put(&cluster.nodes()[0], "color", "blue");
    let leader = cluster.wait_leader().unwrap();
    let (removed, other) = ((leader + 1) % 3, (leader + 2) % 3);
    // The node is removed while it is stopped, so it learns about its removal only after it starts.
    let name = format!("n{}", removed + 1);
    cluster.node(removed).kill().unwrap();
    wait::until("cluster view with 2 reachable voters", || {
        let view = cluster.nodes()[leader].get("/v1/cluster").unwrap().json().unwrap();
        view["quorum"]["reachable"] == 2
    });
    expect_success(run_on(&cluster.nodes()[other], &["cluster", "remove", &name]));
    let before = term(&cluster, leader);
    for _ in 0..3 {
        cluster.node(removed).start().unwrap();
        let node = cluster.node(removed);
        let status = node.wait_exit(TEST_TIMEOUT).unwrap();
        assert_eq!(status.code(), Some(PROTECTED), "{}", node.logs().tail());
        let log = node.logs().stderr().unwrap();
        let error = log.lines().last().unwrap_or_default();
        assert!(error.contains("removed") && error.contains("--data-dir"), "{error}");
    }
    put(&cluster.nodes()[other], "color", "green");
    assert_eq!((term(&cluster, leader), cluster.wait_leader().unwrap()), (before, leader));
}

#[test]
fn refused_membership_changes_have_distinct_exit_codes() {
    let mut cluster = start(3);
    let leader = cluster.wait_leader().unwrap();
    let names = [leader, (leader + 1) % 3, (leader + 2) % 3].map(|node| format!("n{}", node + 1));
    let output = run_on(&cluster.nodes()[leader], &["cluster", "remove", "n9"]);
    assert_eq!(output.code, Some(3), "{output:?}");
    let moved =
        expect_success(run_on(&cluster.nodes()[leader], &["cluster", "transfer", &names[1]]));
    assert!(moved.starts_with(&format!("{} is now the leader, in term", names[1])), "{moved}");
    let leader = cluster.wait_leader().unwrap();
    assert_eq!(format!("n{}", leader + 1), names[1]);

    // With one of three nodes down, removing the other follower is refused. Removing the stopped node is allowed.
    let down = (leader + 1) % 3;
    let rest = (leader + 2) % 3;
    cluster.node(down).kill().unwrap();
    wait::until("cluster view with 2 reachable voters", || {
        let view = cluster.nodes()[leader].get("/v1/cluster").unwrap().json().unwrap();
        view["quorum"]["reachable"] == 2
    });
    let name = |node: usize| format!("n{}", node + 1);
    let output = run_on(&cluster.nodes()[leader], &["cluster", "remove", &name(rest)]);
    assert_eq!(output.code, Some(PROTECTED), "{output:?}");
    assert!(output.stderr.contains("--force"), "{output:?}");
    expect_success(run_on(&cluster.nodes()[leader], &["cluster", "remove", &name(down)]));
    put(&cluster.nodes()[rest], "color", "blue");
}

#[test]
fn demoted_member_stays_learner_at_new_address() {
    let mut cluster = start(3);
    expect_success(run_on(&cluster.nodes()[0], &["cluster", "demote", "n3"]));
    // The fourth node never starts. It only reserves two ports.
    let unused = cluster.add(&[]).unwrap();
    let addresses = (cluster.nodes()[unused].address(), cluster.nodes()[unused].peer_address());
    cluster.node(2).kill().unwrap();
    cluster.node(2).move_to(addresses);
    cluster.node(2).start().unwrap();
    let voters = [&cluster.nodes()[0], &cluster.nodes()[1]];
    wait_for_log_line(&voters, &["stored the new name or addresses", "n3"]);
    // After this write, the node has applied the new address.
    put(voters[0], "color", "blue");
    let view = voters[0].get("/v1/cluster").unwrap().json().unwrap();
    let members = view["members"].as_array().unwrap();
    let moved = members.iter().find(|member| member["name"] == "n3").unwrap();
    assert!(moved["role"] == "learner" && moved["auto_promote"] != true, "{moved}");
}
