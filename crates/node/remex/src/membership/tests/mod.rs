//! Tests how a node responds to an invitation to a cluster, for each relation that it can have to another
//! cluster.

mod claims;
mod create;

use std::collections::BTreeMap;
use std::sync::Arc;

use remex_consensus::{Mark, Marks, Role};
use remex_model::{ClusterId, Error, ErrorCode, Incarnation, Membership, NodeId, Revision, Term};
use remex_replica::{Fatal, Step};
use remex_testkit::wait;

use super::identity::JoinedCluster;
use super::joining::discovery::DiscoveryRound;
use super::listener::dispatch::handle_request;
use super::local::{LocalNode, RunningReplica};
use super::parts::MembershipParts;
use crate::disk::data_directory::Directory;
use crate::disk::identity::{Identity, Phase};
use crate::peers::cluster::Cluster;
use crate::peers::protocol::handshake::{Handshake, Purpose};
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::shared::driver_inbox::DriverInbox;
use crate::shared::samples::member;
use crate::shared::status::PublishedStatus;
use crate::{Config, OpenError, Security, SecurityOptions};

pub(super) fn new_parts(
    directory: Arc<Directory>,
    identity: Identity,
    address: String,
    config: &Config,
) -> MembershipParts {
    let local = Arc::new(LocalNode::new(directory, identity, address, config));
    MembershipParts::new(local, config, &SecurityOptions::default(), Arc::default(), Arc::default())
}

struct TestNode {
    membership: MembershipParts,
    directory: Arc<Directory>,
    _folder: tempfile::TempDir,
}

fn test_node(phase: Phase) -> TestNode {
    let folder = tempfile::tempdir().unwrap();
    let directory = Arc::new(Directory::open(folder.path()).unwrap());
    let (id, incarnation, name) = (NodeId(1), Incarnation(2), "n1".to_owned());
    let identity = Identity { id, incarnation, name, has_log: true, phase, claims: Vec::new() };
    directory.write_identity(&identity).unwrap();
    let (ours, config) = (Arc::clone(&directory), Config::new("unused"));
    let membership = new_parts(ours, identity, "a:1".to_owned(), &config);
    TestNode { membership, directory, _folder: folder }
}

const OURS: ClusterId = ClusterId(9);
const OTHER: ClusterId = ClusterId(8);

fn of(cluster: ClusterId) -> Phase {
    Phase::Member { cluster, initial_members: Vec::new() }
}

/// Returns the handshake of another member.
fn handshake(cluster: ClusterId) -> Handshake {
    Handshake {
        purpose: Purpose::Ask,
        cluster: Some(cluster),
        node: member(7),
        run_id: 1,
        position: Mark { term: Term(1), ..Mark::default() },
        version: "0.1.0".to_owned(),
        program_commit: None,
        supports: remex_model::SupportedVersions::OWN,
        reads_reports: true,
        is_observable: true,
        expected_name: None,
        exemptions: remex_tls::Exemptions::default(),
        has_protocol_0_6: true,
        front_end: remex_input::hint::FrontEnd::Serve,
    }
}

impl TestNode {
    async fn invite(&self, cluster: ClusterId) -> PeerResponse {
        handle_request(&self.membership, &handshake(OURS), PeerRequest::Invite { cluster }).await
    }

    /// Runs the node as the only member of a cluster whose state is at `revision`.
    fn run(&self, cluster: ClusterId, revision: u64) -> (Arc<DriverInbox>, Arc<PublishedStatus>) {
        let local = self.membership.local.member();
        let (inbox, status) =
            (Arc::new(DriverInbox::default()), Arc::new(PublishedStatus::default()));
        status.set_membership(Arc::new(Membership::initial([local.clone()])));
        status.set_revision(Revision(revision));
        status.update(|snapshot| snapshot.leadership.role = Role::Leader);
        let cluster = Cluster::new(
            cluster,
            local,
            5,
            Arc::clone(&status),
            Marks::default(),
            Security::default(),
        );
        self.membership.local.set_running(RunningReplica {
            cluster: Arc::new(cluster),
            inbox: Arc::clone(&inbox),
            runtime: tokio::runtime::Handle::current(),
            snapshot_server: None,
        });
        (inbox, status)
    }

    /// Returns the relation of the node to a cluster, which must be the same on disk and in memory.
    fn phase(&self) -> Phase {
        let stored = self.directory.read_identity().unwrap().unwrap();
        assert_eq!(stored.phase, self.membership.local.identity.phase());
        stored.phase
    }
}

