//! The operations on users, roles, tokens, quotas and the audit log.

use remex_model::ErrorCode::NotFound;
use remex_model::quota::Resource;
use serde_json::{Map, Value, json};

use super::operation::{Api, JSON, NDJSON, text};
use super::parameters::Kind::{Number, Opaque, Switch};
use super::parameters::{PRETTY, Parameter};
use crate::native::routes::audit::{ErrorLine, Line};
use crate::native::routes::auth::responses::{
    AuthEnabledBody, AuthStatusBody, CallerBody, DecisionBody, IssuedTokenBody, RoleBody,
    RolesBody, TokensBody, UserBody, UsersBody,
};
use crate::native::routes::auth::wire::{Access, Login, NewPassword, NewRole, NewToken, NewUser};

const CHANGED: &str = "The change was applied.";

const USER: Parameter =
    Parameter("user_name", Opaque, "The user, if the path has `-` in its place.");
const ROLE: Parameter =
    Parameter("role_name", Opaque, "The role, if the path has `-` in its place.");

pub(super) fn describe(api: &mut Api) {
    api.group("auth", "Users, roles and tokens.");
    access(api);
    users_and_roles(api);
    quotas(api);
    audit(api);
}

fn access(api: &mut Api) {
    api.add("get_auth_status", "Show whether users are enabled")
        .json::<AuthStatusBody>(200, "The status.");
    api.add("enable_auth", "Require credentials from all clients")
        .json::<AuthEnabledBody>(200, "Users are enabled.")
        .dry_run();
    api.add("disable_auth", "Stop requiring credentials")
        .json::<AuthStatusBody>(200, "Users are disabled.")
        .dry_run();
    api.add("login", "Get a token for a password")
        .body::<Login>()
        .json::<IssuedTokenBody>(200, "The new token.");
    api.add("recover_root", "Get a token of root after all credentials were lost")
        .details("The file `auth-recovery` in the data directory must have the SHA-256 of the bearer token of this request.")
        .json::<IssuedTokenBody>(200, "The new token.");
    api.add("whoami", "Show the user and the permissions of the caller")
        .json::<CallerBody>(200, "The caller.");
    api.add("check_access", "Explain whether a user has an access")
        .body::<Access>()
        .json::<DecisionBody>(200, "The decision.")
        .errors(&[NotFound]);
    api.add("list_tokens", "List the tokens").json::<TokensBody>(200, "The tokens.");
    api.add("create_token", "Create a token")
        .body::<NewToken>()
        .json::<IssuedTokenBody>(201, "The new token.")
        .errors(&[NotFound]);
    api.add("revoke_token", "Revoke a token").json::<AuthStatusBody>(200, CHANGED).dry_run();
}

fn users_and_roles(api: &mut Api) {
    api.add("list_users", "List the users").json::<UsersBody>(200, "The users.");
    api.add("add_user", "Add a user")
        .body::<NewUser>()
        .json::<AuthStatusBody>(201, CHANGED)
        .errors(&[NotFound]);
    api.add("get_user", "Show a user").query(&[USER]).json::<UserBody>(200, "The user.");
    api.add("set_password", "Change the password of a user")
        .query(&[USER])
        .details("A caller without the role `root` must also send `current_password`.")
        .body::<NewPassword>()
        .json::<AuthStatusBody>(200, CHANGED)
        .dry_run();
    api.add("list_roles", "List the roles").json::<RolesBody>(200, "The roles.");
    api.add("add_role", "Add a role").body::<NewRole>().json::<AuthStatusBody>(201, CHANGED);
    api.add("get_role", "Show a role").query(&[ROLE]).json::<RoleBody>(200, "The role.");
    for (id, summary) in [
        ("grant_permission", "Give a role a permission"),
        ("revoke_permission", "Take a permission from a role"),
    ] {
        api.add(id, summary)
            .query(&[ROLE])
            .body::<Access>()
            .json::<AuthStatusBody>(200, CHANGED)
            .dry_run();
    }
    for (id, summary, names) in [
        ("remove_user", "Remove a user", &[USER][..]),
        ("remove_password", "Remove the password of a user", &[USER]),
        ("grant_role", "Give a user a role", &[USER, ROLE]),
        ("revoke_role", "Take a role from a user", &[USER, ROLE]),
        ("remove_role", "Remove a role", &[ROLE]),
    ] {
        api.add(id, summary).query(names).json::<AuthStatusBody>(200, CHANGED).dry_run();
    }
}

fn quotas(api: &mut Api) {
    api.group("quotas", "Limits for a user or a prefix.");
    // Returns an object with an amount for each resource, and with other fields.
    let object = |amount: Value, others: &[(&str, Value)]| {
        let amounts = Resource::ALL.map(|resource| (resource.name(), amount.clone()));
        let fields =
            amounts.iter().chain(others).map(|(name, it)| ((*name).to_owned(), it.clone()));
        json!({ "type": "object", "properties": fields.collect::<Map<_, _>>() })
    };
    let number = || json!({ "type": "integer", "minimum": 0 });
    let scope = [("user", text()), ("prefix", text())];
    let mut limits = object(json!({ "type": ["string", "integer"] }), &scope);
    limits["examples"] = json!([{ "prefix": "log/", "bytes": "1GiB" }]);
    let usage = api.schemas.add("QuotaUsage", object(number(), &[]));
    let counting =
        json!({ "type": "boolean", "description": "Whether `usage` still lacks existing keys." });
    let state = [("name", text()), ("usage", usage), ("counting", counting)];
    let mut quota = object(number(), &[&scope[..], &state].concat());
    quota["required"] = json!(["name"]);
    let (limits, quota) = (api.schemas.add("QuotaLimits", limits), api.schemas.add("Quota", quota));
    let list = json!({ "type": "array", "items": quota });
    let all = json!({ "type": "object", "required": ["quotas"], "properties": { "quotas": list } });
    let all = api.schemas.add("Quotas", all);
    api.add("list_quotas", "List the quotas").response(
        200,
        "The quotas with their usage.",
        &[(JSON, all)],
    );
    api.add("get_quota", "Show a quota").response(
        200,
        "The quota with its usage.",
        &[(JSON, quota.clone())],
    );
    api.add("set_quota", "Create or replace a quota")
        .details("The body needs either `user` or `prefix`.")
        .bodies(&[(JSON, limits)])
        .idempotent()
        .response(200, "The quota.", &[(JSON, quota)])
        .dry_run();
    api.add("remove_quota", "Remove a quota")
        .query(&[PRETTY])
        .idempotent()
        .response(204, "The quota was removed.", &[])
        .dry_run();
}

fn audit(api: &mut Api) {
    api.group("audit", "The audit log.");
    let lines = [api.schemas.of::<Line<'_>>(), api.schemas.of::<ErrorLine>()];
    api.add("read_audit_log", "Stream the audit log")
        .query(&[
            Parameter("from", Number(0), "Start at this sequence number."),
            Parameter("follow", Switch, "Keep the response open, and send new records."),
            Parameter("page", Switch, "Return only the next few hundred records."),
        ])
        .response(200, "One record per line.", &[(NDJSON, json!({ "anyOf": lines }))])
        .response_headers(&[Parameter(
            "Remex-Audit-Sequence",
            Number(0),
            "The number of the newest record.",
        )]);
}
