//! Users, roles and tokens. [`Rules::authorize`] decides whether a request is allowed, and an API asks through [`Users`].

use std::sync::Arc;

pub use remex_command::auth::{
    BcryptHash, Identity, LeaseUse, Name, Need, PasswordHash, Permission, RuleChange, Rules,
    Secret, SettingNeed, Token, TokenHash, User, Verb, describe_range,
};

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
    /// Hashes a new password of etcd's API, which has no minimum length. A node uses bcrypt, so that etcd can check the
    /// password too. The default is [`Users::hash_password`].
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
