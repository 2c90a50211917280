//! A bar chart of the latencies at the longer distance, where the network decides them. The axis begins at zero.

use std::time::Duration;

use super::loads::{LOADS, Load};
use super::{ROUND_TRIPS, figure};
use crate::chart::{BAR_HEIGHT, LEFT, ROW_HEIGHT, WIDTH, begin, rectangle, text};
use crate::cluster::Target;
use crate::process::milliseconds;
use crate::results::Results;

pub(crate) const FILE: &str = "distance.svg";

pub(super) const TITLE: &str =
    "Median latency with a round trip of 20 ms between the members (lower is better)";

const ROUND_TRIP: Duration = ROUND_TRIPS[1];

const TOP: f64 = 68.0;
const RIGHT: f64 = WIDTH - 72.0;
const BOTTOM: f64 = TOP + ROW_HEIGHT * LOADS.len() as f64;

struct Series {
    name: &'static str,
    target: Target,
    /// Selects a color of the common style.
    class: &'static str,
}

const SERIES: [Series; 2] = [
    Series { name: "Remex", target: Target::Grpc, class: "grpc" },
    Series { name: "etcd", target: Target::Etcd, class: "other" },
];

pub(crate) fn draw(results: &Results) -> String {
    let round_trip_ms = milliseconds(ROUND_TRIP);
    let medians = |load: &Load| {
        SERIES.map(|series| results.get(&figure(load.label, ROUND_TRIP), series.target))
    };
    let end_ms = LOADS.iter().flat_map(medians).flatten().fold(2.0 * round_trip_ms, f64::max);
    let x = |time_ms: f64| LEFT + (RIGHT - LEFT) * time_ms / end_ms;

    let mut parts = begin(TITLE, BOTTOM + 54.0);
    for (left, series) in [16.0, 100.0].into_iter().zip(SERIES) {
        parts.push(rectangle(series.class, left, 43.0, BAR_HEIGHT, BAR_HEIGHT));
        parts.push(text("", left + 19.0, 54.0, series.name));
    }
    let end = end_ms / round_trip_ms;
    let step = (end / 10.0).ceil();
    for tick in (0..).map(|number| f64::from(number) * step).take_while(|tick| *tick <= end) {
        let x = x(tick * round_trip_ms);
        parts.push(format!(
            r#"<line class="grid" x1="{x:.1}" x2="{x:.1}" y1="{TOP}" y2="{BOTTOM}"/>"#
        ));
        parts.push(text("middle", x, BOTTOM + 18.0, &tick.to_string()));
    }
    let axis = "round trips, with three voters unless stated";
    parts.push(text("middle", x(end_ms / 2.0), BOTTOM + 40.0, axis));

    for (row, load) in LOADS.iter().enumerate() {
        let middle = TOP + ROW_HEIGHT * (row as f64 + 0.5);
        parts.push(text("end", LEFT - 10.0, middle + 4.0, load.label));
        for (position, median) in medians(load).into_iter().enumerate() {
            let top = middle + (BAR_HEIGHT + 1.0) * (position as f64 - 1.0);
            let right = x(median.unwrap_or(0.0));
            let value =
                median.map_or_else(|| "not measured".to_owned(), |it| format!("{it:.0} ms"));
            parts.push(rectangle(SERIES[position].class, LEFT, top, right - LEFT, BAR_HEIGHT));
            parts.push(text("value", right + 5.0, top + 11.0, &value));
        }
    }
    parts.push("</svg>\n".to_owned());
    parts.join("\n")
}
