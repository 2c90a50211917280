//! Output formats, and writing to standard output and standard error.
//!
//! No function here lets a text control the terminal. But line breaks stay, so a caller that puts foreign text into a
//! line must escape it with [`on_a_line`].

use std::io::{self, IsTerminal, Write};
use std::sync::LazyLock;

use clap::{ColorChoice, ValueEnum};
pub(crate) use remex_input::size::format as size;
pub(crate) use remex_input::text::counted;
use serde::Serialize;

use super::exit::{Exit, Failure};
pub(crate) use super::text::{account_name, on_a_line};
use super::text::{in_a_command, on_lines};
use super::{shell, table, target, width};

/// An output format. Each command offers some of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Columns for people.
    Table,
    /// The JSON object of the API, unchanged.
    Json,
    /// One JSON object per line.
    Ndjson,
    /// The bare value, or one line per result.
    Value,
    /// Objects of Kubernetes, as kubectl prints them.
    Yaml,
    /// The kind and the name of each object of Kubernetes.
    Name,
}

impl Format {
    fn name(self) -> String {
        let value = self.to_possible_value().expect("no format is hidden");
        value.get_name().to_owned()
    }
}

/// Returns the output format of a command that supports the formats `offered`. `--output` has priority over
/// `REMEX_OUTPUT`. The default is the first offered format. If that is a table and standard output is not a terminal,
/// the default is the second format.
pub(crate) fn choose(option: Option<Format>, offered: &[Format]) -> Result<Format, Failure> {
    if let Some(format) = option {
        if offered.contains(&format) {
            return Ok(format);
        }
        let names: Vec<String> = offered.iter().map(|format| format.name()).collect();
        let message = format!("this command has no output format '{}'", format.name());
        return Err(Failure::usage(message).hint(format!("use one of: {}", names.join(", "))));
    }
    // `REMEX_OUTPUT` applies to all commands. A command that does not support this format ignores the variable.
    let variable = std::env::var("REMEX_OUTPUT").ok();
    let variable = variable.and_then(|text| Format::from_str(&text, true).ok());
    if let Some(format) = variable.filter(|format| offered.contains(format)) {
        return Ok(format);
    }
    let is_piped_table = offered[0] == Format::Table && !is_terminal();
    Ok(offered[usize::from(is_piped_table)])
}

/// Returns whether standard output is a terminal.
pub(crate) fn is_terminal() -> bool {
    static IS_TERMINAL: LazyLock<bool> = LazyLock::new(|| io::stdout().is_terminal());
    *IS_TERMINAL
}

/// Writes to standard output, and flushes. Only a file or a pipe gets control characters unescaped.
pub(crate) fn write(bytes: &[u8]) -> Result<(), Failure> {
    let escaped = is_terminal().then(|| on_lines(&String::from_utf8_lossy(bytes)));
    write_escaped(escaped.as_ref().map_or(bytes, String::as_bytes))
}

/// Like [`write()`], for text that the caller has escaped and may have colored.
pub(super) fn write_escaped(bytes: &[u8]) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    out.write_all(bytes).and_then(|()| out.flush()).map_err(|error| match error.kind() {
        // A closed pipe is not an error: in `remex ls | head`, the reader exits first.
        io::ErrorKind::BrokenPipe => Failure::silent(Exit::Failure),
        _ => Failure::new(Exit::Failure, format!("cannot write to standard output: {error}")),
    })
}

/// Writes a line to standard output.
pub(crate) fn line(text: &str) -> Result<(), Failure> {
    write(format!("{text}\n").as_bytes())
}

/// Returns a key or a value for a list, with a line break after it: unchanged for a file or a pipe, and as one line for a
/// terminal.
pub(crate) fn record(bytes: &[u8]) -> Vec<u8> {
    let escaped = is_terminal().then(|| on_a_line(&String::from_utf8_lossy(bytes), usize::MAX));
    [escaped.as_ref().map_or(bytes, String::as_bytes), b"\n"].concat()
}

/// Writes a value as a line of JSON to standard output.
pub(crate) fn json(value: &impl Serialize) -> Result<(), Failure> {
    line(&serde_json::to_string(value).expect("texts, numbers and booleans become JSON"))
}

/// Writes a JSON document to standard output, and ends the last line.
pub(crate) fn document(body: &[u8]) -> Result<(), Failure> {
    write(body)?;
    if body.ends_with(b"\n") { Ok(()) } else { write(b"\n") }
}

/// Writes lines to standard error. [`shell::runnable`] adapts the `remex` commands in them.
pub(crate) fn note(text: &str) {
    write_error(&on_lines(&shell::runnable(text)));
}

/// Writes one line with names or paths to standard error. The names can come from a file or another node, so line breaks
/// are escaped.
pub(crate) fn note_line(text: &str) {
    note(&on_a_line(text, usize::MAX));
}

/// Writes a shell command as one line to standard error. Its words must be [quoted](shell::quoted).
pub(crate) fn note_command(command: &str) {
    write_error(&in_a_command(command));
}

