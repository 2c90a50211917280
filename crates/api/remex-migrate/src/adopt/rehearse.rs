//! `--check` and `--prepare`: converts the data of etcd as the swap would, while etcd may still run.
//!
//! The *swap* is the first start of Remex on the directory of a stopped etcd. It builds the data directory of the node in
//! `remex.new`, which is *unfinished* until the members have agreed.
//!
//! Both options read the files of etcd, convert them, read the result back, and check the disk space. They run the code of
//! the swap, so they find its errors while etcd still serves. They differ in where the result goes: see [`Rehearsal`].
//!
//! A rehearsal must not harm the running etcd. So it holds no lock on etcd's files, leaves a reserve on the disk, and
//! deletes its files after a failure.

use std::fs::{self, Permissions, TryLockError};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

use remex::Config;
use remex::offline::addresses::find_own_mismatch;
use remex::offline::adoption::{Conversion, DiskNeed, Origin, Unfinished, available_bytes};
use remex_input::size;
use remex_input::temporary::Temporary;
use remex_input::text::counted;
use remex_model::{MemberRole, Revision};

use super::convert::Converter;
use super::listeners::{check_advertised, is_in_use};
use super::progress::Progress;
use super::{Adoption, DATABASE, FOLDER, Found, SAME_DIRECTORIES, agreement, compare, peer_hashes};
use crate::Failure;
use crate::import::{EtcdMember, EtcdSnapshot};

/// A running etcd can change its log while it is read, or have a change of the users that is not in its database yet.
const ATTEMPTS: usize = 3;

/// Longer than etcd needs by default to commit its database.
const PAUSE: Duration = Duration::from_millis(500);

const SKIPPED_ENTRY: &str = "the log has a request whose effect only etcd knows, and this run has \
    taken it for refused; the swap does not, so write any key before you stop etcd";

const STRICTER_ACCESS: &str = "with users, Remex is stricter than early releases of etcd: a compaction \
    needs the role root, and leases, alarms and the status need a login";

/// What happens to the converted data.
// Exhaustive: the data either stays or does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rehearsal {
    /// It is written to a temporary directory, and deleted.
    Check,
    /// It stays in the unfinished data directory, for the swap.
    Prepare,
}

/// The data of etcd, after the checks that need no conversion.
struct Source {
    origin: Origin,
    etcd: EtcdSnapshot,
    /// The first lines of the report: the members, and what will get lost.
    lines: Vec<String>,
    is_running: bool,
}

/// The work of one rehearsal.
struct Run<'a> {
    adoption: &'a Adoption,
    /// The settings with the unfinished data directory.
    node: Config,
    listeners: &'a [SocketAddr],
    progress: Progress,
}

impl Adoption {
    /// Describes what a start would do, or returns its error. `listeners` are all peer ports of the node.
    pub fn rehearse(
        &self,
        node: &Config,
        listeners: &[SocketAddr],
        kind: Rehearsal,
        progress: Progress,
    ) -> Result<Vec<String>, Failure> {
        self.check_readable(&self.data_dir.join(DATABASE))?;
        if self.is_complete {
            self.check_unchanged()?;
            let folder = self.quote(FOLDER);
            return Ok(vec![format!(
                "Remex has adopted the data of etcd, and continues in {folder}; only the start examines these files"
            )]);
        }
        self.check_vacant()?;
        self.check_volume()?;
        let node = self.first_config(node);
        let run = Run { adoption: self, node, listeners, progress };
        match kind {
            Rehearsal::Check => run.check(),
            Rehearsal::Prepare => run.prepare(),
        }
    }
}

