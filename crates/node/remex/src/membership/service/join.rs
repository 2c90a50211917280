//! Joins an existing cluster: the node asks any member to add it, or waits until a member adds it.

use std::io;
use std::time::{Duration, Instant};

use remex_model::{ClusterId, Error, ErrorCode, Member};

use super::{JoinedCluster, MembershipService, REJOIN};
use crate::OpenError;
use crate::config::timeouts::{JOIN_RESPONSE_MAX, NAME_TAKEN_MAX, START_MAX};
use crate::disk::first_peer;
use crate::disk::identity::Phase;
use crate::peers::protocol::authenticate::REFUSAL;
use crate::peers::protocol::client::{RequestError, send_request_to_leader};
use crate::peers::protocol::request::{PeerRequest, PeerResponse};
use crate::unpoisoned::lock;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service::join";

/// Pause between two attempts to join a cluster.
const PAUSE: Duration = Duration::from_millis(500);

/// Pause between two attempts to create a cluster, or to join the one that the listed nodes have created.
const CREATE_PAUSE: Duration = Duration::from_millis(100);

/// Pause of a node that waits until a member adds it. The request of that member ends the pause.
const FOREVER: Duration = Duration::from_secs(3600);

/// Why a node could not join at one address.
#[derive(Debug)]
struct JoinFailure {
    reason: String,
    /// Whether a running member has the name of this node.
    name_taken: bool,
    /// Whether the contacted node has no cluster, or its cluster has no leader.
    not_ready: bool,
}

impl From<String> for JoinFailure {
    fn from(reason: String) -> Self {
        Self { reason, name_taken: false, not_ready: false }
    }
}

/// The attempts of a node to join a cluster: what has failed, since when, and what was logged.
#[derive(Debug, Default)]
pub(super) struct JoinProgress {
    /// The reason that was logged last. It is logged again only after a change.
    pub(super) logged_reason: String,
    /// Time of the first failed attempt.
    since: Option<Instant>,
    warned: bool,
    /// Whether another node has joined under the id that was reserved for this node.
    pub(super) refused: bool,
    /// Number of attempts to join under the reserved node id that failed because too few members responded.
    pub(super) unproven_rounds: usize,
    /// When this node first found out that a running member has the same name. `None` if no member has it.
    name_taken: Option<Instant>,
}

impl JoinProgress {
    /// Returns an error if another running member has had the name of this node for too long. The node must
    /// not retry forever: it would replace that member as soon as the member stops.
    fn check_name_taken(&mut self, failure: Option<&JoinFailure>) -> Result<(), OpenError> {
        let Some(failure) = failure else {
            self.name_taken = None;
            return Ok(());
        };
        match self.name_taken.get_or_insert_with(Instant::now).elapsed() > NAME_TAKEN_MAX {
            true => Err(OpenError::Identity(failure.reason.clone())),
            false => Ok(()),
        }
    }
}

impl MembershipService {
    /// Waits until this node belongs to a cluster. The caller has stopped the replica.
    ///
    /// - A node that is a member already, or has promised to join a new cluster, ignores the settings.
    /// - With `expect`, the node creates a cluster together with the nodes at `addresses`.
    /// - Without `expect`, it joins the cluster of these nodes.
    /// - Without addresses, it creates a cluster of one node. With `wait`, it waits instead until a member
    ///   adds it.
    pub(crate) async fn enter_cluster(
        &self,
        addresses: &[String],
        expect: Option<usize>,
        wait: bool,
    ) -> Result<JoinedCluster, OpenError> {
        self.accept_pending_invitation()?;
        let mut progress = JoinProgress::default();
        self.join_problem.store(None);
        loop {
            let mut phase_changes = self.phase_changes.subscribe();
            let phase = self.phase();
            let pause = match &phase {
                Phase::Member { cluster, initial_members } => {
                    return Ok(JoinedCluster {
                        cluster: *cluster,
                        members: initial_members.clone(),
                    });
                }
                Phase::Removed { cluster } => {
                    let error = removed_error(&self.local_member().name, *cluster);
                    let hint = error.hint.unwrap_or_default();
                    return Err(OpenError::Removed(format!("{}; {hint}", error.detail)));
                }
                Phase::Rejoining { cluster, addresses: known } => {
                    let all = known.iter().chain(addresses);
                    self.request_join(all, Some(*cluster), &phase, &mut progress).await?;
                    PAUSE
                }
                // Without the setting `expect`, this node creates no new cluster. It only finds out whether
                // another node has created the cluster that this node has promised to join.
                Phase::Promised { .. } => {
                    let expect = expect.unwrap_or(usize::MAX);
                    self.try_create_or_join(addresses, expect, &mut progress).await?;
                    CREATE_PAUSE
                }
                Phase::Fresh => match expect {
                    Some(expect) => {
                        self.try_create_or_join(addresses, expect, &mut progress).await?;
                        CREATE_PAUSE
                    }
                    None if !addresses.is_empty() => {
                        self.request_join(addresses.iter(), None, &phase, &mut progress).await?;
                        PAUSE
                    }
                    None if !wait => return self.create_single_node_cluster(),
                    None => FOREVER,
                },
            };
            // The pause ends early if another node has added this node to a cluster, or has asked it to
            // create one.
            drop(tokio::time::timeout(pause, phase_changes.changed()).await);
        }
    }

