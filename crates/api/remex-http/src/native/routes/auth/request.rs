//! [`AuthRequest`]: the argument of every handler for users, roles and tokens.

use std::sync::Arc;

use axum::extract::{FromRequest, Request};
use bytes::Bytes;
use http::header::CACHE_CONTROL;
use http::{HeaderValue, StatusCode};
use remex_input::hint::for_http;
use remex_model::auth::{Identity, Name, Need, RuleChange, Rules, Secret, TokenHash, Users};
use remex_model::{Caller, Context, Error, ErrorCode};
use remex_ops::{Call, auth};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::responses::{AuthStatusBody, IssuedTokenBody, TokenBody};
use super::target::Target;
use crate::conventions::Problem;
use crate::native::response::{self, HandlerResult};
use crate::native::routes::body;
use crate::native::state::NativeState;
use crate::native::{dry_run, precondition};

/// A request with its whole body.
pub(crate) struct AuthRequest<const HAS_DRY_RUN: bool = false> {
    state: Arc<NativeState>,
    pub(super) call: Call,
    /// The decoded placeholders of the path.
    pub(super) placeholders: Vec<String>,
    body: Bytes,
    pub(super) is_dry_run: bool,
    is_pretty: bool,
}

/// A request that may have the parameter `dry_run`.
pub(crate) type ChangeRequest = AuthRequest<true>;

impl<const HAS_DRY_RUN: bool> FromRequest<Arc<NativeState>> for AuthRequest<HAS_DRY_RUN> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &Arc<NativeState>) -> Result<Self, Problem> {
        let (mut parts, body) = request.into_parts();
        let call: Call = parts.extensions.remove().expect("the server gives each request a call");
        if state.admin().users().is_none() {
            return Err(response::no_such_path(parts.uri.path()));
        }
        precondition::none(&parts.headers)?;
        let Target { placeholders, is_dry_run, is_pretty } = Target::parse(&parts, HAS_DRY_RUN)?;
        let body = body::bytes(&call, &parts, body).await?;
        Ok(Self { state: Arc::clone(state), call, placeholders, body, is_dry_run, is_pretty })
    }
}

impl<const HAS_DRY_RUN: bool> AuthRequest<HAS_DRY_RUN> {
    pub(super) fn users(&self) -> &dyn Users {
        self.state.admin().users().expect("a store without users has refused the request")
    }

    pub(super) fn context(&self) -> Context<'_> {
        self.call.context()
    }

    /// Returns the user or role in the placeholder with this position.
    pub(super) fn name(&self, position: usize) -> Result<Name, Error> {
        Name::new(&self.placeholders[position])
    }

    /// Returns a response that no cache may store. Its fields are sorted by name.
    pub(super) fn respond(&self, status: StatusCode, body: impl Serialize) -> HandlerResult {
        let mut response = response::json(status, &json!(body), self.is_pretty);
        response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        Ok(response)
    }

    pub(super) fn respond_to_dry_run(&self, would: Vec<String>) -> HandlerResult {
        Ok(dry_run::respond(would, self.is_pretty))
    }

    /// Makes a change as the caller, and responds with the new status of the rules. A dry run only checks it.
    pub(super) async fn apply(&self, status: StatusCode, change: RuleChange) -> HandlerResult {
        if self.is_dry_run {
            return self.respond_to_dry_run(
                dry_run::rules::change(&self.call, self.users(), change).await?,
            );
        }
        self.respond(status, self.change(self.context().caller, change).await?)
    }

    /// Creates a token. Returns a caller with this token, and the only response that contains the token.
    pub(super) async fn add_token(
        &self,
        caller: Caller,
        change: impl FnOnce(TokenHash) -> RuleChange,
    ) -> Result<(Caller, IssuedTokenBody), Error> {
        let token = self.users().new_token()?;
        let hash = TokenHash::of(token.0.as_bytes());
        self.change(caller, change(hash)).await?;
        Ok((Caller::Token(hash), self.describe_new_token(token)))
    }

    pub(super) fn describe_new_token(&self, Secret(token): Secret) -> IssuedTokenBody {
        let hash = TokenHash::of(token.as_bytes());
        let details = self.users().rules().tokens.get(&hash).map(|it| TokenBody::new(&hash, it));
        IssuedTokenBody { token, details }
    }

    pub(super) async fn change(
        &self,
        caller: Caller,
        change: RuleChange,
    ) -> Result<AuthStatusBody, Error> {
        auth::change(&self.call.clone().with_caller(caller), change).await?;
        Ok(AuthStatusBody::new(&self.users().rules()))
    }

    pub(super) async fn current_rules(
        &self,
        need: Need<'_>,
    ) -> Result<(Identity, Arc<Rules>), Error> {
        Ok((self.users().authorize_current(&self.context(), need).await?, self.users().rules()))
    }

    /// Parses the body. The error omits the message of the parser, which can quote a password.
    pub(super) fn parse<T: DeserializeOwned>(&self, example: &str) -> Result<T, Error> {
        serde_json::from_slice(&self.body).map_err(|error| {
            let (code, problem) = match error.is_data() {
                true => (ErrorCode::BadRequest, "has a missing, unknown or invalid field"),
                false => (ErrorCode::InvalidJson, "is not valid JSON"),
            };
            let detail = format!(
                "the request body {problem} at line {}, column {}",
                error.line(),
                error.column()
            );
            Error::new(code, detail).hint(for_http(format!("the body is {example}")))
        })
    }
}
