//! The subcommands of `remex auth`, with their help.

use std::ffi::OsStr;
use std::path::PathBuf;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{ArgGroup, Args, Subcommand};
use remex_model::auth::Name;

use crate::commands::dry_run::DryRun;
use crate::terminal::exit::Failure;

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// Require credentials for every request, on all nodes
    #[command(after_help = "\
Unless you already use a token with the role root, the command creates the user root and prints
its token, which is valid for one year. The token is shown only once.

Examples:
  remex auth enable > root.token")]
    Enable {
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Allow every request again; users, roles and tokens are kept
    #[command(after_help = "\
Examples:
  remex auth disable --token-file root.token")]
    Disable {
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Show whether users are enabled
    #[command(after_help = "\
Examples:
  remex auth status")]
    Status,
    /// Print a new token for a password
    #[command(after_help = "\
Other commands read the token from --token-file, REMEX_TOKEN or REMEX_TOKEN_FILE.

Examples:
  remex auth login ada > ada.token")]
    Login {
        /// Name of the user
        #[arg(value_parser = NameParser)]
        user: Name,
        /// Read the password from this file [default: the terminal or standard input]
        #[arg(long, value_name = "FILE")]
        password_file: Option<String>,
        /// Time until the token expires, at most 30d [default: 12h]
        #[arg(long, value_name = "TIME")]
        ttl: Option<String>,
    },
    /// Show the user, the permissions and the expiry of your token
    #[command(after_help = "\
Examples:
  remex auth whoami --token-file ada.token")]
    Whoami,
    /// Explain whether a user may access keys
    #[command(after_help = "\
Exit code 0 if the access is allowed, 5 if not. Only root can check other users.

Examples:
  remex auth check ada write app/config
  remex auth check ada read --prefix app/")]
    Check {
        /// Name of the user
        #[arg(value_parser = NameParser)]
        user: Name,
        /// read, write or admin
        verb: String,
        #[command(flatten)]
        keys: Keys,
    },
    /// Manage users
    #[command(
        subcommand,
        after_help = "\
Examples:
  remex auth user add ada --role app"
    )]
    User(UserAction),
    /// Manage roles and their permissions
    #[command(
        subcommand,
        after_help = "\
Examples:
  remex auth role add app
  remex auth role grant app read,write --prefix app/"
    )]
    Role(RoleAction),
    /// Manage tokens
    #[command(
        subcommand,
        after_help = "\
Examples:
  remex auth token create shop --ttl 30d > shop.token"
    )]
    Token(TokenAction),
    /// Print a new token of root, after all its credentials were lost
    #[command(after_help = "\
Run the command on the machine of a node. It proves your access with a file in the data directory.

Examples:
  remex auth recover --data-dir /var/lib/remex/data > root.token")]
    Recover {
        /// Data directory of the running node at --endpoint
        #[arg(long, value_name = "DIR", env = "REMEX_DATA_DIR", default_value = "remex-data")]
        data_dir: PathBuf,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum UserAction {
    /// Add a user
    #[command(after_help = "\
A password has at least 8 bytes. For a role with a comma in its name, use remex auth user grant.

Examples:
  remex auth user add ada --role app
  remex auth user add shop --role app --no-password")]
    Add {
        /// Name of the user
        #[arg(value_parser = NameParser)]
        user: Name,
        /// Roles of the user
        #[arg(long = "role", value_name = "ROLE", value_delimiter = ',', value_parser = NameParser)]
        roles: Vec<Name>,
        /// Read the password from this file [default: the terminal or standard input]
        #[arg(long, value_name = "FILE")]
        password_file: Option<String>,
        /// The user authenticates only with tokens or a certificate
        #[arg(long, conflicts_with = "password_file")]
        no_password: bool,
    },
    /// List the users
    #[command(
        alias = "list",
        after_help = "\
Examples:
  remex auth user ls"
    )]
    Ls,
    /// Remove a user with all tokens, sessions and locks
    #[command(aliases = ["rm", "del", "delete"], after_help = "\
