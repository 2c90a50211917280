//! `remex run`: replaces this process with a command that has values as environment variables.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use clap::Args;
use remex_client::{ExactPage, ExactValue, Key, List};
use remex_ops::side_effects::SideEffects;

use crate::commands::warnings;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

/// The limit of Linux for `NAME=VALUE` with its final zero byte.
const VARIABLE_BYTES_MAX: usize = 128 * 1024;
/// Linux never accepts a larger environment. The usual limit is lower.
const ENVIRONMENT_BYTES_MAX: usize = 6 << 20;
const PAGE_KEYS: usize = 1000;

/// Variables with which a writer of keys could choose the code that the command runs. `*` stands for any ending.
const PROTECTED: &str = "PATH HOME SHELL IFS BASH_ENV BASHOPTS SHELLOPTS PS4 PROMPT_COMMAND ZDOTDIR LD_* DYLD_* \
    GCONV_PATH GLIBC_TUNABLES OPENSSL_CONF PYTHONPATH PYTHONHOME PYTHONSTARTUP PYTHONWARNINGS NODE_OPTIONS NODE_PATH \
    PERL5* PERLLIB RUBYOPT RUBYLIB CLASSPATH JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS GIT_SSH* GIT_CONFIG* \
    GIT_EXEC_PATH REMEX_*";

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

Examples:
  remex run --prefix app/ -- ./server
  remex run --prefix defaults/ --prefix prod/ -- ./server
  remex run --prefix app/ --name-prefix APP_ -- env")]
pub(crate) struct Run {
    /// Read the keys that start with P. If repeated, a later prefix overrides an earlier one
    #[arg(long, value_name = "P", required = true)]
    prefix: Vec<String>,
    /// Start the name of every variable with this text, such as APP_
    #[arg(long, value_name = "TEXT", value_parser = name_prefix)]
    name_prefix: Option<String>,
    /// Let a key set this protected variable, such as PATH; can be repeated
    #[arg(long, value_name = "NAME")]
    allow: Vec<String>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

/// The key and the value of each variable, by its name.
type Variables = BTreeMap<String, (String, ExactValue)>;

impl Run {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let requester = Requester::open(globals)?;
        let (mut variables, mut revision, mut bytes) = (Variables::new(), None, 0);
        for prefix in &self.prefix {
            let found = self.read(&requester, prefix, &mut revision, &mut bytes).await?;
            if found.is_empty() {
                globals.note(&format!("no key starts with `{prefix}`"));
            }
            let mut effects = SideEffects::default();
            for (key, _) in found.values() {
                effects.check_sibling(prefix.as_bytes(), &key.as_str().into());
            }
            warnings::print(&effects.warnings());
            variables.extend(found);
        }
        if let Some((name, (key, _))) =
            variables.iter().find(|(_, (_, it))| is_word_with_break(it.bytes()))
        {
            globals.note(&format!("{name} ends with a line break, like the value of `{key}`"));
        }
        let (program, arguments) = self.command.split_first().expect("clap requires a command");
        let pairs = variables.iter().map(|(name, (_, it))| (name, OsStr::from_bytes(it.bytes())));
        let error = Command::new(program).args(arguments).envs(pairs).exec();
        Err(match error.kind() {
            ErrorKind::ArgumentListTooLong => too_large(bytes),
            _ => Failure::cannot_run(program, &error),
        })
    }

    /// Reads the variables of one prefix, and adds their size to `bytes`. The first read sets `revision`.
    async fn read(
        &self,
        requester: &Requester<'_>,
        prefix: &str,
        revision: &mut Option<u64>,
        bytes: &mut usize,
    ) -> Result<Variables, Failure> {
        let mut variables = Variables::new();
        let mut list = List {
            limit: Some(PAGE_KEYS),
            without_count: true,
            revision: *revision,
            consistency: requester.globals.consistency,
            ..List::default()
        };
        loop {
            let page: ExactPage = requester.send(&list.call(prefix)).await?.json()?;
            revision.get_or_insert(page.revision);
            for item in page.items {
                let value = item.exact_value().unwrap_or_else(|| ExactValue::raw(""));
                let Some(name) = self.name(prefix, &item.key, value.bytes())? else { continue };
                *bytes += name.len() + value.bytes().len() + 2;
                if *bytes > ENVIRONMENT_BYTES_MAX {
                    return Err(too_large(*bytes));
                }
                if let Some((other, _)) = variables.get(&name) {
                    let message = format!("the keys `{other}` and `{}` both set {name}", item.key);
                    return Err(Failure::new(Exit::Failure, message).hint("rename one of the keys"));
                }
                variables.insert(name, (item.key.to_string(), value));
            }
            list.cursor = page.next;
            if list.cursor.is_none() {
                return Ok(variables);
            }
        }
    }

    /// Returns the name of the variable for a key, or `None` if the key only marks a folder, as in Consul.
    fn name(&self, prefix: &str, key: &Key, value: &[u8]) -> Result<Option<String>, Failure> {
        let refuse = |problem: &str| {
            Err(Failure::new(
                Exit::Failure,
                format!("the key `{key}` cannot be a variable: {problem}"),
            )
            .hint("move the key, or use a prefix that does not include it"))
        };
        let Key::Text(text) = key else { return refuse("its name is not text") };
        if text.ends_with('/') && value.is_empty() {
            return Ok(None);
        }
        let rest = text.strip_prefix(prefix).unwrap_or(text).trim_start_matches('/');
        if rest.is_empty() {
            return refuse("no name follows the prefix");
        }
        let convert =
            |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
        let mut name = self.name_prefix.clone().unwrap_or_default();
        name.extend(rest.chars().map(convert));
        if name.starts_with(|first: char| first.is_ascii_digit()) {
            name.insert(0, '_');
        }
        if value.contains(&0) {
            return refuse("its value has a zero byte (NUL)");
        }
        if name.len() + value.len() + 2 > VARIABLE_BYTES_MAX {
            let max = VARIABLE_BYTES_MAX.saturating_sub(name.len() + 2);
            return refuse(&format!("its value has {} bytes, the limit is {max}", value.len()));
        }
        if is_protected(&name) && !self.allow.contains(&name) {
            let message =
                format!("the key `{key}` would set {name}, which can change the code that runs");
            return Err(Failure::new(Exit::Protected, message).hint(format!(
                "add --name-prefix APP_, or --allow {name} if you trust all writers of the key"
            )));
        }
        Ok(Some(name))
    }
}

/// Returns whether a value is a word with the line break that `echo` and editors add to a file.
fn is_word_with_break(value: &[u8]) -> bool {
    value.strip_suffix(b"\n").is_some_and(|line| !line.iter().any(|byte| b"\n {[".contains(byte)))
}

fn is_protected(name: &str) -> bool {
    PROTECTED.split_whitespace().any(|pattern| match pattern.strip_suffix('*') {
        Some(start) => name.starts_with(start),
        None => name == pattern,
    })
}

fn name_prefix(text: &str) -> Result<String, &'static str> {
    let is_valid = text.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_valid.then(|| text.to_owned()).ok_or("use only letters, digits and _")
}

fn too_large(bytes: usize) -> Failure {
    let size = output::size(bytes as u64);
    Failure::new(
        Exit::Failure,
        format!("the environment is too large: the variables have at least {size}"),
    )
    .hint("use a longer prefix, or read large values with: remex get KEY")
}
