//! Reads tokens and passwords. They never come from arguments, which other users of a machine can see.

use std::fs::File;
use std::io::{self, BufRead, BufReader, IsTerminal};
use std::path::Path;
use std::sync::OnceLock;

use remex_client::Token;
use remex_input::text::{self, Cause};
use remex_input::variable::{path_variable, variable};
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use crate::terminal::exit::Failure;
use crate::terminal::output;
use crate::terminal::target;

/// Where the token of a command is.
#[derive(Debug)]
pub(super) enum TokenSource {
    /// `REMEX_TOKEN`.
    Variable,
    /// `origin` is the option, variable or context that names the file.
    File { path: String, origin: String },
}

impl TokenSource {
    pub(super) fn file(path: String, origin: &str) -> Self {
        Self::File { path, origin: origin.to_owned() }
    }

    pub(super) fn of_variables() -> Option<Self> {
        let file = || Some(Self::file(path_variable("REMEX_TOKEN_FILE")?, "REMEX_TOKEN_FILE"));
        variable("REMEX_TOKEN").map(|_| Self::Variable).or_else(file)
    }
}

/// Returns the token in `REMEX_TOKEN`, or in the file of `REMEX_TOKEN_FILE`. A node never uses the token of a context.
pub(crate) fn token_of_variables() -> Result<Option<Token>, Failure> {
    token(TokenSource::of_variables().as_ref())
}

/// Returns the token of this command.
pub(super) fn token(source: Option<&TokenSource>) -> Result<Option<Token>, Failure> {
    // The file can be a pipe, which returns its contents only once.
    static TOKEN: OnceLock<Option<Token>> = OnceLock::new();
    if let Some(token) = TOKEN.get() {
        return Ok(token.clone());
    }
    let (text, file) = match source {
        Some(TokenSource::File { path, origin }) => (read_token(path, origin)?, Some(path)),
        Some(TokenSource::Variable) => (variable("REMEX_TOKEN").unwrap_or_default(), None),
        None => (String::new(), None),
    };
    // In `remex auth login ada > FILE`, the shell has just emptied the file.
    let token = (!text.is_empty()).then(|| Token::new(&text)).transpose()?;
    let token = token.map(|token| file.into_iter().fold(token, Token::with_file));
    Ok(TOKEN.get_or_init(|| token).clone())
}

/// Returns the first line of a token file, which may be empty.
pub(crate) fn read_token(path: &str, source: &str) -> Result<String, Failure> {
    match text::read_first_line(Path::new(path)) {
        Err(error) if matches!(error.cause(), Cause::Empty | Cause::EmptyLine) => {
            target::note_empty_token_file(error.message());
            Ok(String::new())
        }
        result => result.map_err(|error| unreadable(error, source)),
    }
}

/// A password that the user has typed or saved.
pub(crate) struct Password {
    pub(crate) text: String,
    /// The password as earlier releases read it, if that differs, for example by a byte-order mark.
    pub(crate) as_released: Option<String>,
}

impl Password {
    fn read(input: &mut impl BufRead) -> Result<Self, Cause> {
        let line = text::take_line_bytes(input)?;
        let text = text::decode_line(&line)?;
        let as_released = str::from_utf8(&line).ok().and_then(|line| line.lines().next());
        let as_released = as_released.filter(|other| *other != text).map(str::to_owned);
        Ok(Self { text, as_released })
    }
}

/// Reads a password from a file, from the terminal, or from the next line of standard input.
pub(crate) async fn password(file: Option<&str>, prompt: &str) -> Result<Password, Failure> {
    if let Some(file) = file.filter(|file| *file != "-") {
        let read = || Password::read(&mut BufReader::new(File::open(file)?));
        return read().map_err(|cause| unreadable(cause.of(file), "--password-file"));
    }
    let hidden = HiddenInput::begin();
    if hidden.is_some() {
        output::note(prompt);
    }
    let reading = tokio::task::spawn_blocking(|| Password::read(&mut io::stdin().lock()));
    reading.await.expect("reading does not panic").map_err(|cause| match cause {
        Cause::Empty | Cause::EmptyLine => Failure::usage("standard input has no password")
            .hint("type the password, or use --password-file FILE; a new user can also have --no-password"),
        cause => cause.of("standard input").into(),
    })
}

/// Reads a new password. On a terminal, the user types the password twice.
pub(crate) async fn new_password(file: Option<&str>) -> Result<String, Failure> {
    let first = password(file, "New password:").await?.text;
    if file.is_none()
        && io::stdin().is_terminal()
        && password(None, "Repeat the password:").await?.text != first
    {
        return Err(Failure::usage("the two passwords differ").hint("repeat the command"));
    }
    // In cmd.exe, `echo secret > FILE` writes such a space.
    if first.ends_with(' ') {
        output::note("the password ends with a space, which is a part of it");
    }
    Ok(first)
}

/// Returns the failure for a file with a secret. It omits a path that cannot be opened, which may be the secret by
/// mistake.
fn unreadable(error: text::Error, source: &str) -> Failure {
    match error.cause() {
        Cause::Io(_) => Failure::from(error.named(format_args!("the file that {source} names")))
            .hint("use the path of a file that has the secret in its first line"),
        _ => error.into(),
    }
}

/// Turns off the echo of the terminal until the value is dropped.
struct HiddenInput(Termios);

impl HiddenInput {
    /// Returns `None` if standard input is not a terminal.
    fn begin() -> Option<Self> {
        let before = tcgetattr(io::stdin()).ok()?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(io::stdin(), OptionalActions::Now, &hidden).ok()?;
        Some(Self(before))
    }
}

impl Drop for HiddenInput {
    fn drop(&mut self) {
        tcsetattr(io::stdin(), OptionalActions::Now, &self.0).ok();
    }
}
