//! `--check` and `--prepare`: converts the data of etcd as the swap would, while etcd may still run.

use std::fs::{self, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use remex::Config;
use remex::offline::adoption::{
    Conversion, DiskNeed, Founding, Origin, Unfinished, available_bytes,
};
use remex_etcd::import::{EtcdMember, EtcdSnapshot};
use remex_model::{MemberRole, Revision};
use tokio::runtime::Builder;

use super::convert::Converter;
use super::progress::Progress;
use super::{Adoption, DATABASE, FOLDER, Found, compare};
use crate::server::etcd::EtcdSettings;
use crate::server::not_opened;
use crate::stop::{Input, Stop};
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, counted};

/// A running etcd can change its log while it is read, or have a change of the users that is not in its database yet.
const ATTEMPTS: usize = 3;

/// Longer than etcd needs by default to commit its database.
const PAUSE: Duration = Duration::from_millis(500);

/// What happens to the converted data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rehearsal {
    /// It is written to a temporary directory, and deleted.
    Check,
    /// It stays in the unfinished data directory, for the swap.
    Prepare,
}

/// The work of one rehearsal.
struct Run<'a> {
    adoption: &'a Adoption,
    /// The settings with the unfinished data directory.
    node: Config,
    accepts_account_loss: bool,
    progress: Progress,
}

impl Adoption {
    /// Describes what [`Adoption::run`] would do, or returns its error.
    pub(crate) fn rehearse(
        &self,
        node: &Config,
        etcd: &EtcdSettings,
        kind: Rehearsal,
    ) -> Result<Vec<String>, Failure> {
        self.check_readable(&self.data_dir.join(DATABASE))?;
        if self.is_complete {
            self.check_unchanged()?;
            let folder = self.quote(FOLDER);
            return Ok(vec![format!(
                "Remex has adopted the data of etcd, and continues in {folder}"
            )]);
        }
        self.check_vacant()?;
        let node = self.first_config(node);
        let accepts_account_loss = etcd.accepts_account_loss;
        until_stopped(|is_canceled| {
            let progress = Progress::new(output::note, is_canceled);
            let run = Run { adoption: self, node, accepts_account_loss, progress };
            match kind {
                Rehearsal::Check => run.check(),
                Rehearsal::Prepare => run.prepare(),
            }
        })
    }
}

