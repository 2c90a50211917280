//! Notices when the files of etcd or those of Remex are outdated.
//!
//! After the swap, the directory has the data of both stores, and only Remex gets new writes. Three mistakes would lose
//! writes without a sign:
//!
//! | mistake | protection |
//! |---|---|
//! | etcd starts again on its old files | `mark_outdated` adds a file, the *guard*, beside which etcd refuses to start |
//! | the folder of Remex is lost, and Remex adopts the old files again | `check_current` finds the guard |
//! | etcd has run nevertheless, or was restored, and Remex ignores that | `check_unchanged` compares the files of etcd |
//!
//! The content of etcd's files decides, because a copy changes their times. A *fingerprint* stands for that content: the
//! ids, the last log entry and the revision. Only a second restore of the adopted snapshot has the same content. It differs
//! from a copy in that it replaces the files of etcd, but not those of Remex.

use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::time::UNIX_EPOCH;

use remex::offline::adoption::{ADOPTED, Origin};
use remex_input::hint::Hint::EmptyDataAndWait;
use remex_input::lookup::{self, Need};
use remex_input::private_file;
use remex_input::shell;
use remex_model::Term;

use super::{Adoption, DATABASE, FOLDER, GUARD, SAME_DIRECTORIES};
use crate::Failure;

const LOG_TARGET: &str = "remex::server::adopt::outdated";

/// Has the time of etcd's database at the last comparison, so that a restart need not read etcd's files.
const COMPARED_TIME: &str = "remex/adopted-time";

/// Identifies etcd's database and the file `adopted` at the last comparison, in one line each.
const COMPARED_FILES: &str = "remex/adopted-files";

/// The fingerprint of the outdated files follows this text.
const GUARD_TEXT: &str = "Remex has adopted this directory, and keeps its data in the folder remex.
This file keeps etcd from starting, because the folder member lacks all writes since then.

To go back to etcd with all writes, run `etcdctl snapshot save` against Remex, and
`etcdutl snapshot restore` into a new directory. To go back without them, delete this file.
";

/// The state of the files, as it is recorded after a comparison.
struct Stamps {
    /// When etcd has last written its database, which it does at each start.
    time: String,
    /// Changes when the database of etcd is replaced. See [`identify`].
    database: String,
    /// Changes when the folder of Remex is replaced or overwritten, as by a copy. It identifies the file `adopted` in that folder.
    adopted: String,
}

impl Adoption {
    /// Returns an error if Remex has adopted the same files before, so that they lack its writes.
    pub(super) fn check_current(&self, origin: &Origin) -> Result<(), Failure> {
        let Some(guard) = self.read_text(GUARD)? else { return Ok(()) };
        // The guard is about other files, so these come from a restore. A guard without a fingerprint cannot prove that.
        if let Some(outdated) = fingerprint_in(&guard)
            && !is_same_data(outdated, &origin.fingerprint)
        {
            return Ok(());
        }
        let cause = "it lacks all writes since Remex adopted it, unless it is a restore";
        Err(self.refuse(cause).remedy(format!(
            "put {} back, restore a snapshot, or replace this member with {EmptyDataAndWait}; if \
             you have restored it, or to accept the loss, delete {} on all members",
            self.quote(FOLDER),
            self.quote(GUARD)
        )))
    }

