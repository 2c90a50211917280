//! Implements the interface [`Users`] for a node: passwords, new tokens, and the recovery of root.

use std::sync::Arc;

use remex_model::auth::{
    Identity, Name, Need, PasswordHash, RECOVERY_FILE, Rules, Secret, TokenHash, Users,
};
use remex_model::{Caller, Context, Effect, Error, ErrorCode, ResultFuture};
use tokio::sync::Semaphore;

use crate::replica::handle::stopped;
use crate::requests::context::NodeContext;
use crate::requests::passwords::{Hasher, portable_hash, strongest_hash};

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::node_users";

const PASSWORD_BYTES_MIN: usize = 8;
const PASSWORD_BYTES_MAX: usize = 1024;

impl NodeContext {
    /// Hashes a new password that has at least `bytes_min` bytes.
    async fn hash(
        &self,
        context: &Context<'_>,
        password: Secret,
        bytes_min: usize,
        hasher: Hasher,
    ) -> Result<PasswordHash, Error> {
        if !(bytes_min..=PASSWORD_BYTES_MAX).contains(&password.0.len()) {
            let detail = format!("a password must have {bytes_min} to {PASSWORD_BYTES_MAX} bytes");
            return Err(Error::new(ErrorCode::BadRequest, detail).hint("choose another password"));
        }
        let (salt, thread) = (random_bytes()?, &self.requests.passwords.thread);
        self.run_on_thread(context, thread, move || hasher(&password, salt)).await?
    }

    /// Runs blocking work once `threads` has a free permit.
    async fn run_on_thread<T: Send + 'static>(
        &self,
        context: &Context<'_>,
        threads: &Arc<Semaphore>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Error> {
        let permit = self.requests.wait(context, Arc::clone(threads).acquire_owned(), busy).await?;
        let done = tokio::task::spawn_blocking(move || {
            // The thread keeps the permit even if the client disconnects.
            let _permit = permit;
            work()
        });
        done.await.map_err(|_cancelled| stopped(Effect::None))
    }
}

fn busy() -> Error {
    Error::new(ErrorCode::Overloaded, "too many checks of credentials are waiting on this node")
        .hint("retry later, and use one token for many requests")
        .retry_after(1000)
}

impl Users for NodeContext {
    fn rules(&self) -> Arc<Rules> {
        Arc::clone(&self.requests.rules.get())
    }

    fn is_enabled(&self) -> bool {
        self.requests.rules.get().is_enabled
    }

    fn authorize<'a>(
        &'a self,
        context: &'a Context<'a>,
        need: Need<'a>,
    ) -> ResultFuture<'a, Identity> {
        Box::pin(async move {
            // A joining node does not know yet whether its cluster has users.
            if !matches!(need, Need::User)
                && self.requests.ready_replica().is_none()
                && !self.is_enabled()
                && !self.config.security.accepts_strangers()
            {
                return self.requests.authorize_current(context, need).await;
            }
            self.requests.authorize(context, need).await
        })
    }

    fn authorize_current<'a>(
        &'a self,
        context: &'a Context<'a>,
        need: Need<'a>,
    ) -> ResultFuture<'a, Identity> {
        Box::pin(self.requests.authorize_current(context, need))
    }

    fn hash_password<'a>(
        &'a self,
        context: &'a Context<'a>,
        password: Secret,
    ) -> ResultFuture<'a, PasswordHash> {
        Box::pin(self.hash(context, password, PASSWORD_BYTES_MIN, strongest_hash))
    }

    fn hash_short_password<'a>(
        &'a self,
        context: &'a Context<'a>,
        password: Secret,
    ) -> ResultFuture<'a, PasswordHash> {
        Box::pin(self.hash(context, password, 0, portable_hash))
    }

    fn check_password<'a>(
        &'a self,
        context: &'a Context<'a>,
        user: Name,
        password: Secret,
    ) -> ResultFuture<'a, Caller> {
        Box::pin(async move {
            self.requests.catch_up(context).await?;
            let passwords = &self.requests.passwords;
            let _turn = self.requests.wait(context, passwords.queue(&user).acquire(), busy).await?;
            let (rules, shared) = (self.rules(), Arc::clone(passwords));
            let known = rules.users.get(&user).and_then(|user| user.password);
            // An unknown user costs the same time, so the response does not show which users exist.
            let (revision, stored) = known.unwrap_or_default();
            let check = move || shared.check(&rules, user, &password, stored);
            let is_right = self.run_on_thread(context, &passwords.thread, check).await??;
            let caller = Caller::Password(revision);
            if is_right && known.is_some() { Ok(caller) } else { Err(caller.unauthenticated()) }
        })
    }

    fn check_recovery<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Caller> {
        Box::pin(async move {
            let (path, caller) = (self.directory.path().join(RECOVERY_FILE), context.caller);
            let check = move || {
                let hash = std::fs::read(&path).ok().and_then(|bytes| bytes.try_into().ok());
                hash.is_some_and(|hash| caller == Caller::Token(TokenHash(hash)))
                    && std::fs::remove_file(&path).is_ok()
            };
            if !self.run_on_thread(context, &self.requests.recovery_thread, check).await? {
                let detail =
                    "the data directory of this node has no recovery file for this request";
                return Err(Error::new(ErrorCode::Unauthenticated, detail)
                    .hint("on the machine of a node, run: remex auth recover --data-dir DIR -e URL_OF_THAT_NODE"));
            }
            tracing::warn!(
                target: LOG_TARGET,
                request_id = context.request_id,
                "accepted a recovery file; creating a token for root"
            );
            Ok(Caller::Node)
        })
    }

    fn new_token(&self) -> Result<Secret, Error> {
        new_token()
    }
}

/// Returns a token with 256 random bits. The prefix `rmx_` lets scanners find tokens in source code.
///
/// # Errors
/// Fails if the system returns no random numbers.
pub fn new_token() -> Result<Secret, Error> {
    let digits = random_bytes::<32>()?.map(|byte| format!("{byte:02x}"));
    Ok(Secret(format!("rmx_{}", digits.concat())))
}

fn random_bytes<const N: usize>() -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| {
        Error::new(ErrorCode::Internal, format!("the system returned no random numbers: {error}"))
    })?;
    Ok(bytes)
}
