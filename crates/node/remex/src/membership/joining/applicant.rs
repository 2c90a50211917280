//! Joins an existing cluster: the node asks any member to add it.

use std::io;
use std::time::Instant;

use remex_input::hint::Hint::{JoinList, ProvideCertificate};
use remex_model::{ClusterId, ErrorCode, Member};
use remex_tls::dns;

use super::discovery::contact_listed_nodes;
use super::problem::JoinProblem;
use crate::OpenError;
use crate::config::timeouts::{JOIN_RESPONSE_MAX, NAME_TAKEN_MAX, START_MAX};
use crate::disk::first_peer;
use crate::disk::identity::Phase;
use crate::membership::local::LocalNode;
use crate::peers::protocol::client::{RequestError, send_request_to_leader};
use crate::peers::protocol::refusal::Refusal;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::membership_service::join";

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

/// A node that asks to join, with what has failed so far.
pub(super) struct Applicant<'a> {
    local: &'a LocalNode,
    problem: &'a JoinProblem,
    /// The `--join` list.
    listed: &'a [String],
    /// Time of the first failed attempt.
    since: Option<Instant>,
    warned: bool,
    /// When this node first found out that a running member has the same name. `None` if no member has it.
    name_taken: Option<Instant>,
}

impl<'a> Applicant<'a> {
    pub(super) fn new(
        local: &'a LocalNode,
        problem: &'a JoinProblem,
        listed: &'a [String],
    ) -> Self {
        Self { local, problem, listed, since: None, warned: false, name_taken: None }
    }

    /// Asks the nodes at these addresses, one after the other, to add this node to their cluster. Returns an
    /// error if the name of a new node is taken.
    pub(super) async fn request_join(
        &mut self,
        addresses: impl Iterator<Item = &String>,
        only: Option<ClusterId>,
        phase: &Phase,
    ) -> Result<(), OpenError> {
        let others: Vec<_> = addresses.filter(|it| **it != self.local.peer_address).collect();
        dns::prefetch(others.iter().copied());
        let mut refusals = Vec::new();
        for address in others {
            match self.request_join_at(address, only).await {
                Ok((cluster, leader)) => {
                    let mut identity = self.local.identity.lock();
                    // The invitation of a member may have arrived first.
                    if identity.phase == *phase {
                        first_peer::write(&self.local.directory, cluster, &leader)?;
                        let member = Phase::Member { cluster, initial_members: Vec::new() };
                        identity.set_phase(member)?;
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
        if let Some(text) = self.problem.publish(&text) {
            tracing::info!(
                target: LOG_TARGET,
                reason = %text, "cannot join a cluster yet, still retrying"
            );
        }
        if self.since.get_or_insert_with(Instant::now).elapsed() >= START_MAX && !self.warned {
            self.warned = true;
            let reason = self.problem.get().unwrap_or_default();
            tracing::warn!(
                target: LOG_TARGET,
                %reason, "cannot join a cluster, still retrying; this node serves no requests until it has joined"
            );
        }
        if *phase != Phase::Fresh {
            return Ok(());
        }
        self.check_name_taken(refusals.iter().find(|refusal| refusal.name_taken))
    }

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
            // The members probably have the same problem, and have lost no data.
            if let Some(error) = self.listed.iter().find_map(|it| dns::find_problem(it)) {
                return format!("{reasons}; {error}");
            }
            return format!(
                "this node has no data of cluster {cluster}, and can join it only while the \
                 cluster has a leader ({reasons}); start the members that have data, or if most \
                 members have lost their data, run: remex cluster recover --help"
            );
        }
        let round = contact_listed_nodes(self.local, self.listed).await;
        let is_fresh = round.nodes.values().all(|(_, phase)| *phase == Phase::Fresh);
        if !is_fresh || round.nodes_by_address.values().any(Option::is_none) {
            return reasons.to_owned();
        }
        let nodes = round.nodes.len();
        format!(
            "none of the listed nodes belongs to a cluster; to create one, start all {nodes} \
             nodes with the same {JoinList} of {nodes} addresses and --expect {nodes}"
        )
    }

    /// Sends a request to join to this address, or to the leader that the node there names. Returns the
    /// cluster and its leader.
    async fn request_join_at(
        &self,
        address: &str,
        only: Option<ClusterId>,
    ) -> Result<(ClusterId, Member), JoinFailure> {
        let request = PeerRequest::Join { member: self.local.member(), cluster: only };
        let response = send_request_to_leader(
            &self.local.security,
            &self.local.handshake(),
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
        _ if Refusal::is_authentication(&error.source) => format!("{error}; {ProvideCertificate}"),
        _ => error.to_string(),
    }
}
