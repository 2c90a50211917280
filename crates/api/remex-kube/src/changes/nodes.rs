//! Finds the changes of Nodes among very many reports of their status.
//!
//! The search compares each Node at both ends of a period, and halves the period if it differs. So the cost depends on the
//! number of Nodes and of their real changes. It misses a change that was taken back within the period.

use remex_model::{
    Consistency, Error, Get, HistoryEnd, HistoryPosition, Key, KeyRange, ReadHistory, ReadOptions,
    Revision,
};
use remex_ops::diff::{ChangedKey, Comparison, compare};

use super::log::Search;

pub(super) const NOTE: &str = "an older change of a Node that was taken back may be missing here; the log of that Node has it";

/// Number of Nodes in one comparison.
const COMPARED_MAX: usize = 1000;

/// Adds the changes up to a revision to a page. Returns the end of the history of the Nodes.
///
/// Fails with the code `Compacted` if it needs a value that was erased or has just expired.
pub(super) async fn search(
    page: &mut Search<'_>,
    range: KeyRange,
    newest: Revision,
) -> Result<Option<HistoryEnd>, Error> {
    // The folder is no key, so its history has only the end.
    let folder = KeyRange::single(&Key::new(range.start.clone()));
    let end = page.reader.read_last_change(folder, newest).await?.end;
    let stored = end.as_ref().map_or(Revision(1), |end| end.revision);
    let from = stored.max(Revision(page.oldest().get().saturating_sub(1)));
    search_period(page, Comparison::new(range, from, newest)).await.map(|()| end)
}

async fn search_period(page: &mut Search<'_>, mut comparison: Comparison) -> Result<(), Error> {
    comparison.skips_history = true;
    let (from, to, mut rest) = (comparison.from, comparison.to, comparison.range.clone());
    if from >= to {
        return Ok(());
    }
    let mut gaps = Vec::new();
    loop {
        let compared =
            compare(&page.reader.call, &comparison, COMPARED_MAX, Consistency::Stale).await?;
        gaps.extend(compared.keys.iter().map(|sides| split_before(&mut rest, &sides.key)));
        let periods = compared.keys.into_iter().map(|sides| Period { from, to, sides });
        add_changes(page, periods.collect()).await?;
        let Some(next) = compared.next else { break };
        comparison = next;
    }
    gaps.push(rest);
    search_gaps(page, gaps, from, to).await
}

/// Searches the keys between the compared Nodes for those that were both created and deleted within the period.
async fn search_gaps(
    page: &mut Search<'_>,
    mut gaps: Vec<KeyRange>,
    from: Revision,
    to: Revision,
) -> Result<(), Error> {
    while let Some(mut gap) = gaps.pop() {
        let mut read = ReadHistory::default();
        (read.range, read.from) = (gap.clone(), Some(page.oldest().max(from.next())));
        read.start = Some(HistoryPosition { revision: to, after: None });
        let Some(last) = page.reader.call.history(read, Consistency::Stale).await?.changes.pop()
        else {
            continue;
        };
        gaps.extend([split_before(&mut gap, &last.key), gap]);
        if last.record.is_none() {
            let sides = ChangedKey { key: last.key.clone(), old: None, new: last.previous.clone() };
            let life = Period { from, to: last.revision, sides };
            page.add(vec![last]).await?;
            add_changes(page, vec![life]).await?;
        }
    }
    Ok(())
}

/// Returns the part of a range before a key, and leaves the part after it.
fn split_before(range: &mut KeyRange, key: &Key) -> KeyRange {
    let after = KeyRange::single(key).end.expect("the range of one key has an end");
    KeyRange {
        start: std::mem::replace(&mut range.start, after),
        end: Some(key.as_bytes().to_vec().into()),
    }
}

async fn add_changes(page: &mut Search<'_>, periods: Vec<Period>) -> Result<(), Error> {
    let mut pending = keep_visible(page, periods).await?;
    while let Some(period) = pending.pop() {
        pending.extend(narrow(page, period).await?);
    }
    Ok(())
}

/// A Node at two revisions.
struct Period {
    from: Revision,
    to: Revision,
    sides: ChangedKey,
}

async fn keep_visible(page: &Search<'_>, periods: Vec<Period>) -> Result<Vec<Period>, Error> {
    page.reader
        .compute(|filter| periods.into_iter().filter(|it| filter.shows(&it.sides)).collect())
        .await
}

/// Adds the change of a period to the page if it has only one write. Otherwise returns the halves that have changes.
async fn narrow(page: &mut Search<'_>, period: Period) -> Result<Vec<Period>, Error> {
    let Period { from, to, sides: ChangedKey { key, old, new } } = period;
    let to = new.as_ref().map_or(to, |new| new.mod_revision);
    if to < page.oldest() {
        return Ok(Vec::new());
    }
    let created = new.as_ref().map(|new| new.create_revision).filter(|created| *created > from);
    let version = old.as_ref().map_or(0, |old| old.version);
    let is_next = created.is_some() == old.is_none()
        && new.as_ref().is_some_and(|new| new.version == version + 1);
    if is_next || to <= from.next() {
        let last = page.reader.read_last_change(KeyRange::single(&key), to).await?;
        return page.add(last.changes).await.map(|()| Vec::new());
    }
    let half = Revision(from.get().midpoint(to.get()));
    let mut middle = created.filter(|created| *created < to).unwrap_or(half);
    let record = loop {
        let options = ReadOptions { min_revision: None, at: Some(middle) };
        match page.reader.call.get(Get { key: key.clone(), options }, Consistency::Stale).await {
            Ok(found) => break found.record,
            // If a restore has skipped the revision, the error has the next readable one.
            Err(error) => {
                middle = error.revision.filter(|next| middle < *next && *next < to).ok_or(error)?
            }
        }
    };
    let halves = vec![
        Period {
            from,
            to: middle,
            sides: ChangedKey { key: key.clone(), old, new: record.clone() },
        },
        Period { from: middle, to, sides: ChangedKey { key, old: record, new } },
    ];
    keep_visible(page, halves).await
}
