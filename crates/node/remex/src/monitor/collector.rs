//! The task that collects the reports of all members while the node has an observer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use remex_model::monitor::LiveCluster;
use remex_model::{ClusterProblem, ClusterView, Member, NodeId};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

use super::fetch::{self, Source};
use super::members::{Sources, is_absent, live_cluster};
use super::observation::{Observation, Round};
use super::{Monitor, findings, local, samples, views};
use crate::config::timeouts::millis;
use crate::shared::clock::WallTime;
use crate::unpoisoned::lock;

/// Interval in which the collector compares the view of this node with the published one.
const STEP: Duration = Duration::from_millis(50);

/// A round begins this long after the end of a second, when members with a similar clock have closed it too.
const ROUND_DELAY: Duration = Duration::from_millis(50);

/// Longest time for which a round waits for reports. Later ones count for the next round.
const ROUND_MAX: Duration = Duration::from_millis(300);

/// Like [`ROUND_MAX`] for the first round, which opens the connections and gets the last 15 minutes.
const FIRST_ROUND_MAX: Duration = Duration::from_millis(900);

/// Collects reports whenever the node has an observer. Never returns.
pub(crate) async fn run(monitor: Arc<Monitor>) {
    let observations = &monitor.observations;
    loop {
        observations.wanted.notified().await;
        let mut collector = Collector { monitor: &monitor, state: State::default() };
        while !observations.newest.is_closed() {
            collector.step();
            tokio::time::sleep(STEP).await;
        }
        observations.newest.send_replace(None);
    }
}

struct Collector<'a> {
    monitor: &'a Monitor,
    state: State,
}

#[derive(Default)]
struct State {
    /// A member that has failed keeps its source, so that its past stays in the samples.
    sources: BTreeMap<NodeId, Arc<Mutex<Source>>>,
    fetchers: BTreeMap<NodeId, (Member, AbortHandle)>,
    tasks: JoinSet<()>,
    asks: watch::Sender<()>,
    /// The open second of this node when the last round began.
    second: Option<u64>,
    /// The start of the round that waits for reports.
    asked_at: Option<Instant>,
    /// The end of the last round.
    ended_at: Option<Instant>,
    published: Option<Observation>,
}

impl Collector<'_> {
    fn step(&mut self) {
        let (monitor, node, now) = (self.monitor, &self.monitor.node, Instant::now());
        let (view, problems) = (views::cluster(node), views::problems(node));
        self.update_fetchers(&view, &problems);
        let clock = node.measurements.traffic.clock();
        let second = clock.saturating_sub(ROUND_DELAY).as_secs();
        if self.state.asked_at.is_none() && self.state.second < Some(second) {
            (self.state.second, self.state.asked_at) = (Some(clock.as_secs()), Some(now));
            self.ask(&view);
        } else if view.leader.is_none() {
            // Only their reports show which members are candidates.
            self.ask(&view);
        }
        let state = &mut self.state;
        let mut sources: Sources<'_> =
            state.sources.iter().map(|(id, it)| (*id, lock(it))).collect();
        let cluster = live_cluster(view, problems, &sources);
        let limit = if state.ended_at.is_some() { ROUND_MAX } else { FIRST_ROUND_MAX };
        let is_over = |asked_at: &mut Instant| {
            let has_ended = |id: &NodeId| sources[id].attempted_at >= Some(*asked_at);
            state.fetchers.keys().all(has_ended) || now - *asked_at >= limit
        };
        let round = match (state.asked_at.take_if(is_over), state.second) {
            (Some(asked_at), Some(second)) => {
                samples::align(&mut sources, second, state.ended_at.replace(now));
                let since_ms = millis(clock).saturating_sub(second * 1000);
                // The rounding removes the time between the readings of the two clocks.
                let time_ms = (millis(WallTime::now().since_1970()).saturating_sub(since_ms) + 50)
                    / 100
                    * 100;
                let (past, sample) = samples::samples(&cluster.view, &sources, second, time_ms);
                let is_asked = |id| state.fetchers.contains_key(&id);
                let examination = findings::examine(monitor, &cluster, &sources, is_asked);
                let arrivals = state.fetchers.keys().filter_map(|id| sources[id].received_at);
                let observed_at = arrivals.fold(asked_at, Instant::min);
                Some(Arc::new(Round { observed_at, past, sample, examination }))
            }
            _ => match &state.published {
                Some(before) if !has_changed(&before.cluster, &cluster) => return,
                before => before.as_ref().and_then(|before| before.round.clone()),
            },
        };
        state.published = Some(Observation { cluster: Arc::new(cluster), round });
        monitor.observations.newest.send_replace(state.published.clone());
    }

    /// Asks all members for a report, including this node.
    fn ask(&mut self, view: &ClusterView) {
        self.state.asks.send_replace(());
        let mut own = lock(self.state.sources.entry(self.monitor.node.id()).or_default());
        let (since, is_first) = (own.report.traffic.second, own.received_at.is_none());
        own.store(local::report(self.monitor, view, since), Instant::now(), is_first);
        own.clock_offset_ms = 0;
    }

    /// Keeps one task for each other member that can send reports.
    fn update_fetchers(&mut self, view: &ClusterView, problems: &[ClusterProblem]) {
        let (node, State { sources, fetchers, tasks, asks, .. }) =
            (&self.monitor.node, &mut self.state);
        let peers = node.requests.replica().map(|replica| replica.cluster.peers());
        let (own, membership) = (node.id(), node.status.membership());
        let others = view.members.iter().filter(|it| it.id != own && !it.pending);
        let wanted =
            others.filter(|it| !is_absent(it.id, problems)).filter_map(|member| {
                match peers.as_ref().and_then(|peers| peers.get(&member.id)).map(|peer| peer.info())
                {
                    Some(info) => {
                        (info.is_observable || info.version.is_none()).then_some(info.member)
                    }
                    None => membership.get(member.id).map(|(member, _)| member.clone()),
                }
            });
        let wanted: Vec<Member> = wanted.collect();
        fetchers.retain(|_, (member, task)| {
            let stays = wanted.contains(member);
            if !stays {
                task.abort();
            }
            stays
        });
        while tasks.try_join_next().is_some() {}
        sources.retain(|id, _| *id == own || view.members.iter().any(|member| member.id == *id));
        for member in wanted {
            let source = sources.entry(member.id).or_default();
            fetchers.entry(member.id).or_insert_with(|| {
                let (node, source) = (Arc::clone(node), Arc::clone(source));
                (member.clone(), tasks.spawn(fetch::run(node, member, source, asks.subscribe())))
            });
        }
    }
}

/// Returns whether observers should not wait for the next round.
fn has_changed(before: &LiveCluster, now: &LiveCluster) -> bool {
    let outline = |cluster: &LiveCluster| {
        let ClusterView { term, leader, quorum, changing, members, .. } = &cluster.view;
        let states = members.iter().zip(&cluster.members).map(|(it, live)| (it.id, live.state));
        let problems: Vec<_> = cluster.problems.iter().map(|it| (it.member, it.code)).collect();
        (*term, *leader, *quorum, *changing, states.collect::<Vec<_>>(), problems)
    };
    outline(before) != outline(now)
}