impl Run<'_> {
    fn check(&self) -> Result<Vec<String>, Failure> {
        // A nearly full disk is the true cause, even if the temporary directory is on it too.
        self.check_space(0)?;
        let temporary = std::env::temp_dir();
        let unusable = |cause: &dyn std::fmt::Display| {
            let path = temporary.display();
            Failure::new(Exit::Failure, format!("cannot convert the data of etcd in the temporary directory {path}: {cause}"))
                .remedy("set TMPDIR to a writable directory with space for twice the database of etcd, or use --prepare")
        };
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::StorageFull => unusable(&"its disk is nearly full"),
            _ => self.adoption.not_converted(&error),
        };
        // The mode of a new temporary directory would let other users look into it.
        let mut builder = tempfile::Builder::new();
        builder
            .prefix("remex-check-")
            .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let folder = builder.tempdir().map_err(|error| unusable(&error))?;
        let (origin, etcd, mut lines) = self.read(folder.path(), &failed)?;
        let started = Instant::now();
        let converted = self.convert(&folder.path().join("engine"), &etcd).map_err(failed)?;
        let seconds = started.elapsed().as_secs() + 1;
        let conversion = self.compare(converted, &etcd, &origin)?;
        lines.push(describe_result(&conversion, &etcd));
        let bytes = conversion.peak_bytes();
        // The temporary files may be on the disk that is measured next.
        drop((conversion, etcd, folder));
        let prepared = self.node.engine_dir.as_ref().unwrap_or(&self.node.data_dir).join("engine");
        let prepared_bytes =
            Conversion::stored_bytes(&prepared).map_err(|it| self.adoption.not_converted(&it))?;
        lines.extend(self.check_space(bytes.saturating_sub(prepared_bytes))?);
        lines.push(format!(
            "without --prepare, the conversion adds about {seconds} s to the pause of the clients"
        ));
        Ok(lines)
    }

    fn prepare(&self) -> Result<Vec<String>, Failure> {
        self.check_user()?;
        self.check_space(0)?;
        let failed = |error: io::Error| self.adoption.not_converted(&error);
        let (origin, etcd, mut lines) = self.read(&self.adoption.data_dir, &failed)?;
        let unfinished = Unfinished::open(&self.node, &origin).map_err(not_opened)?;
        let finish = || {
            let converted = self.convert(&unfinished.engine(), &etcd).map_err(failed)?;
            let conversion = self.compare(converted, &etcd, &origin)?;
            lines.push(describe_result(&conversion, &etcd));
            let revision = etcd.newest_stored();
            // This frees the space of the copy.
            drop(etcd);
            let stored_bytes = Conversion::stored_bytes(&unfinished.engine()).map_err(failed)?;
            lines.extend(self.check_space(conversion.peak_bytes().saturating_sub(stored_bytes))?);
            let folder = self.node.data_dir.display();
            lines.push(format!("{folder} has the data up to the revision {revision}, so the swap converts only later writes"));
            Ok(lines)
        };
        finish().inspect_err(|_| {
            // etcd may need the space. If the files stay, the next attempt checks them like any others.
            Conversion::remove(&unfinished.engine()).ok();
        })
    }

    /// Files of another user, usually root, would stop the swap when etcd no longer runs.
    fn check_user(&self) -> Result<(), Failure> {
        let database = fs::metadata(self.adoption.data_dir.join(DATABASE));
        let owner = database.map_err(|error| self.adoption.unreadable(error))?.uid();
        if rustix::process::geteuid().is_root() && owner != 0 {
            let cause =
                format!("it belongs to the user {owner}, who could not open what root prepares");
            return Err(self
                .adoption
                .refuse(cause)
                .remedy(format!("run this command with: sudo -u '#{owner}'")));
        }
        Ok(())
    }

    /// Reads the files of etcd, and describes its members and what will get lost. If etcd runs, a copy of its
    /// database goes to a file without a name in `folder`.
    fn read(
        &self,
        folder: &Path,
        failed: &dyn Fn(io::Error) -> Failure,
    ) -> Result<(Origin, EtcdSnapshot, Vec<String>), Failure> {
        let adoption = self.adoption;
        adoption.check_log()?;
        let found = match adoption.lock() {
            // The lock is released at once, so that etcd can start during the rehearsal.
            Ok(_) => None,
            Err(TryLockError::WouldBlock) => Some(self.read_running(folder, failed)?),
            Err(TryLockError::Error(error)) => return Err(adoption.unreadable(error)),
        };
        let Found { origin, state, loss } = found.map_or_else(|| adoption.read(), Ok)?;
        adoption.check_current(&origin)?;
        let etcd = state?;
        let mut lines = describe_members(&origin);
        lines.extend(loss.map(str::to_owned));
        lines.extend(adoption.check_accounts(&etcd, self.accepts_account_loss)?);
        adoption.check_state(&etcd, &self.node)?;
        Ok((origin, etcd, lines))
    }

    fn read_running(
        &self,
        folder: &Path,
        failed: &dyn Fn(io::Error) -> Failure,
    ) -> Result<Found, Failure> {
        let adoption = self.adoption;
        let database = adoption.data_dir.join(DATABASE);
        self.progress.say("copying the database of the running etcd");
        let mut attempts = 1;
        loop {
            let copy = tempfile::tempfile_in(folder).map_err(failed)?;
            let may_continue = || match available_bytes(folder)? {
                0 => Err(io::ErrorKind::StorageFull.into()),
                _ => self.progress.check_canceled(),
            };
            let found =
                match EtcdMember::read_running(&database, &adoption.wal_dir, copy, &may_continue) {
                    Ok(member) => adoption.examine(member),
                    Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                        return Err(failed(error));
                    }
                    Err(error) => Err(adoption.unreadable(error)),
                };
            self.progress.check_canceled().map_err(failed)?;
            if attempts == ATTEMPTS || found.as_ref().is_ok_and(|found| found.state.is_ok()) {
                return found;
            }
            attempts += 1;
            std::thread::sleep(PAUSE);
        }
    }

    fn convert(&self, engine: &Path, etcd: &EtcdSnapshot) -> io::Result<Conversion> {
        // The swap should find no work left.
        let settle =
            |conversion: &mut Conversion| conversion.flush().and_then(|()| conversion.merge());
        let converter = Converter::open(engine, &self.node, &self.progress)?;
        let converter = converter.convert_stored(etcd, &self.progress)?;
        Ok(converter.convert_all(etcd, &self.progress, settle)?.conversion)
    }

    /// Completes a conversion in memory, as if this member had the newest log, and reads it back.
    fn compare(
        &self,
        mut conversion: Conversion,
        etcd: &EtcdSnapshot,
        origin: &Origin,
    ) -> Result<Conversion, Failure> {
        let founding = Founding::rehearse(origin, &self.node).map_err(not_opened)?;
        let tables = self.adoption.found(&mut conversion, founding, etcd, &self.node)?;
        self.progress.say("reading the result back");
        compare::keys(&conversion, etcd, &self.progress)
            .and_then(|()| compare::tables(&conversion, &tables, origin))
            .map_err(|error| self.adoption.not_converted(&error))?;
        Ok(conversion)
    }

    /// Fails unless the node accepts writes after its engine has grown by this size. Returns one line for each disk.
    fn check_space(&self, engine_bytes: u64) -> Result<Vec<String>, Failure> {
        let needs = Conversion::disk_needs(&self.node, engine_bytes);
        let mut lines = Vec::new();
        for need in needs.map_err(|error| self.adoption.not_converted(&error))? {
            let DiskNeed { path, data_bytes, reserve_bytes, free_bytes } = need;
            let needed_bytes = data_bytes + reserve_bytes;
            let line = format!(
                "the swap needs about {} of free disk space in {}, including a reserve of {}, and {} are free",
                output::size(needed_bytes),
                path.display(),
                output::size(reserve_bytes),
                output::size(free_bytes)
            );
            if free_bytes < needed_bytes {
                return Err(self.adoption.refuse(line).remedy("free space, or enlarge the disk"));
            }
            lines.push(line);
        }
        Ok(lines)
    }
}

