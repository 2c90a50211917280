//! A client that sends every kind of operation as one of three users, and changes their access meanwhile.
//!
//! Root and Bob have a token, and Alice has a certificate. Alice and Bob share one role.

use remex_command::auth::{Name, Permission, RuleChange, TokenHash, Verb};
use remex_command::{Caller, KeyRange, Op, Origin, Proposal};

use super::{Client, OpKind, Operation};
use crate::checks::ExpectedRules;
use crate::environment::Environment;
use crate::rng::Rng;

const ROOT_TOKEN: TokenHash = TokenHash([1; 32]);
const BOB_TOKEN: TokenHash = TokenHash([2; 32]);

/// Number of changes that create the users and enable them.
const SETUP_CHANGES: u64 = 7;

impl Client {
    pub(super) fn generate_user_operation(&mut self, env: &Environment) -> Operation {
        let (authorization, kinds) = (&env.checks.authorization, &env.settings.user_ops);
        let kind = match self.rng.below(10) {
            _ if authorization.rules().revision < SETUP_CHANGES => OpKind::Auth,
            0..2 => OpKind::Auth,
            2..4 => OpKind::Writes,
            4..7 if self.deletion.is_running() => OpKind::DeleteStep,
            7 if env.checks.queued_deletes.has_unfinished() => OpKind::ContinueDelete,
            _ => self.rng.pick(kinds),
        };
        let op = self.generate_op(kind, env);
        // Each user has separate request keys, so all steps of a delete need the same sender.
        let is_step = kind == OpKind::DeleteStep;
        let caller = match is_step || self.rng.chance(5_000) {
            true => Caller::Certificate(name("alice")),
            false => Caller::Token(BOB_TOKEN),
        };
        let mut proposal = Proposal { origin: Some(origin(caller)), ..op.into() };
        if !is_step && !authorization.allows(&proposal) && self.rng.chance(8_000) {
            proposal.origin = Some(origin(Caller::Token(ROOT_TOKEN)));
        }
        // Bob can become another user between two attempts, which would then be two requests.
        if authorization.rules().sender(&proposal).is_some_and(|user| user != name("bob")) {
            proposal.request_key = match kind {
                OpKind::DeleteStep => Some(self.deletion.request_key(self.number)),
                OpKind::Writes
                | OpKind::Transaction
                | OpKind::Update
                | OpKind::Guarded
                | OpKind::Settings
                | OpKind::Admin
                | OpKind::Import
                | OpKind::Irregular => self.next_request_key(env),
                _ => None,
            };
        }
        Operation::write(Vec::new(), proposal, env)
    }
}

pub(super) fn name(text: &str) -> Name {
    Name::new(text).expect("the simulated names are valid")
}

pub(crate) fn origin(caller: Caller) -> Box<Origin> {
    Box::new(Origin { caller, address: None, request_id: String::new(), wants_previous: false })
}

/// Grants access that is missing, or withdraws some.
pub(super) fn change_rules(rng: &mut Rng, rules: &ExpectedRules) -> Op {
    let mut missing = missing_access(rules);
    let grants = !missing.is_empty() && (rules.revision < SETUP_CHANGES || rng.chance(8_000));
    let (role, user) = (name("staff"), name(rng.pick(&["alice", "bob"])));
    Op::Auth(Box::new(match rng.below(16) {
        _ if grants => missing.swap_remove(rng.below(missing.len())),
        0 => RuleChange::SetEnabled(false),
        1 => RuleChange::RemoveRole(role),
        2 => RuleChange::RemoveUser(name("bob")),
        3..6 => RuleChange::RevokeToken(BOB_TOKEN.id()),
        6..10 => RuleChange::SetRole { user, role, is_granted: false },
        _ => {
            let permissions = permissions().into_iter().filter(|_| rng.chance(6_000)).collect();
            RuleChange::SetPermissions { role, permissions, is_granted: false }
        }
    }))
}

/// Returns the changes towards full access that are possible now.
fn missing_access(rules: &ExpectedRules) -> Vec<RuleChange> {
    let (role, bob, ttl_ms) = (name("staff"), name("bob"), u64::MAX);
    let mut changes = Vec::new();
    if !rules.tokens.contains_key(&ROOT_TOKEN) {
        changes.push(RuleChange::AddRootToken { hash: ROOT_TOKEN, ttl_ms });
    } else if !rules.is_enabled {
        changes.push(RuleChange::SetEnabled(true));
    }
    let Some(granted) = rules.roles.get(&role) else {
        changes.push(RuleChange::AddRole(role));
        return changes;
    };
    if granted.len() < permissions().len() {
        changes.push(RuleChange::SetPermissions {
            role,
            permissions: permissions().into(),
            is_granted: true,
        });
    }
    changes.extend([name("alice"), bob].into_iter().filter_map(
        |user| match rules.users.get(&user) {
            None => Some(RuleChange::AddUser { user, password: None, roles: [role].into() }),
            Some((_, roles)) => {
                roles.is_empty().then_some(RuleChange::SetRole { user, role, is_granted: true })
            }
        },
    ));
    if rules.users.contains_key(&bob) && !rules.tokens.contains_key(&BOB_TOKEN) {
        changes.push(RuleChange::AddToken { user: bob, hash: BOB_TOKEN, ttl_ms, is_login: false });
    }
    changes
}

fn permissions() -> [Permission; 3] {
    [(Verb::Read, "txn/"), (Verb::Write, "txn/"), (Verb::Admin, "txn/a")]
        .map(|(verb, prefix)| Permission { verb, range: KeyRange::prefix(prefix) })
}
