//! [`Logins`]: how the options of etcd let clients prove who they are.
//!
//! With `--auth-token jwt`, a client can bring a token that another service has signed. Remex accepts only its own tokens,
//! and the data of etcd does not show which clients do that. But it shows which users have no other way.

use crate::import::KeptAccounts;

/// A message names this many users.
const NAMED_MAX: usize = 5;

/// The ways to log in, apart from a password.
#[derive(Clone, Copy, Debug, Default)]
pub struct Logins {
    /// What etcd does with JWTs.
    pub jwt: Jwt,
    /// Whether the common name in the certificate of a client is its user.
    pub has_certificates: bool,
}

/// The effect of `--auth-token`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Jwt {
    /// etcd accepts no JWT.
    #[default]
    Refused,
    /// etcd has the private key, and responds to a password with a JWT.
    Issued,
    /// etcd has only the public key, so no password works, and all tokens come from elsewhere.
    OnlyVerified,
}

impl Logins {
    /// Describes the clients that must have a JWT of their own, if there are any.
    pub(super) fn find_loss(self, accounts: &KeptAccounts) -> Option<String> {
        let users = accounts.rules.users.iter();
        let without_password = users.filter(|(_, user)| user.password.is_none());
        let names: Vec<String> =
            without_password.take(NAMED_MAX).map(|(name, _)| format!("`{name}`")).collect();
        let evidence = match self.jwt {
            Jwt::OnlyVerified => "--auth-token has no priv-key".to_owned(),
            Jwt::Issued if !self.has_certificates && !names.is_empty() => {
                format!(
                    "users such as {} have neither a password nor a certificate",
                    names.join(", ")
                )
            }
            Jwt::Issued | Jwt::Refused => return None,
        };
        Some(format!(
            "the clients that bring their own JWT cannot be kept: {evidence}, and Remex accepts only \
             passwords, certificates and its own tokens"
        ))
    }
}
