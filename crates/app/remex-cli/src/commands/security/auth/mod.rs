//! `remex auth`: users, roles and tokens. Each subcommand sends one request.

mod arguments;

use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use clap::Args;
use remex_client::{Call, Error, Method, Response, Token};
use remex_model::auth::{Name, RECOVERY_FILE, TokenHash};
use serde_json::{Value, json};

use self::arguments::{Action, Keys, RoleAction, TokenAction, UserAction, token_id};
use crate::commands::{dry_run, selection};
use crate::options::Globals;
use crate::options::credentials::{Password, new_password, password};
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Manage users, roles and tokens
#[derive(Debug, Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "\
A user has roles, and a role has permissions for keys. The role root allows everything.
Tokens also work before `remex auth enable`, so running clients can get their tokens first.

Output formats: value (default), json.

Examples:
  remex auth enable > root.token && export REMEX_TOKEN_FILE=root.token
  remex auth role add app
  remex auth role grant app read,write --prefix app/
  remex auth user add shop --role app --no-password
  remex auth token create shop > shop.token
  remex auth check shop write app/config"
)]
pub(crate) struct Auth {
    #[command(subcommand)]
    action: Box<Action>,
}

impl Auth {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Table, Format::Json])?;
        // etcdctl reads NAME:PASSWORD here. The note precedes the prompt, so that the user can still cancel.
        if let Action::User(UserAction::Add { user, no_password: false, .. }) = &*self.action
            && user.as_str().contains(':')
        {
            globals.note("The text after the colon is part of the name, and not the password.");
        }
        let request = self.action.request().await?;
        if self.action.is_dry_run() {
            let requester = Requester::open(globals)?;
            return dry_run::ask(&requester, request.call, explain).await?.print(globals, &[]);
        }
        let response = match &*self.action {
            Action::Recover { data_dir } => recover(data_dir, &request.call, globals).await?,
            _ => request.send(&Requester::open(globals)?).await.map_err(explain)?,
        };
        if let Action::Role(RoleAction::Grant { keys, .. }) = &*self.action {
            selection::note_prefix_of_rule(keys.prefix.as_deref(), globals);
            selection::note_single_key(keys.key.as_deref().unwrap_or_default(), globals);
        }
        let body: Value = response.json()?;
        match format {
            Format::Json => output::document(&response.body)?,
            _ => self.action.print(&body, globals)?,
        }
        if body["allowed"] == false { Err(Failure::silent(Exit::Denied)) } else { Ok(()) }
    }
}

/// Converts the error of a request about users or quotas.
pub(super) fn explain(error: Error) -> Failure {
    match error.status {
        Some(400) => Failure { exit: Exit::Usage, ..error.into() },
        Some(404) => Failure { exit: Exit::NotFound, ..error.into() },
        _ => error.into(),
    }
}

/// The request of a subcommand.
struct Request {
    call: Call,
    /// The same request with the password as earlier releases read it. They may have stored it in this form.
    as_released: Option<Call>,
}

impl Request {
    /// Returns a request whose body gets a `field` with a password that the node checks.
    fn with_password(call: Call, mut body: Value, field: &str, password: Password) -> Self {
        let mut with = |password: String| {
            body[field] = password.into();
            call.clone().secret_body(body.to_string())
        };
        Self { call: with(password.text), as_released: password.as_released.map(with) }
    }

    async fn send(&self, requester: &Requester<'_>) -> Result<Response, Error> {
        match (requester.send(&self.call).await, &self.as_released) {
            (Err(error), Some(call)) if error.status == Some(401) => requester.send(call).await,
            (result, _) => result,
        }
    }
}

impl From<Call> for Request {
    fn from(call: Call) -> Self {
        Self { call, as_released: None }
    }
}

impl Action {
    fn is_dry_run(&self) -> bool {
        match self {
            Self::Enable { dry_run }
            | Self::Disable { dry_run }
            | Self::User(
                UserAction::Remove { dry_run, .. }
                | UserAction::Passwd { dry_run, .. }
                | UserAction::Revoke { dry_run, .. },
            )
            | Self::Role(RoleAction::Remove { dry_run, .. } | RoleAction::Revoke { dry_run, .. })
            | Self::Token(TokenAction::Revoke { dry_run, .. }) => dry_run.is_on,
            _ => false,
        }
    }