    /// Returns an error if etcd has got other data since the adoption. Then each store may have writes that the other lacks.
    pub(super) fn check_unchanged(&self) -> Result<(), Failure> {
        self.check_no_inner_restore()?;
        let fingerprint = self.read_fingerprint()?;
        let Some(now) = self.read_stamps()? else { return Ok(()) };
        let compared_time = self.read_text(COMPARED_TIME)?.unwrap_or_default();
        let compared_files = self.read_text(COMPARED_FILES)?.unwrap_or_default();
        let is_same_time = compared_time == now.time;
        let (is_same_database, is_same_folder) = match compared_files.trim_end().split_once('\n') {
            // Releases before 0.7 have recorded only the beginning of the second line.
            Some((database, adopted)) => {
                (database == now.database, now.adopted.starts_with(adopted))
            }
            // Release 0.4 has only recorded the time.
            None => (true, true),
        };
        // This is the usual restart, which must not take the time to read all data of etcd.
        if is_same_time && is_same_database {
            return Ok(());
        }
        let origin = self.read_for_comparison()?;
        if !is_same_data(&fingerprint, &origin.fingerprint) {
            return Err(self.changed(""));
        }

        // The content is the adopted one, so the files were copied, or the same snapshot was restored again. Only a
        // restore has a log that ends in the term 1, because the first election of etcd raises the term. A restore also gives
        // the database a new time. The operator deletes the recorded time to confirm a copy.
        let (last_term, _) = origin.offer.last;
        let may_be_restore = last_term == Term(1) && !is_same_time && !compared_time.is_empty();
        if !may_be_restore {
            return Ok(());
        }
        // `cp` onto the existing database keeps its inode, so only the files of Remex can show a copy.
        // A copy of the whole directory writes them too. If they are still the same files, this may be a restore.
        if is_same_folder {
            return Err(self.changed(&format!(
                "if you have only copied the files, and not restored the same snapshot again, \
                 delete the marker {}; otherwise, ",
                self.quote(COMPARED_TIME)
            )));
        }
        tracing::warn!(
            target: LOG_TARGET,
            path = %self.data_dir.display(),
            "files of etcd have new times but the adopted content, as after a copy; continuing \
             with the data of Remex"
        );
        Ok(())
    }

    /// Returns an error if `mv` has put a restore into the folder `member`, instead of replacing that folder.
    fn check_no_inner_restore(&self) -> Result<(), Failure> {
        if !lookup::exists(&self.data_dir.join("member").join(DATABASE))? {
            return Ok(());
        }
        let outer = self.quote("member");
        let inner = self.quote("member/member");
        let message = format!("the restore in {inner} is one level too deep; nothing was changed");
        Err(Failure::Refused(message).remedy(format!(
            "to use it, put it in the place of {outer}; to continue with the data of Remex, move it away"
        )))
    }

    /// Reads the files of etcd after the swap.
    fn read_for_comparison(&self) -> Result<Origin, Failure> {
        self.check_log_readable()?;
        // The remedies for a first adoption would be wrong here, because they start etcd on its outdated files.
        self.read().map(|found| found.origin).map_err(|failure| {
            let etcd = self.quote("member");
            let message = format!(
                "the files of etcd in {etcd} may be newer than the data of Remex, but they are \
                 incomplete or unusable; nothing was changed"
            );
            failure.with_text(message).remedy(format!(
                "{SAME_DIRECTORIES}; to continue with the data of Remex, move {etcd} away"
            ))
        })
    }

    /// Returns the error that lets the operator choose between the data of the two stores.
    fn changed(&self, first_remedy: &str) -> Failure {
        let etcd = self.quote("member");
        let guard = self.quote(GUARD);
        let mut remex = self.quote(FOLDER);
        // With a separate `--wal-dir`, Remex has a second folder there.
        if !self.wal_dir.starts_with(&self.data_dir) {
            let log = shell::quoted(&self.wal_dir.join(FOLDER).to_string_lossy());
            remex = format!("{remex}, {log}");
        }
        let message = format!(
            "the data of etcd in {etcd} has changed since Remex adopted it, so each store may have \
             writes that the other lacks; nothing was changed"
        );
        Failure::Refused(message).remedy(format!(
            "{first_remedy}to continue with the data of etcd, move {remex} and {guard} away on all \
             members, and start them with --adopt; to continue with the data of Remex, move {etcd} \
             away"
        ))
    }

