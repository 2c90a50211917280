//! The file `members`: a copy of the membership, and the last known log position of each member (its mark).
//!
//! A node with damaged data finds the other members in the file `members`. After a restart, the log positions
//! in this file show whether another member has lost log entries. The file may be old or missing, because no
//! safety property depends on it.
//!
//! Format: `RMXMEMB1`, membership, log positions, CRC-32C.

use std::fs;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use remex_consensus::{Mark, Marks};
use remex_model::{Decoder, Encoder, Index, Membership, NodeId, Revision};

use crate::disk::data_directory::Directory;
use crate::disk::file_ops::{add_checksum, read_file, remove_file, verify_checksum};
use crate::disk::private;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::peer_marks";

const MAGIC: &[u8; 8] = b"RMXMEMB1";

/// Minimum interval between two writes of the file `members` if only log positions have changed.
const MARKS_PAUSE: Duration = Duration::from_secs(10);

/// Replaces [`MARKS_PAUSE`] if the new entries have changed no key and no user. An idle cluster with leases has such entries, and
/// replacing the file would wear out its flash memory more than the log does.
const IDLE_MARKS_PAUSE: Duration = Duration::from_secs(3600);

/// Content of the file `members`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PeerMarks {
    pub(crate) membership: Arc<Membership>,
    pub(crate) marks: Marks,
}

impl PeerMarks {
    /// Reads the file `members`. The result is empty if the file is missing or damaged.
    pub(crate) fn read(directory: &Directory) -> Self {
        Self::read_unlocked(directory.path())
    }

    pub(crate) fn read_unlocked(data_dir: &Path) -> Self {
        let bytes = read_file(&data_dir.join("members")).unwrap_or_default();
        Self::decode(&bytes).unwrap_or_default()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let body = verify_checksum(bytes).ok()?;
        let mut decoder = Decoder::new(Bytes::copy_from_slice(body.strip_prefix(MAGIC)?));
        let membership = Arc::new(Membership::decode(&mut decoder).ok()?);
        let marks = Marks::decode(&mut decoder).ok()?;
        decoder.finish().ok()?;
        Some(Self { membership, marks })
    }

    /// Replaces the file `members` without syncing it. After a crash it may be old or damaged.
    pub(crate) fn write(&self, directory: &Directory) -> io::Result<()> {
        let mut out = MAGIC.to_vec();
        self.membership.encode(&mut Encoder::new(&mut out));
        self.marks.encode(&mut Encoder::new(&mut out));
        add_checksum(&mut out);
        directory.check()?;
        let (new, path) = (directory.path().join("members.new"), directory.path().join("members"));
        private::create_file(&new)?.write_all(&out)?;
        fs::rename(new, path)
    }

    /// The only voter calls this before its first write. Without the file, its next start could take damage in the last
    /// entries for an incomplete write.
    pub(crate) fn create_if_missing(directory: &Directory, membership: Arc<Membership>) {
        if Self::read(directory).membership.is_empty() {
            // `PeerMarksFile` repeats a failed write, and reports it.
            Self { membership, ..Self::default() }.write(directory).ok();
        }
    }

    /// Deletes the file `members` when the node joins a cluster. The log positions in it belong to an earlier
    /// cluster. Other members would believe that this node has lost log entries.
    pub(crate) fn forget(directory: &Directory) -> io::Result<()> {
        remove_file(&directory.path().join("members"))
    }

    /// Returns the peer addresses of all other members that have started.
    pub(crate) fn addresses(&self, local: NodeId) -> Vec<String> {
        self.membership
            .members()
            .filter(|(member, _)| member.id != local && !member.is_pending())
            .map(|(member, _)| member.peer_address.clone())
            .collect()
    }
}

/// The content that the file `members` has on disk.
#[derive(Debug)]
pub(crate) struct PeerMarksFile {
    known: PeerMarks,
    at: Instant,
    has_failed: bool,
    /// The revisions of the keys and of the rules.
    revisions: (Revision, u64),
    /// No entry after this one has changed `revisions`.
    changed_through: Index,
}

impl PeerMarksFile {
    pub(crate) fn read(directory: &Directory) -> Self {
        Self {
            known: PeerMarks::read(directory),
            at: Instant::now(),
            has_failed: false,
            revisions: (Revision(0), 0),
            changed_through: Index(0),
        }
    }

    /// Notes the revisions of the keys and of the rules, which include no entry after `applied`.
    pub(crate) fn note_revisions(&mut self, revisions: (Revision, u64), applied: Index) {
        if self.revisions != revisions {
            self.revisions = revisions;
            self.changed_through = applied;
        }
    }