/// Waits until the node stops its replica to accept the invitation.
async fn invited(inbox: &DriverInbox) {
    wait::until_async("the join", async || matches!(inbox.ending(), Some(Step::Join))).await;
}

fn refused(reply: &PeerResponse) -> &Error {
    match reply {
        PeerResponse::Error(error) => error,
        other => panic!("expected a refusal, not {other:?}"),
    }
}

#[tokio::test]
async fn waiting_node_accepts_invitation() {
    let test_node = test_node(Phase::Fresh);
    assert!(
        matches!(test_node.invite(OTHER).await, PeerResponse::Error(_)),
        "the sender belongs to another cluster"
    );
    assert_eq!(test_node.phase(), Phase::Fresh);
    assert_eq!(test_node.invite(OURS).await, PeerResponse::Accepted);
    assert_eq!(test_node.phase(), of(OURS));
    assert_eq!(
        test_node.invite(OURS).await,
        PeerResponse::Accepted,
        "a second invitation changes nothing"
    );
    let joined_cluster = test_node.membership.joiner.enter_cluster(&[], None, true).await.unwrap();
    assert_eq!(joined_cluster, JoinedCluster { cluster: OURS, members: Vec::new() });
}

#[tokio::test]
async fn invited_node_knows_its_first_peer_after_a_restart() {
    let node = test_node(Phase::Fresh);
    assert_eq!(node.invite(OURS).await, PeerResponse::Accepted);
    assert!(node.membership.invitations.handle(&handshake(OTHER), OTHER).await.is_err());
    let (identity, config) =
        (node.directory.read_identity().unwrap().unwrap(), Config::new("unused"));
    let restarted = new_parts(Arc::clone(&node.directory), identity, "a:1".to_owned(), &config);
    let has_peer = |id| {
        let cluster =
            Cluster::new(id, member(1), 5, Arc::default(), Marks::default(), Security::default());
        restarted.local.connect_to_first_peer(&cluster);
        cluster.peers().contains_key(&NodeId(7))
    };
    assert!(!has_peer(OTHER) && has_peer(OURS));
    node.run(OURS, 1);
    assert!(!has_peer(OURS), "the node knows the membership");
}

#[tokio::test]
async fn invitation_completes_promise_with_initial_members() {
    let members = vec![member(1), member(7)];
    let promised = Phase::Promised { cluster: OURS, creator: NodeId(7), members: members.clone() };
    let test_node = test_node(promised);
    assert_eq!(test_node.invite(OURS).await, PeerResponse::Accepted);
    assert_eq!(test_node.phase(), Phase::Member { cluster: OURS, initial_members: members });
}

#[tokio::test]
async fn node_of_another_cluster_declines_invitation_unless_pristine() {
    let test_node = test_node(of(OTHER));
    assert_eq!(
        refused(&test_node.invite(OURS).await).code,
        ErrorCode::NotReady,
        "the state is not known yet"
    );
    let (_inbox, status) = test_node.run(OTHER, 2);
    let reply = test_node.invite(OURS).await;
    let error = refused(&reply);
    assert_eq!(error.code, ErrorCode::OtherCluster);
    assert!(error.detail.contains(&OURS.to_string()) && error.detail.contains(&OTHER.to_string()));
    assert!(error.hint.as_ref().unwrap().contains("--data-dir"));

    status.set_revision(Revision(1));
    status.set_membership(Arc::new(Membership::initial([member(1), member(2)])));
    assert_eq!(refused(&test_node.invite(OURS).await).code, ErrorCode::OtherCluster, "not alone");
    assert_eq!(test_node.phase(), of(OTHER));
}

#[tokio::test]
async fn pristine_cluster_is_left_after_replica_stopped() {
    let test_node = test_node(of(OTHER));
    let (inbox, _board) = test_node.run(OTHER, 1);
    let supervise = async {
        invited(&inbox).await;
        assert_eq!(
            test_node.phase(),
            of(OTHER),
            "the node keeps its cluster while the replica runs"
        );
        test_node.membership.local.clear_running();
        test_node.membership.joiner.enter_cluster(&[], None, false).await.unwrap()
    };
    let (reply, joined_cluster) = tokio::join!(test_node.invite(OURS), supervise);
    assert_eq!(reply, PeerResponse::Accepted);
    assert_eq!(joined_cluster.cluster, OURS);
    assert_eq!(test_node.phase(), of(OURS));
    assert!(!test_node.membership.local.identity.has_log(), "the old log is obsolete");
}

