//! `remex diff`: compares a key or a prefix at two moments, or with another one.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;

use clap::Args;
use remex_client::{ChangeType, DiffPage, Error, KeyDifference, Moment};

use super::report::{self, JsonPages};
use super::subject::Subject;
use crate::commands::selection;
use crate::options::{self, Globals};
use crate::requester::Requester;
use crate::terminal::diff::Printer;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Maximum number of keys in one request.
const PAGE_KEYS: usize = 1000;

/// Show how a key has changed, or how it differs from another one
#[derive(Debug, Args)]
#[command(
    override_usage = "remex diff [OPTIONS] <KEY | --prefix P> [FROM [TO]]",
    after_help = "\
Without FROM, shows the last change. Without TO, compares FROM with the current state. Each is a
revision such as 41, an age such as 10m, or a time such as 14:05, yesterday or 2026-12-24T18:00.

With --with, the other key or prefix is the new side, and both are current unless FROM or TO is
given. Keys under two prefixes belong together if the rest of their names is equal.

JSON and objects of Kubernetes are compared by path, text by line, and other bytes by size and
SHA-256.

Exit code 3 if the key does not exist and has no history, or if FROM or TO is not in the history.
With --with, it is 3 if one of the two keys does not exist, or if both prefixes are empty.
Output formats: value (default, text), ndjson (one key per line), json.

Examples:
  remex diff app/config
  remex diff app/config 41 57
  remex diff --prefix app/ 10m
  remex diff app/config --to 57
  remex diff --prefix production/ --with staging/"
)]
pub(crate) struct Diff {
    /// The key, and then FROM and TO
    #[arg(value_name = "KEY", required_unless_present = "prefix")]
    arguments: Vec<OsString>,
    /// Compare all keys that start with P
    #[arg(long, value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix: Option<OsString>,
    /// Compare with this key, or after --prefix with this prefix
    #[arg(long, value_name = "OTHER")]
    with: Option<OsString>,
    /// The same as FROM
    #[arg(long, value_name = "WHEN", value_parser = options::moment)]
    from: Option<Moment>,
    /// The same as TO; alone, it shows the last change up to this revision or time
    #[arg(long, value_name = "WHEN", value_parser = options::end_moment)]
    to: Option<Moment>,
    /// Show the values of Secrets of Kubernetes
    #[arg(long)]
    show_secrets: bool,
}

impl Diff {
    pub(crate) async fn run(mut self, globals: &Globals) -> Result<(), Failure> {
        let offered = [Format::Value, Format::Table, Format::Ndjson, Format::Json];
        let mut json = JsonPages::new(output::choose(globals.output, &offered)?);
        let show_secrets = self.show_secrets;
        let other = self.with.take();
        let (subject, [from, to]) = self.parse()?;
        let mut diff = subject.diff(globals);
        if let Some(other) = &other {
            if other.is_empty() && !subject.is_prefix {
                return Err(Failure::usage("the key after --with is empty").hint("name a key"));
            }
            diff = diff.with(other.as_bytes());
        }
        diff.show_secrets = show_secrets;
        (diff.from, diff.to, diff.limit) = (from, to, Some(PAGE_KEYS));
        let requester = Requester::open(globals)?;
        let mut printer = Printer::new(globals.color);
        let mut is_empty = true;
        loop {
            let response = requester.send(&diff.call()).await.map_err(|error| match other {
                Some(_) => explain_pair_error(error, &subject),
                None => error.into(),
            })?;
            let page: DiffPage = response.json()?;
            let is_last = page.next.is_none();
            is_empty &= page.items.is_empty();
            if is_empty && is_last {
                match &other {
                    Some(other) => globals.note(&format!(
                        "no differences between '{}' and '{}'",
                        subject.text,
                        other.display()
                    )),
                    None => explain_empty(&requester, &subject, &page, from.is_none()).await?,
                }
            }
            match &mut json {
                Some(json) => {
                    let head = format!("\"from\":{},\"to\":{}", page.from, newer_side(&page));
                    json.print(&head, &response, is_last)?;
                }
                None => page.items.iter().try_for_each(|item| print(item, &mut printer))?,
            }
            if is_last {
                return Ok(());
            }
            diff.cursor = page.next;
        }
    }

    fn parse(self) -> Result<(Subject, [Option<Moment>; 2]), Failure> {
        let usage = |message: String| {
            Failure::usage(message)
                .hint("write: remex diff KEY FROM TO, or remex diff --prefix P FROM TO")
        };
        let mut arguments = self.arguments.into_iter();
        let has_key = self.prefix.as_ref().is_none_or(|prefix| prefix == selection::NO_VALUE);
        let subject = Subject::new(if has_key { arguments.next() } else { None }, self.prefix)?;
        let words: Vec<_> = arguments.map(|it| it.to_string_lossy().into_owned()).collect();
        Ok((subject, add_moments([self.from, self.to], &words).map_err(usage)?))
    }
}

/// Adds the arguments FROM and TO to the options with the same meaning.
pub(crate) fn add_moments(
    mut moments: [Option<Moment>; 2],
    words: &[String],
) -> Result<[Option<Moment>; 2], String> {
    for (position, text) in words.iter().enumerate() {
        let parse = if position == 0 { options::moment } else { options::end_moment };
        match moments.get_mut(position) {
            Some(moment @ None) => *moment = Some(parse(text)?),
            _ => return Err(format!("'{text}' is one revision or time too many")),
        }
    }
    Ok(moments)
}

fn print(item: &KeyDifference, printer: &mut Printer) -> Result<(), Failure> {
    let Some(other) = &item.with else { return printer.print(item) };
    let key = &item.key;
    let heading = match item.change {
        ChangeType::Changed => format!("{key} → {other} (changed)"),
        ChangeType::Added => format!("{other} (added; {key} does not exist)"),
        ChangeType::Removed => format!("{key} (removed; {other} does not exist)"),
    };
    printer.print_under(&heading, item)
}

fn explain_pair_error(error: Error, subject: &Subject) -> Failure {
    match error.code.as_str() {
        "key_not_found" if !subject.is_prefix => Failure::from(error)
            .hint("to compare all keys that start with these texts, add --prefix"),
        "unknown_parameter" => {
            let node = &error.problem.endpoint;
            Failure::new(Exit::Failure, format!("the node at {node} cannot compare two keys"))
                .hint("use a node of release 0.5 or later")
        }
        _ => error.into(),
    }
}

fn newer_side(page: &DiffPage) -> u64 {
    page.to.unwrap_or(page.from)
}

/// Prints why nothing differs. Fails if the key is unknown, because it is probably misspelled.
async fn explain_empty(
    requester: &Requester<'_>,
    subject: &Subject,
    page: &DiffPage,
    is_last_change: bool,
) -> Result<(), Failure> {
    let (globals, from, to) = (requester.globals, page.from, newer_side(page));
    subject.check_known("diff", requester).await?;
    let command = subject.command("history", globals);
    globals.note(&match (is_last_change, from == to) {
        (true, true) if page.end.is_some() => "the history has no change to compare".to_owned(),
        (true, true) => "no changes".to_owned(),
        (true, false) => {
            format!("the last change, revision {to}, kept the value; all changes: {command}")
        }
        (false, _) => format!("no differences between the revisions {from} and {to}"),
    });
    if subject.is_prefix {
        selection::note_wildcard(&subject.text, "diff --prefix", globals);
    }
    page.end.iter().for_each(|end| report::note_end(end, globals));
    Ok(())
}
