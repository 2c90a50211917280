//! Every RPC for every kind of caller, over gRPC and the gateway. The expectation uses sets of sample keys, not ranges.

use std::collections::BTreeSet;

use futures_util::future::LocalBoxFuture;
use permission_type::{READ, READWRITE, WRITE};
use remex_etcd::proto::method::Method;

use super::*;

/// A lease without an owner. It has the key `b/7`, which holds the lock and the election `b`.
const LEASE: i64 = 7;

/// A user, its permission, and the sample keys that it may read and write. The sample `B` stands for the keys between `b`
/// and `c`, and `z` for all keys after the prefix `c`.
const USERS: [(&str, i32, &str, &str, &str, &str); 6] = [
    ("reader", READ, "b", "c", "bB", ""),
    ("writer", WRITE, "b", "c", "", "bB"),
    ("both", READWRITE, "b", "c", "bB", "bB"),
    ("one-key", READWRITE, "b", "", "b", "b"),
    ("other", READWRITE, "c", "d", "c", "c"),
    ("open-end", READWRITE, "b", "\0", "bBcz", "bBcz"),
];

const RANGES: [(&str, &str, &str); 5] = [
    ("b", "", "b"),
    ("b", "c", "bB"),
    ("b", "d", "bBc"),
    ("b", "\0", "bBcz"),
    ("\0", "\0", "abBcz"),
];

#[derive(Clone, Copy)]
enum Needs {
    Nothing,
    /// The response tells a caller without a token no more than `/v1/node` does.
    UserOrAnonymous,
    User,
    /// This user, or root.
    Only(&'static str),
    Root,
    /// The sample keys that the request reads and writes.
    Keys(&'static str, &'static str),
    AnyWrite,
}

/// Sends a request over gRPC, and returns its first response as JSON.
type Grpc = Box<dyn Fn(Client) -> LocalBoxFuture<'static, Result<Value, Status>>>;

struct Row {
    name: &'static str,
    gateway: &'static [&'static str],
    body: String,
    grpc: Grpc,
    needs: Needs,
    /// Whether an allowed request fails for another reason. Such a request cannot damage the cluster.
    fails: bool,
    has_lease: bool,
}

impl Row {
    fn new<Q: Message + Clone, R: Message>(
        name: &'static str,
        method: fn() -> Method<Q, R>,
        request: Q,
        needs: Needs,
    ) -> Self {
        let body = json(&request).to_string();
        let grpc: Grpc = Box::new(move |client| {
            let request = request.clone();
            Box::pin(async move {
                let (sender, mut receiver) = client.open(method()).await?;
                // If the server has refused the request already, the receiver has the reason.
                sender.send_last(&request).ok();
                Ok(json(&soon(receiver.next()).await?.expect("the RPC has a response")))
            })
        });
        Self { name, gateway: method().gateway, body, grpc, needs, fails: false, has_lease: false }
    }

    fn failing(self) -> Self {
        Self { fails: true, ..self }
    }

    fn with_lease(self) -> Self {
        Self { has_lease: true, ..self }
    }

    /// Returns the error that a caller without access gets.
    fn refusal(&self, caller: &str) -> Option<Status> {
        let (.., readable, writable) =
            USERS.into_iter().find(|it| it.0 == caller).unwrap_or_default();
        let within = |keys: &str, allowed: &str| keys.chars().all(|key| allowed.contains(key));
        let is_allowed = match (self.needs, caller) {
            (Needs::Nothing, _) | (Needs::UserOrAnonymous, "anonymous") | (_, "root") => true,
            (_, "anonymous") => return Some(Status::USER_EMPTY),
            (_, "unknown") => return Some(Status::INVALID_TOKEN),
            (Needs::User | Needs::UserOrAnonymous, _) => true,
            (Needs::Only(user), _) => user == caller,
            (Needs::Root, _) => false,
            (Needs::Keys(reads, writes), _) => within(reads, readable) && within(writes, writable),
            (Needs::AnyWrite, _) => !writable.is_empty(),
        };
        (!is_allowed).then_some(Status::PERMISSION_DENIED)
    }
}

