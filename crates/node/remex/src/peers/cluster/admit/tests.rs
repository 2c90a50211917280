//! Tests of the admission of peers.

use remex_consensus::Marks;
use remex_model::{
    ClusterId, Decoder, Encoder, Incarnation, Index, MemberChange, Membership, SupportedVersions,
    Term,
};
use remex_replica::Vitals;

use super::*;
use crate::peers::cluster::Direction;
use crate::peers::protocol::handshake::Purpose;

fn member(id: u64) -> Member {
    Member {
        id: NodeId(id),
        incarnation: Incarnation(id + 100),
        name: format!("n{id}"),
        peer_address: format!("127.0.0.1:{id}"),
        client_url: String::new(),
        promote: false,
    }
}

fn members(ids: &[u64]) -> Membership {
    Membership::initial(ids.iter().map(|&id| member(id)))
}

fn update(cluster: &Cluster, membership: &Membership) {
    cluster.update(&Arc::new(membership.clone()));
}

/// Sets the leader that the node knows.
fn follow(cluster: &Cluster, leader: Option<NodeId>) {
    cluster.status.update(|snapshot| snapshot.leadership.leader = leader);
}

/// Node 1 of a cluster of three nodes.
fn cluster(marks: Marks) -> Cluster {
    let cluster = Cluster::new(
        ClusterId(9),
        member(1),
        1000,
        Arc::default(),
        marks,
        crate::Security::default(),
    );
    update(&cluster, &members(&[1, 2, 3]));
    follow(&cluster, Some(NodeId(1)));
    cluster
}

#[test]
fn program_without_support_for_cluster_version_is_refused() {
    let cluster = cluster(Marks::default());
    let old = Handshake { supports: SupportedVersions::FIRST, ..handshake(2) };
    assert!(cluster.admit(&old).is_ok(), "the cluster uses only what the old version supports");
    let mut membership = members(&[1, 2, 3]);
    let newest = SupportedVersions::OWN.newest;
    membership.apply(&[MemberChange::RaiseVersion(newest)]).unwrap();
    update(&cluster, &membership);
    let reason = refused(&cluster, &old).reason;
    assert!(reason.contains(&format!("version {newest}")) && reason.contains("n2"), "{reason}");
    assert!(cluster.admit(&handshake(2)).is_ok());
}

fn handshake(id: u64) -> Handshake {
    Handshake {
        purpose: Purpose::Replicate,
        cluster: Some(ClusterId(9)),
        node: member(id),
        run_id: 1000 * id,
        position: Mark { term: Term(4), index: Index(50) },
        version: "0.1.0".to_owned(),
        program_commit: None,
        supports: SupportedVersions::OWN,
        reads_reports: true,
        is_observable: true,
        expected_name: None,
        exemptions: remex_tls::Exemptions::default(),
        has_protocol_0_6: true,
        front_end: remex_input::hint::FrontEnd::Serve,
    }
}

fn refused(cluster: &Cluster, remote: &Handshake) -> Refusal {
    let refusal = cluster.admit(remote).map(|peer| peer.id).unwrap_err();
    assert!(refusal.reason.contains("n1"), "the reason names the local node: {refusal}");
    assert!(
        refusal.reason.contains(&remote.node.name),
        "the reason names the remote node: {refusal}"
    );
    refusal
}

/// Returns a connected peer.
fn connect(cluster: &Cluster, id: u64, run_id: u64) -> Arc<Peer> {
    let peer = cluster.admit(&Handshake { run_id, ..handshake(id) }).unwrap();
    peer.connect(Direction::Inbound, run_id);
    cluster.record_contact(&peer);
    peer
}

