//! The tokens of `Authenticate`. The tests store tokens that are already old, so that they do not wait for an expiry.

use std::sync::Arc;
use std::time::Duration;

use remex_etcd::Code;
use remex_model::auth::{Name, RuleChange, Rules, Secret, TokenHash};
use remex_testkit::wait;

use super::*;

fn rules(cluster: &Cluster) -> Arc<Rules> {
    cluster.node(0).admin().users().unwrap().rules()
}

fn sliding(text: &str) -> String {
    Secret(text.into()).into_sliding().0
}

async fn add_token(cluster: &Cluster, token: &str, ttl_ms: u64) {
    let (user, hash) = (Name::new("ada").unwrap(), TokenHash::of(token.as_bytes()));
    write(
        cluster,
        Write::Auth(Box::new(RuleChange::AddToken { user, hash, ttl_ms, is_login: true })),
    )
    .await;
}

async fn wait_for_renewal(cluster: &Cluster, token: &str, ttl_ms: u64) {
    let is_renewed = async || {
        let token = Arc::clone(&rules(cluster).tokens[&TokenHash::of(token.as_bytes())]);
        token.expires_ms > token.created_ms + ttl_ms
    };
    wait::until_async("a renewal", is_renewed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn use_renews_an_old_token_once_and_no_other_token() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    enable(&client).await;
    let (old, expired) = (sliding("old"), sliding("expired"));
    for (token, ttl_ms) in [(&old[..], 200_000), ("native", 200_000), (&expired, 0)] {
        add_token(&cluster, token, ttl_ms).await;
    }
    let fresh = authenticate(&client, "ada", PASSWORD).await.unwrap();
    let (admin, context) =
        (cluster.node(0).admin(), Context::of_node(Instant::now() + TEST_TIMEOUT));
    let before =
        (rules(&cluster).revision + 1, admin.read_audit(&context, 1).await.unwrap().newest);
    for token in ["native", &fresh, &old].repeat(10) {
        with_token(&client, token).call(method::PUT, &put("a")).await.unwrap();
    }
    assert_eq!(
        with_token(&client, &expired).call(method::PUT, &put("a")).await,
        Err(Status::INVALID_TOKEN)
    );
    wait_for_renewal(&cluster, &old, 300_000).await;
    assert_eq!(
        (rules(&cluster).revision, admin.read_audit(&context, 1).await.unwrap().newest),
        before
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn open_stream_keeps_its_token() {
    let cluster = Cluster::start_with(1, |it| it.etcd.token_ttl = Duration::from_secs(16)).await;
    let (client, token) = (cluster.client(0).await, sliding("stream"));
    enable(&client).await;
    // The stream begins before the token exists, so its start cannot cause the renewal.
    let (sender, mut receiver) =
        with_token(&client, &token).open(method::HEALTH_WATCH).await.unwrap();
    sender.send_last(&HealthCheckRequest::default()).unwrap();
    soon(receiver.next()).await.unwrap();
    add_token(&cluster, &token, 16_000).await;
    wait_for_renewal(&cluster, &token, 16_000).await;
}

/// A node that lacks a token waits up to 2 s for newer rules, whatever the timeout of the request. If it is too busy to get
/// them, it asks for a retry. It must neither call the token invalid nor refuse without waiting.
async fn read_with_new_token(client: &Client, token: &str) {
    // The queue of the node refuses a request after half of its time.
    const WAIT_MIN: Duration = Duration::from_secs(1);
    let client = with_token(client, token);
    let read = RangeRequest { key: bytes("a"), serializable: true, ..Default::default() };
    wait::until_async("a confirmed token", async || {
        let start = Instant::now();
        let result = client.call(method::RANGE, &read).await;
        if let Err(refusal) = &result {
            assert!(
                matches!(refusal.code(), Code::ResourceExhausted | Code::Unavailable),
                "{refusal}"
            );
            assert!(start.elapsed() >= WAIT_MIN, "the node did not wait: {refusal}");
        }
        result
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn burst_of_logins_gives_tokens_that_work_at_once_on_other_nodes() {
    let cluster = Cluster::start(3).await;
    let clients = [cluster.client(0).await, cluster.client(1).await, cluster.client(2).await];
    enable(&clients[0]).await;
    let first = login(&clients[1], "ada").await;
    let uses = (0..200).map(async |number| {
        let token = authenticate(&clients[1], "ada", PASSWORD).await.unwrap();
        read_with_new_token(&clients[number % 3], &token).await;
    });
    futures_util::future::join_all(uses).await;
    first.call(method::PUT, &put("a")).await.unwrap();
    assert_eq!(cluster.node(1).admin().users().unwrap().rules().tokens.len(), 201);

    for (client, visible) in [(&first, 3), (&clients[1], 1)] {
        let listed = client.call(method::MEMBER_LIST, &MemberListRequest::default()).await.unwrap();
        assert_eq!(listed.members.len(), visible, "a stranger sees only the node that responds");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_from_before_the_users_can_resume_with_a_login() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let (mut sender, mut receiver) = client.open(method::WATCH).await.unwrap();
    let create_request = Some(WatchCreateRequest { key: bytes("a"), ..Default::default() });
    sender.send(&WatchRequest { create_request, ..Default::default() }).unwrap();
    assert!(soon(receiver.next()).await.unwrap().unwrap().created);
    enable(&client).await;
    assert_eq!(soon(receiver.next()).await.unwrap_err().code(), Code::Unavailable);
}
