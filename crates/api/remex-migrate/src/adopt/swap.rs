//! The swap: the first start of Remex on the directory of a stopped etcd. It creates the data directory of the node.
//!
//! 1. Convert the database of this member, as far as `--prepare` has not done so.
//! 2. Ask the other members in rounds, until all voters run Remex, and compare their data. Without a majority, stop.
//! 3. If this member has the newest log of that majority, add the writes in that log, and create the cluster. Otherwise,
//!    fetch the missing revisions from a member that has finished, or all data unless the own copy was confirmed.
//!
//! The operator swaps one member after the other, and clients wait from the moment at which etcd loses its quorum. So a
//! node reports each problem as early as it can, and converts before it waits for the others.

use std::io;
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use remex::Config;
use remex::offline::adoption::{Adopter, Comparison, Conversion, Founding, Origin};
use remex_input::hint::Hint::EmptyDataAndWait;
use tokio::net::TcpListener;

use super::agreement::Decision;
use super::convert::Converter;
use super::majority::NoMajority;
use super::progress::Progress;
use super::round::{self, OwnAnswers};
use super::{Adoption, FOLDER, Found};
use crate::Failure;
use crate::conversion::failed;
use crate::import::EtcdSnapshot;

const LOG_TARGET: &str = "remex::server::adopt::swap";

/// Pause between two rounds while a voter is missing. A member that still runs etcd logs each of them.
const PAUSE: Duration = Duration::from_millis(300);

/// Pause between two rounds once all voters run Remex. Clients are waiting then.
const SHORT_PAUSE: Duration = Duration::from_millis(20);

/// Time between two comparisons while another member creates the cluster. It is well below [`STOP_DELAY`].
const COMPARISON_INTERVAL: Duration = Duration::from_secs(1);

/// A member that is silent for longer is not just starting.
const START_TIME: Duration = Duration::from_secs(3);

/// Interval at which a waiting node repeats its reason.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// How long a node without a majority keeps responding, so that the other members reach the same result.
const STOP_DELAY: Duration = Duration::from_secs(5);

/// The remedy for members with different data. The snapshots come first, because only the operator knows which is right.
const REPAIR: &str = "start etcd again on all members, and run `etcdctl snapshot save` against each; \
    then swap all members at the same time, or if they still differ, restore the snapshot with the \
    right data on all of them";

/// The data of this member in both forms.
struct OwnData {
    /// A failure matters only if this member creates the cluster.
    etcd: Result<EtcdSnapshot, Failure>,
    converter: Converter,
}

/// The open peer ports of a node, and its settings with the unfinished data directory.
// Exhaustive: only the program `remex` creates it.
#[derive(Debug)]
pub struct PeerPorts {
    /// Has the name and the certificates of the node.
    pub config: Config,
    /// One for each of `--listen-peer-urls`.
    pub sockets: Vec<TcpListener>,
}

/// A swap that has read and checked the files of etcd.
#[derive(Debug)]
pub struct Swap<'a> {
    adoption: &'a Adoption,
    origin: Origin,
    state: Result<EtcdSnapshot, Failure>,
    answers: Arc<OwnAnswers>,
}

impl<'a> Swap<'a> {
    pub(super) fn new(adoption: &'a Adoption, found: Found) -> Result<Self, Failure> {
        let Found { origin, state, summary, losses, .. } = found;
        let state = match state {
            Err(failure) if origin.members.len() == 1 => return Err(failure),
            state => state,
        };
        if let Err(reason) = &state {
            tracing::warn!(target: LOG_TARGET, %reason, "this member cannot read its data, so the swap needs a majority of the others");
        }
        for loss in losses {
            tracing::warn!(target: LOG_TARGET, "{loss}");
        }
        // Every member checks the accounts, so that the first swapped one refuses while the others still have a quorum in etcd.
        if let Ok(data) = &state {
            for loss in adoption.check_accounts(data)? {
                tracing::warn!(target: LOG_TARGET, "{loss}");
            }
        }
        let sums = state.as_ref().map(|data| data.sums.clone()).unwrap_or_default();
        let answers = Arc::new(OwnAnswers { offer: origin.offer, summary, sums });
        Ok(Self { adoption, origin, state, answers })
    }

