//! Adds up the load of the members.

use std::time::Instant;

use remex_model::ClusterView;
use remex_model::monitor::{Load, PrefixLoad, Sample};

use super::fetch::Source;
use super::members::Sources;
use crate::shared::prefixes::PrefixCounts;
use crate::shared::traffic::{PREFIX_SECONDS, SECONDS_KEPT};

/// Matches the seconds of each member with those of this node, whose open second is `second`. The match changes only if a
/// report that has arrived after `since` is late or far ahead, so each second of a member is in exactly one sample.
pub(super) fn align(sources: &mut Sources<'_>, second: u64, since: Option<Instant>) {
    for source in sources.values_mut().filter(|source| source.received_at > since) {
        let newest = i128::from(source.report.traffic.second) - i128::from(second);
        source.shift = Some(source.shift.unwrap_or(newest).clamp(newest - 1, newest));
    }
}

/// Returns the load of a member in a second of this node. Returns `None` if it did not run, or has not reported it.
fn load(source: &Source, second: i128) -> Option<Load> {
    let (traffic, own) = (&source.report.traffic, u64::try_from(second + source.shift?).ok()?);
    (own < traffic.second).then(|| traffic.loads.get(&own).copied().unwrap_or_default())
}

/// Returns the earlier samples, and that of the second before `second`, which has ended at `time_ms`.
pub(super) fn samples(
    view: &ClusterView,
    sources: &Sources<'_>,
    second: u64,
    time_ms: u64,
) -> (Vec<Sample>, Sample) {
    let last = i128::from(second) - 1;
    let at = |age: u32| {
        let second = last - i128::from(age);
        let loads: Vec<Load> = sources.values().filter_map(|it| load(it, second)).collect();
        let mut sample = Sample::default();
        sample.time_ms = time_ms.saturating_sub(1000 * u64::from(age));
        sample.total = total(&loads);
        (sample, loads.is_empty())
    };
    let past = (1..SECONDS_KEPT).rev().map(at).skip_while(|(_, is_unknown)| *is_unknown);
    let (past, (mut sample, _)) = (past.map(|(sample, _)| sample).collect(), at(0));
    let mut prefixes = PrefixCounts::default();
    for member in &view.members {
        let Some(source) = sources.get(&member.id) else { continue };
        let Some(report) = source.recent() else { continue };
        sample.members.push((member.name.clone(), load(source, last).unwrap_or_default()));
        report.traffic.prefixes.0.iter().for_each(|(prefix, counts)| prefixes.add(prefix, *counts));
    }
    for (prefix, counts) in prefixes.sorted() {
        let mut load = PrefixLoad::default();
        [load.reads, load.writes] = counts.map(|it| f64::from(it) / f64::from(PREFIX_SECONDS));
        load.prefix = prefix.into();
        sample.prefixes.push(load);
    }
    (past, sample)
}

fn total(loads: &[Load]) -> Load {
    let sum = |count: fn(&Load) -> u32| loads.iter().map(count).fold(0, u32::saturating_add);
    let max = |latency: fn(&Load) -> Option<u32>| loads.iter().filter_map(latency).max();
    let mean = |part: fn(&Load) -> (Option<u32>, u32)| {
        let (mut sum, mut weights) = (0, 0);
        for (us, count) in loads.iter().map(part) {
            // A request can end in a later second than it began.
            let weight = us.map_or(0, |_| u128::from(count.max(1)));
            (sum, weights) = (sum + u128::from(us.unwrap_or(0)) * weight, weights + weight);
        }
        u32::try_from(u128::checked_div(sum, weights)?).ok()
    };
    let mut total = Load::default();
    (total.reads, total.writes) = (sum(|it| it.reads), sum(|it| it.writes));
    total.errors = sum(|it| it.errors);
    total.read_p50_us = mean(|it| (it.read_p50_us, it.reads));
    total.write_p50_us = mean(|it| (it.write_p50_us, it.writes));
    (total.read_p99_us, total.write_p99_us) = (max(|it| it.read_p99_us), max(|it| it.write_p99_us));
    total.sync_p99_us = max(|it| it.sync_p99_us);
    total
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use remex_model::NodeId;

    use super::*;

    fn reads(count: u32, us: u32) -> Load {
        let mut load = Load::default();
        (load.reads, load.read_p50_us, load.read_p99_us) = (count, Some(us), Some(2 * us));
        load
    }

    #[test]
    fn total_weights_medians_and_takes_the_slowest_percentile() {
        let total = total(&[reads(30, 100), reads(10, 500), Load::default()]);
        assert_eq!(
            (total.reads, total.read_p50_us, total.read_p99_us),
            (40, Some(200), Some(1000))
        );
        assert_eq!(total.write_p50_us, None);
    }

    #[test]
    fn reports_near_the_end_of_a_second_skip_no_second() {
        let source = Mutex::new(Source { received_at: Some(Instant::now()), ..Source::default() });
        let mut sources = Sources::from([(NodeId(1), source.lock().unwrap())]);
        let mut shown = Vec::new();
        for (second, reported) in (10..).zip([500, 502, 502, 504, 505]) {
            let traffic = &mut sources.get_mut(&NodeId(1)).unwrap().report.traffic;
            traffic.second = reported;
            traffic.loads =
                (490..505).map(|number| (u64::from(number), reads(number, 1))).collect();
            align(&mut sources, second, None);
            shown.push(load(&sources[&NodeId(1)], i128::from(second) - 1).unwrap().reads);
        }
        assert_eq!(shown, [499, 500, 501, 502, 503]);
    }
}
