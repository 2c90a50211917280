//! Shows the health of the cluster to a caller, without the parts that the caller may not see.
//!
//! While any caller is subscribed, the node asks all members for their reports once per second, which is a [`Round`]. It
//! publishes the result as one [`Observation`] for all callers. [`observe`] turns the observations into a stream of events,
//! and [`diagnose`] returns the findings of a single round.
//!
//! Permissions are checked against the rules of this node, so they need no quorum.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use remex_model::auth::{Need, Rules, Verb};
use remex_model::monitor::{ClusterEvent, Diagnosis, Finding, Observer, PrefixLoad};
use remex_model::{Caller, Context, Effect, Error, ErrorCode, KeyRange, ResultFuture};
use tokio::sync::watch;

use super::Monitor;
use super::checks::Check;
use super::observation::{Examination, Observation, Round};
use super::refusals::redact;
use crate::replica::handle::stopped;
use crate::requests::handler::RequestHandler;
use crate::shared::clock::LogClock;

/// Number of prefixes in a sample.
const PREFIXES_MAX: usize = 10;

/// A diagnosis uses reports from at least this long after the request, when the members have tested their disks.
const DIAGNOSIS_MIN: Duration = Duration::from_millis(100);

/// After this time, a diagnosis no longer waits for members. It is long enough to find a hung disk.
const DIAGNOSIS_MAX: Duration = Duration::from_secs(6);

/// The stream of one caller. A slow caller skips observations, so its queue never grows.
struct OpenObserver {
    requests: Arc<RequestHandler>,
    caller: Caller,
    observations: watch::Receiver<Option<Observation>>,
    /// The events of the last observation that the caller has not taken yet.
    events: VecDeque<ClusterEvent>,
    /// The last round that was queued. Several observations can contain the same round.
    last_round: Option<Arc<Round>>,
    /// The last findings that were queued. They are sent again only if they change.
    last_findings: Option<Vec<Finding>>,
}

/// Opens a stream of events about the cluster, for any user.
pub(crate) fn observe(monitor: &Monitor, caller: Caller) -> Result<Box<dyn Observer>, Error> {
    let requests = Arc::clone(&monitor.node.requests);
    requests.check_open()?;
    requests.clock.authorize(&requests.rules.get(), &caller, Need::User)?;
    let mut observations = monitor.observations.subscribe();
    // If another caller has already caused an observation, the stream begins with it at once.
    observations.mark_changed();
    Ok(Box::new(OpenObserver {
        requests,
        caller,
        observations,
        events: VecDeque::new(),
        last_round: None,
        last_findings: None,
    }))
}

impl Observer for OpenObserver {
    fn next(&mut self) -> ResultFuture<'_, ClusterEvent> {
        Box::pin(async move {
            loop {
                if let Some(event) = self.events.pop_front() {
                    return Ok(event);
                }
                tokio::select! {
                    Ok(()) = self.observations.changed() => {}
                    () = self.requests.drained() => return Err(stopped(Effect::None)),
                }
                let observation = self.observations.borrow_and_update().clone();
                if let Some(observation) = observation {
                    self.queue_events(observation)?;
                }
            }
        })
    }
}

