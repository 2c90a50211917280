//! How keys correspond to the files of a directory.

use std::ffi::OsStr;
use std::fs::{self, FileType, ReadDir};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use remex_input::text::{self, Cause};
use remex_model::{Error, ErrorCode, Key, Limits};

use super::entry::{invalid, quoted};

/// A directory has this file while an export changes it.
pub(crate) const INCOMPLETE: &str = ".remex-incomplete";

/// Why a hidden name cannot stand for a key.
pub(crate) const HIDDEN: &str =
    "a segment begins with a dot, and such names are left to Git and other tools";

/// A file can be longer than its value, for example in UTF-16.
pub(crate) const FILE_BYTES_MAX: u64 = 2 * Limits::HUGE_VALUE_BYTES_MAX as u64 + 8;

/// The limit of the usual file systems for the name of a file or a directory.
const SEGMENT_BYTES_MAX: usize = 255;

/// A walk keeps one directory open for each level.
const DEPTH_MAX: usize = 100;

/// Returns why a path below a directory cannot stand for a key.
fn check_name(name: &[u8]) -> Result<(), &'static str> {
    check_path(name)?;
    if is_hidden(name) { Err(HIDDEN) } else { Ok(()) }
}

/// Like [`check_name`], but a segment may begin with a dot.
pub(crate) fn check_path(name: &[u8]) -> Result<(), &'static str> {
    let Ok(name) = str::from_utf8(name) else { return Err("it is not UTF-8") };
    if name.contains(char::is_control) {
        return Err("it has a control character");
    }
    name.split('/').enumerate().try_for_each(|(depth, segment)| match segment {
        _ if name.is_empty() => Err("it equals the prefix, so the file would have no name"),
        _ if name.starts_with('/') => Err("the name of the file would begin with a slash"),
        "" => Err("it has two slashes in a row, or ends with a slash"),
        "." | ".." => Err("it has the segment `.` or `..`"),
        _ if segment.len() > SEGMENT_BYTES_MAX => Err("a segment has more than 255 bytes"),
        _ if depth >= DEPTH_MAX => Err("it has more than 100 segments"),
        _ => Ok(()),
    })
}

/// Returns whether a [`Walk`] would skip this path.
pub(crate) fn is_hidden(name: &[u8]) -> bool {
    name.split(|byte| *byte == b'/').any(|segment| segment.starts_with(b"."))
}

/// Refuses to join the prefix `app` and the name `config` to the key `appconfig`.
///
/// # Errors
/// Fails if the prefix ends in the middle of a name.
pub fn check_prefix(prefix: &Key) -> Result<(), Error> {
    match prefix
        .as_text()
        .filter(|text| text.ends_with(|it: char| it.is_alphanumeric() || it == '*'))
    {
        Some(text) => Err(invalid(format!("the prefix `{text}` does not end with a separator"))
            .hint(format!("use the prefix {}/", text.trim_end_matches(['*', '/'])))),
        None => Ok(()),
    }
}

/// Returns a warning if the prefix and a name that begins with `start` join in a way that is usually a mistake.
pub(super) fn doubt_prefix(prefix: &Key, start: &[u8]) -> Option<String> {
    let mistake = match (prefix.as_bytes(), start) {
        ([.., b'/', b'/'], _) | ([.., b'/'], [b'/', ..]) => "two slashes in a row",
        ([.., b'\\'], _) => "a backslash, which does not separate folders",
        _ => return None,
    };
    Some(format!("with the prefix {}, the keys get {mistake}", quoted(prefix)))
}

/// Visits everything below a directory except directories, in no order. Skips names that begin with a dot.
#[derive(Debug)]
pub(crate) struct Walk {
    /// The open directories with their paths below the root.
    stack: Vec<(ReadDir, PathBuf)>,
    root: PathBuf,
    /// Whether a symbolic link stands for its target, wherever that is.
    pub(super) follows_links: bool,
    pub(crate) has_hidden: bool,
    /// A skipped path that a user may have expected to count.
    pub(super) skipped: Option<PathBuf>,
}

impl Walk {
    pub(crate) fn new(root: &Path) -> Result<Self, Error> {
        let stack = vec![(fs::read_dir(root).map_err(|it| failed(root, it))?, PathBuf::new())];
        Ok(Self {
            stack,
            root: root.to_owned(),
            follows_links: false,
            has_hidden: false,
            skipped: None,
        })
    }

