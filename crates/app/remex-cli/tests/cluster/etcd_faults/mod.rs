//! Kills and pauses nodes while clients of etcd's API read, write, watch, compact and defragment over gRPC.
//!
//! - `clients` choose each `request`, and the `recorder` sends it and adds it to the `recording`.
//! - `checks` judge the recording afterwards, most of them against the `timeline` of all revisions.
//! - `falsified` shows that each check can fail.
//!
//! Every step waits for progress of the clients, so a slow machine tests the same situations as a fast one. The seed
//! determines the faults, the delays and the choices of the clients, but not how the processes interleave.
//!
//! The test leaves out leases, users, network partitions and changes of the membership.

mod checks;
mod clients;
mod falsified;
mod recorder;
mod recording;
mod request;
mod timeline;

use std::time::Duration;
use std::{env, fs};

use fastrand::Rng;
use remex_testkit::cluster::{Cluster, PeerNetwork, new_command};
use remex_testkit::wait;

use self::clients::{Clients, WRITES_PER_CALL_MAX};
use self::recorder::Sighting;
use crate::binary;
use crate::cluster::{prepare, wait_for_settings};

const NODES: usize = 3;

/// Number of writes during a fault, and after it. The clients of a paused node give up at least one call in this time, so
/// the node resumes with requests that were sent after writes which it has missed.
const WRITES_PER_STEP: usize = 2 * WRITES_PER_CALL_MAX;

/// The delays of the six directions between the nodes, which the seed shuffles.
const DELAYS_MS: [u64; NODES * (NODES - 1)] = [1, 1, 5, 5, 20, 20];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Links {
    Direct,
    /// A follower can then know of a commit long before the leader or the other follower does.
    UnequalDelays,
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    KillLeader,
    KillFollower,
    PauseLeader,
    PauseFollower,
    KillAll,
}

/// The faults of a long run, which the seed shuffles.
const FAULTS: [Fault; 7] = [
    Fault::KillLeader,
    Fault::KillLeader,
    Fault::KillFollower,
    Fault::PauseLeader,
    Fault::PauseLeader,
    Fault::PauseFollower,
    Fault::KillAll,
];

#[test]
fn reads_writes_and_watches_stay_correct_while_a_leader_is_killed_and_paused() {
    check_faults(1, &[Fault::KillLeader, Fault::PauseLeader], Links::Direct);
}

#[test]
#[ignore = "slow"]
fn reads_writes_and_watches_stay_correct_while_nodes_are_killed_and_paused() {
    check_seeds(Links::Direct);
}

#[test]
#[ignore = "slow"]
fn reads_writes_and_watches_stay_correct_under_faults_with_unequal_delays() {
    check_seeds(Links::UnequalDelays);
}

#[expect(clippy::print_stdout, reason = "the test harness shows the output of a failed test")]
fn check_seeds(links: Links) {
    let number = |name| env::var(name).map_or(1, |text| text.parse::<u64>().unwrap());
    let first = number("REMEX_FAULTS_SEED");
    for seed in first..first + number("REMEX_FAULTS_RUNS") {
        println!("REMEX_FAULTS_SEED={seed}");
        check_faults(seed, &FAULTS, links);
    }
}

#[expect(clippy::print_stdout, reason = "the test harness shows the output of a failed test")]
fn check_faults(seed: u64, faults: &[Fault], links: Links) {
    let mut random = Rng::with_seed(seed);
    let mut faults = faults.to_vec();
    random.shuffle(&mut faults);
    println!("{faults:?}");

    let mut cluster = prepare(NODES);
    let _network = (links == Links::UnequalDelays).then(|| delay_links(&mut cluster, &mut random));
    start_as_etcd(&mut cluster);
    let clients = Clients::start(&cluster, &mut random);
    // The first compaction raises the cluster version, which needs all members.
    clients.wait_for_more(&Sighting::ROUTINE, 1);
    for fault in faults {
        fault.inject(&mut cluster, &clients, &mut random);
    }
    clients.wait_for_more(&Sighting::ROUTINE, 1);
    println!("{:?}", clients.wait_for_any(&Sighting::AFTER_FAULTS));

    let recording = clients.finish();
    if let Err(violation) = checks::check_all(&recording) {
        fs::write(cluster.directory().join("recording.txt"), recording.to_string()).unwrap();
        panic!("{violation}");
    }
}

