//! Tests of the limits that users share. They need calls that no client can make.

use std::time::{Duration, Instant};

use remex_command::{Op, Proposal, SettingChange, SettingId};
use remex_model::auth::{Name, Permission, RuleChange, TokenHash, Verb};
use remex_model::{
    Caller, Command, Context, ErrorCode, KeyRange, List, NodeId, SESSION_ID_MIN, Value, Write,
    lock_key,
};
use remex_testkit::wait;

use crate::peers::no_leader::unconfirmed;
use crate::unpoisoned::read;
use crate::{Config, Node};

const TIMEOUT: Duration = Duration::from_secs(60);

fn context(user: &str) -> Context<'static> {
    let caller = Caller::Token(TokenHash::of(user.as_bytes()));
    Context { caller, ..Context::until(Instant::now() + TIMEOUT) }
}

fn command(writes: Vec<Write>) -> Command {
    Command { writes, ..Command::default() }
}

fn grant(lease: u64) -> Write {
    Write::GrantLease { lease, ttl_ms: 3_600_000 }
}

/// Proposes writes without the checks of the receiving node.
async fn commit(node: &Node, user: &str, writes: Vec<Write>) {
    let proposal = Proposal::from_command(command(writes));
    let receipt = node.node_context.requests.commit(&context(user), proposal).await.unwrap();
    assert!(receipt.applied.has_taken_effect(), "{receipt:?}");
}

async fn change(node: &Node, change: RuleChange) {
    commit(node, "root", vec![Write::Auth(Box::new(change))]).await;
}

/// Enables the users `root`, `ada` and `bob`. The token of each is its name.
async fn enable_users(node: &Node) {
    let (role, ttl_ms) = (Name::new("all").unwrap(), 3_600_000);
    change(node, RuleChange::AddRootToken { hash: TokenHash::of(b"root"), ttl_ms }).await;
    change(node, RuleChange::AddRole(role)).await;
    let permissions = vec![Permission { verb: Verb::Admin, range: KeyRange::all() }];
    change(node, RuleChange::SetPermissions { role, permissions, is_granted: true }).await;
    for name in ["ada", "bob"] {
        let (user, hash) = (Name::new(name).unwrap(), TokenHash::of(name.as_bytes()));
        change(node, RuleChange::AddUser { user, password: None, roles: [role].into() }).await;
        change(node, RuleChange::AddToken { user, hash, ttl_ms, is_login: false }).await;
    }
    change(node, RuleChange::SetEnabled(true)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_leaves_sessions_to_others_while_users_are_enabled() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(Config::new(directory.path())).await.unwrap();
    enable_users(&node).await;
    let sessions = (1..79_200).map(|number| grant(SESSION_ID_MIN + number));
    let first = Write::Delete { key: "a first grant would end without keys".into() };
    commit(&node, "ada", std::iter::once(first).chain(sessions).collect()).await;

    let service = node.service();
    let open = async |user, number: u64| {
        service.write(&context(user), command(vec![grant(u64::MAX - number)])).await
    };
    open("ada", 0).await.unwrap();
    let error = open("ada", 1).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Conflict);
    assert!(error.detail.starts_with("the user `ada` has 79200 of the 100000 sessions"), "{error}");
    open("bob", 2).await.unwrap();
    open("root", 3).await.unwrap();
    change(&node, RuleChange::SetEnabled(false)).await;
    open("ada", 1).await.unwrap();
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_user_loses_sessions_and_long_locks_but_no_data() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(Config::new(directory.path())).await.unwrap();
    enable_users(&node).await;
    let put = |key, lease| Write::Put { key, value: Value::raw("v"), lease };
    commit(&node, "ada", vec![grant(1), put("data".into(), 1)]).await;
    let mut writes = vec![grant(2), put(lock_key("job", 2), 2)];
    writes.extend((0..600).map(|number| SESSION_ID_MIN + number).chain([3]).map(grant));
    commit(&node, "ada", writes).await;
    let short = Write::GrantLease { lease: 5, ttl_ms: 60_000 };
    commit(&node, "ada", vec![short, put(lock_key("short", 5), 5)]).await;
    for lease in [4, u64::MAX] {
        commit(&node, "bob", vec![grant(lease)]).await;
    }

    let user = Name::new("ada").unwrap();
    change(&node, RuleChange::RemoveUser(user)).await;
    change(&node, RuleChange::AddUser { user, password: None, roles: [].into() }).await;
    let replica = node.node_context.requests.replica().unwrap();
    let have_ended = async || read(&replica.state).session_count() <= 1;
    wait::until_async("the end of the user's sessions", have_ended).await;
    {
        let state = read(&replica.state);
        assert_eq!(state.leases().map(|it| it.lease).collect::<Vec<_>>(), [1, 4, 5]);
        assert!(state.lease(u64::MAX).is_some());
        let exists = |key| state.get(&key, None).unwrap().record.is_some();
        assert!(exists("data".into()) && !exists(lock_key("job", 2)));
        assert!(exists(lock_key("short", 5)), "its holder may still be working");
    }
    drop(replica);
    node.shutdown().await.unwrap();
}

#[tokio::test]
async fn other_tasks_run_during_a_short_listing() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(Config::new(directory.path())).await.unwrap();
    let replica = node.node_context.requests.replica().unwrap();
    let other = tokio::spawn(async {});
    replica.list(&context("root"), List::default()).await.unwrap();
    assert!(other.is_finished());
    drop(replica);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_read_reports_no_leader_only_if_the_leader_is_unreachable() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(Config::new(directory.path())).await.unwrap();
    let replica = node.node_context.requests.wait_readable(&context("ada"), None).await.unwrap();
    let leaders = [replica.cluster.local_member.id, NodeId(7)];
    let codes = leaders.map(|leader| unconfirmed(&replica.cluster, leader).code);
    assert_eq!(codes, [ErrorCode::Timeout, ErrorCode::NoLeader]);
}

/// Each write passes a node that still has the rules from before the last change.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lagging_node_decides_by_the_current_value_rules() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(Config::new(directory.path())).await.unwrap();
    enable_users(&node).await;
    let requests = &node.node_context.requests;
    let write = async |op: Op| requests.write(&context("ada"), op.into()).await;
    for (format, good, bad) in
        [("yaml", "a: 1", "["), ("json", "1", "a: 1"), ("toml", "a = 1", "1")]
    {
        let replica = requests.ready_replica().unwrap();
        let outdated = read(&replica.state).settings().clone();
        let change = SettingChange::parse(SettingId::VALUE_FORMAT, "a".into(), format).unwrap();
        write(Op::Settings(vec![change])).await.unwrap();
        // After one more entry, the driver has certainly published the change.
        write(Op::put("b".into(), "".into())).await.unwrap();
        requests.limits.apply(&outdated);

        assert!(write(Op::put("a".into(), good.into())).await.unwrap().applied.has_taken_effect());
        assert_eq!(
            write(Op::put("a".into(), bad.into())).await.unwrap_err().code,
            ErrorCode::BadRequest
        );
    }
    node.shutdown().await.unwrap();
}
