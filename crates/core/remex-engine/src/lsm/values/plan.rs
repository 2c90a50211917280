//! Decides which value files a sweep replaces.

use std::collections::VecDeque;

use super::format::Span;
use crate::lsm::library::SeqNo;

/// A file is small below this fraction of the usual size (1/8).
const SMALL_FILE_PART: u64 = 8;
/// This many adjacent small files become one, even if all their values are needed, because each run writes the whole
/// list of files.
const SMALL_FILES_MAX: usize = 8;

/// How much of a file and its siblings must be unneeded, so that the rest is copied.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Thoroughness {
    /// Leaves the files below 1.5 times the size of the needed values.
    Regular,
    /// For a store with few writes.
    Cleanup,
    /// For a disk that is almost full.
    Tight,
    /// Leaves no unneeded value on the disk.
    Complete,
}

impl Thoroughness {
    /// Returns whether so much of some data is unneeded that the rest should be copied.
    pub(crate) fn is_sparse(self, unneeded_bytes: u64, all_bytes: u64) -> bool {
        unneeded_bytes * 100 > all_bytes * self.unneeded_percent_max()
    }

    /// A lower limit saves space, but writes more: freeing one byte copies up to 2.3 bytes at 30 %,
    /// and up to 24 at 4 %.
    fn unneeded_percent_max(self) -> u64 {
        match self {
            Self::Regular => 30,
            Self::Cleanup => 8,
            Self::Tight => 4,
            Self::Complete => 0,
        }
    }
}

/// A frame to which a needed row refers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Needed {
    pub(super) span: Span,
    /// Frames with a lower number probably become unneeded earlier. A wrong guess costs only another copy.
    pub(super) expiry: SeqNo,
}

/// Adjacent files, which a copy of their needed frames can replace.
#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) ids: Vec<u64>,
    pub(super) needed: Vec<Needed>,
    pub(super) needed_bytes: u64,
    pub(super) unneeded_bytes: u64,
}

impl Group {
    pub(super) fn of_file(id: u64, frame_bytes: u64, needed: Vec<Needed>) -> Self {
        let needed_bytes = needed.iter().map(|frame| u64::from(frame.span.bytes)).sum();
        let unneeded_bytes = frame_bytes.saturating_sub(needed_bytes);
        Self { ids: vec![id], needed, needed_bytes, unneeded_bytes }
    }

    fn bytes(&self) -> u64 {
        self.needed_bytes + self.unneeded_bytes
    }

    fn join(mut self, next: Self) -> Self {
        self.ids.extend(next.ids);
        self.needed.extend(next.needed);
        self.needed_bytes += next.needed_bytes;
        self.unneeded_bytes += next.unneeded_bytes;
        self
    }
}

/// Returns the groups to replace, with those first that free the most for each copied byte. `files` has a group for each
/// file, in order, with siblings in one list. Files without a needed frame must be removed first, because a later group may
/// enclose their addresses. For the same reason, siblings are only copied together.
pub(super) fn choose(
    files: Vec<Vec<Group>>,
    thoroughness: Thoroughness,
    file_bytes: u64,
) -> VecDeque<Group> {
    let is_sparse = |file: &Group| thoroughness.is_sparse(file.unneeded_bytes, file.bytes());
    let may_move = |file: &Group| is_sparse(file) || file.bytes() < file_bytes / SMALL_FILE_PART;
    let (mut empty, mut used) = (Vec::new(), Vec::new());
    for mut siblings in files {
        empty.extend(siblings.extract_if(.., |file| file.needed.is_empty()));
        used.extend(siblings.into_iter().reduce(Group::join));
    }
    let (mut used, mut groups) = (used.into_iter().peekable(), Vec::new());
    while let Some(mut group) = used.find(may_move) {
        let mut has_sparse_file = is_sparse(&group);
        // A group is copied in one step, so it grows only to the size of one file.
        while let Some(next) =
            used.next_if(|it| may_move(it) && group.needed_bytes + it.needed_bytes <= file_bytes)
        {
            has_sparse_file |= is_sparse(&next);
            group = group.join(next);
        }
        if has_sparse_file || group.ids.len() >= SMALL_FILES_MAX {
            groups.push(group);
        }
    }
    groups.sort_by_key(|group| group.needed_bytes * 100 / group.bytes().max(1));
    empty.into_iter().chain(groups).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each file is its size and the size of its needed frames.
    fn chosen_of_siblings(files: &[&[(u64, u32)]], thoroughness: Thoroughness) -> Vec<Vec<u64>> {
        let mut ids = 0..;
        let mut file = |&(size, bytes)| {
            let frame = Needed { span: Span { address: 0, bytes }, expiry: 0 };
            Group::of_file(ids.next().unwrap(), size, Vec::from_iter((bytes > 0).then_some(frame)))
        };
        let files = files.iter().map(|siblings| siblings.iter().map(&mut file).collect()).collect();
        choose(files, thoroughness, 100).into_iter().map(|group| group.ids).collect()
    }

    fn chosen(files: &[(u64, u32)], thoroughness: Thoroughness) -> Vec<Vec<u64>> {
        chosen_of_siblings(&Vec::from_iter(files.chunks(1)), thoroughness)
    }

    #[test]
    fn siblings_are_deleted_alone_and_copied_together() {
        let siblings = [(20, 0), (20, 5), (60, 60)];
        assert_eq!(chosen_of_siblings(&[&siblings], Thoroughness::Regular), [[0]]);
        assert_eq!(chosen_of_siblings(&[&siblings], Thoroughness::Tight), [&[0][..], &[1, 2]]);
    }

    #[test]
    fn group_never_encloses_a_file_that_stays() {
        let files = [50, 0, 40, 30, 90, 10, 100, 99].map(|needed| (100, needed));
        assert_eq!(chosen(&files, Thoroughness::Regular), [&[1][..], &[5], &[3], &[0, 2]]);
        assert_eq!(chosen(&files, Thoroughness::Tight).concat(), [1, 3, 0, 2, 4, 5]);
        assert_eq!(chosen(&files, Thoroughness::Complete).concat(), [1, 3, 0, 2, 4, 5, 7]);
    }

    #[test]
    fn only_many_small_files_are_joined() {
        assert!(chosen(&[(1, 1); SMALL_FILES_MAX - 1], Thoroughness::Regular).is_empty());
        assert_eq!(chosen(&[(1, 1); SMALL_FILES_MAX], Thoroughness::Regular).len(), 1);
    }
}
