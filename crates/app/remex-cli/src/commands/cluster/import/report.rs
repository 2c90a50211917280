//! What an import prints: its progress, its summary and its failures.

use std::cell::Cell;
use std::io::{self, IsTerminal};
use std::mem::{Discriminant, discriminant};
use std::path::Path;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use remex_etcd::{Code, Status};
use remex_migrate::import::{Error, Progress, Summary};

use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Without a terminal, each phase prints a line at this interval.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

const SOURCE_HINT: &str = "check the URL of etcd and its port; TLS needs --source-cacert, and may \
    need --source-cert and --source-key";

/// A kind of progress, and whether it is complete.
type Phase = (Discriminant<Progress>, bool);

/// Shows the progress as a bar on a terminal, and otherwise as lines.
#[derive(Debug)]
pub(super) struct Reporter<'a> {
    globals: &'a Globals,
    bar: ProgressBar,
    /// The phase of the last line, and its time.
    printed: Cell<Option<(Phase, Instant)>>,
}

impl<'a> Reporter<'a> {
    pub(super) fn new(globals: &'a Globals) -> Self {
        let style = ProgressStyle::with_template("{bar:20} {wide_msg}").expect("a valid template");
        let bar = match globals.quiet || !io::stderr().is_terminal() {
            true => ProgressBar::hidden(),
            false => ProgressBar::new(1).with_style(style),
        };
        Self { globals, bar, printed: Cell::new(None) }
    }

    pub(super) fn note(&self, text: &str) {
        self.bar.suspend(|| self.globals.note(text));
    }

    /// Prints a note after which the last progress no longer holds.
    fn interrupt(&self, text: &str) {
        self.printed.set(None);
        self.bar.set_position(0);
        self.bar.set_message("");
        self.note(text);
    }

    pub(super) fn show(&self, progress: Progress) {
        let (text, done, total) = match &progress {
            &Progress::Downloading { bytes, total } => {
                let [part, all] = [bytes, total].map(output::size);
                (format!("Received {part} of {all} from etcd."), bytes, total)
            }
            &Progress::Copying { keys, total } => {
                (format!("Copied {keys} of {total} keys."), keys, total)
            }
            Progress::Following { revision, behind: 0 } => {
                (format!("Following etcd: in sync at revision {revision}."), 1, 1)
            }
            Progress::Following { revision, behind } => {
                (format!("Following etcd: {behind} revisions to go after {revision}."), 0, 1)
            }
            &Progress::Reading { keys, total } => {
                (format!("Read {keys} of {total} keys from etcd."), keys, total)
            }
            Progress::WithoutHistory { revision } => {
                let text = format!(
                    "Following etcd at revision {revision}, without a history: Remex has \
                     revisions of its own."
                );
                (text, 1, 1)
            }
            Progress::Waiting(reason) => {
                let reason = output::on_a_line(reason, usize::MAX);
                return self.interrupt(&format!("Cannot follow etcd, retrying: {reason}"));
            }
            Progress::Compacted => {
                return self
                    .interrupt("etcd has compacted the next changes. Copying all keys again.");
            }
            Progress::FarBehind => {
                return self.interrupt(
                    "The missed changes would take too much memory in etcd. Copying all keys again.",
                );
            }
            Progress::Gap { last, next } => {
                let text =
                    format!("The history has a gap between the revisions {last} and {next}.");
                return self.interrupt(&text);
            }
            Progress::LaterWrites { after } => {
                let text = format!(
                    "warning: etcd has changes after the revision {after}, which Remex lacks; a \
                     client still writes to etcd, or a lease has expired"
                );
                return self.bar.suspend(|| output::note_line(&text));
            }
            _ => return,
        };
        if !self.bar.is_hidden() {
            self.bar.set_length(total);
            self.bar.set_position(done);
            return self.bar.set_message(text);
        }
        let phase = (discriminant(&progress), done == total);
        // A phase prints its first line and its completion at once. Following may fall behind again at any time.
        let is_due = self.printed.get().is_none_or(|(last, time)| {
            last.0 != phase.0 || (phase.1 && !last.1) || time.elapsed() >= LINE_INTERVAL
        });
        if is_due {
            self.printed.set(Some((phase, Instant::now())));
            self.globals.note(&text);
        }
    }
}

