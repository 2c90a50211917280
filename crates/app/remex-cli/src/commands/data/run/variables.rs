//! Reads keys as environment variables.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use remex_client::{ExactItem, ExactPage, Key, List};
use remex_ops::side_effects::{SideEffects, is_lock, is_marker};

use super::arguments::Run;
use crate::commands::data::follow::layers::{Layer, Layers};
use crate::commands::data::follow::order::ReadOrder;
use crate::commands::warnings;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::{output, shell};

/// The limit of Linux for `NAME=VALUE` with its final zero byte.
const VARIABLE_BYTES_MAX: usize = 128 * 1024;
/// Linux never accepts a larger environment. The usual limit is lower.
const ENVIRONMENT_BYTES_MAX: usize = 6 << 20;
const PAGE_KEYS: usize = 1000;

/// Variables with which a writer of keys could choose the code that the command runs. `*` stands for any ending.
const PROTECTED: &str = "PATH HOME SHELL IFS BASH_ENV BASHOPTS SHELLOPTS PS4 PROMPT_COMMAND ZDOTDIR LD_* DYLD_* \
    GCONV_PATH GLIBC_TUNABLES OPENSSL_CONF PYTHONPATH PYTHONHOME PYTHONSTARTUP PYTHONWARNINGS NODE_OPTIONS NODE_PATH \
    PERL5* PERLLIB RUBYOPT RUBYLIB CLASSPATH JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS _JAVA_OPTIONS GIT_SSH* GIT_CONFIG* \
    GIT_EXEC_PATH PYTHONUSERBASE REMEX_*";

#[derive(Clone, Debug)]
pub(super) struct Variable {
    pub(super) key: String,
    pub(super) value: Vec<u8>,
}

/// The variables of all prefixes at one revision.
#[derive(Clone, Debug, Default)]
pub(super) struct Variables {
    pub(super) revision: u64,
    pub(super) by_name: BTreeMap<String, Variable>,
}

impl Variables {
    pub(super) fn pairs(&self) -> impl Iterator<Item = (&str, &OsStr)> {
        self.by_name
            .iter()
            .map(|(name, variable)| (name.as_str(), OsStr::from_bytes(&variable.value)))
    }

    /// Returns the failure for variables that the system has refused.
    pub(super) fn too_large(&self) -> Failure {
        too_large(self.pairs().map(|(name, value)| name.len() + value.len() + 2).sum())
    }

    pub(super) fn note_line_break(&self, globals: &Globals) {
        if let Some((name, variable)) =
            self.by_name.iter().find(|(_, it)| is_word_with_break(&it.value))
        {
            globals.note(&format!(
                "{name} ends with a line break, like the value of `{}`",
                variable.key
            ));
        }
    }
}

/// Reads the variables, once or after each change.
#[derive(Debug)]
pub(super) struct Reader<'a> {
    options: &'a Run,
    layers: Layers,
}

/// The state of one read of all prefixes.
#[derive(Default)]
struct Reading {
    /// The first page sets it.
    revision: Option<u64>,
    bytes: usize,
    /// The keys of each prefix, under its position in the options.
    by_position: BTreeMap<usize, PrefixKeys>,
}

struct PrefixKeys {
    variables: BTreeMap<String, Variable>,
    has_marker: bool,
}

impl<'a> Reader<'a> {
    pub(super) fn new(options: &'a Run) -> Self {
        Self { options, layers: Layers::default() }
    }

    pub(super) async fn read(&mut self, requester: &Requester<'_>) -> Result<Variables, Failure> {
        let options = self.options;
        let mut order = ReadOrder::default();
        let reading = loop {
            match self.read_prefixes(requester, &mut order).await {
                Ok(reading) => break reading,
                Err(failure) => order.prepare_retry(failure)?,
            }
        };
        let mut by_name = BTreeMap::new();
        let mut layers = Vec::new();
        for (prefix, keys) in options.prefix.iter().zip(reading.by_position.into_values()) {
            let found = keys.variables;
            layers.push(Layer { keys: found.len(), has_marker: keys.has_marker });
            if found.is_empty() && !options.is_strict() {
                requester.globals.note(&format!("no key starts with `{prefix}`"));
            }
            let mut effects = SideEffects::default();
            for variable in found.values() {
                effects.check_sibling(prefix.as_bytes(), &variable.key.as_str().into());
            }
            if options.is_strict() && effects.siblings() > 0 {
                let message = format!(
                    "the prefix `{prefix}` does not end with a slash, so it also selects keys outside of that folder"
                );
                return Err(Failure::usage(message)
                    .hint(format!("use --prefix {}", shell::quoted(&format!("{prefix}/")))));
            }
            warnings::print(&effects.warnings());
            by_name.extend(found);
        }
        if options.is_strict() {
            self.layers.accept(&options.prefix, layers, requester.globals)?;
        }
        Ok(Variables { revision: reading.revision.expect("clap requires a prefix"), by_name })
    }