    /// Returns the name of this member in etcd, which has none before its first start.
    pub fn stored_name(&self) -> Option<String> {
        let (own, _) =
            self.origin.members.iter().find(|(member, _)| member.id == self.origin.id)?;
        if own.name.is_empty() {
            return None;
        }
        Some(own.name.clone())
    }

    /// Returns when the data directory in `settings` is complete. `announce` shows each step to the operator, and
    /// `on_missing` runs whenever only the swap of another member can let this one continue.
    pub async fn run(
        self,
        settings: &Config,
        ports: PeerPorts,
        announce: fn(&str),
        on_missing: fn(),
    ) -> Result<(), Failure> {
        let Self { adoption, origin, state, answers } = self;
        let node = adoption.first_config(settings);
        let data = Arc::<OwnAnswers>::clone(&answers);
        let mut adopter = Adopter::open(&ports.config, origin, data, ports.sockets)?;
        let rounds = Rounds { adoption, adopter: &adopter, answers: &answers };
        let own = rounds.convert_meanwhile(&node, state, announce).await?;
        match rounds.wait(announce, on_missing).await? {
            Outcome::Create(founding, comparison) => {
                record(&adopter, &comparison)?;
                let creating = in_thread(adoption, &node, move |adoption, node| {
                    create(adoption, node, own, founding, announce)
                });
                let conversion = creating.await?;
                adopter.store(conversion)?;
            }
            Outcome::Join(incarnation) => {
                adopter.join(incarnation);
                catch_up(&mut adopter, own.converter.finish()).await?;
            }
        }
        Ok(adopter.finish(&settings.data_dir).await?)
    }
}

/// A [`Decision`] with which the swap succeeds.
enum Outcome {
    Create(Founding, Comparison),
    /// With the id under which the new cluster lists the data directory of this node.
    Join(remex_model::Incarnation),
}

/// Asks the other members again and again.
struct Rounds<'a> {
    adoption: &'a Adoption,
    adopter: &'a Adopter,
    answers: &'a OwnAnswers,
}