fn json(message: &impl Json) -> Value {
    let mut out = Vec::new();
    message.write_json(&[], &mut out);
    serde_json::from_slice(&out).unwrap()
}

macro_rules! row {
    ($method:ident, $needs:expr) => {
        row!($method, $needs, Default::default())
    };
    ($method:ident, $needs:expr, $request:expr) => {
        Row::new(stringify!($method), || method::$method, $request, $needs)
    };
}

/// Returns the rows of an operation in transactions. `t` is the branch `success`, and `e` is the branch `failure`.
fn nested(operation: &RequestOp, needs: Needs) -> [Row; 3] {
    ["t", "e", "tete"].map(|nesting| {
        let outer = nesting.chars().fold(operation.clone(), |inner, branch| {
            let (success, failure) =
                if branch == 't' { (vec![inner], vec![]) } else { (vec![], vec![inner]) };
            let txn = TxnRequest { success, failure, ..Default::default() };
            RequestOp { request_txn: Some(txn), ..Default::default() }
        });
        row!(TXN, needs, outer.request_txn.unwrap())
    })
}

fn key_rows() -> Vec<Row> {
    let (mut rows, none) = (Vec::new(), RequestOp::default);
    for (key, end, keys) in RANGES {
        let (pair, reads) = (|| (bytes(key), bytes(end)), Needs::Keys(keys, ""));
        let (key, range_end) = pair();
        let range = RangeRequest { key, range_end, ..Default::default() };
        rows.push(row!(RANGE, reads, range.clone()));
        rows.push(row!(RANGE_STREAM, reads, range.clone()));
        rows.push(row!(
            RANGE,
            reads,
            RangeRequest { count_only: true, serializable: true, ..range.clone() }
        ));
        rows.extend(nested(&RequestOp { request_range: Some(range), ..none() }, reads));
        let (key, range_end) = pair();
        let txn = TxnRequest {
            compare: vec![Compare { key, range_end, ..Default::default() }],
            ..Default::default()
        };
        rows.push(row!(TXN, reads, txn.clone()));
        rows.extend(nested(&RequestOp { request_txn: Some(txn), ..none() }, reads));
        let (key, range_end) = pair();
        let create_request = Some(WatchCreateRequest { key, range_end, ..Default::default() });
        rows.push(row!(WATCH, reads, WatchRequest { create_request, ..Default::default() }));
        for prev_kv in [false, true] {
            let ((key, range_end), needs) =
                (pair(), Needs::Keys(if prev_kv { keys } else { "" }, keys));
            let delete = DeleteRangeRequest { key, range_end, prev_kv };
            rows.push(row!(DELETE_RANGE, needs, delete.clone()));
            rows.extend(nested(&RequestOp { request_delete_range: Some(delete), ..none() }, needs));
        }
    }
    for (request, needs) in [
        (put("b"), Needs::Keys("", "b")),
        (PutRequest { prev_kv: true, ..put("b") }, Needs::Keys("b", "b")),
        (PutRequest { lease: LEASE, ..put("c") }, Needs::Keys("", "Bc")),
        (PutRequest { ignore_value: true, ..put("b/7") }, Needs::Keys("", "B")),
        // The node reads the lease of the key.
        (PutRequest { ignore_lease: true, ..put("b/7") }, Needs::Keys("B", "B")),
    ] {
        rows.push(row!(PUT, needs, request.clone()).with_lease());
        rows.extend(
            nested(&RequestOp { request_put: Some(request), ..none() }, needs).map(Row::with_lease),
        );
    }
    rows
}

