//! `remex edit`: changes a value in an editor.
//!
//! The file with the edited text is deleted only after the text is stored. Every other exit names the file, and the command that
//! stores it.

mod draft;
mod merge;

use std::io::{self, IsTerminal};

use clap::Args;
use remex_client::{Call, Entry, Error, Get, KeyLease, Patch, Put, PutResult};
use remex_input::text;
use remex_model::Value;
use remex_ops::diff;
use remex_ops::json::Json;
use serde_json::value::RawValue;

use self::draft::{Draft, interrupted};
use super::lock::signals::Signals;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::diff::Printer;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::{output, shell};

/// Change a value in an editor
#[derive(Debug, Args)]
#[command(after_help = "\
Opens the value in $VISUAL, $EDITOR or vi, and stores the saved text when the editor exits. A key
that does not exist is created. The key keeps its lease.

- Unchanged text writes nothing.
- A line break at the end and Windows line ends are removed, unless the value had them.
- The difference is shown before the text is stored.
- If a JSON value is no longer valid, or violates value-format or value-schema, you see the error
  and can edit it again.
- If another client has changed the key in the meantime, you see both changes. You can merge them if
  they concern different fields of JSON, edit again, or overwrite the other change.
- If the text is not stored, its file stays, and the message has the command that stores it.
  A signal such as Ctrl-C removes the file.

Exit code 4 if you quit after a conflict, 9 if the text is empty.

Examples:
  remex edit app/config
  EDITOR='code --wait' remex edit app/config")]
pub(crate) struct Edit {
    /// The key
    key: String,
}

impl Edit {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let (key, mut signals) = (&*self.key, Signals::listen()?);
        let base = until_signal(&mut signals, read(key, globals)).await?;
        let original = bytes_of(base.as_ref());
        if original.contains(&0) || str::from_utf8(original).is_err() {
            let get = globals.suggest(&format!("get {}", shell::quoted(key)));
            let put = globals.suggest(&format!("put {} @FILE", shell::quoted(key)));
            return Err(Failure::new(Exit::Failure, format!("the value of `{key}` is not text"))
                .hint(format!("change it as a file: {get} > FILE, and then: {put}")));
        }
        let is_json = Json::parse(original).is_ok();
        let draft = Draft::create(key, original, is_json)?;
        let kind = match &base {
            Some(entry) if entry.is_json() => Kind::Json,
            Some(_) if is_json => Kind::Raw { is_checked: Value::begins_like_json(original) },
            Some(_) => Kind::Text,
            None => Kind::New,
        };
        let mut editing = Editing { key, globals, signals, draft, base, kind };
        match editing.finish().await {
            Ok(()) => Ok(()),
            Err(failure) => Err(editing.keep(failure)),
        }
    }
}

/// How the text is checked and stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// The key does not exist. Text that begins like JSON must be JSON.
    New,
    Json,
    /// Any text. It is stored as JSON if it is valid.
    Text,
    /// JSON that is stored as text, such as that of etcd clients.
    Raw {
        is_checked: bool,
    },
}

/// How a conditional write has ended.
enum Attempt {
    Stored,
    /// Another client has changed the key.
    Conflict,
    /// The cluster does not accept this value.
    Refused(Error),
}

struct Editing<'a> {
    key: &'a str,
    globals: &'a Globals,
    signals: Signals,
    draft: Draft,
    /// The entry that the text replaces.
    base: Option<Entry>,
    kind: Kind,
}