/// Runs `work` until it ends. A signal only sets its flag, so that it can delete its files.
fn until_stopped<T: Send>(
    work: impl FnOnce(Arc<AtomicBool>) -> Result<T, Failure> + Send,
) -> Result<T, Failure> {
    let runtime = crate::runtime::build(Builder::new_current_thread().enable_all())?;
    let is_canceled = Arc::new(AtomicBool::new(false));
    let mut stop = runtime.block_on(async { Stop::listen(Input::Ignored) })?;
    let (finished, mut has_finished) = tokio::sync::oneshot::channel::<()>();
    std::thread::scope(|scope| {
        let worker = scope.spawn(|| {
            let _finished = finished;
            work(Arc::clone(&is_canceled))
        });
        runtime.block_on(async {
            tokio::select! {
                _ = &mut has_finished => {}
                () = stop.requested() => is_canceled.store(true, Ordering::Relaxed),
            }
        });
        worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn describe_result(conversion: &Conversion, etcd: &EtcdSnapshot) -> String {
    let (tables, membership) = conversion.read_tables();
    let history = match conversion.oldest_revision().max(tables.compacted.unwrap_or_default()) {
        Revision(1) => "the whole history".to_owned(),
        oldest => format!("the history from the revision {oldest} on"),
    };
    format!(
        "Remex will adopt {} at the revision {}, {history}, {}, {} and {}; the converted data equals that of etcd",
        counted(etcd.keys(), "key"),
        conversion.revision(),
        counted(tables.leases.len() as u64, "lease"),
        counted(tables.rules.users.len() as u64, "user"),
        counted(membership.len() as u64, "member"),
    )
}

fn describe_members(origin: &Origin) -> Vec<String> {
    let Origin { id, cluster, members, .. } = origin;
    let mut lines = vec![format!("this node will be the member {id} of the cluster {cluster}")];
    let others = members.iter().filter(|(it, role)| it.id != *id && *role == MemberRole::Voter);
    lines.extend(others.map(|(it, _)| match it.name.as_str() {
        "" => format!(
            "the member at {} seems never to have started, and the adoption would wait for it; \
             start it, or run: etcdctl member remove {}",
            it.peer_address, it.id
        ),
        name => format!("it will wait until {name} at {} also runs Remex", it.peer_address),
    }));
    lines
}
