//! The files `places` and `owner`. `places` in the data directory stores the parent directory of each part of
//! the data. `owner` in every parent directory identifies the node.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use remex_log::correct_flipped_bit;
use remex_model::{DecodeError, Decoder, Encoder};

use super::ParentDirs;
use crate::OpenError;
use crate::disk::access::holds_anything;
use crate::disk::file_ops::{add_checksum, if_exists, read_file, replace, verify_checksum};
use crate::disk::quarantine::rewrite_file;

const MAGIC: &[u8; 8] = b"RMXPLAC1";

const PLACES: &str = "places";

pub(super) const OWNER: &str = "owner";

/// Content of the file `places`, which lists the directories for the log, the engine and the snapshots of a
/// node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PlacesFile {
    /// Random number that identifies the node in the `owner` files. The node chooses it at its first start.
    pub(super) mark: u64,
    /// Whether every directory in `parent_dirs` contains the file `owner`. Until then, the node has not voted
    /// or acknowledged a write, so its first start can be repeated.
    pub(super) is_complete: bool,
    /// Absolute paths of the directories for log, engine and snapshots. `None` means the data directory,
    /// which the operator can move without changing the file `places`.
    pub(super) parent_dirs: ParentDirs,
}

impl PlacesFile {
    /// Reads the directories for log, engine and snapshots from the file `places`. Returns `None` if the file
    /// does not exist.
    pub(super) fn read(data_dir: &Path) -> Result<Option<Self>, OpenError> {
        let path = data_dir.join(PLACES);
        let at = |source| OpenError::DataDir { path: path.clone(), source };
        let Some(mut bytes) = if_exists(read_file(&path)).map_err(at)? else {
            return Self::derive(data_dir);
        };
        correct_flipped_bit(&mut bytes);
        match decode(&bytes) {
            Ok(places_file) => Ok(Some(places_file)),
            Err(why) => {
                let damaged = || lost_places_file(data_dir, &format!("damaged ({why})"));
                Self::derive(data_dir)?.ok_or_else(damaged).map(Some)
            }
        }
    }

    /// Returns the content of a lost file, if the log and the engine are in the data directory itself.
    fn derive(data_dir: &Path) -> Result<Option<Self>, OpenError> {
        let Ok(OwnerFile::Node { mark, .. }) = OwnerFile::of(data_dir) else { return Ok(None) };
        let has_both =
            holds_anything(&data_dir.join("log"))? && holds_anything(&data_dir.join("engine"))?;
        Ok(has_both.then(|| Self { mark, is_complete: true, parent_dirs: ParentDirs::default() }))
    }

    /// Replaces the file if [`Self::read`] had to correct or derive this content.
    pub(super) fn mend(&self, data_dir: &Path) {
        if !read_file(&data_dir.join(PLACES)).is_ok_and(|bytes| decode(&bytes).is_ok()) {
            rewrite_file(data_dir, PLACES, &self.encode());
        }
    }

    /// Writes the directories for log, engine and snapshots to the file `places`. Replaces the old file
    /// atomically.
    pub(super) fn write(&self, data_dir: &Path) -> Result<(), OpenError> {
        replace(data_dir, PLACES, &self.encode())
            .map_err(|source| OpenError::DataDir { path: data_dir.join(PLACES), source })
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        let mut encoder = Encoder::new(&mut out);
        encoder.u64(self.mark);
        encoder.bool(self.is_complete);
        for parent_dir in &self.parent_dirs {
            encoder.bytes(
                parent_dir.as_ref().map_or(&[][..], |parent_dir| parent_dir.as_os_str().as_bytes()),
            );
        }
        add_checksum(&mut out);
        out
    }

    /// Writes and syncs the file `owner`, which shows that a directory contains data of this node.
    pub(super) fn write_owner(&self, data_dir: &Path, parent_dir: &Path) -> io::Result<()> {
        let text = format!(
            "Data of a Remex node. Do not remove this file.\nmark {:016x}\nof {}\n",
            self.mark,
            data_dir.display()
        );
        replace(parent_dir, OWNER, text.as_bytes())
    }
}