impl OpenObserver {
    /// Queues the state of the cluster. For a new round, also queues its sample of the load, and changed findings.
    fn queue_events(&mut self, Observation { cluster, round }: Observation) -> Result<(), Error> {
        let rules = Arc::clone(&self.requests.rules.get());
        // The caller may have lost its access since the stream began.
        let identity = self.requests.clock.authorize(&rules, &self.caller, Need::User)?;
        self.events.push_back(ClusterEvent::Cluster(cluster));
        let Some(round) = round else { return Ok(()) };
        let previous_round = self.last_round.replace(Arc::clone(&round));
        match previous_round {
            Some(previous) if Arc::ptr_eq(&previous, &round) => return Ok(()),
            Some(_) => {}
            // The first round of a stream also brings the samples of the earlier seconds.
            None => self.events.push_back(ClusterEvent::Samples(round.past.clone())),
        }
        let mut sample = round.sample.clone();
        let clock = &self.requests.clock;
        // A prefix reveals a part of its keys. The limit comes after the filter, so that hidden prefixes do not use it
        // up.
        let readable =
            sample.prefixes.iter().filter(|load| may_read(clock, &rules, &self.caller, load));
        sample.prefixes = readable.take(PREFIXES_MAX).cloned().collect();
        self.events.push_back(ClusterEvent::Sample(sample));
        let findings = visible_diagnosis(&round.examination, identity.is_unrestricted).findings;
        if self.last_findings.as_ref() != Some(&findings) {
            self.last_findings = Some(findings.clone());
            self.events.push_back(ClusterEvent::Findings(findings));
        }
        Ok(())
    }
}

fn may_read(clock: &LogClock, rules: &Rules, caller: &Caller, load: &PrefixLoad) -> bool {
    let range = KeyRange::prefix(load.prefix.clone());
    clock.authorize(rules, caller, Need::Range(Verb::Read, &range)).is_ok()
}

/// Waits for a complete round that began after the request, and returns its findings.
pub(crate) async fn diagnose(monitor: &Monitor, context: &Context<'_>) -> Result<Diagnosis, Error> {
    let requests = &monitor.node.requests;
    let start = Instant::now();
    requests.check_open()?;
    requests.authorize(context, Need::User).await?;
    let mut observations = monitor.observations.subscribe();
    let round_of = |newest: &Option<Observation>| newest.as_ref()?.round.clone();
    let is_fresh_and_complete = |round: Arc<Round>| {
        round.observed_at >= start + DIAGNOSIS_MIN && round.examination.is_complete
    };
    let waiting = async {
        observations
            .wait_for(|newest| round_of(newest).is_some_and(is_fresh_and_complete))
            .await
            .is_ok()
    };
    let timed_out = || Error::new(ErrorCode::Timeout, "the members have not reported in time");
    let deadline = context.deadline.min(start + DIAGNOSIS_MAX);
    let context = Context { deadline, ..*context };
    let waited = requests.wait(&context, waiting, timed_out).await;
    // After a timeout, an incomplete round still counts, because a diagnosis matters most when members do not respond.
    let Some(round) = round_of(&observations.borrow()) else {
        let error = waited.err().unwrap_or_else(timed_out);
        return Err(error.retry_after(1000));
    };
    // The rules may have changed during the wait.
    let identity = requests.clock.authorize(&requests.rules.get(), &context.caller, Need::User)?;
    Ok(visible_diagnosis(&round.examination, identity.is_unrestricted))
}

/// Returns each problem once, and only what the caller may see.
fn visible_diagnosis(examination: &Examination, is_root: bool) -> Diagnosis {
    let reported = examination.reported.iter().filter(|it| is_root || Check::is_public(&it.check));
    let mut seen = BTreeSet::new();
    let mut diagnosis = Diagnosis::default();
    for finding in reported.chain(&examination.public) {
        // Only the titles distinguish the histories of several prefixes.
        let is_new = seen.insert((finding.member.clone(), finding.title.clone()));
        if is_new {
            let shown = if is_root { finding.clone() } else { redact(finding.clone()) };
            diagnosis.findings.push(shown);
        }
    }
    // Critical findings come first.
    diagnosis.findings.sort_by_key(|finding| !finding.is_critical);
    diagnosis.checks.clone_from(&examination.checks);
    for check in &mut diagnosis.checks {
        if !is_root && !Check::is_public(check.name) {
            check.ok = None;
            check.skipped = vec!["needs the role root".to_owned()];
        }
        // A visible finding fails its check, even if the rest of that check is hidden from the caller.
        if diagnosis.findings.iter().any(|finding| finding.check == check.name) {
            check.ok = Some(false);
        }
    }
    diagnosis
}