impl Editing<'_> {
    async fn finish(&mut self) -> Result<(), Failure> {
        let mut text = self.edit().await?;
        loop {
            if text == bytes_of(self.base.as_ref()) {
                self.globals.note("the value is unchanged; nothing was written");
                return Ok(());
            }
            if text.is_empty() {
                let message = "the text is empty; nothing was written";
                return Err(Failure::new(Exit::Protected, message));
            }
            text = match self.write(self.put(&text)?).await? {
                Attempt::Stored => return Ok(()),
                Attempt::Refused(error) => self.correct(&error).await?,
                Attempt::Conflict => match self.resolve_conflict(text).await? {
                    Some(next) => next,
                    None => return Ok(()),
                },
            };
        }
    }

    /// Shows why the cluster has refused the text, and returns the next version.
    async fn correct(&mut self, refusal: &Error) -> Result<Vec<u8>, Failure> {
        output::note_line(&refusal.problem.detail);
        if self.choose(&["edit again", "quit"]).await? == 'e' {
            return self.edit().await;
        }
        let message = "the cluster has refused the text; nothing was written";
        Err(Failure::new(Exit::Failure, message).hint("correct it first"))
    }

    fn print_change(&self, text: &[u8]) -> Result<(), Failure> {
        if text == bytes_of(self.base.as_ref()) {
            return Ok(());
        }
        let old = self.base.as_ref().map(|entry| Value::from(&entry.value));
        let difference = diff::between(old.as_ref(), Some(&text.into()));
        Printer::new(self.globals.color).print_local(self.key, &difference)
    }

    /// Runs the editor until the text is valid.
    async fn edit(&mut self) -> Result<Vec<u8>, Failure> {
        loop {
            let text = self.draft.edit(&mut self.signals).await?;
            self.print_change(&text)?;
            let is_checked = match self.kind {
                Kind::New => Value::begins_like_json(&text),
                Kind::Json => true,
                Kind::Text => false,
                Kind::Raw { is_checked } => is_checked,
            };
            let error = serde_json::from_slice::<&RawValue>(&text).err();
            let Some(error) = error.filter(|_| is_checked && !text.is_empty()) else {
                return Ok(text);
            };
            let cause = text::explain_syntax(&String::from_utf8_lossy(&text), error.line());
            output::note_line(&format!("the text is not JSON: {error}{cause}"));
            match self.choose(&["edit again", "store as text", "quit"]).await? {
                'e' => {}
                's' => {
                    self.kind = Kind::Raw { is_checked: false };
                    return Ok(text);
                }
                _ => {
                    let message = "the text is not JSON; nothing was written";
                    return Err(Failure::new(Exit::Failure, message).hint("correct it first"));
                }
            }
        }
    }

    fn put(&self, text: &[u8]) -> Result<Call, Failure> {
        let is_raw = matches!(self.kind, Kind::Raw { .. });
        let put = Put {
            if_revision: self.base.as_ref().map(|entry| entry.revision),
            if_absent: self.base.is_none(),
            lease: self.base.as_ref().and_then(|entry| entry.lease.clone()).map(KeyLease::Id),
            content_type: Some(
                if is_raw { "application/octet-stream" } else { "text/plain" }.into(),
            ),
            idempotency_key: None,
        };
        Ok(put.call(self.key, text.to_vec())?)
    }

    /// Sends a conditional write.
    async fn write(&mut self, call: Call) -> Result<Attempt, Failure> {
        // The time in the editor does not count for `--timeout`.
        let requester = Requester::open(self.globals)?;
        match until_signal(&mut self.signals, async { Ok(requester.send(&call).await) }).await? {
            Ok(response) => {
                self.globals.note(&format!("revision {}", response.json::<PutResult>()?.revision));
                Ok(Attempt::Stored)
            }
            Err(error) if error.is_condition_failed() => Ok(Attempt::Conflict),
            Err(error) if error.code == "bad_request" => Ok(Attempt::Refused(error)),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns the text that replaces the current value, or `None` if the changes are stored.
    async fn resolve_conflict(&mut self, text: Vec<u8>) -> Result<Option<Vec<u8>>, Failure> {
        let start = self.base.clone();
        let old = start.as_ref().map(|entry| &entry.value[..]);
        loop {
            self.base = until_signal(&mut self.signals, read(self.key, self.globals)).await?;
            let current = self.base.clone();
            let new = current.as_ref().map(|entry| &entry.value[..]);
            // A new lease also changes the revision.
            if new == old || new == Some(&text[..]) {
                return Ok(Some(text));
            }
            self.print_conflict(old, &text)?;
            let merge = merge::patch(old, &text, new).zip(current.as_ref());
            let choices = ["merge both changes", "edit again", "overwrite their change", "quit"];
            match (self.choose(&choices[usize::from(merge.is_none())..]).await?, merge) {
                ('m', Some((patch, current))) => {
                    let patch = Patch::operations(patch).if_revision(current.revision);
                    match self.write(patch.call(self.key)?).await? {
                        Attempt::Stored => return Ok(None),
                        Attempt::Conflict => {}
                        // Two valid changes can violate a schema together.
                        Attempt::Refused(error) => output::note_line(&error.problem.detail),
                    }
                }
                ('e', _) => {
                    // The same text again would undo the other change, which needs an explicit choice.
                    let edited = self.edit().await?;
                    if edited != text {
                        return Ok(Some(edited));
                    }
                }
                ('o', _) => return Ok(Some(text)),
                _ => {
                    let message = "another client has changed the key; nothing was written";
                    return Err(Failure::new(Exit::ConditionFailed, message)
                        .hint("your text would replace their change"));
                }
            }
        }
    }

    fn print_conflict(&self, old: Option<&[u8]>, text: &[u8]) -> Result<(), Failure> {
        output::note_line(&format!("`{}` has changed while you were editing it", self.key));
        let mut printer = Printer::new(self.globals.color);
        let old = old.map(Value::from);
        let (heading, theirs) = match &self.base {
            Some(it) => {
                (format!("their change (revision {})", it.revision), Some(Value::from(&it.value)))
            }
            None => ("their change (the key was deleted or has expired)".to_owned(), None),
        };
        printer.print_local(&heading, &diff::between(old.as_ref(), theirs.as_ref()))?;
        printer.print_local("your change", &diff::between(old.as_ref(), Some(&text.into())))
    }

    /// Returns the first letter of the choice of the user. The end of the input chooses `q`.
    async fn choose(&mut self, choices: &[&str]) -> Result<char, Failure> {
        let labels: Vec<_> =
            choices.iter().map(|it| format!("[{}]{}", &it[..1], &it[1..])).collect();
        let question = format!("{}? ", labels.join(", "));
        loop {
            let reply = until_signal(&mut self.signals, output::ask(&question)).await;
            // Ctrl-C does not end the line of the question.
            let reply = reply.inspect_err(|_| output::note(""))?;
            let word = reply.trim().to_lowercase();
            let letter =
                word.chars().next().filter(|_| choices.iter().any(|it| it.starts_with(&word)));
            match letter {
                Some(letter) => return Ok(letter),
                None if reply.is_empty() || !io::stdin().is_terminal() => {
                    return Ok('q');
                }
                None => {}
            }
        }
    }

    /// Keeps the file if it has changes, and adds it to the failure with the command that stores it.
    fn keep(self, mut failure: Failure) -> Failure {
        let Some((path, is_empty)) = self.draft.keep() else { return failure };
        let mut options = match &self.base {
            Some(entry) => format!(" --if-rev {}", entry.revision),
            None => " --if-absent".to_owned(),
        };
        if let Some(lease) = self.base.and_then(|entry| entry.lease) {
            options += &format!(" --lease {lease}");
        }
        options += if matches!(self.kind, Kind::Raw { .. }) { " --raw" } else { "" };
        options += if is_empty { " --allow-empty" } else { "" };
        if let Some(file) = &self.globals.token_file {
            options += &format!(" --token-file {}", shell::quoted(file));
        }
        let arguments =
            format!("{} {}", shell::quoted(self.key), shell::quoted(&format!("@{path}")));
        let command = match self.key.starts_with('-') {
            true => format!("{} -- {arguments}", self.globals.suggest(&format!("put{options}"))),
            false => self.globals.suggest(&format!("put {arguments}{options}")),
        };
        if let Some(hint) = failure.hint.take() {
            failure = failure.remedy(hint);
        }
        failure.hint(format!("your text is in {path}; to store it: {command}"))
    }
}

fn bytes_of(entry: Option<&Entry>) -> &[u8] {
    entry.map_or(&[], |entry| &entry.value)
}

async fn read(key: &str, globals: &Globals) -> Result<Option<Entry>, Failure> {
    let requester = Requester::open(globals)?;
    requester.print_verbose(&Get::default().call(key)?);
    Ok(requester.client.get(key).await?)
}

async fn until_signal<T>(
    signals: &mut Signals,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        result = work => result,
        signal = signals.next() => Err(interrupted(signal)),
    }
}