    /// Returns whether the file would not show that a member has lost its term or a change of the data.
    fn is_outdated(&self, saved: Option<Mark>, known: Option<Mark>) -> bool {
        let (saved, known) = (saved.unwrap_or_default(), known.unwrap_or_default());
        saved.term != known.term || saved.index < known.index.min(self.changed_through)
    }

    /// Returns whether the file `members` must be written again. Log positions change with every write, so
    /// they are saved less often.
    pub(crate) fn is_due(&self, known: &PeerMarks) -> bool {
        let mut ids = known.membership.members().map(|(member, _)| member.id);
        let is_outdated =
            ids.any(|id| self.is_outdated(self.known.marks.get(id), known.marks.get(id)));
        let pause = if is_outdated { MARKS_PAUSE } else { IDLE_MARKS_PAUSE };
        let is_time = known.membership != self.known.membership || self.at.elapsed() >= pause;
        is_time && *known != self.known && !known.membership.is_empty()
    }

    /// Writes the file `members`. If that fails, [`PeerMarksFile::is_due`] stays true, so the caller tries
    /// again.
    pub(crate) fn save(&mut self, known: PeerMarks, directory: &Directory) {
        match known.write(directory) {
            Ok(()) => *self = Self { known, at: Instant::now(), has_failed: false, ..*self },
            Err(error) => {
                if !std::mem::replace(&mut self.has_failed, true) {
                    tracing::warn!(
                        target: LOG_TARGET,
                        reason = %error, "cannot save the list of members, still retrying"
                    );
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Incarnation, Term};

    use super::*;
    use crate::shared::samples::member;

    #[test]
    fn entries_without_changes_do_not_outdate_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let mut saved = PeerMarksFile::read(&Directory::open(folder.path()).unwrap());
        let mark = |term, index| Some(Mark { term: Term(term), index: Index(index) });
        saved.note_revisions((Revision(5), 0), Index(10));
        saved.note_revisions((Revision(5), 0), Index(12));
        assert!(!saved.is_outdated(mark(1, 10), mark(1, 12)));
        assert!(!saved.is_outdated(mark(1, 3), mark(1, 3)), "the member is down");
        assert!(saved.is_outdated(mark(1, 9), mark(1, 12)));
        assert!(saved.is_outdated(mark(1, 10), mark(2, 12)));
    }

    #[test]
    fn failed_save_of_members_file_is_retried() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Directory::open(folder.path()).unwrap();
        let membership = Arc::new(Membership::initial([member(1), member(2)]));
        let known = PeerMarks { membership, marks: Marks::default() };
        let obstacle = folder.path().join("members.new");
        fs::create_dir(&obstacle).unwrap();
        let mut saved = PeerMarksFile::read(&directory);
        assert!(saved.is_due(&known) && !saved.is_due(&PeerMarks::default()));
        saved.save(known.clone(), &directory);
        assert!(saved.is_due(&known), "the file does not contain the value");
        fs::remove_dir(&obstacle).unwrap();
        saved.save(known.clone(), &directory);
        assert!(!saved.is_due(&known));
        assert_eq!(PeerMarks::read(&directory), known);
    }

    #[test]
    fn members_file_round_trips_and_damaged_file_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Directory::open(folder.path()).unwrap();
        assert_eq!(PeerMarks::read(&directory), PeerMarks::default());
        let mut membership = Membership::initial([member(1), member(2)]);
        // Member 3 was added before its node started, so it cannot respond to requests.
        let pending = remex_model::Member { incarnation: Incarnation(0), ..member(3) };
        membership.apply(&[remex_model::MemberChange::Add(pending)]).unwrap();
        let membership = Arc::new(membership);
        let known = PeerMarks { membership, marks: Marks::default() };
        known.write(&directory).unwrap();
        assert_eq!(PeerMarks::read(&directory), known);
        assert_eq!(known.addresses(NodeId(1)), ["127.0.0.1:2"]);
        for _ in 0..2 {
            PeerMarks::forget(&directory).unwrap();
            assert_eq!(PeerMarks::read(&directory), PeerMarks::default());
        }
        known.write(&directory).unwrap();
        let path = folder.path().join("members");
        let good = fs::read(&path).unwrap();
        for position in 0..good.len() {
            let mut bad = good.clone();
            bad[position] ^= 1;
            fs::write(&path, &bad).unwrap();
            assert_eq!(PeerMarks::read(&directory), PeerMarks::default());
        }
    }
}