/// The first word of a line on standard error, with its color.
#[derive(Clone, Debug)]
pub(crate) struct Label(String);

impl Label {
    /// The ANSI code of red text.
    pub(crate) const RED: u8 = 31;

    /// `code` is the ANSI code of the color.
    pub(crate) fn new(text: &str, code: u8, choice: ColorChoice) -> Self {
        let text = on_a_line(text, usize::MAX);
        Self(if is_colored(choice) { format!("\u{1b}[{code}m{text}\u{1b}[0m") } else { text })
    }

    /// Like [`note_line`], but the line begins with this label.
    pub(crate) fn note(&self, text: &str) {
        write_error(&format!("{} {}", self.0, on_a_line(&shell::runnable(text), usize::MAX)));
    }
}

/// An error is ignored, because it cannot be reported anywhere.
fn write_error(line: &str) {
    writeln!(io::stderr().lock(), "{line}").ok();
}

/// Returns whether messages on standard error are colored.
pub(crate) fn is_colored(choice: ColorChoice) -> bool {
    allows_color(choice, io::stderr().is_terminal())
}

/// Returns whether an output is colored.
pub(super) fn allows_color(choice: ColorChoice, is_terminal: bool) -> bool {
    match choice {
        ColorChoice::Always => true,
        ColorChoice::Never => false,
        // https://no-color.org: the variable disables colors if it is not empty.
        ColorChoice::Auto => {
            std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()) && is_terminal
        }
    }
}

/// Asks a question on standard error. Returns the next line of standard input, which is empty at the end of the input.
/// The question names the context of the command.
///
/// A thread reads the reply, so that Ctrl-C ends the command during the question.
pub(crate) async fn ask(question: &str) -> Result<String, Failure> {
    let failed = |error| Failure::new(Exit::Failure, format!("cannot ask: {error}"));
    let context = target::context().map(|name| format!("[context {name}] ")).unwrap_or_default();
    io::stderr().write_all(on_lines(&(context + question)).as_bytes()).map_err(failed)?;
    let reading = tokio::task::spawn_blocking(|| {
        let mut reply = String::new();
        io::stdin().read_line(&mut reply).map(|_| reply)
    });
    let reply = reading.await.map_err(io::Error::other).flatten().map_err(failed)?;
    if !io::stdin().is_terminal() {
        // On a terminal, the Enter key of the user ends the line of the question. Other input does not.
        writeln!(io::stderr()).map_err(failed)?;
    }
    Ok(reply)
}

/// Fails if there is no terminal on which the user could confirm an action. `action` continues the word "would", and `short`
/// is its form in the hint.
pub(crate) fn require_terminal(action: &str, short: &str) -> Result<(), Failure> {
    if io::stdin().is_terminal() {
        return Ok(());
    }
    let place = target::place();
    let message = format!("this command would {action}{place}, which needs a confirmation");
    Err(Failure::new(Exit::Protected, message)
        .hint(format!("add --yes to {short} without confirmation")))
}

/// Asks a question. Returns an error with the message `consequence` unless the reply is one of `words`, in upper or lower case.
pub(crate) async fn confirm(
    question: &str,
    words: &[&str],
    consequence: &str,
) -> Result<(), Failure> {
    let reply = ask(question).await?;
    if words.iter().any(|word| word.eq_ignore_ascii_case(reply.trim())) {
        return Ok(());
    }
    Err(Failure::new(Exit::Protected, format!("not confirmed; {consequence}"))
        .hint("add --yes to continue without a confirmation"))
}

/// Formats rows in columns for standard output, with a heading. Control characters in cells are escaped.
pub(crate) fn table(heading: &[&str], mut rows: Vec<Vec<String>>) -> String {
    rows.insert(0, heading.iter().map(|cell| (*cell).to_owned()).collect());
    table::format(&rows, width::of_output())
}

/// Formats pairs of a name and a value, one pair per line.
pub(crate) fn fields<'a>(fields: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let rows: Vec<_> =
        fields.into_iter().map(|(name, value)| vec![name.to_owned(), value]).collect();
    table::format(&rows, width::of_output())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choose_rejects_format_that_is_not_offered() {
        let offered = [Format::Value, Format::Json];
        assert_eq!(choose(None, &offered), Ok(Format::Value));
        assert_eq!(choose(Some(Format::Json), &offered), Ok(Format::Json));
        let failure = choose(Some(Format::Table), &offered).unwrap_err();
        assert_eq!(failure.exit, Exit::Usage);
        assert_eq!(failure.hint.as_deref(), Some("use one of: value, json"));
    }

    #[test]
    fn size_has_one_decimal_and_a_unit() {
        for (bytes, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (1024 * 1024 - 1, "1.0 MiB"),
            (5 << 29, "2.5 GiB"),
            (u64::MAX, "16384.0 PiB"),
        ] {
            assert_eq!(size(bytes), text);
        }
    }
}
