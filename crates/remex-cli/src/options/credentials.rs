//! Reads tokens and passwords. They never come from arguments, which other users of a machine can see.

use std::io::{self, BufRead, IsTerminal, Read};
use std::sync::OnceLock;

use remex_client::Token;
use rustix::termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcsetattr};

use crate::terminal::exit::Failure;
use crate::terminal::output;

const BYTES_MAX: u64 = 4096;

/// Returns the token in the file of `--token-file`, in `REMEX_TOKEN`, or in the file of `REMEX_TOKEN_FILE`.
pub(crate) fn token(option: Option<&str>) -> Result<Option<Token>, Failure> {
    // The file can be a pipe, which returns its contents only once.
    static TOKEN: OnceLock<Option<Token>> = OnceLock::new();
    if let Some(token) = TOKEN.get() {
        return Ok(token.clone());
    }
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let (text, file) = match (option, variable("REMEX_TOKEN"), variable("REMEX_TOKEN_FILE")) {
        (Some(file), ..) => (read_file(file, "--token-file")?, Some(file.to_owned())),
        (None, Some(text), _) => (text, None),
        (None, None, Some(file)) => (read_file(&file, "REMEX_TOKEN_FILE")?, Some(file)),
        (None, None, None) => (String::new(), None),
    };
    // In `remex auth login ada > FILE`, the shell has just emptied the file.
    let token = (!text.is_empty()).then(|| Token::new(&text)).transpose()?;
    let token = token.map(|token| file.into_iter().fold(token, Token::with_file));
    Ok(TOKEN.get_or_init(|| token).clone())
}

/// Reads a password from a file, from the terminal, or from the next line of standard input.
pub(crate) async fn password(file: Option<&str>, prompt: &str) -> Result<String, Failure> {
    if let Some(file) = file.filter(|file| *file != "-") {
        return read_file(file, "--password-file");
    }
    let hidden = HiddenInput::begin();
    if hidden.is_some() {
        output::note(prompt);
    }
    let line = tokio::task::spawn_blocking(|| read_line(io::stdin().lock())).await;
    line.ok().and_then(Result::ok).filter(|line| !line.is_empty()).ok_or_else(|| {
        Failure::usage("standard input has no password")
            .hint("type the password, or use --password-file FILE; a new user can also have --no-password")
    })
}

/// Reads a new password. On a terminal, the user types the password twice.
pub(crate) async fn new_password(file: Option<&str>) -> Result<String, Failure> {
    let first = password(file, "New password:").await?;
    if file.is_none()
        && io::stdin().is_terminal()
        && password(None, "Repeat the password:").await? != first
    {
        return Err(Failure::usage("the two passwords differ").hint("repeat the command"));
    }
    Ok(first)
}

/// Reads the first line of a file. The error omits the path, which may be the secret by mistake.
fn read_file(path: &str, source: &str) -> Result<String, Failure> {
    std::fs::File::open(path).and_then(|file| read_line(io::BufReader::new(file))).map_err(
        |error| {
            Failure::usage(format!("cannot read the file that {source} names: {error}"))
                .hint("use the path of a file that has the secret in its first line")
        },
    )
}

fn read_line(input: impl BufRead) -> io::Result<String> {
    Read::take(input, BYTES_MAX).lines().next().unwrap_or(Ok(String::new()))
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
