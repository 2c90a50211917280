//! Users, roles and tokens, and the decision whether a request is allowed.
//!
//! The [`Rules`] are part of the replicated state, and only a [`RuleChange`] in the log changes them.
//! [`Rules::authorize`] makes every decision. The result depends only on the arguments, so all nodes
//! agree when they apply a command.
//!
//! The rules contain only hashes of tokens and passwords. No type here prints a secret.

mod bcrypt;
mod change;
mod credentials;
mod encoding;
mod gate;
mod parts;
mod permission;
mod rules;

use std::sync::Arc;

pub use bcrypt::BcryptHash;
pub use change::RuleChange;
pub use credentials::{Name, PasswordHash, Secret, TokenHash};
pub use gate::{Identity, LeaseUse, Need, SettingNeed};
pub use permission::{Permission, Verb, describe_range};
pub use rules::{Rules, Token, User};

use crate::{Caller, Context, Error, ResultFuture};

/// Name of the file in the data directory with which an operator proves access to the machine. The file
/// contains the bytes of a [`TokenHash`].
pub const RECOVERY_FILE: &str = "auth-recovery";

/// Users as an API sees them. [`crate::Service`] and [`crate::Admin`] check their own calls. An API uses
/// [`Users::authorize`] for information that it gets without a [`Context`].
pub trait Users: Send + Sync {
    /// Returns the rules that this node has applied.
    fn rules(&self) -> Arc<Rules>;
    /// Returns whether requests need credentials, as far as this node knows.
    fn is_enabled(&self) -> bool;
    /// Checks a request against the rules of this node. An allowed request needs no quorum.
    fn authorize<'a>(
        &'a self,
        context: &'a Context<'a>,
        need: Need<'a>,
    ) -> ResultFuture<'a, Identity>;
    /// Checks a request after this node has applied all acknowledged changes of the rules.
    fn authorize_current<'a>(
        &'a self,
        context: &'a Context<'a>,
        need: Need<'a>,
    ) -> ResultFuture<'a, Identity>;
    /// Hashes a new password.
    fn hash_password<'a>(
        &'a self,
        context: &'a Context<'a>,
        password: Secret,
    ) -> ResultFuture<'a, PasswordHash>;
    /// Hashes a new password of an API that has no minimum length. By default, the minimum still applies.
    fn hash_short_password<'a>(
        &'a self,
        context: &'a Context<'a>,
        password: Secret,
    ) -> ResultFuture<'a, PasswordHash> {
        self.hash_password(context, password)
    }
    /// Checks a password, and returns the caller that acts for the user.
    fn check_password<'a>(
        &'a self,
        context: &'a Context<'a>,
        user: Name,
        password: Secret,
    ) -> ResultFuture<'a, Caller>;
    /// Checks that [`RECOVERY_FILE`] has the hash of the caller's token, and returns a caller without restrictions.
    fn check_recovery<'a>(&'a self, context: &'a Context<'a>) -> ResultFuture<'a, Caller>;
    /// Returns a random token. The token is valid after a [`RuleChange`] has stored its hash.
    ///
    /// # Errors
    /// Fails if the system returns no random numbers.
    fn new_token(&self) -> Result<Secret, Error>;
}