    async fn request(&self) -> Result<Request, Failure> {
        Ok(Request::from(match self {
            Self::Enable { .. } => write(Method::POST, "enable"),
            Self::Disable { .. } => write(Method::POST, "disable"),
            Self::Recover { .. } => write(Method::POST, "recover"),
            Self::Status => Call::read("/v1/auth/status"),
            Self::Whoami => Call::read("/v1/auth/whoami"),
            Self::Login { user, password_file, ttl } => {
                let password = password(password_file.as_deref(), "Password:").await?;
                let body = json!({ "user": user.as_str(), "ttl": ttl });
                let call = write(Method::POST, "login");
                return Ok(Request::with_password(call, body, "password", password));
            }
            Self::Check { user, verb, keys } => {
                let mut body = access(verb, keys);
                body["user"] = user.as_str().into();
                post("check", &body)
            }
            Self::User(action) => return action.request().await,
            Self::Role(RoleAction::Add { role }) => {
                post("roles", &json!({ "name": role.as_str() }))
            }
            Self::Role(RoleAction::Ls) => Call::read("/v1/auth/roles"),
            Self::Role(RoleAction::Remove { role, .. }) => {
                write_named(Method::DELETE, "roles/{role}", &[("role", role)])
            }
            Self::Role(RoleAction::Grant { role, verbs, keys }) => {
                write_named(Method::POST, "roles/{role}/grant", &[("role", role)])
                    .body(access(verbs, keys).to_string())
            }
            Self::Role(RoleAction::Revoke { role, verbs, keys, .. }) => {
                write_named(Method::POST, "roles/{role}/revoke", &[("role", role)])
                    .body(access(verbs, keys).to_string())
            }
            Self::Token(TokenAction::Create { user, ttl }) => {
                post("tokens", &json!({ "user": user.as_str(), "ttl": ttl }))
            }
            Self::Token(TokenAction::Ls) => Call::read("/v1/auth/tokens"),
            Self::Token(TokenAction::Revoke { id, .. }) => {
                write(Method::DELETE, &format!("tokens/{:016x}", token_id(id)?))
            }
        }))
    }

    fn print(&self, body: &Value, globals: &Globals) -> Result<(), Failure> {
        if let Some(token) = body["token"].as_str() {
            output::line(token)?;
            let [id, user, expires] = ["id", "user", "expires"].map(|field| text(&body[field]));
            globals.note(&format!(
                "The token {id} of {user} expires at {expires}. It is shown only once."
            ));
        }
        let lines = match self {
            Self::Enable { .. } => {
                globals.note(&format!(
                    "Users are enabled. Users with the role root: {}.",
                    names(&body["root_users"])
                ));
                globals
                    .note("Commands now need --token-file FILE, REMEX_TOKEN_FILE or REMEX_TOKEN.");
                return Ok(());
            }
            Self::Status | Self::Disable { .. } => {
                if body["enabled"] == true { "enabled\n" } else { "disabled\n" }.to_owned()
            }
            Self::Whoami => output::fields([
                ("user", names(&body["user"])),
                ("roles", names(&body["roles"])),
                ("permissions", text(&body["permissions"])),
                ("token", text(&body["token"]["id"])),
                ("expires", text(&body["token"]["expires"])),
            ]),
            Self::Check { .. } => {
                if body["enabled"] == false {
                    globals.note("This decision applies only after: remex auth enable");
                }
                let decision = if body["allowed"] == true { "allowed" } else { "denied" };
                format!("{decision}: {}\n", text(&body["reason"]))
            }
            Self::User(UserAction::Ls) => table(&body["users"], ["name", "roles", "has_password"]),
            Self::Role(RoleAction::Ls) => {
                let mut roles = body["roles"].clone();
                for role in
                    roles.as_array_mut().into_iter().flatten().filter(|it| it["name"] == "root")
                {
                    role["permissions"] = "everything".into();
                }
                table(&roles, ["name", "permissions"])
            }
            Self::Token(TokenAction::Ls) => {
                table(&body["tokens"], ["id", "user", "created", "expires", "login"])
            }
            Self::Login { .. }
            | Self::Recover { .. }
            | Self::User(_)
            | Self::Role(_)
            | Self::Token(_) => return Ok(()),
        };
        output::write(lines.as_bytes())
    }
}

