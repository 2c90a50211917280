//! [`Report`]: shows what a copy or a move does to the keys with the new names.

use remex_client::{ChangeType, Copied, CopiedKey, CopyKeys, Response};

use crate::commands::dry_run;
use crate::commands::transfer::counted;
use crate::options::Globals;
use crate::terminal::diff::{Printer, summarize};
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

pub(super) struct Report<'a> {
    /// `copy` or `move`.
    pub(super) verb: &'static str,
    pub(super) request: &'a CopyKeys,
    pub(super) format: Format,
    pub(super) globals: &'a Globals,
}

impl Report<'_> {
    pub(super) fn print_dry_run(
        &self,
        preview: &Copied,
        response: &Response,
    ) -> Result<(), Failure> {
        if self.format == Format::Json {
            let actions: Vec<_> = preview.keys.iter().map(|key| describe(self.verb, key)).collect();
            return dry_run::print_with(self.globals, &actions, response.json()?);
        }
        self.print_keys("would ", preview)?;
        dry_run::note_end(self.globals);
        Ok(())
    }

    /// Shows the changes before a question.
    pub(super) fn print_preview(&self, preview: &Copied) -> Result<(), Failure> {
        if self.is_for_people() {
            return self.print_keys("", preview);
        }
        // A script reads only the result from standard output.
        for change in &preview.changes {
            output::note_line(&format!("{}: {}", change.key, summarize(change)));
        }
        self.note_truncation(preview);
        Ok(())
    }

    /// Shows the values that a write without a question has replaced.
    pub(super) fn print_replaced(&self, copied: &Copied) -> Result<(), Failure> {
        // Values can be passwords, which do not belong in the log of a script.
        if !self.is_for_people() {
            return Ok(());
        }
        let mut printer = Printer::new(self.globals.color);
        for change in copied.changes.iter().filter(|it| it.change == ChangeType::Changed) {
            printer.print_under(&format!("{} (changed)", change.key), change)?;
        }
        Ok(())
    }

    fn is_for_people(&self) -> bool {
        self.format == Format::Value && output::is_terminal()
    }

    /// Prints a line for each key, which begins with `start`, and under it the difference of the value.
    fn print_keys(&self, start: &str, preview: &Copied) -> Result<(), Failure> {
        // Many equal keys would hide the few that change. But a move deletes their sources, and a script expects all keys.
        let hides_equal = !self.request.delete_source && output::is_terminal();
        let mut hidden = 0;
        let mut printer = Printer::new(self.globals.color);
        // Both lists have the same order, and the changes lack some keys.
        let mut changes = preview.changes.iter().peekable();
        for key in &preview.keys {
            let line = format!("{start}{}", describe(self.verb, key));
            match changes.next_if(|change| change.key == key.to) {
                Some(change) => printer.print_under(&line, change)?,
                None if key.equal && hides_equal => hidden += 1,
                None => output::line(&output::on_a_line(&line, usize::MAX))?,
            }
        }
        if hidden > 0 {
            output::line(&format!("{} with the same value on both sides", counted(hidden, "key")))?;
        }
        self.note_truncation(preview);
        Ok(())
    }

    fn note_truncation(&self, preview: &Copied) {
        if preview.truncated {
            let CopyKeys { from, to, .. } = self.request;
            let diff =
                format!("diff --prefix={} --with={}", shell::quoted(to), shell::quoted(from));
            let diff = self.globals.suggest(&diff);
            self.globals.note(&format!("only the first values are shown; to see all: {diff}"));
        }
    }
}

pub(super) fn loses_value(key: &CopiedKey) -> bool {
    key.replaces && !key.equal
}

/// Returns what happens to a key. The text continues the word "would".
pub(super) fn describe(verb: &str, key: &CopiedKey) -> String {
    let remark = match (loses_value(key), key.equal) {
        (true, _) => ", and replace its value",
        (false, true) => ", which has the same value",
        (false, false) => "",
    };
    format!("{verb} '{}' to '{}'{remark}", key.from, key.to)
}