#[tokio::test]
async fn write_before_replica_stops_cancels_invitation() {
    let test_node = test_node(of(OTHER));
    let (inbox, status) = test_node.run(OTHER, 1);
    let supervise = async {
        invited(&inbox).await;
        status.set_revision(Revision(2));
        let joined_cluster =
            test_node.membership.joiner.enter_cluster(&[], None, false).await.unwrap();
        assert_eq!(joined_cluster.cluster, OTHER);
    };
    let (reply, ()) = tokio::join!(test_node.invite(OURS), supervise);
    assert_eq!(refused(&reply).code, ErrorCode::OtherCluster);
    assert_eq!(test_node.phase(), of(OTHER));
    assert!(test_node.membership.local.identity.has_log());
}

#[tokio::test]
async fn unapplied_log_entries_prevent_invitation() {
    let test_node = test_node(of(OTHER));
    let (_inbox, status) = test_node.run(OTHER, 1);
    status.update(|snapshot| snapshot.last = remex_model::Index(3));
    assert_eq!(refused(&test_node.invite(OURS).await).code, ErrorCode::NotReady);
    status.set_revision(Revision(2));
    assert_eq!(refused(&test_node.invite(OURS).await).code, ErrorCode::OtherCluster);
    assert_eq!(test_node.phase(), of(OTHER));
}

#[tokio::test]
async fn removed_node_declines_invitation() {
    let test_node = test_node(of(OURS));
    assert!(matches!(test_node.membership.local.identity.record_removal("why"), Fatal::Removed(_)));
    assert_eq!(test_node.phase(), Phase::Removed { cluster: OURS });
    let reply = test_node.invite(OURS).await;
    assert!(refused(&reply).detail.contains("removed"));
    let error =
        test_node.membership.joiner.enter_cluster(&["127.0.0.1:1".to_owned()], None, false).await;
    assert!(matches!(error, Err(OpenError::Removed(_))), "{error:?}");
}

#[tokio::test]
async fn node_with_reset_identity_rejoins_its_cluster() {
    let test_node = test_node(of(OURS));
    let before = test_node.membership.local.member();
    let addresses = vec!["127.0.0.1:7".to_owned()];
    test_node
        .membership
        .local
        .identity
        .reset(Phase::Rejoining { cluster: OURS, addresses })
        .unwrap();
    let after = test_node.membership.local.member();
    assert!(before.id != after.id && before.incarnation != after.incarnation);
    assert_eq!(before.name, after.name);
    assert!(!test_node.membership.local.identity.has_log());
    let other = PeerRequest::Invite { cluster: OTHER };
    assert!(matches!(
        handle_request(&test_node.membership, &handshake(OTHER), other).await,
        PeerResponse::Error(_)
    ));
    assert_eq!(test_node.invite(OURS).await, PeerResponse::Accepted);
    assert_eq!(test_node.phase(), of(OURS));
}

#[tokio::test]
async fn creator_waits_only_for_needed_nodes() {
    let nodes = |test_node: &TestNode| {
        let fresh = [test_node.membership.local.member(), member(7), member(8)];
        let nodes_by_address =
            fresh.iter().map(|member| (member.peer_address.clone(), Some(member.id)));
        let nodes_by_address = nodes_by_address.collect();
        let nodes = fresh.into_iter().map(|member| (member.id, (member, Phase::Fresh))).collect();
        DiscoveryRound { nodes, nodes_by_address, wrong_addresses: BTreeMap::new() }
    };
    let needs_all = test_node(Phase::Fresh);
    needs_all.membership.joiner.creator.continue_creation(&nodes(&needs_all), 3).await.unwrap();
    let Phase::Promised { members, .. } = needs_all.phase() else {
        panic!("the creator has given up")
    };
    assert_eq!(members.len(), 3);

    // Two of the three nodes are enough to create this cluster. So the node that creates it starts again if a
    // node does not respond.
    let needs_two = test_node(Phase::Fresh);
    needs_two.membership.joiner.creator.continue_creation(&nodes(&needs_two), 2).await.unwrap();
    assert_eq!(needs_two.phase(), Phase::Fresh);
}