impl UserAction {
    async fn request(&self) -> Result<Request, Failure> {
        Ok(Request::from(match self {
            Self::Add { user, roles, password_file, no_password } => {
                let roles: Vec<_> = roles.iter().map(|role| role.as_str()).collect();
                let mut body = json!({ "name": user.as_str(), "roles": roles });
                if *no_password {
                    return Ok(post("users", &body).into());
                }
                body["password"] = new_password(password_file.as_deref()).await?.into();
                write(Method::POST, "users").secret_body(body.to_string())
            }
            Self::Ls => Call::read("/v1/auth/users"),
            Self::Remove { user, .. } => {
                write_named(Method::DELETE, "users/{user}", &[("user", user)])
            }
            // A dry run checks no passwords, so it asks for none.
            Self::Passwd { user, current, dry_run, .. } if dry_run.is_on => {
                let body = json!({ "password": "", "current_password": current.then_some("") });
                write_named(Method::PUT, "users/{user}/password", &[("user", user)])
                    .body(body.to_string())
            }
            Self::Passwd { user, password_file, current, .. } => {
                let current = match current {
                    true => Some(password(None, "Current password:").await?),
                    false => None,
                };
                let body = json!({ "password": new_password(password_file.as_deref()).await? });
                let call = write_named(Method::PUT, "users/{user}/password", &[("user", user)]);
                if let Some(current) = current {
                    return Ok(Request::with_password(call, body, "current_password", current));
                }
                call.secret_body(body.to_string())
            }
            Self::Grant { user, role } => write_named(
                Method::PUT,
                "users/{user}/roles/{role}",
                &[("user", user), ("role", role)],
            ),
            Self::Revoke { user, role, .. } => write_named(
                Method::DELETE,
                "users/{user}/roles/{role}",
                &[("user", user), ("role", role)],
            ),
        }))
    }
}

/// Writes the hash of a random token to the data directory, and sends the request with this token.
async fn recover(data_dir: &Path, call: &Call, globals: &Globals) -> Result<Response, Failure> {
    let secret = remex::new_token().map_err(|error| Failure::new(Exit::Failure, error.detail))?.0;
    let requester = Requester::with_token(globals, &Token::new(&secret)?)?;
    let path = data_dir.join(RECOVERY_FILE);
    let written = tempfile::NamedTempFile::new_in(data_dir).and_then(|mut file| {
        file.write_all(&TokenHash::of(secret.as_bytes()).0)?;
        // The node may run under another account. The hash is not a secret.
        file.as_file().set_permissions(PermissionsExt::from_mode(0o644))?;
        Ok(file.persist(&path)?)
    });
    written.map_err(|error| {
        Failure::new(Exit::Failure, format!("cannot write {}: {}", path.display(), error.kind()))
            .hint("run the command as the owner of the node's data directory, and name it with --data-dir")
    })?;
    let response = requester.send(call).await;
    // A node that has accepted the file has removed it.
    std::fs::remove_file(&path).ok();
    Ok(response?)
}

fn write(method: Method, path: &str) -> Call {
    Call::write(method, format!("/v1/auth/{path}"))
}

/// Fills the placeholders of a path. A name with special characters travels in the query, which no proxy changes.
fn write_named(method: Method, pattern: &str, names: &[(&str, &Name)]) -> Call {
    let mut path = pattern.to_owned();
    for (placeholder, name) in names {
        let segment = if name.is_plain() { name.as_str() } else { "-" };
        path = path.replace(&format!("{{{placeholder}}}"), segment);
    }
    let mut call = write(method, &path);
    for (placeholder, name) in names.iter().filter(|(_, name)| !name.is_plain()) {
        call = call.query(&format!("{placeholder}_name"), name.as_str());
    }
    call
}

fn post(path: &str, body: &Value) -> Call {
    write(Method::POST, path).body(body.to_string())
}

fn access(verb: &str, keys: &Keys) -> Value {
    let mut body = json!(keys);
    body["verb"] = verb.into();
    body
}

fn table<const N: usize>(items: &Value, fields: [&str; N]) -> String {
    let cell = |item: &Value, field: &str| match field {
        "name" | "user" | "roles" => names(&item[field]),
        _ => text(&item[field]),
    };
    let rows =
        items.as_array().into_iter().flatten().map(|item| fields.map(|it| cell(item, it)).into());
    output::table(&fields.map(str::to_uppercase).each_ref().map(String::as_str), rows.collect())
}

/// Like [`text`], for one or more users or roles.
fn names(value: &Value) -> String {
    match value {
        Value::String(name) => output::account_name(name),
        Value::Array(items) if !items.is_empty() => {
            items.iter().map(names).collect::<Vec<_>>().join(", ")
        }
        other => text(other),
    }
}

/// Returns a field of a response for people.
fn text(value: &Value) -> String {
    match value {
        Value::String(text) => output::on_a_line(text, usize::MAX),
        Value::Array(items) if !items.is_empty() => {
            items.iter().map(text).collect::<Vec<_>>().join(", ")
        }
        Value::Object(_) => text(&value["description"]),
        Value::Null | Value::Array(_) => "-".to_owned(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
