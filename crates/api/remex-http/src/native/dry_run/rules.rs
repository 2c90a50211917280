//! Describes changes of users, roles and tokens.

use std::collections::BTreeSet;

use remex_model::auth::{Name, RuleChange, Rules, User, Users};
use remex_model::{Command, Write};
use remex_ops::Call;

use super::words::counted;
use crate::conventions::Problem;
use crate::native::convert;

/// The comparison skips the remaining users once the texts of the permissions reach this size.
const COMPARED_BYTES_MAX: usize = 4 << 20;

/// Lets the node check a change. Returns the change, and for root also what each user would lose.
pub(in crate::native) async fn change(
    call: &Call,
    users: &dyn Users,
    change: RuleChange,
) -> Result<Vec<String>, Problem> {
    let command =
        Command { writes: vec![Write::Auth(Box::new(change.clone()))], ..Command::default() };
    convert::written(call.check_write(command.into(), false).await?.outcome, &[])?;
    let (before, now_ms) = (users.rules(), call.service().log_time().to_stored_ms());
    let mut would = vec![change.to_string()];
    if let RuleChange::SetEnabled(false) = change {
        would.push("allow all requests without credentials".to_owned());
    } else if before.identify(&call.context().caller, now_ms).is_unrestricted {
        would.extend(losses(&before, &before.with_change(&change, now_ms)?, now_ms));
    }
    Ok(would)
}

/// Enabling users also creates a token of root, so it cannot fail for a caller with the permission.
pub(in crate::native) fn enable() -> Vec<String> {
    vec![
        RuleChange::SetEnabled(true).to_string(),
        "refuse all requests without credentials".to_owned(),
    ]
}

fn losses(before: &Rules, after: &Rules, now_ms: u64) -> Vec<String> {
    let valid = before.tokens.iter().filter(|(_, token)| now_ms < token.expires_ms);
    let ended: Vec<Name> = valid
        .filter(|(hash, _)| !after.tokens.contains_key(*hash))
        .map(|(_, it)| it.user)
        .collect();
    let (mut would, mut bytes) = (Vec::new(), 0);
    for (name, old) in &before.users {
        let new = after.users.get(name);
        let keeps = |role| {
            new.is_some_and(|it| it.roles.contains(role))
                && before.roles.get(role) == after.roles.get(role)
        };
        let mut lost = Vec::new();
        if !old.roles.iter().all(keeps) {
            if bytes > COMPARED_BYTES_MAX {
                would.push("change the permissions of further users".to_owned());
                break;
            }
            let kept: BTreeSet<String> = new.into_iter().flat_map(|it| rights(after, it)).collect();
            lost = rights(before, old);
            bytes += lost.iter().chain(&kept).map(String::len).sum::<usize>();
            lost.retain(|right| !kept.contains(right));
        }
        let tokens = ended.iter().filter(|user| *user == name).count() as u64;
        lost.extend((tokens > 0).then(|| counted(tokens, "token")));
        if !lost.is_empty() {
            would.push(format!("take from the user {name}: {}", lost.join(", ")));
        }
    }
    would
}

fn rights(rules: &Rules, user: &User) -> Vec<String> {
    let permissions = rules.permissions(user).map(|(_, permission)| permission.to_string());
    permissions.chain(user.is_root().then(|| "the role root".to_owned())).collect()
}
