//! Tests of users and permissions when commands are applied.

mod history;
mod holes;
mod matrix;
mod quotas;

use std::sync::Arc;

use remex_command::{Applied, Proposal};
use remex_engine::MemoryEngine;
use remex_model::auth::{Name, PasswordHash, Permission, RuleChange, TokenHash, Verb};
use remex_model::{
    Caller, ClusterId, Command, ErrorCode, Failure, KeyRange, Membership, Operation, Origin,
    Outcome, Predicate, Term, Transaction, Value, Write,
};
use remex_state::{Options, State, snapshot};

const TTL_MS: u64 = 1000;
const DENIED: Result<(), ErrorCode> = Err(ErrorCode::Denied);
const UNAUTHENTICATED: Result<(), ErrorCode> = Err(ErrorCode::Unauthenticated);

/// A state with users enabled. The token of each user is the name of the user.
struct Store {
    engine: Arc<MemoryEngine>,
    state: State<MemoryEngine>,
    now_ms: u64,
}

impl Store {
    /// Creates a store in which `ada` is admin of `a/`, and `bob` of `b/`.
    fn new() -> Self {
        let (engine, members) =
            (Arc::new(MemoryEngine::new()), Membership::initial([crate::member(1)]));
        let state = State::open(Arc::clone(&engine), Options::default(), Some(members)).unwrap();
        let mut store = Self { engine, state, now_ms: 0 };
        store
            .change("", RuleChange::AddRootToken { hash: hash("root"), ttl_ms: u64::MAX })
            .unwrap();
        store.change("", RuleChange::SetEnabled(true)).unwrap();
        store.add_user("ada", &[(Verb::Admin, KeyRange::prefix("a/"))]);
        store.add_user("bob", &[(Verb::Admin, KeyRange::prefix("b/"))]);
        store
    }

    fn add_user(&mut self, text: &str, permissions: &[(Verb, KeyRange)]) {
        let user = name(text);
        let permissions =
            permissions.iter().cloned().map(|(verb, range)| Permission { verb, range }).collect();
        let password = Some(PasswordHash { salt: [1; 16], hash: [2; 32] });
        for change in [
            RuleChange::AddRole(user),
            RuleChange::SetPermissions { role: user, permissions, is_granted: true },
            RuleChange::AddUser { user, password, roles: [user].into() },
            RuleChange::AddToken { user, hash: hash(text), ttl_ms: TTL_MS, is_login: false },
        ] {
            self.change("root", change).unwrap();
        }
    }

    fn apply(&mut self, command: Command) -> Result<Outcome, ErrorCode> {
        let (index, batch) = (self.state.applied().next(), crate::batch(self.now_ms, &[command]));
        let mut applied = self.state.apply(index, Term(1), batch).unwrap();
        match applied.receipts.remove(0).1.into_outcome() {
            Outcome::Failed { failure: Failure::Rejected(error), .. } => {
                assert!(applied.changes.is_empty() && applied.rules.is_none());
                Err(error.code)
            }
            outcome => Ok(outcome),
        }
    }

    fn write(&mut self, token: &str, write: Write) -> Result<(), ErrorCode> {
        self.apply(command(token, write)).map(drop)
    }

    fn change(&mut self, token: &str, change: RuleChange) -> Result<(), ErrorCode> {
        self.write(token, Write::Auth(Box::new(change)))
    }
}

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn hash(token: &str) -> TokenHash {
    TokenHash::of(token.as_bytes())
}

/// Returns a command with this token. The empty token stands for an anonymous client.
fn command(token: &str, write: Write) -> Command {
    let origin = Origin {
        caller: Caller::Token(hash(token)),
        address: None,
        request_id: String::new(),
        wants_previous: false,
    };
    Command {
        writes: vec![write],
        origin: (!token.is_empty()).then(|| Box::new(origin)),
        ..Command::default()
    }
}

fn put(key: &str, lease: u64) -> Write {
    Write::Put { key: key.into(), value: Value::raw("v"), lease }
}

