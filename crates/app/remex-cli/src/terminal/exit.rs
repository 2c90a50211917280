//! Exit codes, and the failure of a command with its message and hint.

use std::ffi::OsStr;
use std::process::ExitCode;
use std::{fmt, io};

use remex::OpenError;
use remex_client::{Code, Error, Outcome};
use remex_daemon::FailureKind;
use rustix::process::Signal;

use super::hints::TerminalHint;
use super::target;
use super::text::on_a_line;

/// The exit codes. Scripts depend on them, so their meaning never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// A failure for which no other exit code fits.
    Failure,
    /// An argument or a setting is invalid.
    Usage,
    /// The key, revision, lease or member does not exist.
    NotFound,
    /// A condition of a write was not met, for example `--if-rev`, or another client holds the lock.
    ConditionFailed,
    /// The client is not authenticated or not authorized.
    Denied,
    /// The cluster is unavailable, and nothing was written.
    Unavailable,
    /// The write may have been applied.
    Unknown,
    /// A check found a problem.
    CheckFailed,
    /// The command was refused to protect data.
    Protected,
    /// The user pressed Ctrl-C.
    Interrupted,
    /// The exit code of a command that this program has run.
    OfCommand(u8),
}

impl Exit {
    /// Returns the exit code of a process that a signal has ended.
    pub(crate) fn of_signal(signal: Signal) -> Self {
        Self::OfCommand(u8::try_from(128 + signal.as_raw()).unwrap_or(u8::MAX))
    }

    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Failure => 1,
            Self::Usage => 2,
            Self::NotFound => 3,
            Self::ConditionFailed => 4,
            Self::Denied => 5,
            Self::Unavailable => 6,
            Self::Unknown => 7,
            Self::CheckFailed => 8,
            Self::Protected => 9,
            Self::Interrupted => 130,
            Self::OfCommand(code) => code,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

/// The failure of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) exit: Exit,
    /// The message, in one line. If the message is empty, nothing is printed.
    pub(crate) message: String,
    /// What the user can do, as one line.
    pub(crate) hint: Option<String>,
    /// Whether other options may help.
    pub(crate) concerns_options: bool,
}

impl Failure {
    pub(crate) fn new(exit: Exit, message: impl fmt::Display) -> Self {
        Self { exit, message: one_line(&message), hint: None, concerns_options: true }
    }

    /// Returns a failure that prints nothing.
    pub(crate) fn silent(exit: Exit) -> Self {
        Self { exit, message: String::new(), hint: None, concerns_options: false }
    }

    pub(crate) fn usage(message: impl fmt::Display) -> Self {
        Self::new(Exit::Usage, message)
    }

    /// Returns the failure for a program that cannot be executed, with the exit code of a shell.
    pub(crate) fn cannot_run(program: &OsStr, error: &io::Error) -> Self {
        let code = if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 };
        Self::new(Exit::OfCommand(code), format!("cannot run {}: {error}", program.display()))
    }

    /// Appends what the user can do to the message. Failures of servers use this instead of
    /// [`Failure::hint`], because the log of a service manager may show only the last line.
    pub(crate) fn remedy(mut self, remedy: impl fmt::Display) -> Self {
        self.message = format!("{}; {}", self.message, one_line(&remedy));
        self
    }

    /// Adds what the user can do, as a second line.
    pub(crate) fn hint(mut self, hint: impl fmt::Display) -> Self {
        self.hint = Some(one_line(&hint));
        self
    }

    /// Like [`Failure::hint`], for the advice to use a token file. If the command has an empty one, says that instead.
    pub(crate) fn token_hint(self, hint: impl fmt::Display) -> Self {
        let Some(empty) = target::empty_token_file() else { return self.hint(hint) };
        Self::new(self.exit, format!("{empty}: {}", self.message)).hint(
            "get a token with `remex auth login USER`; if the only token of root is lost, run on \
             the machine of a node: remex auth recover --data-dir DIR",
        )
    }
}

