//! [`Subject`]: the key or the prefix whose past a command shows.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;

use remex_client::{Diff, History, HistoryEnd, HistoryPage, Moment, Revert};

use super::report;
use crate::commands::selection::{self, Selection};
use crate::options::Globals;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::on_a_line;
use crate::terminal::shell;

/// One key or a prefix. It may have any bytes, like the keys of etcd clients.
#[derive(Debug)]
pub(super) struct Subject {
    bytes: Vec<u8>,
    /// The bytes for messages.
    pub(super) text: String,
    pub(super) is_prefix: bool,
}

impl Subject {
    pub(super) fn new(key: Option<OsString>, prefix: Option<OsString>) -> Result<Self, Failure> {
        let text = |it: &Option<OsString>| it.as_ref().map(|it| it.to_string_lossy().into_owned());
        let (text, is_prefix) = match Selection::new(text(&key), text(&prefix))? {
            Selection::Key(key) if key.is_empty() => {
                return Err(Failure::usage("the key is empty")
                    .hint("name a key, or write --prefix '' for all keys"));
            }
            Selection::Key(key) => (key, false),
            Selection::Prefix(prefix) => (prefix, true),
        };
        Ok(Self { bytes: key.or(prefix).unwrap_or_default().into_vec(), text, is_prefix })
    }

    pub(super) fn history(&self, globals: &Globals) -> History {
        let mut history =
            if self.is_prefix { History::prefix(&self.bytes) } else { History::key(&self.bytes) };
        history.consistency = globals.consistency;
        history
    }

    pub(super) fn diff(&self, globals: &Globals) -> Diff {
        let mut diff =
            if self.is_prefix { Diff::prefix(&self.bytes) } else { Diff::key(&self.bytes) };
        diff.consistency = globals.consistency;
        diff
    }

    pub(super) fn revert(&self, to: Moment) -> Revert {
        if self.is_prefix { Revert::prefix(&self.bytes, to) } else { Revert::key(&self.bytes, to) }
    }

    /// Returns a `remex` command for the same keys.
    pub(super) fn command(&self, name: &str, globals: &Globals) -> String {
        self.command_with(name, "", globals)
    }

    /// Returns a `remex` command for the same keys, with options that each begin with a space.
    pub(super) fn command_with(&self, name: &str, options: &str, globals: &Globals) -> String {
        let word = match on_a_line(&self.text, usize::MAX).as_bytes() == self.bytes {
            true => shell::quoted(&self.text),
            false => format!("$'{}'", self.bytes.escape_ascii()),
        };
        match (self.is_prefix, self.text.starts_with('-')) {
            (true, true) => globals.suggest(&format!("{name} --prefix={word}{options}")),
            (true, false) => globals.suggest(&format!("{name} --prefix {word}{options}")),
            (false, true) => format!("{} -- {word}", globals.suggest(&format!("{name}{options}"))),
            (false, false) => globals.suggest(&format!("{name} {word}{options}")),
        }
    }

    /// Fails the command `name` if the key does not exist and has no stored change, because it is probably misspelled.
    pub(super) async fn check_known(
        &self,
        name: &str,
        session: &Session<'_>,
    ) -> Result<(), Failure> {
        let mut history = self.history(session.globals);
        (history.limit, history.keys_only) = (Some(1), true);
        let mut is_known = self.is_prefix;
        while !is_known {
            let changes: HistoryPage = session.send(&history.call()).await?.json()?;
            is_known = !changes.items.is_empty();
            if !is_known && changes.next.is_none() {
                return Err(self.unknown(name, changes.end.as_ref(), session).await);
            }
            history.cursor = changes.next;
        }
        Ok(())
    }

    /// Returns the failure of the command `name` for a key that does not exist and has no stored change.
    pub(super) async fn unknown(
        &self,
        name: &str,
        end: Option<&HistoryEnd>,
        session: &Session<'_>,
    ) -> Failure {
        let past = end.map_or("and has no history".to_owned(), |end| {
            format!("and has no stored change; {}", report::describe_end(end))
        });
        let message = format!("the key `{}` does not exist, {past}", self.text);
        let for_prefix = format!("{name} --prefix");
        let hint = match selection::command_for_folder(&self.text, &for_prefix, session).await {
            Some(command) => format!("for the keys under it: {command}"),
            None => format!("list the keys: {}", session.globals.suggest("ls")),
        };
        Failure::new(Exit::NotFound, message).hint(hint)
    }
}