impl Drop for Reporter<'_> {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Prints the summary. Fails if the import is not a safe replacement of etcd.
pub(super) fn print(
    summary: &Summary,
    data_dir: Option<&Path>,
    format: Format,
    globals: &Globals,
) -> Result<(), Failure> {
    let Summary { keys, leases, snapshot_revision, etcd_revision, revision, accounts, .. } =
        summary;
    let is_enabled = summary.authentication == Some(Ok(()));
    if format == Format::Json {
        output::json(&serde_json::json!({
            "keys": keys,
            "leases": leases,
            "users": accounts.users,
            "roles": accounts.roles,
            "omissions": accounts.omissions,
            "extras": accounts.extras,
            "enabled_authentication": is_enabled,
            "snapshot_revision": snapshot_revision,
            "etcd_revision": etcd_revision,
            "revision": revision,
        }))?;
    } else {
        let table = output::fields([
            ("keys", format!("{keys} at revision {etcd_revision}")),
            ("leases", leases.to_string()),
            ("users", accounts.users.to_string()),
            ("roles", accounts.roles.to_string()),
            ("revision of etcd", etcd_revision.to_string()),
            ("revision of Remex", revision.to_string()),
        ]);
        output::write(table.as_bytes())?;
    }
    accounts.omissions.iter().chain(&accounts.extras).for_each(|it| output::note_line(it));
    if is_enabled {
        globals.note("Authentication is enabled, as in etcd. To log in: remex auth login root");
    }
    if let Some(data_dir) = data_dir {
        crate::commands::cluster::snapshot::restore::note_start(None, data_dir, globals);
    }
    if let Some(Err(status)) = &summary.authentication {
        let message = format!(
            "the keys are imported, but anyone can access them: cannot enable authentication as in \
             etcd: {}",
            status.message()
        );
        return Err(Failure::new(Exit::CheckFailed, message)
            .hint(format!("before clients connect, run: {}", globals.suggest("auth enable"))));
    }
    summary.unconfirmed.as_ref().map_or(Ok(()), |status| {
        let message = format!(
            "Remex has the changes up to revision {etcd_revision}, but etcd may have later ones: {}",
            status.message()
        );
        Err(Failure::new(Exit::Unavailable, message)
            .hint("to be sure, start etcd again, and repeat the command with --replace"))
    })
}

pub(super) fn failure(error: Error, globals: &Globals) -> Failure {
    let repeat = "if the import has begun, repeat the command with --replace";
    describe(error, repeat, "--source-user root", globals)
}

/// For an import that has not written yet, or whose cluster stores its position.
pub(super) fn resumable_failure(error: Error, globals: &Globals) -> Failure {
    describe(error, "to continue, repeat the command", "--source-user root", globals)
}

pub(super) fn mirror_failure(error: Error, globals: &Globals) -> Failure {
    let user = "a --source-user that may read all keys: etcdctl role grant-permission ROLE read '' \
                --prefix";
    describe(error, "repeat the command", user, globals)
}

/// `repeat` says how to continue after the failure, and `user` which user etcd needs.
fn describe(error: Error, repeat: &str, user: &str, globals: &Globals) -> Failure {
    let exit_of = |status: &Status| match status.code() {
        Code::Unauthenticated | Code::PermissionDenied => Exit::Denied,
        _ if [Status::USER_EMPTY, Status::AUTHENTICATION_FAILED].contains(status) => Exit::Denied,
        Code::Unavailable => Exit::Unavailable,
        _ => Exit::Failure,
    };
    let (exit, hint) = match &error {
        Error::Source(status) => {
            (exit_of(status), format!("{SOURCE_HINT}; authentication needs {user}"))
        }
        Error::Target(status) => match (status.code(), exit_of(status)) {
            (Code::AlreadyExists, _) => (
                Exit::Protected,
                "to delete all of its keys, and replace its users and roles, add --replace"
                    .to_owned(),
            ),
            (Code::Unimplemented, exit) => {
                (exit, "check that -e names a node of Remex, and upgrade the cluster".to_owned())
            }
            (_, Exit::Denied) => {
                let hint = "use --token-file with the token of a root user of Remex";
                return Failure::new(Exit::Denied, error).token_hint(hint);
            }
            (_, Exit::Unavailable) => (
                Exit::Unavailable,
                format!("{repeat}; to see the cause: {}", globals.suggest("status")),
            ),
            (_, exit) => (exit, repeat.to_owned()),
        },
        Error::File(_) => (Exit::CheckFailed, repeat.to_owned()),
        Error::TemporaryFile(_) => {
            (Exit::Failure, "set TMPDIR to a directory with more space".to_owned())
        }
        Error::NegativeLease(_) => (Exit::Failure, format!("revoke the lease in etcd; {repeat}")),
        Error::Diverged(_) => (
            Exit::CheckFailed,
            "check the URL of etcd; to follow this etcd, use a new cluster, or add --replace, \
             which deletes the history"
                .to_owned(),
        ),
        Error::Ahead { .. } => (Exit::Protected, "use a new cluster".to_owned()),
        Error::Ended { .. } => (
            Exit::CheckFailed,
            "another client has written to Remex, or has ended the import; stop the clients of \
             Remex, and repeat the command with --replace"
                .to_owned(),
        ),
        Error::OtherImporter => {
            (Exit::Failure, format!("to see its progress: {}", globals.suggest("status")))
        }
        _ => (Exit::Failure, "repeat the command with --replace".to_owned()),
    };
    Failure::new(exit, error).hint(hint)
}