fn lease_rows() -> [Row; 12] {
    let (reads, writes, both) = (Needs::Keys("B", ""), Needs::Keys("", "B"), Needs::Keys("B", "B"));
    let (name, key) = (|| bytes("b"), || bytes("b/7"));
    let leader = || Some(LeaderKey { name: name(), key: key(), rev: 1, lease: LEASE });
    [
        row!(LEASE_REVOKE, writes, LeaseId { id: LEASE }),
        row!(LEASE_KEEP_ALIVE, writes, LeaseId { id: LEASE }),
        row!(LEASE_TIME_TO_LIVE, reads, LeaseTimeToLiveRequest { id: LEASE, keys: true }),
        row!(LEASE_TIME_TO_LIVE, Needs::User, LeaseTimeToLiveRequest { id: LEASE, keys: false }),
        row!(LEASE_LEASES, Needs::User),
        row!(LOCK, both, LockRequest { name: name(), lease: LEASE }),
        row!(UNLOCK, writes, UnlockRequest { key: key() }),
        row!(CAMPAIGN, both, CampaignRequest { name: name(), lease: LEASE, value: name() }),
        row!(PROCLAIM, both, ProclaimRequest { leader: leader(), value: name() }).failing(),
        row!(LEADER, reads, LeaderRequest { name: name() }),
        row!(OBSERVE, reads, LeaderRequest { name: name() }),
        row!(RESIGN, both, ResignRequest { leader: leader() }),
    ]
    .map(Row::with_lease)
}

fn other_rows(own_peer_url: &str) -> Vec<Row> {
    use Needs::{Nothing, Only, Root, User};
    let peer_urls = || vec![own_peer_url.to_owned()];
    let disarm =
        AlarmRequest { action: alarm_action::DEACTIVATE, member_id: 1, alarm: alarm_type::NOSPACE };
    vec![
        row!(LEASE_GRANT, Needs::AnyWrite, LeaseGrantRequest { ttl: 600, id: 0 }),
        row!(COMPACT, Root, CompactionRequest { revision: i64::MAX, physical: false }).failing(),
        row!(MEMBER_ADD, Root, MemberAddRequest { peer_urls: peer_urls(), is_learner: true })
            .failing(),
        row!(MEMBER_REMOVE, Root, MemberId { id: 1 }).failing(),
        row!(MEMBER_UPDATE, Root, MemberUpdateRequest { id: 1, peer_urls: peer_urls() }).failing(),
        row!(MEMBER_PROMOTE, Root, MemberId { id: 1 }).failing(),
        row!(MEMBER_LIST, Needs::UserOrAnonymous),
        row!(ALARM, User),
        row!(ALARM, Root, disarm),
        row!(STATUS, User),
        row!(DEFRAGMENT, Root),
        row!(HASH, Root),
        row!(HASH_KV, Root),
        row!(SNAPSHOT, Root),
        row!(MOVE_LEADER, Root, MoveLeaderRequest { target_id: 1 }).failing(),
        row!(DOWNGRADE, Root).failing(),
        row!(
            PREPARE_IMPORT,
            Root,
            PrepareImportRequest { key_chars_max: u64::MAX, ..Default::default() }
        )
        .failing(),
        row!(IMPORT, Root, ImportRequest { changes: bytes("damaged"), ..Default::default() })
            .failing(),
        row!(MIRROR, Root),
        row!(MIRROR_KEYS, Root),
        row!(HEALTH_CHECK, Nothing),
        row!(HEALTH_WATCH, Nothing),
        row!(
            AUTHENTICATE,
            Nothing,
            AuthenticateRequest { name: "ada".into(), password: PASSWORD.into() }
        ),
        row!(AUTH_STATUS, Needs::UserOrAnonymous),
        row!(AUTH_ENABLE, Root),
        row!(
            USER_ADD,
            Root,
            UserAddRequest { name: "new".into(), password: "new".into(), ..Default::default() }
        ),
        row!(USER_GET, Only("reader"), named("reader")),
        row!(USER_GET, Root, named("missing")).failing(),
        row!(USER_LIST, Root),
        row!(USER_DELETE, Root).failing(),
        row!(
            USER_CHANGE_PASSWORD,
            Root,
            UserChangePasswordRequest {
                name: "reader".into(),
                password: "new".into(),
                ..Default::default()
            }
        ),
        row!(USER_GRANT_ROLE, Root).failing(),
        row!(USER_REVOKE_ROLE, Root).failing(),
        row!(ROLE_ADD, Root).failing(),
        row!(ROLE_GET, Only("writer"), RoleRequest { role: "writer".into() }),
        row!(ROLE_LIST, Root),
        row!(ROLE_DELETE, Root).failing(),
        row!(ROLE_GRANT_PERMISSION, Root).failing(),
        row!(ROLE_REVOKE_PERMISSION, Root).failing(),
        // Root is the last caller, so this is the last request.
        row!(AUTH_DISABLE, Root),
    ]
}

