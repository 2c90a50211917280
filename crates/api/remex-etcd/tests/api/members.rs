//! The service `Cluster`.

use remex::{Config, Node};
use remex_etcd::Status;
use remex_etcd::client::Client;
use remex_etcd::proto::{
    Member, MemberAddRequest, MemberId, MemberListRequest, MemberUpdateRequest, RangeRequest,
    method,
};
use remex_testkit::cluster::ports::free_address;
use remex_testkit::wait;

use crate::cluster::{Cluster, bytes};
use crate::long_range::read_stream;

async fn list(client: &Client) -> Vec<Member> {
    let request = MemberListRequest { linearizable: true };
    client.call(method::MEMBER_LIST, &request).await.unwrap().members
}

async fn add(client: &Client, url: &str, is_learner: bool) -> Result<Member, Status> {
    let request = MemberAddRequest { peer_urls: vec![url.to_owned()], is_learner };
    let response = client.call(method::MEMBER_ADD, &request).await?;
    assert_eq!(response.members, list(client).await);
    Ok(response.member.unwrap())
}

async fn update(client: &Client, id: u64, url: &str) -> Result<Member, Status> {
    let request = MemberUpdateRequest { id, peer_urls: vec![url.to_owned()] };
    let members = client.call(method::MEMBER_UPDATE, &request).await?.members;
    assert_eq!(members, list(client).await);
    Ok(members.into_iter().find(|member| member.id == id).unwrap())
}

async fn promote(client: &Client, id: u64) -> Result<(), Status> {
    client.call(method::MEMBER_PROMOTE, &MemberId { id }).await.map(drop)
}

async fn remove(client: &Client, id: u64) -> Result<Vec<Member>, Status> {
    Ok(client.call(method::MEMBER_REMOVE, &MemberId { id }).await?.members)
}

fn free_url() -> String {
    format!("http://{}", free_address().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_have_not_started_have_no_name_and_the_errors_of_etcd() {
    let cluster = Cluster::start(1).await;
    let client = &cluster.client(0).await;
    let first = list(client).await.remove(0);
    assert_eq!(first.name, "n0");
    assert_eq!(first.client_urls, [format!("http://{}", cluster.address(0))]);
    for url in ["", "localhost:1", "http://localhost", "ftp://localhost:1", "http://localhost:1/a"]
    {
        assert_eq!(add(client, url, false).await, Err(Status::MEMBER_URLS_INVALID), "{url}");
    }
    assert_eq!(add(client, &first.peer_urls[0], false).await, Err(Status::PEER_URLS_EXIST));

    let url = free_url();
    let learner = add(client, &url, true).await.unwrap();
    let expected =
        Member { id: learner.id, peer_urls: vec![url], is_learner: true, ..Member::default() };
    assert_eq!(learner, expected);
    assert_eq!(add(client, &free_url(), true).await, Err(Status::TOO_MANY_LEARNERS));
    assert_eq!(promote(client, learner.id).await, Err(Status::LEARNER_NOT_READY));
    assert_eq!(promote(client, first.id).await, Err(Status::NOT_A_LEARNER));
    assert_eq!(promote(client, 7).await, Err(Status::MEMBER_NOT_FOUND));

    let url = free_url();
    let moved = update(client, learner.id, &url).await.unwrap();
    assert_eq!(moved, Member { peer_urls: vec![url.clone()], ..expected });
    assert_eq!(update(client, first.id, &url).await, Err(Status::PEER_URLS_EXIST));
    assert_eq!(update(client, 7, &url).await, Err(Status::MEMBER_NOT_FOUND));

    let voter = add(client, &free_url(), false).await.unwrap();
    assert!(!voter.is_learner);
    assert_eq!(add(client, &free_url(), false).await, Err(Status::NOT_ENOUGH_STARTED));
    assert_eq!(remove(client, first.id).await, Err(Status::NOT_ENOUGH_STARTED));
    remove(client, voter.id).await.unwrap();
    assert_eq!(remove(client, learner.id).await.unwrap(), [first]);
    assert_eq!(remove(client, learner.id).await, Err(Status::MEMBER_NOT_FOUND));
}

#[tokio::test(flavor = "multi_thread")]
async fn learner_keeps_its_id_whether_it_asks_to_join_or_is_invited() {
    for wait in [false, true] {
        let (cluster, folder) = (Cluster::start(1).await, tempfile::tempdir().unwrap());
        let (client, peer_listen) = (&cluster.client(0).await, free_address().unwrap());
        let url = format!("http://localhost:{}", peer_listen.port());
        let id = add(client, &url, true).await.unwrap().id;
        let config = Config {
            name: Some("late".to_owned()),
            peer_listen,
            join: Vec::from_iter((!wait).then(|| cluster.node(0).peer_address().to_string())),
            wait,
            ..Config::new(folder.path())
        };
        let node = Box::pin(Node::open(config)).await.unwrap();
        let promoted = async || {
            promote(client, id).await.inspect_err(|it| assert_eq!(*it, Status::LEARNER_NOT_READY))
        };
        wait::until_async("the promotion", promoted).await;
        let members = list(client).await;
        let late = members.iter().find(|member| member.name == "late").unwrap();
        assert_eq!((members.len(), late.id, late.is_learner), (2, id, false));
        assert_eq!(node.admin().id().get(), id);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn running_members_get_new_addresses() {
    let cluster = Cluster::start(2).await;
    let client = &cluster.client(0).await;
    for member in list(client).await {
        let url = member.peer_urls[0].replace("127.0.0.1", "localhost");
        assert_eq!(update(client, member.id, &url).await.unwrap().peer_urls, [url]);
    }
    assert_eq!(list(&cluster.client(1).await).await, list(client).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn learner_refuses_reads_from_its_start_and_stays_a_learner_while_it_lags() {
    let mut cluster = Cluster::start(2).await;
    let clients = [cluster.client(0).await, cluster.client(1).await];
    let id = add(&clients[0], &cluster.plan_node(), true).await.unwrap().id;
    cluster.restart(2).await;
    let read = RangeRequest { key: bytes("k"), ..RangeRequest::default() };
    assert_eq!(
        cluster.client(2).await.call(method::RANGE, &read).await,
        Err(Status::NOT_FOR_LEARNER)
    );
    let stale = RangeRequest { serializable: true, ..read.clone() };
    let streamed = read_stream(&cluster.client(2).await, &stale, async || ()).await;
    assert_eq!(streamed, Err(Status::NOT_FOR_LEARNER));

    cluster.stop(2).await;
    for _ in 0..10 {
        cluster.put("k", "missed").await;
    }
    let refusals = tokio::join!(promote(&clients[0], id), promote(&clients[1], id));
    assert_eq!(refusals, (Err(Status::LEARNER_NOT_READY), Err(Status::LEARNER_NOT_READY)));

    cluster.restart(2).await;
    let admin = cluster.node(0).admin();
    let follower = &clients[usize::from(admin.leader() == Some(admin.id()))];
    let promoted = async || {
        promote(follower, id).await.inspect_err(|it| assert_eq!(*it, Status::LEARNER_NOT_READY))
    };
    wait::until_async("the promotion", promoted).await;
    assert!(list(follower).await.iter().all(|member| !member.is_learner));
}
