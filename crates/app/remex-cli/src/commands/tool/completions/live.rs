//! Reads keys and members from the cluster that a typed line names. A failure or a slow node results in no candidates.

use std::path::Path;
use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use clap::{Args, Command, FromArgMatches};
use clap_complete::engine::CompletionCandidate;
use remex_client::{Call, Consistency, List};
use remex_input::path::expand_home;
use serde_json::Value;

use crate::options::Globals;
use crate::requester::Requester;
use crate::runtime;
use crate::terminal::exit::Failure;

/// Time for which the shell waits, unless the line has `--timeout`.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The options that decide how to contact the cluster.
const OPTIONS: [&str; 8] = [
    "--endpoint",
    "--endpoints",
    "--context",
    "--token-file",
    "--cacert",
    "--cert",
    "--key",
    "--timeout",
];

/// The cluster of a typed line.
#[derive(Debug)]
pub(super) struct Cluster {
    /// `None` if an option is invalid.
    globals: Option<Globals>,
    /// The library can request the same keys for two arguments.
    keys: OnceLock<Vec<String>>,
}

impl Cluster {
    /// Finds the options among the words. The parser of the whole line would stop at the first incomplete argument.
    pub(super) fn of(words: &[String]) -> Self {
        let mut options = vec!["remex".to_owned()];
        let mut words = words.iter().take_while(|word| *word != "--");
        while let Some(word) = words.next() {
            let short = word
                .strip_prefix('-')
                .and_then(|it| it.trim_start_matches(['q', 'v']).strip_prefix('e'));
            let (name, value) = match (short, word.split_once('=')) {
                (Some(value), _) => ("--endpoint", value.trim_start_matches('=')),
                (None, pair) => pair.unwrap_or((word, "")),
            };
            if OPTIONS.contains(&name) {
                let is_separate = value.is_empty() && !word.ends_with('=');
                let value = Path::new(if is_separate {
                    words.next().map_or("", String::as_str)
                } else {
                    value
                });
                options.push(format!(
                    "{name}={}",
                    expand_home(value).unwrap_or(value.into()).display()
                ));
            }
        }
        let matches = Globals::augment_args(Command::new("remex")).try_get_matches_from(options);
        Self {
            globals: matches.and_then(|it| Globals::from_arg_matches(&it)).ok(),
            keys: OnceLock::new(),
        }
    }

    /// Returns the keys that start with a text, up to their next `/`.
    pub(super) fn keys(&self, typed: &str) -> Vec<CompletionCandidate> {
        // Such a word is an option.
        if typed.starts_with('-') {
            return Vec::new();
        }
        let typed = typed.to_owned();
        let keys = self
            .keys
            .get_or_init(|| self.read(async move |requester| keys(requester, typed).await));
        keys.iter().map(CompletionCandidate::new).collect()
    }

    pub(super) fn members(&self) -> Vec<CompletionCandidate> {
        let members = self.read(async |requester| Ok(requester.client.members().await?.members));
        let candidate = |it: remex_client::Member| {
            let role = if it.leader { "leader".to_owned() } else { it.role };
            CompletionCandidate::new(it.name).help(Some(role.into()))
        };
        members.into_iter().map(candidate).collect()
    }

    /// Runs the requests on a thread, because a host name or a file of credentials can also block.
    fn read<T: Send + 'static>(
        &self,
        requests: impl AsyncFnOnce(&Requester<'_>) -> Result<Vec<T>, Failure> + Send + 'static,
    ) -> Vec<T> {
        let Some(mut globals) = self.globals.clone() else { return Vec::new() };
        let timeout = *globals.timeout.get_or_insert(TIMEOUT);
        (globals.retries, globals.quiet) = (0, true);
        let (sender, receiver) = mpsc::channel();
        let work = move || {
            runtime::block_on(async {
                sender.send(requests(&Requester::open(&globals)?).await?).ok();
                Ok(())
            })
        };
        std::thread::Builder::new().spawn(work).ok();
        receiver.recv_timeout(timeout).unwrap_or_default()
    }
}

async fn keys(requester: &Requester<'_>, typed: String) -> Result<Vec<String>, Failure> {
    // A stale read also works without a quorum.
    let list = List {
        keys_only: true,
        without_count: true,
        consistency: Consistency::Stale,
        ..List::default()
    };
    let page: Value = match requester.send(&list.call(&typed).query("delimiter", "/")).await {
        Err(error) if error.status == Some(403) => return permitted(requester, &typed).await,
        response => response?.json()?,
    };
    let keys = items(&page["items"]).iter().map(|item| &item["key"]);
    let names = items(&page["prefixes"]).iter().chain(keys).filter_map(Value::as_str);
    let mut names: Vec<String> = names.map(str::to_owned).collect();
    // Otherwise the shell would insert the start that only the keys of the first page have in common.
    if !page["next"].is_null() {
        names.push(typed);
    }
    Ok(names)
}

/// Returns the keys and prefixes in the permissions of a user who may not list all keys that start with a text.
async fn permitted(requester: &Requester<'_>, typed: &str) -> Result<Vec<String>, Failure> {
    let user: Value = requester.send(&Call::read("/v1/auth/whoami")).await?.json()?;
    let names = items(&user["permissions"])
        .iter()
        .filter_map(|it| it["prefix"].as_str().or(it["key"].as_str()));
    Ok(names.filter(|name| name.starts_with(typed)).map(str::to_owned).collect())
}

/// Returns the items of a JSON array, or none for another value.
fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}