#[test]
fn members_are_admitted_and_other_nodes_are_refused() {
    let cluster = cluster(Marks::default());
    assert_eq!(cluster.admit(&handshake(2)).unwrap().id, NodeId(2));
    let other = Handshake { cluster: Some(ClusterId(8)), ..handshake(2) };
    assert_eq!(refused(&cluster, &other).code, RefusalCode::OtherCluster);
    let none = Handshake { cluster: None, ..handshake(2) };
    assert_eq!(refused(&cluster, &none).code, RefusalCode::OtherCluster);
    assert_eq!(refused(&cluster, &handshake(4)).code, RefusalCode::NotAMember);
    let mut copied = handshake(2);
    copied.node.incarnation = Incarnation(5);
    let refusal = refused(&cluster, &copied);
    assert_eq!(refusal.code, RefusalCode::Other);
    assert!(refusal.reason.contains("incarnation"), "{refusal}");
}

#[test]
fn node_without_leader_accepts_provisional_peers() {
    let cluster = cluster(Marks::default());
    follow(&cluster, None);
    let fourth = cluster.admit(&handshake(4)).unwrap();
    assert!(fourth.is_provisional() && cluster.peers().len() == 3);
    assert!(cluster.admit(&Handshake { cluster: Some(ClusterId(8)), ..handshake(5) }).is_err());
    cluster.admit(&handshake(5)).unwrap();

    // Once a node knows the leader, it removes all peers that are missing in the membership, except the
    // leader.
    follow(&cluster, Some(NodeId(4)));
    cluster.drop_provisional();
    assert_eq!(cluster.peers().keys().map(|id| id.get()).collect::<Vec<_>>(), [2, 3, 4]);
    update(&cluster, &members(&[1, 4, 6]));
    assert_eq!(cluster.peers().keys().map(|id| id.get()).collect::<Vec<_>>(), [4, 6]);
    assert!(!fourth.is_provisional());
    assert!(Arc::ptr_eq(&fourth, &cluster.peers()[&NodeId(4)]));
}

#[test]
fn claim_adds_peer_and_keeps_all_others() {
    let cluster = cluster(Marks::default());
    let pending = Member { incarnation: Incarnation(0), ..member(3) };
    update(&cluster, &Membership::initial([member(1), member(2), pending]));
    follow(&cluster, None);
    // Node 4 is missing in the membership of this node, but may be the leader and have newer log entries.
    let unknown = cluster.admit(&handshake(4)).unwrap();
    cluster.add_claims(&[member(3), member(5)]);
    assert_eq!(cluster.peers().keys().map(|id| id.get()).collect::<Vec<_>>(), [2, 3, 4]);
    assert!(Arc::ptr_eq(&unknown, &cluster.peers()[&NodeId(4)]));
    update(&cluster, &members(&[1, 2, 3]));
    assert_eq!(cluster.peers().keys().map(|id| id.get()).collect::<Vec<_>>(), [2, 3]);
}

#[test]
fn new_member_accepts_any_node_of_its_cluster() {
    let cluster = Cluster::new(
        ClusterId(9),
        member(1),
        1,
        Arc::default(),
        Marks::default(),
        crate::Security::default(),
    );
    assert!(cluster.admit(&handshake(2)).unwrap().is_provisional());
    assert!(cluster.admit(&Handshake { cluster: Some(ClusterId(8)), ..handshake(3) }).is_err());
}

#[test]
fn pending_member_is_no_peer_until_its_node_joins() {
    let cluster = cluster(Marks::default());
    let mut membership = members(&[1, 2, 3]);
    let pending = Member { incarnation: Incarnation(0), name: "n4".to_owned(), ..member(40) };
    membership.apply(&[MemberChange::Add(pending.clone())]).unwrap();
    update(&cluster, &membership);
    assert_eq!(cluster.peers().keys().map(|id| id.get()).collect::<Vec<_>>(), [2, 3]);
    // Member 4 was added before its node started. Until the leader adds the started node, no node can
    // connect under this id.
    let impostor = Handshake { node: pending, ..handshake(4) };
    assert_eq!(refused(&cluster, &impostor).code, RefusalCode::NotAMember);
    membership.apply(&[MemberChange::Add(member(4))]).unwrap();
    update(&cluster, &membership);
    assert_eq!(cluster.admit(&handshake(4)).unwrap().id, NodeId(4));
}

