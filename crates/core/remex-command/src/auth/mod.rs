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
mod limits;
mod name;
mod parts;
mod permission;
mod rules;

pub use bcrypt::BcryptHash;
pub use change::RuleChange;
pub use credentials::{PasswordHash, Secret, TokenHash};
pub use gate::{Identity, LeaseUse, Need, SettingNeed};
pub use name::Name;
pub use permission::{Permission, Verb, describe_range};
pub use rules::{Rules, Token, User};