    /// Returns the next path below the root.
    pub(crate) fn next(&mut self) -> Result<Option<(Key, FileType)>, Error> {
        while let Some((entries, parent)) = self.stack.last_mut() {
            let Some(entry) = entries.next() else {
                self.stack.pop();
                continue;
            };
            let entry = entry.map_err(|error| failed(&self.root.join(&*parent), error))?;
            let (name, path) = (entry.file_name(), entry.path());
            let relative = parent.join(&name);
            if is_hidden(name.as_bytes()) {
                let tools = [".git", ".hg", ".svn", ".jj", ".remex-", ".DS_Store"];
                if !tools.iter().any(|tool| name.as_bytes().starts_with(tool.as_bytes())) {
                    self.skipped.get_or_insert(relative);
                }
                self.has_hidden = true;
                continue;
            }
            let mut kind = entry.file_type().map_err(|error| failed(&path, error))?;
            if kind.is_symlink() && self.follows_links {
                kind = self.follow(&path)?;
            }
            if !kind.is_dir() {
                return Ok(Some((Key::new(relative.as_os_str().as_bytes().to_vec()), kind)));
            }
            if self.stack.len() >= DEPTH_MAX {
                let detail = format!("{} has more than {DEPTH_MAX} levels", self.root.display());
                return Err(invalid(detail).hint("check that this is the right directory"));
            }
            self.stack.push((fs::read_dir(&path).map_err(|error| failed(&path, error))?, relative));
        }
        Ok(None)
    }

    /// Returns the type of the target of a link.
    fn follow(&self, link: &Path) -> Result<FileType, Error> {
        let target = resolve(link)?;
        let mut open = self.stack.iter().flat_map(|(_, it)| self.root.join(it).canonicalize());
        if open.any(|directory| directory.starts_with(&target)) {
            let detail =
                format!("{} is a symbolic link to a directory that contains it", link.display());
            return Err(invalid(detail).hint("delete the link"));
        }
        Ok(target.metadata().map_err(|error| failed(link, error))?.file_type())
    }

    /// Reads a file that the walk has returned. A link that it has not followed must lead to a file of the same directory.
    pub(super) fn read(&self, name: &Key, kind: FileType) -> Result<Bytes, Error> {
        let path = self.root.join(OsStr::from_bytes(name.as_bytes()));
        let refuse =
            |what: &str, hint| Err(invalid(format!("{} {what}", path.display())).hint(hint));
        if let Err(reason) = check_name(name.as_bytes()) {
            let detail = format!("the name of the file {} cannot be a key: {reason}", quoted(name));
            return Err(Error::new(ErrorCode::InvalidKey, detail).hint("rename the file"));
        }
        if kind.is_symlink() {
            let root = self.root.canonicalize().map_err(|error| failed(&self.root, error))?;
            let target = resolve(&path)?;
            let is_file = target.metadata().map_err(|error| failed(&path, error))?.is_file();
            let inside = target.strip_prefix(&root).ok();
            // Kubernetes mounts a ConfigMap as links into a hidden directory that begins with two dots.
            let is_private =
                |it: &OsStr| is_hidden(it.as_bytes()) && !it.as_bytes().starts_with(b"..");
            if !is_file || inside.is_none_or(|inside| inside.iter().any(is_private)) {
                let what = "is a symbolic link, but not to a visible file of the same directory";
                return refuse(what, "to import what it leads to, add --follow-links");
            }
        } else if !kind.is_file() {
            return refuse("is not a regular file", "move it out of the directory");
        }
        match text::read_bytes(&path, FILE_BYTES_MAX) {
            Err(error) if matches!(error.cause(), Cause::TooLarge { .. }) => {
                let what = format!(
                    "is larger than a value can be ({} bytes)",
                    Limits::HUGE_VALUE_BYTES_MAX
                );
                refuse(&what, "split the file, or move it out of the directory")
            }
            read => read.map(Bytes::from).map_err(unreadable),
        }
    }
}

fn resolve(link: &Path) -> Result<PathBuf, Error> {
    link.canonicalize().map_err(|error| {
        invalid(format!("cannot follow the symbolic link {}: {error}", link.display()))
            .hint("correct the link, or delete it")
    })
}

pub(crate) fn unreadable(error: text::Error) -> Error {
    invalid(error.message()).hint(error.remedy())
}

fn failed(path: &Path, error: io::Error) -> Error {
    unreadable(Cause::Io(error).of(path.display()))
}