#[test]
fn removed_member_is_refused_as_removed() {
    let cluster = cluster(Marks::default());
    let mut membership = members(&[1, 2, 3]);
    membership.apply(&[MemberChange::Remove(NodeId(3))]).unwrap();
    update(&cluster, &membership);
    assert!(cluster.admit(&handshake(3)).is_ok(), "the member votes until the change is complete");
    membership.apply(&[]).unwrap();
    update(&cluster, &membership);
    assert_eq!(refused(&cluster, &handshake(3)).code, RefusalCode::Removed);
    follow(&cluster, None);
    assert_eq!(
        refused(&cluster, &handshake(3)).code,
        RefusalCode::Removed,
        "also without a leader"
    );
}

#[test]
fn node_with_old_disk_is_refused_with_missing_position() {
    let mut state = vec![1];
    let mut encoder = Encoder::new(&mut state);
    encoder.count(1);
    for number in [2, 4, 50] {
        encoder.u64(number);
    }
    let marks = Marks::decode(&mut Decoder::new(state.into())).unwrap();
    let cluster = cluster(marks);
    assert!(cluster.admit(&handshake(2)).is_ok());
    let mark = Mark { term: Term(4), index: Index(50) };
    for (term, last_index) in [(4, 49), (3, 50), (3, 900), (0, 0)] {
        let position = Mark { term: Term(term), index: Index(last_index) };
        let refusal = refused(&cluster, &Handshake { position, ..handshake(2) });
        assert_eq!(refusal.code, RefusalCode::RolledBack(mark));
    }
    let position = Mark { term: Term(5), index: Index(51) };
    assert!(cluster.admit(&Handshake { position, ..handshake(2) }).is_ok());
}

#[test]
fn first_of_two_processes_with_one_id_stays() {
    let cluster = cluster(Marks::default());
    let peer = connect(&cluster, 2, 5);
    let copy = Handshake { run_id: 6, ..handshake(2) };
    assert_eq!(refused(&cluster, &copy).code, RefusalCode::Clone);
    assert!(
        cluster.admit(&Handshake { run_id: 5, ..handshake(2) }).is_ok(),
        "the same process reconnects"
    );
    let again = peer.connect(Direction::Inbound, 5);
    peer.disconnect(Direction::Inbound, &again);
    assert!(cluster.admit(&copy).is_ok(), "the first process has disconnected");
    // The node id of the other node is the id of this node. So it is this node itself, or a copy of its
    // data directory.
    assert_eq!(
        refused(&cluster, &Handshake { run_id: 7, ..handshake(1) }).code,
        RefusalCode::Clone
    );
    assert_eq!(refused(&cluster, &handshake(1)).code, RefusalCode::Other);
}

#[test]
fn process_connected_to_leader_takes_precedence() {
    let cluster = cluster(Marks::default());
    follow(&cluster, Some(NodeId(3)));
    let second = connect(&cluster, 2, 5);
    let leader = connect(&cluster, 3, 3000);
    let vitals =
        |leads, run_id| Vitals { leads, run_ids: vec![(NodeId(2), run_id)], ..Vitals::default() };
    cluster.receive_vitals(&leader, vitals(true, 5));
    assert_eq!(cluster.find_conflicting_peer(NodeId(2), 5), None);
    cluster.receive_vitals(&leader, vitals(true, 4));
    assert_eq!(cluster.find_conflicting_peer(NodeId(2), 5), Some(NodeId(3)));
    drop(second);
    let refusal = cluster.admit(&Handshake { run_id: 5, ..handshake(2) }).map(|_| ()).unwrap_err();
    assert_eq!(refusal.code, RefusalCode::Clone);
    assert!(
        refusal.reason.contains("n3"),
        "the reason names the node with the other connection: {refusal}"
    );

    // If two processes use one node id, the leader keeps the process that is connected to it.
    follow(&cluster, Some(NodeId(1)));
    assert_eq!(cluster.find_conflicting_peer(NodeId(2), 5), None);
}

