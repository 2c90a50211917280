//! Applies the writes of an importer that follows etcd.
//!
//! After a gap, each key that has changed is written at the revision of its last change, and the deletes at the end of the
//! gap. So the history before the gap stays valid, and the records equal those of etcd.

#![warn(clippy::wildcard_enum_match_arm)]

use remex_command::Applied;
use remex_engine::Engine;
use remex_model::mirror::{Claim, Gap, Mirror, MirrorChange, MirrorWrite, Mode, Report, StepKind};
use remex_model::{Error, ErrorCode, Import, ImportedChange, Revision};

use super::attempt::Attempt;
use super::stop::Stop;
use super::write::RevisionWriter;
use super::{audit, import};
use crate::error::Fatal;
use crate::layers::Fetched;
use crate::read::Change;
use crate::state::State;
use crate::tables::Tables;
use crate::tables::audit::Class;

/// The history ends after the oldest gap if there are more. It is part of the log format.
const GAPS_MAX: usize = 100;

/// Ends the mirror if another write has created a revision, because etcd uses the same number.
pub(super) fn end_after_other_write(tables: &mut Tables) {
    if tables.mirror.active().is_some_and(|it| it.revision != tables.meta.revision) {
        end(tables);
    }
}

/// Makes the store an ordinary one. The owners of the leases get their whole time to renew them here.
pub(super) fn end(tables: &mut Tables) {
    let Tables { mirror, meta, leases, .. } = tables;
    if mirror.active().is_none() {
        return;
    }
    leases.renew_all(&mut meta.digest);
    mirror.clear_parts();
    let mut gaps = std::mem::take(&mut mirror.current.gaps);
    // The revisions after an unfinished copy belong to this store.
    if let Some(gap) = gaps.last_mut() {
        gap.next = gap.next.min(mirror.current.revision);
    }
    gaps.retain(|gap| gap.last.next() < gap.next);
    mirror.current = Mirror::default();
    mirror.current.gaps = gaps;
    mirror.store(meta);
}

pub(super) fn write(
    attempt: &mut Attempt<'_, impl Engine>,
    write: MirrorWrite,
) -> Result<Applied, Stop> {
    let MirrorWrite { importer, number, change } = write;
    let mirror = attempt.state.tables.mirror.active();
    let last_number = mirror.filter(|it| it.importer == importer).map(|it| it.number);
    if last_number.is_some_and(|last| number <= last) {
        return Err(conflict("a later write of the importer was applied").into());
    }
    match change {
        MirrorChange::End => {
            finish(attempt);
            return Ok(Applied::Imported);
        }
        MirrorChange::Claim(claim) => begin(attempt, claim)?,
        MirrorChange::Report(_) | MirrorChange::Step(..) if last_number.is_none() => {
            return Err(conflict("the mirror has ended, or has another importer").into());
        }
        MirrorChange::Report(report) => record(&mut attempt.state.tables, report),
        MirrorChange::Step(kind, step) => write_step(attempt.state, kind, step, attempt.changes)?,
    }
    let Tables { mirror, meta, .. } = &mut attempt.state.tables;
    mirror.current.importer = importer;
    mirror.current.number = number;
    mirror.current.reported_ms = meta.time_ms;
    mirror.store(meta);
    Ok(Applied::Imported)
}

fn begin(attempt: &mut Attempt<'_, impl Engine>, claim: Claim) -> Result<(), Error> {
    let Tables { mirror, meta, leases, deletes, .. } = &mut attempt.state.tables;
    if mirror.current.mode == Mode::ReadOnly && !claim.is_read_only {
        return Err(mirror.current.refusal());
    }
    match claim.start {
        None if mirror.active().is_none() => return Err(conflict("the mirror has ended")),
        None => {}
        Some(start) if start != meta.revision || leases.has_unfinished() => {
            return Err(conflict("the keys have changed since the importer has read them"));
        }
        Some(_) => {
            deletes.cancel(meta);
            // Until its first step, the new copy leaves the history as it is.
            let gaps = std::mem::take(&mut mirror.current.gaps);
            mirror.current = Mirror::default();
            mirror.current.gaps = gaps;
            mirror.current.synced_ms = meta.time_ms;
        }
    }
    mirror.clear_parts();
    let mode = if claim.is_read_only { Mode::ReadOnly } else { Mode::Writable };
    let is_new = mirror.current.mode != mode || mirror.current.source != claim.source;
    let detail = format!("follow etcd at {}", claim.source);
    mirror.current.mode = mode;
    mirror.current.source = claim.source;
    if is_new {
        let record = attempt.sender.record(meta).with_action("mirror.begin", detail);
        audit::append(attempt.state, Class::Root, &record);
    }
    Ok(())
}

/// Ends the mirror at a revision that etcd has not used.
fn finish(attempt: &mut Attempt<'_, impl Engine>) {
    let tables = &mut attempt.state.tables;
    let Some(mirror) = tables.mirror.active() else { return };
    let detail = format!("stop following etcd at {}", mirror.source);
    let record = attempt.sender.record(&tables.meta).with_action("mirror.end", detail);
    let used = mirror.source_revision.min(Import::REVISION_MAX).max(tables.meta.revision);
    end(tables);
    tables.add_revision_gap(Revision(used.get() + Import::REVISION_MARGIN));
    audit::append(attempt.state, Class::Root, &record);
}

