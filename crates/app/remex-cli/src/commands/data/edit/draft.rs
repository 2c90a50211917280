//! [`Draft`]: the file that the editor opens.

use std::fs::{self, OpenOptions, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use remex_input::lookup;
use remex_input::temporary::{self, Temporary};
use remex_input::text;
use rustix::process::Signal;
use tempfile::TempDir;

use crate::commands::data::lock::signals::Signals;
use crate::terminal::exit::{Exit, Failure};

/// Maximum length of the name of the file, in characters.
const NAME_CHARS_MAX: usize = 100;
/// A larger file is not read. It is far above the limit for values, even in UTF-16.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// A file in a private directory, which also hides the backup files of the editor. Both are deleted on drop.
#[derive(Debug)]
pub(super) struct Draft {
    directory: Temporary<TempDir>,
    path: PathBuf,
    original: Vec<u8>,
}

impl Draft {
    pub(super) fn create(key: &str, original: &[u8], is_json: bool) -> Result<Self, Failure> {
        let create = || {
            let private = Permissions::from_mode(0o700);
            let directory = Temporary::create(|| {
                tempfile::Builder::new().prefix("remex-edit-").permissions(private).tempdir()
            })?;
            let path = directory.path().join(file_name(key, is_json));
            write_new(&path, original)?;
            Ok(Self { directory, path, original: original.to_vec() })
        };
        create().map_err(|error: io::Error| {
            Failure::new(Exit::Failure, format!("cannot create a temporary file: {error}"))
                .hint("set TMPDIR to a directory in which you can write")
        })
    }

    /// Runs the editor, and returns the value that it has saved.
    pub(super) async fn edit(&mut self, signals: &mut Signals) -> Result<Vec<u8>, Failure> {
        let mut variables = ["VISUAL", "EDITOR"].into_iter().flat_map(std::env::var);
        let editor = variables.find(|it| !it.trim().is_empty()).unwrap_or_else(|| "vi".to_owned());
        let failed = |cause: String| {
            Failure::new(
                Exit::Failure,
                format!("the editor `{editor}` {cause}; nothing was written"),
            )
        };
        // The shell splits the arguments, as for git. With the trap, it survives a Ctrl-C that the editor handles.
        let mut command = tokio::process::Command::new("/bin/sh");
        command.args(["-c", &format!("trap : INT QUIT; {editor} \"$@\""), "sh"]).arg(&self.path);
        let mut child =
            command.spawn().map_err(|error| failed(format!("cannot start: {error}")))?;
        let status = loop {
            tokio::select! {
                biased;
                // The terminal sends these signals to the editor too, which decides what they mean.
                signal = signals.next() => if ![Signal::INT, Signal::QUIT].contains(&signal) {
                    return Err(interrupted(signal));
                },
                status = child.wait() => break status,
            }
        };
        match status.map_err(|error| failed(format!("is lost: {error}")))?.code() {
            Some(0) => Ok(self.read()?),
            Some(126 | 127) => Err(failed("cannot start".to_owned())
                .hint("set VISUAL or EDITOR to your editor, such as: EDITOR=nano")),
            Some(130) => Err(interrupted(Signal::INT)),
            Some(131) => Err(interrupted(Signal::QUIT)),
            Some(code) => Err(failed(format!("has exited with code {code}"))),
            None => Err(failed("was killed".to_owned())),
        }
    }

    fn read(&self) -> Result<Vec<u8>, text::Error> {
        Ok(text::without_additions(text::read_bytes(&self.path, FILE_BYTES_MAX)?, &self.original))
    }

    /// Keeps the file unless it is unchanged. Returns its path, and whether it is empty.
    pub(super) fn keep(mut self) -> Option<(String, bool)> {
        let value = self.read().ok();
        if value.as_ref() == Some(&self.original) || !lookup::may_exist(&self.path) {
            return None;
        }
        self.directory.disable_cleanup(true);
        if let Some(value) = &value {
            // `remex put` stores a file byte for byte. If the disk is full, the file stays as the editor has saved it.
            let new = self.path.with_added_extension("new");
            write_new(&new, value).and_then(|()| fs::rename(&new, &self.path)).ok();
        }
        Some((self.path.display().to_string(), value.is_some_and(|value| value.is_empty())))
    }
}

/// Removes the draft, and returns the failure. After a signal, the user may never see the name of a kept file.
pub(super) fn interrupted(signal: Signal) -> Failure {
    temporary::remove_all(|| ());
    Failure::new(Exit::of_signal(signal), "interrupted")
}

fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(bytes)
}

/// Returns the last part of a key, with an extension from which editors choose their mode.
fn file_name(key: &str, is_json: bool) -> String {
    let last = key.rsplit('/').next().unwrap_or_default();
    let start = last.chars().count().saturating_sub(NAME_CHARS_MAX);
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-.".contains(c) { c } else { '_' };
    let name: String = last.chars().skip(start).map(safe).collect();
    let name = Some(name.trim_matches(['.', '-'])).filter(|it| !it.is_empty()).unwrap_or("value");
    match Path::new(name).extension().and_then(|it| it.to_str()) {
        Some("json") => name.to_owned(),
        _ if is_json => format!("{name}.json"),
        Some(_) => name.to_owned(),
        None => format!("{name}.txt"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_name_is_safe_and_has_an_extension() {
        for (key, is_json, name) in [
            ("app/config", true, "config.json"),
            ("app/a.json", true, "a.json"),
            ("nginx.conf", false, "nginx.conf"),
            ("a/..", false, "value.txt"),
            ("-rf $(x)", false, "rf___x_.txt"),
        ] {
            assert_eq!(file_name(key, is_json), name);
        }
    }
}
