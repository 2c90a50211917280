//! [`Subject`]: the key or the prefix whose past a command shows.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::slice;

use remex_client::{Diff, History, HistoryEnd, HistoryPage, Moment, Revert};
use remex_model::{Key, KeyRange};

use super::report;
use crate::commands::selection::{self, Selection};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::on_a_line;
use crate::terminal::shell;

/// One key or a prefix. It may have any bytes, like the keys of etcd clients.
#[derive(Debug)]
pub(crate) struct Subject {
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

    /// Returns at least one key or at least one prefix, in the given order. Leaves out those that another one includes.
    pub(crate) fn several(
        keys: Vec<OsString>,
        mut prefixes: Vec<OsString>,
    ) -> Result<Vec<Self>, Failure> {
        // With a key, `Subject::new` accepts only a `--prefix` without a value, and then takes the key as the prefix.
        let mut given = Vec::new();
        if keys.is_empty() {
            for prefix in prefixes {
                given.push(Self::new(None, Some(prefix))?);
            }
        } else {
            prefixes.sort_by_key(|prefix| prefix == selection::NO_VALUE);
            for key in keys {
                given.push(Self::new(Some(key), prefixes.first().cloned())?);
            }
        }
        let mut subjects: Vec<Self> = Vec::new();
        for subject in given {
            if !subjects.iter().any(|kept| kept.includes(&subject)) {
                subjects.retain(|kept| !subject.includes(kept));
                subjects.push(subject);
            }
        }
        Ok(subjects)
    }

    fn includes(&self, other: &Self) -> bool {
        self.range().contains(&other.bytes)
    }

    pub(super) fn range(&self) -> KeyRange {
        match self.is_prefix {
            true => KeyRange::prefix(self.bytes.clone()),
            false => KeyRange::single(&Key::new(self.bytes.clone())),
        }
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

    pub(crate) fn revert(&self, to: Moment) -> Revert {
        if self.is_prefix { Revert::prefix(&self.bytes, to) } else { Revert::key(&self.bytes, to) }
    }

    /// Returns a `remex` command for the same keys.
    pub(super) fn command(&self, name: &str, globals: &Globals) -> String {
        self.command_with(name, "", globals)
    }

    /// Returns a `remex` command for the same keys, with options that each begin with a space.
    pub(super) fn command_with(&self, name: &str, options: &str, globals: &Globals) -> String {
        Self::command_for_all(slice::from_ref(self), name, options, globals)
    }

    /// Like [`Subject::command_with`], for several keys or several prefixes.
    pub(crate) fn command_for_all(
        subjects: &[Self],
        name: &str,
        options: &str,
        globals: &Globals,
    ) -> String {
        let words: String = subjects.iter().map(|it| format!(" {}", it.argument())).collect();
        let looks_like_option = |it: &Self| !it.is_prefix && it.text.starts_with('-');
        if subjects.iter().any(looks_like_option) {
            return format!("{} --{words}", globals.suggest(&format!("{name}{options}")));
        }
        globals.suggest(&format!("{name}{words}{options}"))
    }

    fn argument(&self) -> String {
        let word = match on_a_line(&self.text, usize::MAX).as_bytes() == self.bytes {
            true => shell::quoted(&self.text),
            false => format!("$'{}'", self.bytes.escape_ascii()),
        };
        match (self.is_prefix, self.text.starts_with('-')) {
            (true, true) => format!("--prefix={word}"),
            (true, false) => format!("--prefix {word}"),
            (false, _) => word,
        }
    }

    /// Fails the command `name` if the key does not exist and has no stored change, because it is probably misspelled.
    pub(super) async fn check_known(
        &self,
        name: &str,
        requester: &Requester<'_>,
    ) -> Result<(), Failure> {
        let mut history = self.history(requester.globals);
        (history.limit, history.keys_only) = (Some(1), true);
        let mut is_known = self.is_prefix;
        while !is_known {
            let changes: HistoryPage = requester.send(&history.call()).await?.json()?;
            is_known = !changes.items.is_empty();
            if !is_known && changes.next.is_none() {
                return Err(self.unknown(name, changes.end.as_ref(), requester).await);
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
        requester: &Requester<'_>,
    ) -> Failure {
        let past = end.map_or("and has no history".to_owned(), |end| {
            format!("and has no stored change; {}", report::describe_end(end))
        });
        let message = format!("the key `{}` does not exist, {past}", self.text);
        let for_prefix = format!("{name} --prefix");
        let hint = match selection::command_for_folder(&self.text, &for_prefix, requester).await {
            Some(command) => format!("for the keys under it: {command}"),
            None => format!("list the keys: {}", requester.globals.suggest("ls")),
        };
        Failure::new(Exit::NotFound, message).hint(hint)
    }
}