pub(super) fn lost_places_file(data_dir: &Path, state: &str) -> OpenError {
    OpenError::Identity(format!(
        "the file {0}/places, which contains the paths of the node's data, is {state}; copy the \
         folders `log` and `engine` from their disks into {0}, rename the originals, and start the \
         node without separate directories",
        data_dir.display()
    ))
}

fn decode(bytes: &[u8]) -> Result<PlacesFile, String> {
    let body = verify_checksum(bytes)?;
    let body = body.strip_prefix(MAGIC).ok_or("the file does not begin with the magic bytes")?;
    let mut decoder = Decoder::new(Bytes::copy_from_slice(body));
    let read = |decoder: &mut Decoder| -> Result<PlacesFile, DecodeError> {
        let mark = decoder.u64("mark")?;
        let is_complete = decoder.bool("is complete")?;
        let mut parent_dirs = ParentDirs::default();
        for parent_dir in &mut parent_dirs {
            let path = decoder.bytes("folder")?;
            *parent_dir =
                (!path.is_empty()).then(|| PathBuf::from(OsString::from_vec(path.to_vec())));
        }
        Ok(PlacesFile { mark, is_complete, parent_dirs })
    };
    read(&mut decoder)
        .and_then(|places_file| decoder.finish().map(|()| places_file))
        .map_err(|error| error.to_string())
}

/// Content of a file `owner`, which shows to which node a parent directory belongs.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum OwnerFile {
    /// The file `owner` is missing or damaged.
    Unreadable,
    /// The random number that identifies a node, and the path that its data directory had when the file was
    /// written.
    Node { mark: u64, data_dir: String },
}

impl OwnerFile {
    pub(super) fn of(parent_dir: &Path) -> io::Result<Self> {
        let bytes = if_exists(read_file(&parent_dir.join(OWNER)))?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        let mark = field("mark ").and_then(|digits| u64::from_str_radix(digits, 16).ok());
        let data_dir = field("of ").unwrap_or("?").to_owned();
        Ok(mark.map_or(Self::Unreadable, |mark| Self::Node { mark, data_dir }))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn places_file_round_trips_and_damage_is_detected() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(PlacesFile::read(folder.path()).unwrap(), None);
        let odd = PathBuf::from(OsString::from_vec(b"/mnt/\xff".to_vec()));
        let places_file =
            PlacesFile { mark: 7, is_complete: true, parent_dirs: [Some(odd), None, None] };
        places_file.write(folder.path()).unwrap();
        assert_eq!(PlacesFile::read(folder.path()).unwrap(), Some(places_file.clone()));

        let path = folder.path().join(PLACES);
        let good = fs::read(&path).unwrap();
        for position in 0..good.len() {
            let mut bad = good.clone();
            bad[position] ^= 1;
            fs::write(&path, &bad).unwrap();
            assert_eq!(PlacesFile::read(folder.path()).unwrap().as_ref(), Some(&places_file));
            bad[position] ^= 2;
            fs::write(&path, &bad).unwrap();
            let error = PlacesFile::read(folder.path()).unwrap_err().to_string();
            assert!(error.contains("damaged"), "byte {position}: {error}");
        }
        for length in 0..good.len() {
            fs::write(&path, &good[..length]).unwrap();
            assert!(PlacesFile::read(folder.path()).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn owner_file_with_invalid_mark_is_unreadable() {
        let folder = tempfile::tempdir().unwrap();
        let parent_dir = folder.path();
        assert_eq!(OwnerFile::of(parent_dir).unwrap(), OwnerFile::Unreadable);
        let places_file =
            PlacesFile { mark: 0xfeed, is_complete: true, parent_dirs: ParentDirs::default() };
        places_file.write_owner(Path::new("/var/lib/remex"), parent_dir).unwrap();
        let ours = OwnerFile::Node { mark: 0xfeed, data_dir: "/var/lib/remex".to_owned() };
        assert_eq!(OwnerFile::of(parent_dir).unwrap(), ours);
        fs::write(parent_dir.join(OWNER), "mark nonsense\n").unwrap();
        assert_eq!(OwnerFile::of(parent_dir).unwrap(), OwnerFile::Unreadable);
        fs::write(parent_dir.join(OWNER), [0xff, 0xfe]).unwrap();
        assert_eq!(OwnerFile::of(parent_dir).unwrap(), OwnerFile::Unreadable);
    }
}