impl Run<'_> {
    /// Converts in a temporary directory. Returns the lines of the report.
    fn check(&self) -> Result<Vec<String>, Failure> {
        // This comes first, because the temporary directory may be on the same full disk, and would get the blame.
        self.check_space(0)?;
        let temporary = std::env::temp_dir();
        let unusable = |cause: &dyn std::fmt::Display| {
            let path = temporary.display();
            Failure::Failed(format!("cannot convert the data of etcd in the temporary directory {path}: {cause}"))
                .remedy("set TMPDIR to a writable directory with space for twice the database of etcd, or use --prepare")
        };
        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::StorageFull => unusable(&"its disk is nearly full"),
            _ => self.adoption.not_converted(&error),
        };
        // The mode of a new temporary directory would let other users look into it.
        let mut builder = tempfile::Builder::new();
        builder.prefix("remex-check-").permissions(Permissions::from_mode(0o700));
        let folder = Temporary::create(|| builder.tempdir()).map_err(|error| unusable(&error))?;

        let Source { origin, etcd, mut lines, .. } = self.read(folder.path(), &failed)?;
        let started = Instant::now();
        let converted = self.convert(&folder.path().join("engine"), &etcd).map_err(failed)?;
        let seconds = started.elapsed().as_secs() + 1;
        let conversion = self.compare(converted, &etcd, &origin)?;
        lines.push(describe_result(&conversion, &etcd));

        let peak_bytes = conversion.peak_bytes();
        // The temporary files may be on the disk that is measured next.
        drop((conversion, etcd, folder));
        // The swap continues with prepared data, which has its space already.
        let prepared = self.node.engine_dir.as_ref().unwrap_or(&self.node.data_dir).join("engine");
        let prepared_bytes = Conversion::stored_bytes(&prepared)
            .map_err(|error| self.adoption.not_converted(&error))?;
        lines.extend(self.check_space(peak_bytes.saturating_sub(prepared_bytes))?);
        lines.push(format!(
            "without --prepare, the conversion adds about {seconds} s to the pause of the clients"
        ));
        Ok(lines)
    }

    /// Fails if the other members would refuse the certificate of this one at the swap. The only member just gets a remark.
    fn check_certificate(&self, origin: &Origin) -> Result<Option<String>, Failure> {
        let mut own = "";
        let mut others = Vec::new();
        for (member, _) in &origin.members {
            if member.id == origin.id {
                own = &member.peer_address;
            } else {
                others.push(member.peer_address.clone());
            }
        }
        match find_own_mismatch(&self.node, own, &others) {
            Ok(Some(mismatch)) if !others.is_empty() => Err(self.adoption.refuse(mismatch)),
            found => found.map_err(|error| self.adoption.not_converted(&error)),
        }
    }

    /// Converts in the unfinished data directory, and leaves the result there. Returns the lines of the report.
    fn prepare(&self) -> Result<Vec<String>, Failure> {
        self.check_user()?;
        self.check_space(0)?;
        let failed = |error: io::Error| self.adoption.not_converted(&error);
        let source = self.read(&self.adoption.data_dir, &failed)?;
        // This locks the directory against a swap or a second preparation, until the function returns.
        let unfinished = Unfinished::open(&self.node, &source.origin)?;
        let engine = unfinished.engine();
        let result = self.prepare_engine(&engine, source);
        if result.is_err() {
            // etcd may need the space. If the files stay, the next attempt checks them like any others.
            Conversion::remove(&engine).ok();
        }
        result
    }

    fn prepare_engine(&self, engine: &Path, source: Source) -> Result<Vec<String>, Failure> {
        let Source { origin, etcd, mut lines, is_running } = source;
        let listen = self.node.peer_listen;
        if !is_running && is_in_use(listen) {
            let cause = format!(
                "it may be an old copy, because no etcd has opened it although {listen} is in use"
            );
            return Err(self.adoption.refuse(cause).remedy(SAME_DIRECTORIES));
        }
        let failed = |error: io::Error| self.adoption.not_converted(&error);
        let converted = self.convert(engine, &etcd).map_err(failed)?;
        let conversion = self.compare(converted, &etcd, &origin)?;
        lines.push(describe_result(&conversion, &etcd));
        let revision = etcd.newest_stored();
        // This deletes the copy of etcd's database, which is on the disk that is measured next.
        drop(etcd);
        let stored_bytes = Conversion::stored_bytes(engine).map_err(failed)?;
        let growth_bytes = conversion.peak_bytes().saturating_sub(stored_bytes);
        lines.extend(self.check_space(growth_bytes)?);
        let folder = self.node.data_dir.display();
        lines.push(format!("{folder} has the data up to the revision {revision}, so the swap converts only later writes"));
        Ok(lines)
    }

    /// Refuses to prepare as root for another user. The swap could not open these files, and would fail when etcd no longer
    /// runs.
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

    /// Reads and checks the files of etcd. If etcd runs, a copy of its database goes to a file without a name in `folder`,
    /// and `failed` explains the errors of that file.
    fn read(
        &self,
        folder: &Path,
        failed: &dyn Fn(io::Error) -> Failure,
    ) -> Result<Source, Failure> {
        let adoption = self.adoption;
        adoption.check_log()?;
        let is_running = match adoption.lock() {
            // The lock is released at once, so that etcd can start during the rehearsal.
            Ok(_) => false,
            Err(TryLockError::WouldBlock) => true,
            Err(TryLockError::Error(error)) => return Err(adoption.unreadable(error)),
        };
        let Found { origin, state, losses, has_peer_tls, .. } =
            if is_running { self.read_running(folder, failed)? } else { adoption.read()? };
        adoption.check_current(&origin)?;
        // Unlike the swap, a rehearsal needs the data on every member, because any of them may have the newest log later.
        let etcd = state?;
        if has_peer_tls && self.node.security.tls.is_none() && origin.members.len() > 1 {
            let cause = "the members use TLS for each other, but this node would not";
            return Err(adoption.refuse(cause).remedy("use the same peer options as etcd"));
        }
        let mut lines = describe_members(&origin, self.listeners);
        lines.extend(losses.into_iter().map(|loss| format!("warning: {loss}")));
        if etcd.needs_authentication() {
            lines.push(STRICTER_ACCESS.to_owned());
        }
        if etcd.has_skipped_entry {
            lines.push(SKIPPED_ENTRY.to_owned());
        }
        lines.extend(adoption.check_accounts(&etcd)?);
        adoption.check_state(&etcd, &self.node)?;
        lines.extend(self.check_certificate(&origin)?);
        lines.extend(self.compare_members(&origin, is_running)?);
        Ok(Source { origin, etcd, lines, is_running })
    }

    /// Fails if this member seems to have wrong data, or cannot reach a voter. Returns lines that say what was compared.
    fn compare_members(&self, origin: &Origin, is_running: bool) -> Result<Vec<String>, Failure> {
        // The directory may also be a copy, whose check must not contact the real cluster.
        if !is_running {
            return Ok(vec![
                "etcd does not run here, so only the swap will compare the members".to_owned(),
            ]);
        }
        if origin.members.len() == 1 {
            return Ok(vec![
                "the new cluster has no other member to compare the data with".to_owned(),
            ]);
        }
        let compared = peer_hashes::compare(origin, &self.node, self.listeners, &self.progress);
        let mut report = compared.map_err(|error| self.adoption.not_converted(&error))?;
        if let Some(address) = &report.abandoned_address {
            let listen = self.node.peer_listen;
            let cause = format!(
                "the other members connect to {address}, but this node would listen on {listen}"
            );
            return Err(self
                .adoption
                .refuse(cause)
                .remedy("use the same --listen-peer-urls as etcd"));
        }
        if !report.unreachable.is_empty() {
            return Err(self.adoption.refuse(report.unreachable.join(", and ")).remedy(
                "the swap needs every voter at its first peer URL, so start that member, or check \
                 the peer certificates and the URLs in: etcdctl member list",
            ));
        }
        if report.is_suspect {
            return Err(self.adoption.refuse(report.lines.join(", and ")).remedy(
                "keep running etcd, and run this command on the other members; if it succeeds on a \
                 majority, replace this member in etcd, or let the swap give it their data; otherwise, \
                 save a snapshot of each member, and restore the right one on all",
            ));
        }
        report
            .lines
            .push("only the swap will compare the leases and accounts of the members".to_owned());
        Ok(report.lines)
    }

    /// Reads the files of a running etcd, in up to [`ATTEMPTS`] attempts.
    fn read_running(
        &self,
        folder: &Path,
        failed: &dyn Fn(io::Error) -> Failure,
    ) -> Result<Found, Failure> {
        let adoption = self.adoption;
        let database = adoption.data_dir.join(DATABASE);
        self.progress.say("copying the database of the running etcd");
        // The copy reports a database that cannot be read.
        let database_bytes = database.metadata().map_or(0, |it| it.len());
        let mut attempts = 1;
        loop {
            let copy = tempfile::tempfile_in(folder).map_err(failed)?;
            let may_continue = || {
                // The copy must not fill the disk on which etcd runs. The available bytes exclude the reserve, so 0 still leaves it.
                if available_bytes(folder, database_bytes)? == 0 {
                    return Err(io::ErrorKind::StorageFull.into());
                }
                self.progress.check_canceled()
            };
            let member =
                EtcdMember::read_running(&database, &adoption.wal_dir, copy, &may_continue);
            let found = match member {
                Ok(mut member) => {
                    // By now, etcd has stored the effect of each entry. So an entry that still blocks has probably changed nothing.
                    // A mistake is harmless, because a rehearsal keeps nothing from the log.
                    member.skips_unknown = attempts == ATTEMPTS;
                    adoption.examine(member)
                }
                // Another attempt would need the same space.
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    return Err(failed(error));
                }
                Err(error) => Err(adoption.unreadable(error)),
            };
            // After a cancellation, `found` would wrongly call the files unreadable.
            self.progress.check_canceled().map_err(failed)?;
            let has_succeeded = found.as_ref().is_ok_and(|found| found.state.is_ok());
            if has_succeeded || attempts == ATTEMPTS {
                return found;
            }
            attempts += 1;
            std::thread::sleep(PAUSE);
        }
    }

    /// Converts all keys. Those that are only in etcd's log stay in memory.
    fn convert(&self, engine: &Path, etcd: &EtcdSnapshot) -> io::Result<Conversion> {
        // This runs between the revisions of etcd's database and those of its log. The swap should find no work left, so the
        // former are written and compacted now.
        let before_log = |conversion: &mut Conversion| {
            conversion.flush()?;
            conversion.merge()
        };
        let converter = Converter::open(engine, &self.node, &self.progress)?;
        let converter = converter.convert_stored(etcd, &self.progress)?;
        let converter = converter.convert_all(etcd, &self.progress, before_log)?;
        Ok(converter.conversion)
    }

    /// Completes a conversion in memory, as if this member had the newest log, and reads it back.
    fn compare(
        &self,
        mut conversion: Conversion,
        etcd: &EtcdSnapshot,
        origin: &Origin,
    ) -> Result<Conversion, Failure> {
        let founding = agreement::rehearse(origin, &self.node)?;
        // `found` is the verb: it founds the cluster in memory, with the members, the leases and the accounts.
        let tables = self.adoption.found(&mut conversion, founding, etcd, &self.node)?;
        self.progress.say("reading the result back");
        let failed = |error: io::Error| self.adoption.not_converted(&error);
        compare::keys(&conversion, etcd, &self.progress).map_err(failed)?;
        compare::tables(&conversion, &tables, origin).map_err(failed)?;
        Ok(conversion)
    }

    /// Fails unless the node accepts writes after its engine has grown by this size. Returns one line for each disk.
    fn check_space(&self, engine_bytes: u64) -> Result<Vec<String>, Failure> {
        let needs = Conversion::disk_needs(&self.node, engine_bytes);
        let needs = needs.map_err(|error| self.adoption.not_converted(&error))?;
        let mut lines = Vec::new();
        for need in needs {
            let DiskNeed { path, data_bytes, reserve_bytes, free_bytes } = need;
            let needed_bytes = data_bytes + reserve_bytes;
            let line = format!(
                "the swap needs about {} of free disk space in {}, including a reserve of {}, and {} are free",
                size::format(needed_bytes),
                path.display(),
                size::format(reserve_bytes),
                size::format(free_bytes)
            );
            if free_bytes < needed_bytes {
                return Err(self.adoption.refuse(line).remedy("free space, or enlarge the disk"));
            }
            lines.push(line);
        }
        Ok(lines)
    }
}

