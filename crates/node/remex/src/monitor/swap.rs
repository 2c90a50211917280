//! The check `swap`: what the members of etcd had in common when Remex took their place.

use super::checks::Check;
use super::observation::Examination;
use super::resources::recent_age;
use crate::disk::comparison::Comparison;

/// Completes the check for a day after the swap, and removes it otherwise.
pub(super) fn examine(comparison: Option<&Comparison>, examination: &mut Examination) {
    let name = Check::Swap.name();
    let Some(comparison) = comparison.filter(|it| recent_age(it.minute).is_some()) else {
        examination.checks.retain(|check| check.name != name);
        return;
    };
    if let Some(check) = examination.checks.iter_mut().find(|check| check.name == name) {
        check.skipped.clone_from(&comparison.unchecked);
        // The creator of the cluster cannot confirm its own data.
        if comparison.confirmed.len() < 2 {
            check.ok = None;
        }
    }
    if comparison.differences.is_empty() {
        return;
    }
    let title = "The members of etcd had different data";
    let detail = format!(
        "At the swap, {}. Remex has adopted the data of the majority. Clients of a differing member \
         may have read wrong data before, and snapshots from it may contain that data. This finding \
         ends after a day. Look for errors of the disk or the memory on its machine:",
        comparison.differences.join(", and ")
    );
    let fix = "sudo dmesg | tail -n 30";
    examination.public.push(Check::Swap.finding("etcd_differed", None, title, detail, fix));
}