impl Rounds<'_> {
    /// Converts the database. That can take long, so the node keeps asking whether the swap has failed.
    async fn convert_meanwhile(
        &self,
        node: &Config,
        state: Result<EtcdSnapshot, Failure>,
        announce: fn(&str),
    ) -> Result<OwnData, Failure> {
        let engine = self.adopter.engine();
        let is_canceled = Arc::new(AtomicBool::new(false));
        let progress = Progress::new(announce, Arc::clone(&is_canceled));
        let mut converting = pin!(in_thread(self.adoption, node, move |adoption, node| {
            convert(adoption, node, &engine, state, &progress)
        }));
        let failure = loop {
            let asking = async {
                tokio::time::sleep(PAUSE).await;
                round::ask(self.adopter, self.answers).await
            };
            let decision = tokio::select! {
                own = &mut converting => return own,
                decision = asking => decision,
            };
            match decision {
                Ok(Decision::Excluded(name)) => break excluded(self.adoption, &name),
                Ok(Decision::Stop(cause)) => break self.stop(&cause).await,
                Err(error) => break error.into(),
                // Any other decision may be outdated by the end of the conversion.
                Ok(_) => {}
            }
        };
        // The directory must stay locked while the thread writes to it.
        is_canceled.store(true, Ordering::Relaxed);
        converting.await.ok();
        Err(failure)
    }

    /// Returns the error for a swap without a majority, once the other members have had the time to notice it too.
    async fn stop(&self, cause: &NoMajority) -> Failure {
        let reasons = cause.reasons.join(", and ");
        tracing::warn!(target: LOG_TARGET, reasons, "no majority confirms the data; stopping the swap");
        tokio::time::sleep(STOP_DELAY).await;
        let remedy = match cause.has_difference {
            true => REPAIR,
            false => "start etcd again on all members, correct the cause, and repeat the swap",
        };
        let text = format!(
            "no majority of the voters confirms it: {reasons}; the files of etcd are unchanged"
        );
        self.adoption.refuse(text).remedy(remedy)
    }

    /// Asks the other members until they have agreed.
    async fn wait(&self, announce: fn(&str), on_missing: fn()) -> Result<Outcome, Failure> {
        let mut logged_reason = String::new();
        let mut logged_at = Instant::now();
        // When this node has last seen all voters.
        let mut followed_at: Option<Instant> = None;
        loop {
            let decision = round::ask(self.adopter, self.answers).await?;
            let has_creator = matches!(decision, Decision::Follow(_));
            let (reason, pause) = match decision {
                Decision::Create(founding, comparison) => {
                    return Ok(Outcome::Create(founding, comparison));
                }
                Decision::Join(incarnation) => return Ok(Outcome::Join(incarnation)),
                Decision::Excluded(name) => return Err(excluded(self.adoption, &name)),
                Decision::Stop(cause) => return Err(self.stop(&cause).await),
                Decision::Repeat => {
                    followed_at = Some(Instant::now());
                    (logged_reason.clone(), SHORT_PAUSE)
                }
                Decision::Follow(name) => {
                    (format!("waiting for {name}, which has the newest data"), SHORT_PAUSE)
                }
                // The creator of the cluster closes its port while it starts its node. That is no reason to slow down,
                // or to alarm the operator.
                Decision::Missing(_) if followed_at.is_some_and(|at| at.elapsed() < START_TIME) => {
                    (logged_reason.clone(), SHORT_PAUSE)
                }
                Decision::Missing(members) => {
                    on_missing();
                    let reason = format!(
                        "waiting until all voters run Remex with --adopt: {}; if one cannot start, \
                     start etcd again, and remove that member first; without a quorum, add \
                     --force-new-cluster on one member",
                        members.join(", ")
                    );
                    (reason, PAUSE)
                }
            };
            if reason != logged_reason || logged_at.elapsed() >= REMINDER_INTERVAL {
                announce(&reason);
                logged_reason = reason;
                logged_at = Instant::now();
            }
            if has_creator {
                self.wait_for_cluster().await;
                followed_at = Some(Instant::now());
            } else {
                // A new member ends the pause, because it may be the last voter, and clients are waiting.
                tokio::time::timeout(pause, self.adopter.wait_for_newcomer()).await.ok();
            }
        }
    }

    /// Returns when the cluster exists, or when the next comparison is due.
    async fn wait_for_cluster(&self) {
        let began = Instant::now();
        while began.elapsed() < COMPARISON_INTERVAL && !round::cluster_exists(self.adopter).await {
            tokio::time::sleep(SHORT_PAUSE).await;
        }
    }
}

/// Runs long work, while the node keeps responding to the other members and to signals.
async fn in_thread<T: Send + 'static>(
    adoption: &Adoption,
    node: &Config,
    work: impl FnOnce(&Adoption, &Config) -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    let adoption = adoption.clone();
    let node = node.clone();
    tokio::task::spawn_blocking(move || work(&adoption, &node)).await.map_err(failed)?
}

/// Converts the database of this member, which has only committed writes. So the result is valid, whichever member has the
/// newest log.
fn convert(
    adoption: &Adoption,
    node: &Config,
    engine: &Path,
    etcd: Result<EtcdSnapshot, Failure>,
    progress: &Progress,
) -> Result<OwnData, Failure> {
    let not_converted = |error| adoption.not_converted(&error);
    // Unusable data is no error yet, because this node can fetch everything unless it has the newest log.
    let etcd = etcd.and_then(|etcd| {
        adoption.check_state(&etcd, node)?;
        Ok(etcd)
    });
    let mut converter = Converter::open(engine, node, progress).map_err(not_converted)?;
    if let Ok(etcd) = &etcd {
        converter = converter.convert_stored(etcd, progress).map_err(not_converted)?;
    }
    // The last changes are written only after the agreement, but the operator should learn now that they do not fit.
    converter.conversion.check_space().map_err(not_converted)?;
    Ok(OwnData { etcd, converter })
}

