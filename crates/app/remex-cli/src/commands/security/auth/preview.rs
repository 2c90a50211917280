//! `--dry-run` of the subcommands of `remex auth` that take access away. The change is applied to a copy of the rules.

use std::sync::Arc;

use remex_model::Error;
use remex_model::auth::{Name, Need, Permission, RuleChange, Rules, Token, TokenHash, Verb};
use serde_json::{Value, json};

use super::arguments::{Action, RoleAction, TokenAction, UserAction, token_id};
use crate::commands::dry_run::rules::{self, Access, Selected};
use crate::commands::dry_run::{self, items, read, refused};
use crate::commands::transfer::counted;
use crate::session::Session;
use crate::terminal::exit::Failure;

/// Returns the change of a subcommand that has the option `--dry-run`, and `None` for any other.
pub(super) fn change(action: &Action) -> Result<Option<RuleChange>, Failure> {
    Ok(Some(match action {
        Action::Enable { dry_run } if dry_run.is_on => RuleChange::SetEnabled(true),
        Action::Disable { dry_run } if dry_run.is_on => RuleChange::SetEnabled(false),
        Action::User(UserAction::Remove { user, dry_run }) if dry_run.is_on => {
            RuleChange::RemoveUser(*user)
        }
        Action::User(UserAction::Passwd { user, dry_run, .. }) if dry_run.is_on => {
            RuleChange::SetPassword { user: *user, password: Some(Default::default()) }
        }
        Action::User(UserAction::Revoke { user, role, dry_run }) if dry_run.is_on => {
            RuleChange::SetRole { user: *user, role: *role, is_granted: false }
        }
        Action::Role(RoleAction::Remove { role, dry_run }) if dry_run.is_on => {
            RuleChange::RemoveRole(*role)
        }
        Action::Role(RoleAction::Revoke { role, verbs, keys, dry_run }) if dry_run.is_on => {
            let range = Selected::of(&json!(keys)).range();
            let permission =
                |verb| Ok(Permission { verb: Verb::parse(verb)?, range: range.clone() });
            let permissions: Result<_, Error> = verbs.split(',').map(permission).collect();
            let permissions = permissions.map_err(refused)?;
            RuleChange::SetPermissions { role: *role, permissions, is_granted: false }
        }
        Action::Token(TokenAction::Revoke { id, dry_run }) if dry_run.is_on => {
            RuleChange::RevokeToken(token_id(id)?)
        }
        _ => return Ok(None),
    }))
}

/// Checks a change, and prints its consequences.
pub(super) async fn run(
    session: &Session<'_>,
    action: &Action,
    change: &RuleChange,
) -> Result<(), Failure> {
    let access = Access::read(session).await?;
    let mut before = Rules { is_enabled: access.is_enabled(), ..Rules::default() };
    add_tokens(&mut before, &read(session, "/v1/auth/tokens").await?).map_err(refused)?;
    let mut actions = vec![change.to_string()];
    if let Err(denied) = access.check(Need::Root) {
        // The list has only the tokens of this user, who may revoke them, and may change a password that is known.
        let is_own = match change {
            RuleChange::RevokeToken(id) => before.tokens.keys().any(|hash| hash.id() == *id),
            _ => matches!(action, Action::User(UserAction::Passwd { current: true, .. })),
        };
        return if is_own { dry_run::print(session.globals, &actions) } else { Err(denied) };
    }
    let (users, roles) =
        (read(session, "/v1/auth/users").await?, read(session, "/v1/auth/roles").await?);
    add_users(&mut before, &users, &roles).map_err(refused)?;
    match change {
        // The command would also create a token of root, so no check can fail.
        RuleChange::SetEnabled(true) => {
            actions.push("refuse all requests without credentials".into())
        }
        RuleChange::SetEnabled(false) => {
            actions.push("allow all requests without credentials".into())
        }
        _ => actions.extend(losses(&before, &before.with_change(change, 0).map_err(refused)?)),
    }
    dry_run::print(session.globals, &actions)
}

/// Returns what each user loses.
fn losses(before: &Rules, after: &Rules) -> Vec<String> {
    let of_user = |name: &Name| {
        let tokens = |rules: &Rules| rules.tokens.values().filter(|it| it.user == *name).count();
        let kept = rights(after, name);
        let mut lost = rights(before, name);
        lost.retain(|right| !kept.contains(right));
        let ended = tokens(before).saturating_sub(tokens(after));
        lost.extend((ended > 0).then(|| counted(ended as u64, "token")));
        (!lost.is_empty()).then(|| format!("take from the user {name}: {}", lost.join(", ")))
    };
    before.users.keys().filter_map(of_user).collect()
}

fn rights(rules: &Rules, name: &Name) -> Vec<String> {
    let Ok(user) = rules.user(name) else { return Vec::new() };
    let permissions = rules.permissions(user).map(|(_, permission)| permission.to_string());
    permissions.chain(user.is_root().then(|| "the role root".to_owned())).collect()
}

fn add_users(rules: &mut Rules, users: &Value, roles: &Value) -> Result<(), Error> {
    for user in items(&users["users"]) {
        rules.users.insert(rules::name(&user["name"])?, Arc::new(rules::user(user)?));
    }
    for role in items(&roles["roles"]).iter().filter(|role| role["name"] != "root") {
        rules.roles.insert(rules::name(&role["name"])?, Arc::new(rules::permissions(role)?));
    }
    Ok(())
}

/// Adds the tokens that have not expired.
fn add_tokens(rules: &mut Rules, tokens: &Value) -> Result<(), Error> {
    let now = jiff::Timestamp::now();
    for token in items(&tokens["tokens"]) {
        let expires = token["expires"].as_str().and_then(|it| it.parse::<jiff::Timestamp>().ok());
        let id = token["id"].as_str().and_then(|id| u64::from_str_radix(id, 16).ok());
        let Some(id) = id.filter(|_| expires.is_none_or(|expires| expires > now)) else { continue };
        // The id of a token is the start of its hash.
        let mut hash = [0; 32];
        hash[..8].copy_from_slice(&id.to_be_bytes());
        let (user, is_login) = (rules::name(&token["user"])?, token["login"] == true);
        let token = Token { user, created_ms: 0, expires_ms: u64::MAX, is_login };
        rules.tokens.insert(TokenHash(hash), Arc::new(token));
    }
    Ok(())
}