    async fn read_prefixes(
        &self,
        requester: &Requester<'_>,
        order: &mut ReadOrder,
    ) -> Result<Reading, Failure> {
        let prefixes = &self.options.prefix;
        let mut reading = Reading::default();
        for position in order.positions(prefixes.len()) {
            let keys = self.read_prefix(requester, &prefixes[position], &mut reading).await?;
            reading.by_position.insert(position, keys);
        }
        Ok(reading)
    }

    async fn read_prefix(
        &self,
        requester: &Requester<'_>,
        prefix: &str,
        reading: &mut Reading,
    ) -> Result<PrefixKeys, Failure> {
        let mut variables = BTreeMap::<String, Variable>::new();
        let mut has_marker = false;
        let mut list = List {
            limit: Some(PAGE_KEYS),
            without_count: true,
            revision: reading.revision,
            consistency: requester.globals.consistency,
            ..List::default()
        };
        loop {
            let page: ExactPage = match requester.send(&list.call(prefix)).await {
                // The usual exit code would count a quota as an outage.
                Err(error) if error.code == "rate_limited" && self.options.cache.is_some() => {
                    return Err(Failure { exit: Exit::Denied, ..error.into() });
                }
                response => response?.json()?,
            };
            reading.revision.get_or_insert(page.revision);
            for item in page.items {
                // An application that takes a lock under its prefix would restart forever.
                if self.options.is_strict() && holds_lock(&item) {
                    continue;
                }
                let value = self.value(&item);
                let Some(name) = self.name(prefix, &item.key, &value)? else {
                    has_marker = true;
                    continue;
                };
                reading.bytes += name.len() + value.len() + 2;
                if reading.bytes > ENVIRONMENT_BYTES_MAX {
                    return Err(too_large(reading.bytes));
                }
                if let Some(other) = variables.get(&name) {
                    let message =
                        format!("the keys `{}` and `{}` both set {name}", other.key, item.key);
                    return Err(Failure::new(Exit::Failure, message).hint("rename one of the keys"));
                }
                variables.insert(name, Variable { key: item.key.to_string(), value });
            }
            list.cursor = page.next;
            if list.cursor.is_none() {
                return Ok(PrefixKeys { variables, has_marker });
            }
        }
    }

    fn value(&self, item: &ExactItem) -> Vec<u8> {
        let Some(value) = item.exact_value() else { return Vec::new() };
        if value.is_json()
            && let Some(word) = remex_document::bare_word(value.bytes())
        {
            return word.into();
        }
        if self.options.is_strict()
            && value.is_json()
            && let Ok(text) = serde_json::from_slice::<String>(value.bytes())
        {
            return text.into_bytes();
        }
        value.bytes().to_vec()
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
        if is_marker(text.as_bytes(), value) {
            return Ok(None);
        }
        let rest = text.strip_prefix(prefix).unwrap_or(text).trim_start_matches('/');
        if rest.is_empty() {
            return refuse("no name follows the prefix");
        }
        let mut name = self.options.name_prefix.clone().unwrap_or_default();
        name += &remex_document::variable_name(rest);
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
        refuse_protected(&name, text, &self.options.allow)?;
        Ok(Some(name))
    }
}

pub(super) fn refuse_protected(name: &str, key: &str, allowed: &[String]) -> Result<(), Failure> {
    if !is_protected(name) || allowed.iter().any(|it| it == name) {
        return Ok(());
    }
    let message = format!("the key `{key}` would set {name}, which can change the code that runs");
    let hint =
        format!("add --name-prefix APP_, or --allow {name} if you trust all writers of the key");
    Err(Failure::new(Exit::Protected, message).hint(hint))
}

fn holds_lock(item: &ExactItem) -> bool {
    let lease = item.lease.as_ref().and_then(|id| u64::from_str_radix(id, 16).ok());
    lease.is_some_and(|lease| is_lock(&item.key.to_string().into(), lease))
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

fn too_large(bytes: usize) -> Failure {
    let size = output::size(bytes as u64);
    Failure::new(
        Exit::Failure,
        format!("the environment is too large: the variables have at least {size}"),
    )
    .hint("use a longer prefix, or read large values with: remex get KEY")
}