fn describe_result(conversion: &Conversion, etcd: &EtcdSnapshot) -> String {
    let (tables, membership) = conversion.read_tables();
    // Clients cannot read before etcd's compaction, even if the conversion has older revisions.
    let oldest = conversion.oldest_revision().max(tables.compacted.unwrap_or_default());
    let history = match oldest {
        Revision(1) => "the whole history".to_owned(),
        _ => format!("the history from the revision {oldest} on"),
    };
    format!(
        "Remex will adopt {} at the revision {}, {history}, {}, {} and {}; the converted data equals the files of this member in the current keys, leases, accounts and members",
        counted(etcd.keys(), "key"),
        conversion.revision(),
        counted(tables.leases.len() as u64, "lease"),
        counted(tables.rules.users.len() as u64, "user"),
        counted(membership.len() as u64, "member"),
    )
}

/// Describes this member, and the voters for which the swap will wait.
fn describe_members(origin: &Origin, listeners: &[SocketAddr]) -> Vec<String> {
    let Origin { id, cluster, members, .. } = origin;
    let mut lines = vec![format!("this node will be the member {id} of the cluster {cluster}")];
    for (member, role) in members {
        if member.id == *id {
            lines.extend(check_advertised(listeners, &member.peer_address));
        }
        if member.id == *id || *role != MemberRole::Voter {
            continue;
        }
        // A member publishes its name at its first start.
        lines.push(match member.name.as_str() {
            "" => format!(
                "the member at {} seems never to have started, and the adoption would wait for it; \
                 start it, or run: etcdctl member remove {}",
                member.peer_address, member.id
            ),
            name => format!("it will wait until {name} at {} also runs Remex", member.peer_address),
        });
    }
    lines
}