impl Fault {
    /// Begins the fault, waits until the remaining nodes have served the clients, and ends it.
    fn inject(self, cluster: &mut Cluster, clients: &Clients, random: &mut Rng) {
        let (leader, term) = wait_for_leader(cluster);
        let hits_follower = matches!(self, Self::KillFollower | Self::PauseFollower);
        let victim = if hits_follower { choose_other_node(leader, random) } else { leader };
        let wait_for_service = || {
            clients.wait_for_more(&[Sighting::Write], WRITES_PER_STEP);
            clients.wait_for_more(&[Sighting::Compaction, Sighting::Defragmentation], 1);
        };
        match self {
            Self::KillLeader | Self::KillFollower => {
                cluster.node(victim).kill().unwrap();
                wait_for_service();
            }
            Self::PauseLeader | Self::PauseFollower => {
                cluster.node(victim).pause().unwrap();
                wait_for_service();
                clients.wait_for_any(&[Sighting::UnknownOutcome]);
                cluster.node(victim).resume().unwrap();
            }
            Self::KillAll => cluster.nodes_mut().iter_mut().for_each(|node| node.kill().unwrap()),
        }
        start_stopped_nodes(cluster);
        clients.wait_for_more(&[Sighting::Write], WRITES_PER_STEP);
        if !hits_follower {
            wait::until("a leader with a higher term", || wait_for_leader(cluster).1 > term);
        }
    }
}

/// Returns the leader and its term.
fn wait_for_leader(cluster: &Cluster) -> (usize, u64) {
    wait::until("a leader", || {
        let leader = cluster.leader()?;
        let status = cluster.nodes()[leader].get("/v1/status").ok()?.json().ok()?;
        (status["role"] == "leader").then_some((leader, status["term"].as_u64()?))
    })
}

fn choose_other_node(node: usize, random: &mut Rng) -> usize {
    (node + random.usize(1..NODES)) % NODES
}

#[expect(clippy::print_stdout, reason = "the test harness shows the output of a failed test")]
fn delay_links(cluster: &mut Cluster, random: &mut Rng) -> PeerNetwork {
    let network = PeerNetwork::attach(cluster).unwrap();
    let mut delays_ms = DELAYS_MS.to_vec();
    random.shuffle(&mut delays_ms);
    for from in 0..NODES {
        for to in (0..NODES).filter(|to| *to != from) {
            let delay = Duration::from_millis(delays_ms.pop().unwrap());
            println!("n{} to n{}: {delay:?}", from + 1, to + 1);
            network.delay(from, to, delay);
        }
    }
    network
}

fn start_as_etcd(cluster: &mut Cluster) {
    start_stopped_nodes(cluster);
    cluster.nodes().iter().for_each(wait_for_settings);
}

/// The nodes get the command line of etcd, because only that sets the interval of progress notifications.
fn start_stopped_nodes(cluster: &mut Cluster) {
    for node in cluster.nodes_mut().iter_mut().filter(|node| !node.is_started()) {
        let mut command = new_command(binary());
        command
            .args(["as", "etcd", "--watch-progress-notify-interval=100ms", "--name", node.name()])
            .arg(format!("--data-dir={}", node.data_directory().display()))
            .arg(format!("--listen-client-urls=http://{}", node.address()))
            .arg(format!("--listen-peer-urls=http://{}", node.peer_address()))
            .args(node.flags());
        node.launch(command).unwrap();
    }
    cluster.wait_ready().unwrap();
}
