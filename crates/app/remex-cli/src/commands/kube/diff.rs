//! `remex kube diff`: compares objects at two moments.

use clap::Args;
use remex_client::{KubeChanges, KubeDiffPage, Moment};

use super::changes::{Pages, Shown, format_heading, format_name};
use crate::commands::history::diff::add_moments;
use crate::commands::history::report::JsonPages;
use crate::options::{self, Globals};
use crate::terminal::diff::Printer;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Show which fields of objects have changed
#[derive(Debug, Args)]
#[command(
    override_usage = "remex kube diff [OPTIONS] [KIND[/NAME]] [FROM [TO]]",
    after_help = "\
Without FROM, shows the last change of the log. Without TO, compares FROM with the current state.
Each is a revision such as 41, an age such as 10m, or a time such as 14:05, yesterday or
2026-12-24T18:00.

Exit code 3 if the object or the namespace does not exist and has no history, or if FROM or TO is
not in the history.
Output formats: value (default, text), ndjson (one object per line), json, name.

Examples:
  remex kube diff deployment/web -n shop
  remex kube diff deployment/web -n shop 41 57
  remex kube diff cm,secrets -n shop 10m
  remex kube diff -n shop --to 57"
)]
pub(super) struct Diff {
    /// Kinds or objects, and then FROM and TO
    #[arg(value_name = "KIND[/NAME]")]
    arguments: Vec<String>,
    #[command(flatten)]
    shown: Shown,
    /// The same as FROM
    #[arg(long, alias = "since", value_name = "WHEN", value_parser = options::moment)]
    from: Option<Moment>,
    /// The same as TO; alone, it shows the last change up to this revision or time
    #[arg(long, alias = "until", value_name = "WHEN", value_parser = options::end_moment)]
    to: Option<Moment>,
}

impl Diff {
    pub(super) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let offered = [Format::Value, Format::Table, Format::Ndjson, Format::Json, Format::Name];
        let format = output::choose(globals.output, &offered)?;
        let mut json = JsonPages::new(format);
        let mut changes = self.parse(format, globals)?;
        // Only the search for the last change reads the log.
        changes.fold &= changes.from.is_none();
        let (mut pages, mut printer) = (Pages::open(globals)?, Printer::new(globals.color));
        loop {
            let response = pages.read(&mut changes, KubeChanges::diff_call).await?;
            let KubeDiffPage { from, to, items, next, end, notes, .. } = response.json()?;
            pages.add(items.len(), notes);
            match &mut json {
                Some(json) => {
                    json.print(&format!("\"from\":{from},\"to\":{to}"), &response, next.is_none())?
                }
                None if format == Format::Name => items.iter().try_for_each(|it| {
                    output::write(&output::record(format_name(it).as_bytes()))
                })?,
                None => items
                    .iter()
                    .try_for_each(|it| printer.print_object(&format_heading(it), &it.diff))?,
            }
            if next.is_none() {
                let empty = match changes.from {
                    Some(_) => format!("no differences between the revisions {from} and {to}"),
                    None => "no changes".to_owned(),
                };
                pages.finish(&changes, &empty, end).await;
                return Ok(());
            }
            changes.cursor = next;
        }
    }

    fn parse(&self, format: Format, globals: &Globals) -> Result<KubeChanges, Failure> {
        let (objects, words) = self.arguments.split_at(count_object_words(&self.arguments));
        let mut changes = self.shown.select(objects, format, globals)?;
        [changes.from, changes.to] =
            add_moments([self.from, self.to], words).map_err(|message| {
                Failure::usage(message).hint("write: remex kube diff KIND/NAME FROM TO")
            })?;
        Ok(changes)
    }
}

/// Returns how many of the first words select objects. The others are moments.
fn count_object_words(words: &[String]) -> usize {
    let Some(first) = words.first() else { return 0 };
    if first.contains('/') {
        return words.iter().take_while(|word| word.contains('/')).count();
    }
    let is_object_word = |(index, word): &(usize, &String)| {
        // No kind begins with a digit, so such a word is a moment even if it is invalid. But the first name may.
        let has_digit = *index != 1 && word.starts_with(|it: char| it.is_ascii_digit());
        !has_digit && options::moment(word).is_err()
    };
    words.iter().enumerate().take_while(is_object_word).count()
}