fn record(Tables { mirror, meta, .. }: &mut Tables, report: Report) {
    let mirror = &mut mirror.current;
    if mirror.cluster_id == 0 {
        mirror.cluster_id = report.cluster_id;
    }
    if report.source_revision > Revision(0) {
        mirror.source_revision = report.source_revision;
    }
    if let Some(age_ms) = report.synced_age_ms {
        mirror.synced_ms = meta.time_ms.saturating_sub(age_ms);
        mirror.has_diverged = false;
    }
    // The reason for a divergence is more important than a later loss of the connection.
    if report.has_diverged || !mirror.has_diverged {
        mirror.problem = report.problem;
        mirror.has_diverged = report.has_diverged;
    }
}

fn write_step(
    state: &mut State<impl Engine>,
    kind: StepKind,
    mut step: Import,
    changes: &mut Vec<Change>,
) -> Result<(), Stop> {
    let Tables { mirror, leases, meta, .. } = &mut state.tables;
    if kind == StepKind::Part {
        return Ok(mirror.add_part(step)?);
    }
    step.changes.splice(..0, mirror.changes_of_parts().cloned());
    if !is_next_step(&mirror.current, kind, &step) {
        return Err(conflict("the step does not follow the last one of the mirror").into());
    }
    leases.import(&step, &mut meta.digest)?;
    state.layers.active.bytes += mirror.clear_parts();
    match kind {
        StepKind::Revisions => write_revisions(state, &step.changes, changes)?,
        StepKind::Copy | StepKind::LastCopy => {
            state.tables.mirror.current.gaps.clear();
            import::overwrite(state, step.revision, &step.changes, changes)?;
        }
        StepKind::Gap | StepKind::LastGap => write_gap(state, kind, &step)?,
        StepKind::Part => unreachable!("a part is only stored"),
    }
    let is_last = matches!(kind, StepKind::LastCopy | StepKind::LastGap);
    if is_last || kind == StepKind::Revisions && !step.changes.is_empty() {
        state.tables.mirror.current.position = state.revision();
    }
    for lease in step.leases.iter().filter(|lease| lease.remaining_ms == 0) {
        if state.first_lease_keys(lease.id, 1)?.is_empty() {
            state.tables.end_lease(lease.id);
        }
    }
    Ok(())
}

/// Returns whether a step leaves no revision out, and writes none twice.
fn is_next_step(mirror: &Mirror, kind: StepKind, step: &Import) -> bool {
    let has_copy = mirror.position > Revision(0);
    let revisions = step.changes.chunk_by(|a, b| a.revision == b.revision);
    let mut revisions = revisions.map(|changes| changes[0].revision);
    match kind {
        StepKind::Revisions => {
            let expected = (mirror.position.get() + 1..).map(Revision);
            step.changes.is_empty()
                || mirror.is_complete() && revisions.zip(expected).all(|(a, b)| a == b)
        }
        StepKind::Copy | StepKind::LastCopy => !has_copy && step.revision >= mirror.revision,
        StepKind::Gap | StepKind::LastGap => {
            let within = |it: Revision| mirror.revision < it && it <= step.revision;
            has_copy
                && within(step.revision)
                && revisions.clone().is_sorted()
                && revisions.all(|it| within(it) && (it < step.revision || kind != StepKind::Gap))
        }
        StepKind::Part => true,
    }
}

fn write_gap(state: &mut State<impl Engine>, kind: StepKind, step: &Import) -> Result<(), Fatal> {
    let Tables { mirror, meta, .. } = &mut state.tables;
    let Mirror { gaps, position, .. } = &mut mirror.current;
    // An interrupted copy continues with a later end.
    gaps.pop_if(|gap| gap.last == *position);
    gaps.push(Gap { last: *position, next: step.revision, time_ms: meta.time_ms });
    if gaps.len() > GAPS_MAX {
        meta.history.drop_all_before(gaps.remove(0).next);
    }
    // Watchers must not take these changes for all changes. They find the gap when they read the stored history.
    write_revisions(state, &step.changes, &mut Vec::new())?;
    let Tables { stamps, meta, .. } = &mut state.tables;
    if kind == StepKind::LastGap && meta.revision < step.revision {
        meta.revision = step.revision;
        stamps.add(&mut state.layers.active, meta, 0);
    }
    Ok(())
}

/// Writes each change at its own revision, which must be after that of the store.
fn write_revisions(
    state: &mut State<impl Engine>,
    imported: &[ImportedChange],
    changes: &mut Vec<Change>,
) -> Result<(), Fatal> {
    for group in imported.chunk_by(|a, b| a.revision == b.revision) {
        let revision = group[0].revision;
        state.tables.meta.revision = Revision(revision.get() - 1);
        let mut writer = RevisionWriter::new(state, Fetched::new(), changes);
        group.iter().try_for_each(|change| writer.repeat(change))?;
        writer.finish();
        state.tables.meta.revision = revision;
    }
    Ok(())
}

fn conflict(detail: &str) -> Error {
    Error::new(ErrorCode::Conflict, detail)
}
