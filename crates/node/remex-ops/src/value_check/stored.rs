//! Finds the stored values that violate a rule, which a new rule leaves in place.

use std::time::Duration;

use remex_model::value_rules::ValueRules;
use remex_model::{Consistency, Error, Item, Key, KeyRange, List};

use super::{Candidate, Checks, Lane, Violation, until};
use crate::Call;
use crate::deadline::now;

/// Number of keys in one read.
const READ_KEYS: usize = 500;
/// A page ends soon after it has this many violations, or has taken this time.
const PAGE_VIOLATIONS: usize = 500;
const PAGE_TIME: Duration = Duration::from_secs(1);

/// The violations in the first part of a range.
#[derive(Debug)]
#[non_exhaustive]
pub struct ViolationPage {
    /// The violations in the order of their keys.
    pub violations: Vec<Violation>,
    /// The start of the part that is not checked yet.
    pub next: Option<Key>,
}

/// Checks the current values of a range, as far as one page goes.
///
/// # Errors
/// Fails like [`Call::list`], and if a value is not checked by the deadline.
pub async fn find_violations(
    call: &Call,
    rules: &ValueRules,
    range: KeyRange,
) -> Result<ViolationPage, Error> {
    let end = now() + PAGE_TIME;
    // The slow lane belongs to a value that has begun. Ending before it could repeat the same page forever.
    let is_full = |checks: &Checks| {
        checks.lane == Lane::Quick && (checks.violations.len() >= PAGE_VIOLATIONS || now() >= end)
    };
    let candidate =
        |Item { key, record }: &Item| Candidate::new(rules, key, &record.value, record.lease);
    let mut list = List { range, limit: READ_KEYS, ..List::default() };
    let mut checks = Checks::default();
    let next = 'reading: loop {
        let page = call.list(list.clone(), Consistency::Linearizable).await?;
        if list.after.is_some() && is_full(&checks) {
            break page.items.first().map(|item| item.key.clone());
        }
        checks.waiting = page.items.iter().filter_map(candidate).collect();
        while !checks.waiting.is_empty() {
            checks = until(call.deadline(), checks.take_turn()).await?;
            if is_full(&checks)
                && let Some(unchecked) = checks.waiting.pop_front()
            {
                break 'reading Some(unchecked.key);
            }
        }
        if !page.more {
            break None;
        }
        list.after = page.items.last().map(|item| item.key.clone());
    };
    Ok(ViolationPage { violations: checks.violations, next })
}
