//! The file `incidents`: what a full disk has last cost, so that `remex doctor` can report it afterward, also after a restart.
//!
//! It has up to two lines: `refused MINUTE RESOURCE` and `dropped MINUTE REVISION`. Other lines are ignored.

use std::io;
use std::path::Path;

use remex_input::resource::Exhausted;
use remex_model::Revision;
use remex_replica::Shortage;

use crate::disk::file_ops::{read_file, replace};

pub(crate) const INCIDENTS: &str = "incidents";

/// Each incident has its time in minutes since 1970, so that a flood of refusals seldom changes the file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Incidents {
    /// The last refused put.
    pub(crate) refused: Option<(u64, Shortage)>,
    /// The last drop of history, with the oldest revision that it has left.
    pub(crate) dropped: Option<(u64, Revision)>,
}

impl Incidents {
    /// A file that cannot be read counts as empty, because only a report depends on it.
    pub(crate) fn read(folder: &Path) -> Self {
        let bytes = read_file(&folder.join(INCIDENTS)).unwrap_or_default();
        let mut incidents = Self::default();
        for line in String::from_utf8_lossy(&bytes).lines() {
            match line.split(' ').collect::<Vec<_>>()[..] {
                ["refused", minute, resource] => {
                    let all = [Shortage::Bytes, Shortage::Inodes, Shortage::Quota];
                    let shortage = all.into_iter().find(|it| name(*it) == resource);
                    incidents.refused = minute.parse().ok().zip(shortage);
                }
                ["dropped", minute, oldest] => {
                    incidents.dropped = minute.parse().ok().zip(oldest.parse().ok().map(Revision));
                }
                _ => {}
            }
        }
        incidents
    }

    pub(crate) fn write(self, folder: &Path) -> io::Result<()> {
        let mut text = String::new();
        if let Some((minute, shortage)) = self.refused {
            text += &format!("refused {minute} {}\n", name(shortage));
        }
        if let Some((minute, oldest)) = self.dropped {
            text += &format!("dropped {minute} {oldest}\n");
        }
        replace(folder, INCIDENTS, text.as_bytes())
    }
}

fn name(shortage: Shortage) -> &'static str {
    match shortage {
        Shortage::Bytes => "bytes",
        Shortage::Inodes => "inodes",
        Shortage::Quota => "quota",
    }
}

/// Returns the resource of a shortage, which has the words for messages.
pub(crate) fn resource(shortage: Shortage) -> Exhausted {
    match shortage {
        Shortage::Bytes => Exhausted::DiskSpace,
        Shortage::Inodes => Exhausted::Inodes,
        Shortage::Quota => Exhausted::DiskQuota,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incidents_are_read_as_written_and_damage_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let incidents =
            Incidents { refused: Some((7, Shortage::Inodes)), dropped: Some((8, Revision(9))) };
        incidents.write(folder.path()).unwrap();
        assert_eq!(Incidents::read(folder.path()), incidents);
        replace(folder.path(), INCIDENTS, b"refused x bytes\ndropped 1\n\xff").unwrap();
        assert_eq!(Incidents::read(folder.path()), Incidents::default());
    }
}