#[test]
fn process_with_higher_run_id_takes_precedence_without_leader() {
    let cluster = cluster(Marks::default());
    follow(&cluster, None);
    let second = connect(&cluster, 2, 5);
    let third = connect(&cluster, 3, 3000);
    let connected_to =
        |id, run_id| Vitals { run_ids: vec![(NodeId(id), run_id)], ..Vitals::default() };
    cluster.receive_vitals(&third, connected_to(2, 4));
    cluster.receive_vitals(&second, Vitals::default());
    assert_eq!(cluster.find_conflicting_peer(NodeId(2), 5), None);
    cluster.receive_vitals(&third, connected_to(2, 6));
    assert_eq!(cluster.find_conflicting_peer(NodeId(2), 5), Some(NodeId(3)));
    // Node 3 reports a false run id, because it is connected to this process of node 2.
    cluster.receive_vitals(&second, connected_to(3, 3000));
    assert_eq!(cluster.find_conflicting_peer(NodeId(2), 5), None);
    // The process has sent no status message yet.
    assert_eq!(cluster.find_conflicting_peer(NodeId(2), 3), None);
}

#[test]
fn only_the_leader_closes_connections_while_it_is_known() {
    let cluster = cluster(Marks::default());
    follow(&cluster, Some(NodeId(3)));
    let second = connect(&cluster, 2, 5);
    let third = connect(&cluster, 3, 3000);
    cluster.receive_vitals(&third, Vitals { leads: true, ..Vitals::default() });
    let run_ids = vec![(NodeId(3), u64::MAX)];
    cluster.receive_vitals(&second, Vitals { leads: true, run_ids, ..Vitals::default() });
    assert_eq!(cluster.find_conflicting_peer(NodeId(3), 3000), None);
}

#[test]
fn only_the_leader_reports_log_positions() {
    let cluster = cluster(Marks::default());
    follow(&cluster, Some(NodeId(3)));
    let mark = Mark { term: Term(0), index: Index(0) };
    let report = || Vitals { marks: Marks::from_iter([(NodeId(2), mark)]), ..Vitals::default() };
    cluster.receive_vitals(&connect(&cluster, 2, 5), report());
    assert_eq!(cluster.marks().get(NodeId(2)), None);
    cluster.receive_vitals(&connect(&cluster, 3, 3000), report());
    assert_eq!(cluster.marks().get(NodeId(2)), Some(mark));
}

#[tokio::test]
async fn connections_close_for_duplicate_process_and_removed_member() {
    let cluster = cluster(Marks::default());
    follow(&cluster, Some(NodeId(3)));
    let leader = connect(&cluster, 3, 3000);
    let peer = cluster.admit(&handshake(2)).unwrap();
    let close_signal = peer.connect(Direction::Inbound, 2000);
    let run_ids = vec![(NodeId(2), 2001)];
    cluster.receive_vitals(&leader, Vitals { leads: true, run_ids, ..Vitals::default() });
    close_signal.notified().await;
    let close_signal = peer.connect(Direction::Outbound, 2000);
    update(&cluster, &members(&[1, 3]));
    close_signal.notified().await;
}

#[test]
fn vitals_contain_run_ids_and_timestamps() {
    let cluster = cluster(Marks::default());
    let peer = connect(&cluster, 2, 5);
    let mut vitals = Vitals::default();
    vitals.stamp.sent_us = 77;
    cluster.receive_vitals(&peer, vitals);
    let told = cluster.vitals_for(&peer);
    assert_eq!(told.run_ids, [(NodeId(2), 5)]);
    assert!(told.leads && told.stamp.echo_us == 77 && told.stamp.sent_us > 0);
    assert_eq!(peer.last_round_trip_us(), None);
    let mut vitals = Vitals::default();
    vitals.stamp.echo_us = told.stamp.sent_us;
    cluster.receive_vitals(&peer, vitals);
    assert!(peer.last_round_trip_us().is_some());
}
