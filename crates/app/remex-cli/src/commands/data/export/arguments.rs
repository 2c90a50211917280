//! The options of `remex export`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use remex_client::Moment;
use remex_document::Format;
use remex_model::units;
use remex_ops::export::FileRules;

/// Write keys as lines of JSON, as one document, or as files
#[derive(Debug, Args)]
#[command(after_help = "\
All keys have the same revision. Each line is one key with its value, lease and metadata, and
remex import restores any key and value exactly, except for locks and elections.

With --dir, each key without the prefix is the name of a file, and the value is its content. The
command writes nothing if a key cannot be a file. Files without a key stay, unless you add --prune.
Names that begin with a dot are written or deleted only with --hidden. Only you can read a new file,
and an existing file keeps its owner and mode.

With --follow, the command keeps the directory current, and deletes the files of deleted keys. If
--check fails, a prefix has no keys, or the cluster is down, the last good files stay. The command
shows the error and goes on. It repeats --exec until that succeeds.

A template reads values with {{ key('db/host') }} and {% for name, value in keys('db/').items() %}.
A missing key is an error. The filters tojson and shell quote a value.

Exit code 2 if a key cannot be a file, 8 if --check fails, 9 if something is in the way of a file.
Output formats: ndjson; with --dir: table (default), json.

Examples:
  remex export > all.ndjson
  remex export app/ --at 10m > before.ndjson
  remex export app/ --dir conf/ --prune
  remex export --prefix defaults/ --prefix prod/ --join yaml
  remex export prod/ --dir /etc/app --join app.yaml --follow --exec 'systemctl reload app'
  remex export web/ --dir /etc/nginx --follow --check 'nginx -t -c \"$REMEX_NEW_DIR/nginx.conf\"' --exec 'nginx -s reload'")]
pub(crate) struct Export {
    /// Export only the keys that start with this text
    #[arg(value_name = "PREFIX")]
    start: Option<String>,
    /// The same as PREFIX. If repeated, a later prefix overrides an earlier one
    #[arg(long, value_name = "P", conflicts_with = "start")]
    prefix: Vec<String>,
    /// Write each key as a file in this directory
    #[arg(long, value_name = "DIR")]
    pub(super) dir: Option<PathBuf>,
    /// Write one document: env, json, yaml, toml or properties. With --dir, a name such as app.yaml
    #[arg(long, value_name = "FORMAT", value_parser = join)]
    pub(super) join: Option<Join>,
    /// Export the keys as they were at a revision, an age such as 10m, or a time
    #[arg(long, alias = "rev", value_name = "TIME", value_parser = crate::options::moment)]
    pub(super) at: Option<Moment>,
    /// Delete the files that have no key; needs a confirmation or --yes
    #[arg(long, requires = "dir")]
    pub(super) prune: bool,
    /// List the files that would change, run --check, and write nothing
    #[arg(long, requires = "dir")]
    pub(super) dry_run: bool,
    /// Allow this file or folder whose name begins with a dot, such as .env; can be repeated
    #[arg(long, value_name = "NAME", requires = "dir", value_parser = file_name)]
    pub(super) hidden: Vec<String>,
    /// Also render this Jinja template, into a file without the ending .j2; can be repeated
    #[arg(long, value_name = "FILE", requires = "dir")]
    pub(super) template: Vec<PathBuf>,
    /// Keep the directory current until the command is stopped
    #[arg(long, requires = "dir", conflicts_with_all = ["at", "dry_run"])]
    pub(super) follow: bool,
    /// Replace the files only if this shell command accepts the new ones in $REMEX_NEW_DIR
    #[arg(long, value_name = "CMD", requires = "dir", value_parser = shell_command)]
    pub(super) check: Option<String>,
    /// Run this shell command once after files have changed
    #[arg(long, value_name = "CMD", requires = "dir", value_parser = shell_command)]
    pub(super) exec: Option<String>,
    /// End --check or --exec after this time
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = units::positive_duration)]
    pub(super) command_timeout: Duration,
    /// Keep a key under this prefix with the host, the delivered revision and the last error
    #[arg(long, value_name = "P", requires = "follow")]
    pub(super) report: Option<String>,
}

/// The document of `--join`.
#[derive(Clone, Debug)]
pub(super) struct Join {
    pub(super) format: Format,
    pub(super) file: Option<String>,
}

impl Export {
    /// Returns the prefixes that the user has typed.
    pub(super) fn given_prefixes(&self) -> &[String] {
        if self.prefix.is_empty() { self.start.as_slice() } else { &self.prefix }
    }

    /// Returns the prefixes to read, which are at least one.
    pub(super) fn prefixes(&self) -> Vec<String> {
        match self.given_prefixes() {
            [] => vec![String::new()],
            given => given.to_vec(),
        }
    }

    /// Returns whether files are made from the values of several keys.
    pub(super) fn generates(&self) -> bool {
        self.join.is_some() || !self.template.is_empty()
    }

    /// Returns whether the result is for an application. A plain export is a copy, which may also be empty.
    pub(super) fn is_delivery(&self) -> bool {
        self.follow
            || self.generates()
            || self.check.is_some()
            || self.exec.is_some()
            || self.prefix.len() > 1
    }
}

fn join(text: &str) -> Result<Join, &'static str> {
    match Format::of_name(text) {
        Some(format) if text.contains('.') => Ok(Join { format, file: Some(file_name(text)?) }),
        _ => {
            let format = text
                .parse()
                .ok()
                .ok_or("use env, json, yaml, toml or properties, or a name with such an ending")?;
            Ok(Join { format, file: None })
        }
    }
}

fn file_name(text: &str) -> Result<String, &'static str> {
    let name = text.trim_start_matches("./").trim_end_matches('/');
    FileRules::check_chosen(name.as_bytes())?;
    Ok(name.to_owned())
}

/// An empty command would accept everything, and usually comes from a shell variable that is not set.
fn shell_command(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("the command is empty") } else { Ok(text.to_owned()) }
}