fn grant(lease: u64) -> Write {
    Write::GrantLease { lease, ttl_ms: 60_000 }
}

fn range(start: &'static str, end: Option<&'static str>) -> KeyRange {
    KeyRange { start: start.into(), end: end.map(Into::into) }
}

/// Puts an operation into one branch of a transaction.
fn nest(operation: Operation, is_else: bool) -> Write {
    let (then, otherwise) =
        if is_else { (Vec::new(), vec![operation]) } else { (vec![operation], Vec::new()) };
    Write::Transaction(Box::new(Transaction { comparisons: Vec::new(), then, otherwise }))
}

#[test]
fn forecast_makes_the_decisions_of_apply() {
    let mut store = Store::new();
    for (command, branches) in [
        (command("ada", nest(Operation::Write(put("a/1", 0)), false)), Some(vec![true])),
        (command("ada", put("a/1", 0)).only_if("a/1".into(), Predicate::Absent), None),
        (command("ada", put("a/1", 7)), None),
        (command("ada", put("b/1", 0)), None),
        (command("root", Write::Auth(Box::new(RuleChange::RemoveUser(name("eve"))))), None),
    ] {
        let forecast = store.state.forecast(&Proposal::from_command(command.clone())).unwrap();
        let (index, batch) = (store.state.applied().next(), crate::batch(0, &[command]));
        let (_, receipt) = store.state.apply(index, Term(1), batch).unwrap().receipts.remove(0);
        assert_eq!(forecast.clone().ok(), branches);
        match forecast {
            Ok(_) => assert!(receipt.applied.has_taken_effect()),
            Err(declined) => assert_eq!(receipt.applied, Applied::Declined(declined)),
        }
    }
}

#[test]
fn position_in_the_log_decides_a_write_that_races_a_change() {
    let mut store = Store::new();
    let change = |change| command("root", Write::Auth(Box::new(change)));
    let commands = [
        change(RuleChange::SetEnabled(false)),
        command("", put("a/1", 0)),
        change(RuleChange::SetEnabled(true)),
        command("", put("a/2", 0)),
        command("ada", put("a/3", 0)),
        change(RuleChange::RevokeToken(hash("ada").id())),
        command("ada", put("a/4", 0)),
    ];
    let applied = store
        .state
        .apply(store.state.applied().next(), Term(1), crate::batch(0, &commands))
        .unwrap();
    let keys: Vec<_> = applied.changes.iter().map(|it| it.key.as_text().unwrap()).collect();
    assert_eq!(keys, ["a/1", "a/3"]);
}

#[test]
fn token_expires_by_the_time_of_the_log_entry() {
    let mut store = Store::new();
    store.now_ms = TTL_MS - 1;
    assert_eq!(store.write("ada", put("a/1", 0)), Ok(()));
    store.now_ms = TTL_MS;
    assert_eq!(store.write("ada", put("a/1", 0)), UNAUTHENTICATED);
}

#[test]
fn rules_and_lease_owners_survive_flush_and_snapshot() {
    let mut store = Store::new();
    store.write("ada", grant(7)).unwrap();
    for change in [
        RuleChange::SetPassword { user: name("ada"), password: None },
        RuleChange::RemoveUser(name("bob")),
        RuleChange::RemoveRole(name("ada")),
    ] {
        store.change("root", change).unwrap();
        assert!(store.state.has_urgent_changes());
        let frozen = store.state.freeze().unwrap();
        frozen.write().unwrap();
        drop(store.state.finish_flush(frozen));
        assert!(!store.state.has_urgent_changes());
        let (mut file, engine) = (Vec::new(), MemoryEngine::new());
        snapshot::export(&*store.engine, ClusterId(1), &mut file).unwrap();
        snapshot::import(&engine, snapshot::Reader::new(&file[..]).unwrap(), None).unwrap();
        let copy = State::open(Arc::new(engine), Options::default(), None).unwrap();
        assert_eq!(copy.rules(), store.state.rules());
        assert_eq!(copy.lease_owner(7), Some(copy.rules().users[&name("ada")].id));
    }
}