/// Adds the writes in the log, the leases and the accounts. Returns the first state of the cluster.
fn create(
    adoption: &Adoption,
    node: &Config,
    own: OwnData,
    founding: Founding,
    announce: fn(&str),
) -> Result<Conversion, Failure> {
    let etcd = own.etcd?;
    announce("this member has the newest data of etcd, and creates the cluster");
    let progress = Progress::new(announce, Arc::default());
    // Clients are waiting, so nothing is written until the state is complete.
    let before_log = |_: &mut Conversion| Ok(());
    let converted = own.converter.convert_all(&etcd, &progress, before_log);
    let mut conversion = converted.map_err(|error| adoption.not_converted(&error))?.finish();
    let tables = adoption.found(&mut conversion, founding, &etcd, node)?;
    tracing::info!(
        target: LOG_TARGET,
        keys = etcd.keys(),
        leases = tables.leases.len(),
        users = tables.rules.users.len(),
        revision = conversion.revision().get(),
        "converted the data of etcd"
    );
    Ok(conversion)
}

/// Completes the conversion with the data of the cluster. If that fails, the node starts empty, and fetches a snapshot.
async fn catch_up(adopter: &mut Adopter, mut conversion: Conversion) -> Result<(), Failure> {
    let own_revision = conversion.revision();
    let comparison = adopter.fetch_comparison().await;
    if let Ok(comparison) = &comparison {
        record(adopter, comparison)?;
    }
    // Equal keys are not enough to keep the own copy, because its history may be wrong.
    let result = match comparison {
        Ok(comparison) if comparison.confirmed.contains(&adopter.member().incarnation) => {
            adopter.catch_up(&mut conversion).await
        }
        Ok(_) => Err(io::Error::other("the comparison of the members has not confirmed it")),
        Err(error) => Err(error),
    };
    match result {
        Ok(()) => {
            let fetched = conversion.revision().get() - own_revision.get();
            tracing::info!(
                target: LOG_TARGET,
                fetched,
                "the cluster has adopted the data of etcd; this node has all its revisions"
            );
            Ok(adopter.store(conversion)?)
        }
        Err(reason) => {
            tracing::warn!(target: LOG_TARGET, %reason, "the cluster has adopted the data of etcd; this node cannot use its own copy, and fetches all of it");
            Ok(())
        }
    }
}

/// Logs and stores the comparison of the members.
fn record(adopter: &Adopter, comparison: &Comparison) -> Result<(), Failure> {
    let Comparison { confirmed, differences, unchecked, .. } = comparison;
    if confirmed.len() > 1 {
        tracing::info!(target: LOG_TARGET, equal_members = confirmed.len(), "compared the keys, history, leases and accounts of etcd's members");
    }
    for limit in unchecked {
        tracing::info!(target: LOG_TARGET, "{limit}");
    }
    for difference in differences {
        tracing::warn!(target: LOG_TARGET, "{difference}; using the data of the majority");
    }
    Ok(adopter.store_comparison(comparison)?)
}

/// Returns the error for a cluster that was created without the present data of this member.
fn excluded(adoption: &Adoption, name: &str) -> Failure {
    let cause = format!("{name} runs Remex with the data of an earlier adoption");
    adoption.refuse(cause).remedy(format!(
        "to continue with the data of etcd, stop all members, and move {} away on each; to \
         continue with the data of {name}, start this node with {EmptyDataAndWait}",
        adoption.quote(FOLDER)
    ))
}
