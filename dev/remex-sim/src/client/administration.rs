//! Generates compactions, imports, and changes of settings, quotas and backups.

use remex_command::audit::AuditRecord;
use remex_command::backup::{BackupChange, BackupWrite, Destination, JobEnd, Schedule};
use remex_command::quota::{Quota, Scope};
use remex_command::{
    AdminWrite, Import, ImportedChange, Key, MaintenanceWrite, Op, Record, Revision, SettingChange,
    SettingId, Term, Value,
};

use super::PREFIXES;
use super::transaction::KEYS;
use super::users::name;
use crate::checks::ExpectedJob;
use crate::environment::Environment;
use crate::node::CLUSTER;
use crate::rng::Rng;

/// Compacts to a revision near the newest one, which may be before the mark or in the future when it is applied.
pub(super) fn compact(rng: &mut Rng, newest: Revision) -> Op {
    let revision = (newest.get() + 3).saturating_sub(rng.between(0, 12));
    Op::Maintenance(MaintenanceWrite::Compact(Revision(revision)))
}

/// Sets or removes a limit of the history, for all keys or for a prefix.
pub(super) fn change_setting(rng: &mut Rng) -> Op {
    let (setting, values) = match rng.below(5) {
        0 => (SettingId::HISTORY_BYTES, [0, 1_000, u64::MAX]),
        1 => (SettingId::HISTORY_AGE, [0, 1_000, 1_000_000]),
        _ => (SettingId::HISTORY_REVISIONS, [1, 10, 100]),
    };
    let value = rng.chance(6_000).then(|| rng.pick(&values));
    Op::Settings(vec![SettingChange::new(setting, rng.pick(&PREFIXES).into(), value)])
}

/// Sets or removes a quota that two or three keys exceed. Sometimes adds an audit record instead.
pub(super) fn change_quota(rng: &mut Rng) -> Op {
    let (name, scope) = match rng.chance(5_000) {
        true => (name("prefix"), Scope::Prefix("txn/".into())),
        false => (name("user"), Scope::User(name("alice"))),
    };
    let limits = [Some(rng.between(10, 50)), Some(rng.between(1, 3)), None, None, None];
    Op::Admin(Box::new(match rng.below(8) {
        0 => AdminWrite::Audit(AuditRecord::default()),
        1..3 => AdminWrite::RemoveQuota(name),
        _ => AdminWrite::SetQuota(Quota { name, scope, limits }),
    }))
}

/// Imports changes at revisions shortly after the newest one. Other writes may take these revisions first.
pub(super) fn import(rng: &mut Rng, env: &Environment) -> Op {
    let mut import = Box::<Import>::default();
    // A copy can change keys without a new revision, which a watch cannot report.
    import.is_copy = env.settings.watchers == 0 && rng.chance(5_000);
    let mut revision = env.checks.replay.revision();
    for key in KEYS {
        if rng.chance(5_000) {
            revision.0 += rng.pick(&[0, 1, 4, 12]);
            let record = rng.chance(7_000).then(|| Record {
                create_revision: Revision(rng.between(1, revision.get())),
                mod_revision: revision,
                version: rng.between(1, 3),
                lease: 0,
                owner: 0,
                time_ms: 0,
                value: Value::raw(format!("{:x}", rng.number()).into_bytes()),
            });
            import.changes.push(ImportedChange::new(Key::from(key), revision, record));
        }
    }
    import.revision = Revision(revision.get() + rng.pick(&[0, 0, 1, 5]));
    Op::Import(import)
}

/// Changes the schedule, requests a backup, or acts on a job as its leader, a former one or the next one.
pub(super) fn change_backups(rng: &mut Rng, job: ExpectedJob) -> Op {
    let to = Destination::parse("/backups").expect("the path is absolute");
    let term = job.term.get();
    let change = match rng.below(10) {
        0 => {
            let schedule =
                Schedule::new(to, 1_000, rng.between(1, 3)).expect("the numbers are in range");
            BackupChange::Schedule(rng.chance(7_000).then_some(schedule))
        }
        1 if job.request != 0 => BackupChange::Request(job.request, Some(to)),
        1..4 => BackupChange::Request(rng.between(1, u64::MAX), Some(to)),
        4..8 if term > 0 => {
            BackupChange::End(job.id, Term(rng.between(term - 1, term)), JobEnd::default())
        }
        _ => BackupChange::Start(job.id, Term(rng.between(1, term + 2)), "leader".to_owned()),
    };
    Op::Backup(Box::new(BackupWrite::new(CLUSTER, change)))
}
