//! The block of the page. It names its own programs and machine, so a run can replace it alone.

use std::time::Duration;

use super::loads::LOADS;
use super::{PART, PROBE, ROUND_TRIPS, chart, figure};
use crate::cluster::Target;
use crate::process::milliseconds;
use crate::results::Results;
use crate::tables::{heading, number, row};

pub(crate) fn block(results: &Results) -> String {
    let [near, far] = ROUND_TRIPS.map(milliseconds);
    let mut text = format!("![{}]({})\n\n", chart::TITLE, chart::FILE);
    text += &heading(
        "median latency, ms (round trips)",
        &[
            &format!("etcd, {near} ms"),
            &format!("Remex, {near} ms"),
            &format!("etcd, {far} ms"),
            &format!("Remex, {far} ms"),
        ],
    );
    for load in &LOADS {
        let pairs = ROUND_TRIPS.map(|round_trip| cells(results, load.label, round_trip));
        text += &row(load.label, pairs.as_flattened());
    }
    text += &format!("\n{}\n", results.setup);
    let probes =
        ROUND_TRIPS.map(|round_trip| results.get(&figure(PROBE, round_trip), Target::Grpc));
    if let [Some(near), Some(far)] = probes {
        text += &format!("Without a store, the round trips take {near:.2} and {far:.2} ms.\n");
    }
    if let Some(failure) = results.failures().iter().find(|it| it.starts_with(PART)) {
        text += &format!("\n**This part has failed:** {failure}.\n");
    }
    text
}

fn cells(results: &Results, label: &str, round_trip: Duration) -> [String; 2] {
    [Target::Etcd, Target::Grpc].map(|target| {
        match results.get(&figure(label, round_trip), target) {
            Some(median) => format!("{median:.1} ({:.1})", median / milliseconds(round_trip)),
            None => number(None),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_has_round_trips_and_names_failures() {
        let mut results = Results::default();
        results.begin_part(PART);
        results.add(&figure("put at a follower", ROUND_TRIPS[1]), Target::Etcd, 42.0);
        results.add_failure("no leader");
        let text = block(&results);
        assert!(text.contains("put at a follower | – | – | 42.0 (2.1) | –\n"), "{text}");
        assert!(text.contains("no leader"), "{text}");
    }
}