fn rows(own_peer_url: &str) -> Vec<Row> {
    key_rows().into_iter().chain(lease_rows()).chain(other_rows(own_peer_url)).collect()
}

/// Returns the text of the error in the first message of a response. A watch reports it as the reason of a cancellation.
fn error_text(message: &Value) -> Option<String> {
    let reason = message["cancel_reason"].as_str().map(|it| it.split("desc = ").last().unwrap());
    reason.or(message["message"].as_str()).map(str::to_owned)
}

async fn reset_lease(cluster: &Cluster) {
    let lease = LEASE.cast_unsigned();
    write(cluster, Write::RevokeLease { lease }).await;
    write(cluster, Write::GrantLease { lease, ttl_ms: 600_000 }).await;
    write(cluster, Write::Put { key: "b/7".into(), value: "1".into(), lease }).await;
}

/// Sends a request, and returns the text of its error.
async fn send(
    cluster: &Cluster,
    client: &Client,
    row: &Row,
    token: &str,
    is_grpc: bool,
) -> Option<String> {
    if is_grpc {
        let response = (row.grpc)(with_token(client, token)).await;
        return response
            .map_or_else(|status| Some(status.message().to_owned()), |it| error_text(&it));
    }
    let response = http(cluster, &format!("POST /v3/{}", row.gateway[0]), token, &row.body).await;
    [&response, &response["result"], &response["error"]].into_iter().find_map(error_text)
}

/// Sends all requests without a token, with an unknown one, as each of these users, and as root.
async fn check(is_grpc: bool, users: &[&str]) {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    for (name, perm_type, key, end, ..) in USERS {
        add_user(&client, name, &[permission(perm_type, key, end)]).await;
    }
    enable(&client).await;
    let refusals = [Status::USER_EMPTY, Status::INVALID_TOKEN, Status::PERMISSION_DENIED];
    let rows = rows(&format!("http://{}", cluster.node(0).admin().node().peer_address));
    let (mut wrong, mut has_changed) = (Vec::new(), true);
    for caller in [&["anonymous", "unknown"], users, &["root"]].concat() {
        let token = match caller {
            "anonymous" => String::new(),
            "unknown" => caller.to_owned(),
            _ => authenticate(&client, caller, PASSWORD).await.unwrap(),
        };
        for row in rows.iter().filter(|row| is_grpc || !row.gateway.is_empty()) {
            if row.has_lease && std::mem::take(&mut has_changed) {
                reset_lease(&cluster).await;
            }
            let error = send(&cluster, &client, row, &token, is_grpc).await;
            has_changed |= error.is_none();
            let is_right = match (row.refusal(caller), &error) {
                (Some(refusal), error) => error.as_deref() == Some(refusal.message()),
                (None, Some(text)) => row.fails && refusals.iter().all(|it| it.message() != text),
                (None, None) => !row.fails,
            };
            if !is_right {
                wrong.push(format!("{caller} {} {}: {error:?}", row.name, row.body));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn matrix_with_one_user_in_grpc() {
    check(true, &["reader"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn matrix_of_rpc_and_caller_in_grpc() {
    check(true, &USERS.map(|it| it.0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn matrix_with_one_user_in_the_gateway() {
    check(false, &["writer"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn matrix_of_rpc_and_caller_in_the_gateway() {
    check(false, &USERS.map(|it| it.0)).await;
}

#[test]
fn matrix_has_every_rpc_of_the_table() {
    let table =
        include_str!("../../../src/transport/table.rs").split_once("static RPCS").unwrap().1;
    // A row without a macro names its method in full.
    let table = table.replace("&method::", "!(");
    let served: BTreeSet<_> =
        table.split("!(").skip(1).filter_map(|row| row.trim_start().split(',').next()).collect();
    assert_eq!(rows("").iter().map(|row| row.name).collect::<BTreeSet<_>>(), served);
}
