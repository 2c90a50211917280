//! The options of `remex run`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use remex_model::units;

/// Run a command with values as environment variables
#[derive(Debug, Args)]
#[command(after_help = "\
Reads all keys at one revision. The name of a variable is the key without the prefix, in upper case,
with _ for every character except A to Z and digits: with --prefix app/, the key app/db/max-size
becomes DB_MAX_SIZE. The value is what remex get prints. It replaces an inherited variable.

The command does not start if two keys of a prefix have the same name, if a value has a zero byte or
more than 128 KiB, or if a key would set a variable that selects code, such as PATH or LD_PRELOAD.

The command replaces this process, so it gets all signals, and its exit code is that of remex run.
Later changes of the keys do not reach it.

With --follow, this process stays, and passes on signals and the exit code. When the variables
change, it sends SIGTERM, waits for the command, and starts it again. The command keeps running
while the cluster is down or the new keys are unusable. --timeout limits only the first start.

--cache is only for an unavailable cluster. If the cluster refuses the user, the command does not start.

Examples:
  remex run --prefix app/ -- ./server
  remex run --prefix defaults/ --prefix prod/ -- ./server
  remex run --prefix prod/ --follow --cache /var/cache/app/variables -- ./server
  remex run --prefix app/ --name-prefix APP_ -- env")]
pub(crate) struct Run {
    /// Read the keys that start with P. If repeated, a later prefix overrides an earlier one
    #[arg(long, value_name = "P", required = true)]
    pub(super) prefix: Vec<String>,
    /// Start the name of every variable with this text, such as APP_
    #[arg(long, value_name = "TEXT", value_parser = name_prefix)]
    pub(super) name_prefix: Option<String>,
    /// Let a key set this protected variable, such as PATH; can be repeated
    #[arg(long, value_name = "NAME")]
    pub(super) allow: Vec<String>,
    /// Refuse a prefix that is '' or has no keys, and pass a JSON string without its quotes
    #[arg(long)]
    strict: bool,
    /// Restart the command when the variables change; implies --strict
    #[arg(long)]
    pub(super) follow: bool,
    /// Save the variables in this private file, and use them while the cluster is down; implies --strict
    #[arg(long, value_name = "FILE")]
    pub(super) cache: Option<PathBuf>,
    /// Time between SIGTERM and SIGKILL in a restart
    #[arg(long, value_name = "TIME", default_value = "30s", requires = "follow", value_parser = units::positive_duration)]
    pub(super) stop_timeout: Duration,
    /// Keep a key under this prefix with the host, the delivered revision and the last error
    #[arg(long, value_name = "P", requires = "follow")]
    pub(super) report: Option<String>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(super) command: Vec<OsString>,
}

impl Run {
    pub(super) fn is_strict(&self) -> bool {
        self.strict || self.follow || self.cache.is_some()
    }
}

fn name_prefix(text: &str) -> Result<String, &'static str> {
    let is_valid = text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_valid.then(|| text.to_owned()).ok_or("use only letters, digits and _")
}