/// Removes line breaks, so that a text from a server, a file or an argument cannot add lines.
fn one_line(text: &impl fmt::Display) -> String {
    on_a_line(&text.to_string().replace(['\n', '\r'], " "), usize::MAX)
}

impl From<remex_input::text::Error> for Failure {
    fn from(error: remex_input::text::Error) -> Self {
        Self::usage(error.message()).hint(error.remedy())
    }
}

impl From<remex_input::lookup::Inaccessible> for Failure {
    fn from(error: remex_input::lookup::Inaccessible) -> Self {
        Self::new(Exit::Failure, error)
    }
}

pub(crate) const BASIC_AUTH_HINT: &str =
    "for a proxy with Basic authentication, set REMEX_BASIC_AUTH=USER:PASSWORD";

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let failure = Self::new(exit_of(&error), &error.problem.detail);
        if error.code == Code::CERTIFICATE_REFUSED {
            return failure.hint("use --cacert with the file ca.crt of the cluster, and --cert and --key for a client certificate");
        }
        if error.code == Code::BAD_RESPONSE && error.status == Some(401) {
            return failure.hint(BASIC_AUTH_HINT);
        }
        let own_hint = match &error.problem.hint {
            Some(hint) if !error.is_hint_for_http() => return failure.hint(hint),
            _ if error.outcome == Outcome::Unknown => TerminalHint::CheckWrite,
            Some(_) => TerminalHint::of_code(error.code.as_str()),
            None => return failure,
        };
        let text = own_hint.render(&error.problem.endpoint);
        match own_hint {
            TerminalHint::LogIn => failure.token_hint(text),
            _ => failure.hint(text),
        }
    }
}

impl From<OpenError> for Failure {
    /// Converts errors of commands that open the data directory of a stopped node, such as `remex cluster recover`.
    fn from(error: OpenError) -> Self {
        let exit = match error {
            OpenError::Locked { .. }
            | OpenError::Identity(_)
            | OpenError::Removed(_)
            | OpenError::Conflict(_) => Exit::Protected,
            _ => Exit::Failure,
        };
        Self::new(exit, error)
    }
}

impl From<remex_daemon::Failure> for Failure {
    fn from(failure: remex_daemon::Failure) -> Self {
        let exit = match failure.kind {
            FailureKind::Usage => Exit::Usage,
            FailureKind::Denied => Exit::Denied,
            FailureKind::Protected => Exit::Protected,
            FailureKind::Data | FailureKind::Other => Exit::Failure,
            FailureKind::Interrupted => return Self::silent(Exit::Interrupted),
        };
        let concerns_options = failure.kind != FailureKind::Data;
        Self { concerns_options, ..Self::new(exit, failure.message) }
    }
}

impl From<remex_migrate::Failure> for Failure {
    fn from(failure: remex_migrate::Failure) -> Self {
        remex_daemon::Failure::from(failure).into()
    }
}

fn exit_of(error: &Error) -> Exit {
    match (error.status, error.code.as_str()) {
        (Some(412), _) | (_, "lock_held" | "patch_failed") => Exit::ConditionFailed,
        (Some(401 | 403), _) | (None, "certificate_refused") => Exit::Denied,
        // A node returns status 421 if the request was sent to its port for peers.
        (Some(421), _) => Exit::Unavailable,
        (
            _,
            "key_not_found" | "path_not_found" | "lease_not_found" | "member_not_found"
            | "compacted" | "future_revision",
        ) => Exit::NotFound,
        (_, "would_lose_quorum") => Exit::Protected,
        _ if error.outcome == Outcome::Unknown => Exit::Unknown,
        (None, _) if error.code == Code::BAD_REQUEST => Exit::Usage,
        _ if error.is_unavailable() => Exit::Unavailable,
        _ => Exit::Failure,
    }
}