    /// Asks the nodes at these addresses, one after the other, to add this node to their cluster. Returns an
    /// error if the name of a new node is taken.
    pub(super) async fn request_join(
        &self,
        addresses: impl Iterator<Item = &String>,
        only: Option<ClusterId>,
        phase: &Phase,
        progress: &mut JoinProgress,
    ) -> Result<(), OpenError> {
        let mut refusals = Vec::new();
        for address in addresses.filter(|address| **address != self.peer_address) {
            match self.request_join_at(address, only).await {
                Ok((cluster, leader)) => {
                    let mut identity = lock(&self.identity);
                    // The invitation of a member may have arrived first.
                    if identity.phase == *phase {
                        first_peer::write(&self.directory, cluster, &leader)?;
                        let member = Phase::Member { cluster, initial_members: Vec::new() };
                        self.set_phase(&mut identity, member)?;
                        tracing::info!(
                            target: LOG_TARGET,
                            %cluster, through = %address, "joined the cluster"
                        );
                    }
                    return Ok(());
                }
                Err(refusal) => {
                    let reason = format!("{address}: {}", refusal.reason);
                    refusals.push(JoinFailure { reason, ..refusal });
                }
            }
        }
        let reasons: Vec<&str> = refusals.iter().map(|refusal| &*refusal.reason).collect();
        let text = self.describe_refusals(&refusals, &reasons.join("; "), only, phase).await;
        let text = self.set_join_problem(&text);
        if text != progress.logged_reason {
            tracing::info!(
                target: LOG_TARGET,
                reason = %text, "cannot join a cluster yet, still retrying"
            );
            progress.logged_reason = text;
        }
        if progress.since.get_or_insert_with(Instant::now).elapsed() >= START_MAX
            && !progress.warned
        {
            progress.warned = true;
            let reason = &progress.logged_reason;
            tracing::warn!(
                target: LOG_TARGET,
                %reason, "cannot join a cluster, still retrying; this node serves no requests until it has joined"
            );
        }
        if *phase != Phase::Fresh {
            return Ok(());
        }
        progress.check_name_taken(refusals.iter().find(|refusal| refusal.name_taken))
    }

    /// Describes why no node could add this one, and what the operator can do.
    async fn describe_refusals(
        &self,
        refusals: &[JoinFailure],
        reasons: &str,
        only: Option<ClusterId>,
        phase: &Phase,
    ) -> String {
        if *phase != Phase::Fresh || !refusals.iter().all(|refusal| refusal.not_ready) {
            return reasons.to_owned();
        }
        if let Some(cluster) = only {
            return format!(
                "this node has no data of cluster {cluster}, and can join it only while the \
                 cluster has a leader ({reasons}); start the members that have data, or if most \
                 members have lost their data, run: remex cluster recover --help"
            );
        }
        let round = self.contact_listed_nodes(&self.join).await;
        let is_fresh = round.nodes.values().all(|(_, phase)| *phase == Phase::Fresh);
        if !is_fresh || round.nodes_by_address.values().any(Option::is_none) {
            return reasons.to_owned();
        }
        let nodes = round.nodes.len();
        format!(
            "none of the listed nodes belongs to a cluster; to create one, start all {nodes} nodes \
             with the same --join list of {nodes} addresses and --expect {nodes}"
        )
    }

    /// Sends a request to join to this address, or to the leader that the node there names. Returns the
    /// cluster and its leader.
    async fn request_join_at(
        &self,
        address: &str,
        only: Option<ClusterId>,
    ) -> Result<(ClusterId, Member), JoinFailure> {
        let request = PeerRequest::Join { member: self.local_member(), cluster: only };
        let response = send_request_to_leader(
            &self.security,
            &self.handshake(),
            address,
            &request,
            JOIN_RESPONSE_MAX,
        )
        .await;
        let (leader, response) = response.map_err(|error| describe_request_error(&error))?;
        match response {
            PeerResponse::Joined { cluster } if only.is_none_or(|only| only == cluster) => {
                Ok((cluster, leader))
            }
            PeerResponse::Error(error) => {
                let hint = error.hint.map(|hint| format!("; {hint}")).unwrap_or_default();
                let reason = match error.code {
                    ErrorCode::NotReady => format!("{}{hint}", error.detail),
                    _ => format!("refused: {}{hint}", error.detail),
                };
                let name_taken = error.code == ErrorCode::MemberExists;
                let not_ready = error.code == ErrorCode::NotReady;
                Err(JoinFailure { reason, name_taken, not_ready })
            }
            other => Err(format!("unexpected response: {other:?}").into()),
        }
    }
}

fn describe_request_error(error: &RequestError) -> String {
    match error.source.kind() {
        io::ErrorKind::TimedOut => "the node did not respond in time".to_owned(),
        _ if error.to_string().ends_with(REFUSAL) => format!(
            "{error}; a node without a certificate needs --token-file with a token of `remex cluster \
             join-token`"
        ),
        _ => error.to_string(),
    }
}

/// Returns the error for a node that was removed from its cluster.
pub(crate) fn removed_error(name: &str, from: ClusterId) -> Error {
    let detail = format!("{name} was permanently removed from cluster {from}");
    Error::new(ErrorCode::Conflict, detail).hint(REJOIN)
}