Examples:
  remex auth user remove ada")]
    Remove {
        /// Name of the user
        #[arg(value_parser = NameParser)]
        user: Name,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Set a password, and revoke the logins of the user
    #[command(after_help = "\
Examples:
  remex auth user passwd root
  remex auth user passwd ada --current")]
    Passwd {
        /// Name of the user
        #[arg(value_parser = NameParser)]
        user: Name,
        /// Read the password from this file [default: the terminal or standard input]
        #[arg(long, value_name = "FILE")]
        password_file: Option<String>,
        /// Ask for the current password first; necessary without the role root
        #[arg(long)]
        current: bool,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Give a role to a user
    #[command(after_help = "\
Examples:
  remex auth user grant ada app")]
    Grant {
        /// Name of the user
        #[arg(value_parser = NameParser)]
        user: Name,
        /// Name of the role
        #[arg(value_parser = NameParser)]
        role: Name,
    },
    /// Withdraw a role from a user
    #[command(after_help = "\
Examples:
  remex auth user revoke ada app")]
    Revoke {
        /// Name of the user
        #[arg(value_parser = NameParser)]
        user: Name,
        /// Name of the role
        #[arg(value_parser = NameParser)]
        role: Name,
        #[command(flatten)]
        dry_run: DryRun,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum RoleAction {
    /// Add a role without permissions
    #[command(after_help = "\
Examples:
  remex auth role add app")]
    Add {
        /// Name of the role
        #[arg(value_parser = NameParser)]
        role: Name,
    },
    /// List the roles with their permissions
    #[command(
        alias = "list",
        after_help = "\
Examples:
  remex auth role ls"
    )]
    Ls,
    /// Remove a role, and withdraw it from all users
    #[command(aliases = ["rm", "del", "delete"], after_help = "\
Examples:
  remex auth role remove app")]
    Remove {
        /// Name of the role
        #[arg(value_parser = NameParser)]
        role: Name,
        #[command(flatten)]
        dry_run: DryRun,
    },
    /// Give a permission to a role
    #[command(after_help = "\
The verb write does not include read. The verb admin includes both, and the settings of the keys.

Examples:
  remex auth role grant app read,write --prefix app/
  remex auth role grant app read shared/flags
  remex auth role grant app read --start a --end n")]
    Grant {
        /// Name of the role
        #[arg(value_parser = NameParser)]
        role: Name,
        /// read, write or admin, or several of them with commas
        verbs: String,
        #[command(flatten)]
        keys: Keys,
    },
    /// Withdraw a permission, exactly as it was granted
    #[command(after_help = "\
Examples:
  remex auth role revoke app write --prefix app/")]
    Revoke {
        /// Name of the role
        #[arg(value_parser = NameParser)]
        role: Name,
        /// read, write or admin, or several of them with commas
        verbs: String,
        #[command(flatten)]
        keys: Keys,
        #[command(flatten)]
        dry_run: DryRun,
    },
}

#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a process has only one action")]
pub(super) enum TokenAction {
    /// Print a new token of a user; the token is shown only once
    #[command(after_help = "\
Examples:
  remex auth token create shop --ttl 30d > shop.token")]
    Create {
        /// Name of the user
        #[arg(value_parser = NameParser)]
        user: Name,
        /// Time until the token expires, at most 3650d [default: 90d]
        #[arg(long, value_name = "TIME")]
        ttl: Option<String>,
    },
    /// List your tokens, or all tokens for root
    #[command(
        alias = "list",
        after_help = "\
Examples:
  remex auth token ls"
    )]
    Ls,
    /// Revoke a token, and end its watches
    #[command(after_help = "\
Examples:
  remex auth token revoke 3f2a9c0d51e6b784")]
    Revoke {
        /// Id from `remex auth token ls`
        id: String,
        #[command(flatten)]
        dry_run: DryRun,
    },
}

#[derive(Debug, Args, serde::Serialize)]
#[command(group = ArgGroup::new("selection").required(true).args(["key", "prefix", "start"]))]
pub(super) struct Keys {
    /// One key
    pub(super) key: Option<String>,
    /// All keys with this prefix; '' selects all keys
    #[arg(long)]
    pub(super) prefix: Option<String>,
    /// First key of a range
    #[arg(long, value_name = "KEY")]
    start: Option<String>,
    /// The range ends before this key [default: no end]
    #[arg(long, value_name = "KEY", conflicts_with_all = ["key", "prefix"])]
    end: Option<String>,
}

/// Parses the id of a token. The error omits the text, which may be the token itself.
pub(super) fn token_id(text: &str) -> Result<u64, Failure> {
    u64::from_str_radix(text, 16).map_err(|_invalid| {
        Failure::usage("the id of a token has 16 hexadecimal digits")
            .hint("list the ids: remex auth token ls")
    })
}

/// Parses a name. The usual error of clap would repeat the whole argument, which may be NAME:PASSWORD.
#[derive(Clone)]
struct NameParser;

impl TypedValueParser for NameParser {
    type Value = Name;

    fn parse_ref(
        &self,
        _: &clap::Command,
        _: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<Name, clap::Error> {
        let Some(text) = value.to_str() else {
            return Err(clap::Error::raw(ErrorKind::ValueValidation, "the name is not UTF-8"));
        };
        Name::new(text).map_err(|error| {
            let message = format!("{}; {}", error.detail, error.hint.unwrap_or_default());
            clap::Error::raw(ErrorKind::ValueValidation, message)
        })
    }
}