    /// Keeps etcd from starting on its files, and records their state for the next [`Adoption::check_unchanged`].
    pub(super) fn mark_outdated(&self) -> Result<(), Failure> {
        let stored = self.read_text(GUARD)?;
        let failed = |error| self.unusable(GUARD, &error);
        let Some(Stamps { time, database, adopted }) = self.read_stamps()? else {
            // The files of etcd are gone. The guard alone would make etcd start as a proxy.
            if stored.is_some_and(|text| text.starts_with(GUARD_TEXT)) {
                fs::remove_file(self.data_dir.join(GUARD)).map_err(failed)?;
            }
            return Ok(());
        };
        let fingerprint = self.read_fingerprint()?;
        let guarded = stored.as_deref().and_then(fingerprint_in);
        if guarded != Some(fingerprint.as_str()) {
            let written = self.write_guard(&fingerprint);
            // A guard without a fingerprint also works, so a full disk need not prevent the start.
            let has_working_guard = stored.is_some() && guarded.is_none();
            if !has_working_guard {
                written.map_err(failed)?;
            }
        }
        // Errors do not matter here: without these files, the next start compares the content.
        private_file::write(self.data_dir.join(COMPARED_TIME), time).ok();
        private_file::write(self.data_dir.join(COMPARED_FILES), format!("{database}\n{adopted}\n"))
            .ok();
        Ok(())
    }

    fn write_guard(&self, fingerprint: &str) -> io::Result<()> {
        let mut file = private_file::create(self.data_dir.join(GUARD))?;
        file.write_all(format!("{GUARD_TEXT}{fingerprint}").as_bytes())?;
        // The guard must survive a power failure, because Remex is about to accept writes that etcd lacks.
        file.sync_all()?;
        File::open(&self.data_dir)?.sync_all()
    }

    /// Returns `None` if the operator has deleted the database of etcd.
    fn read_stamps(&self) -> Result<Option<Stamps>, Failure> {
        let Some(database) = lookup::find(&self.data_dir.join(DATABASE))? else { return Ok(None) };
        let adopted = lookup::find(&self.data_dir.join(FOLDER).join(ADOPTED))?;
        Ok(Some(Stamps {
            time: format!("{}.{:09}\n", database.mtime(), database.mtime_nsec()),
            database: identify(&database),
            adopted: adopted
                .map(|file| {
                    format!("{} {}.{:09}", identify(&file), file.mtime(), file.mtime_nsec())
                })
                .unwrap_or_default(),
        }))
    }

    /// Returns the fingerprint of the files that Remex has adopted.
    fn read_fingerprint(&self) -> Result<String, Failure> {
        Ok(self.read_text(&format!("{FOLDER}/{ADOPTED}"))?.unwrap_or_default())
    }

    /// Returns `None` if no regular file has this name.
    fn read_text(&self, name: &str) -> Result<Option<String>, Failure> {
        let path = self.data_dir.join(name);
        lookup::check_access(&path, Need::Read).map_err(|error| error.within(&self.data_dir))?;
        if !lookup::is_file(&path)? {
            return Ok(None);
        }
        let bytes = fs::read(path).map_err(|error| self.unusable(name, &error))?;
        Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
    }

    fn unusable(&self, name: &str, error: &io::Error) -> Failure {
        Failure::Failed(format!("cannot use {}: {error}", self.quote(name)))
            .remedy("check the owner, the permissions and the free space of its directory")
    }
}

/// Compares two fingerprints. The stored one has the revision 0 if the release of that time could not replay the log.
fn is_same_data(stored: &str, current: &str) -> bool {
    match stored.strip_suffix("revision 0\n") {
        Some(log_position) => current.starts_with(log_position),
        None => current == stored,
    }
}

/// Returns `None` for the guard of release 0.4, and for an incomplete one.
fn fingerprint_in(guard: &str) -> Option<&str> {
    let fingerprint = guard.strip_prefix(GUARD_TEXT)?;
    // Every fingerprint ends with a line break, so a text without one was not written completely.
    if !fingerprint.ends_with('\n') {
        return None;
    }
    Some(fingerprint)
}

/// Returns a text that changes when a file is replaced. The inode is not enough, because file systems reuse it at once.
fn identify(file: &Metadata) -> String {
    // Not every file system stores the time of creation.
    let created = file.created().or_else(|_| file.modified()).unwrap_or(UNIX_EPOCH);
    let since_epoch = created.duration_since(UNIX_EPOCH).unwrap_or_default();
    format!("{} {}", file.ino(), since_epoch.as_nanos())
}
