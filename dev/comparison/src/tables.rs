//! The Markdown tables of the results, and their places in the page.

use crate::cluster::Target;
use crate::distance;
use crate::results::Results;

/// The figure and the label of a row.
type Row = (&'static str, &'static str);

/// The short loads.
pub(crate) const RATES: [Row; 8] = [
    ("get.rate", "get"),
    ("list-small.rate", "list 100 keys"),
    ("list-cached.rate", "list 500 large values, cached"),
    ("list-uncached.rate", "list 500 large values, not cached"),
    ("watch.rate", "events for 1,000 watchers"),
    ("put-one.rate", "put, one client"),
    ("slow-put.rate", "put on a slow disk"),
    ("slow-put-one.rate", "put on a slow disk, one client"),
];

const SUSTAINED: [Row; 8] = [
    ("rate", "**puts per second**"),
    ("p99", "p99 latency, ms"),
    ("p99-9", "p99.9 latency, ms"),
    ("errors", "failed requests"),
    ("written", "bytes written on a node, per byte of value"),
    ("disk", "peak disk space of a node, MB"),
    ("memory", "peak memory of a node, MB"),
    ("cpu", "CPU time of a put on all nodes, µs"),
];

const HEARTBEATS: [Row; 7] = [
    ("seconds", "duration of the load, s"),
    ("rate", "updates per second"),
    ("p99", "p99 latency of an update, ms"),
    ("p99-9", "p99.9 latency of an update, ms"),
    ("delivery", "p99 latency of its delivery, ms"),
    ("errors", "failed requests"),
    ("backlog", "updates still unsent at the end"),
];

const OBJECTS: [Row; 8] = [
    ("cpu", "**CPU time of all nodes, s**"),
    ("cpu-create", "of this, for the creations"),
    ("cpu-update", "for the updates and lists"),
    ("cpu-restart", "for the restart of the API server"),
    ("memory", "peak memory of a node, MB"),
    ("p99", "p99 latency of a request to the store, ms"),
    ("mean", "its mean latency, ms"),
    ("ready", "time until the restarted API server is ready, s"),
];

const LISTS: [Row; 6] = [
    ("mixed", "pages of 500 keys and puts, requests per second"),
    ("counts", "counts per second, directly after overwrites"),
    ("first", "CPU time for the first key of a range, µs"),
    ("earlier", "the same at an earlier revision, µs"),
    ("oldest", "CPU time for the oldest key of a range, µs"),
    ("changed", "CPU time for the keys changed since a revision, µs"),
];

const COUNTS: [Row; 6] = [
    ("small.current", "count of 100,000 keys, µs"),
    ("large.current", "count of 1,000,000 keys, µs"),
    ("small.earlier", "count of 100,000 keys at an earlier revision, µs"),
    ("large.earlier", "count of 1,000,000 keys at an earlier revision, µs"),
    ("small.writes", "writes per second with 100,000 keys"),
    ("large.writes", "writes per second with 1,000,000 keys"),
];

const RENEWALS: [Row; 1] = [("rate", "renewals per second")];

const FOOTPRINT: [Row; 3] = [
    ("idle.memory", "memory, MB"),
    ("idle.cpu", "CPU time, ms per second"),
    ("idle.disk", "disk space, MB"),
];

const FAILURES: [Row; 3] = [
    ("failover.killed", "leader killed"),
    ("failover.paused", "leader paused"),
    ("restart", "restart with 1,000,000 keys"),
];

const CHEAP_MACHINES: [Row; 10] = [
    ("start.seconds", "cold start of all members, s"),
    ("cold.p99", "p99 latency in the 30 s after it, ms"),
    ("steady.p50", "steady median latency, ms"),
    ("steady.p99", "**steady p99 latency, ms**"),
    ("backup.seconds", "backup from the leader, s"),
    ("backup.p99", "p99 latency during the backup, ms"),
    ("return.seconds", "time until a member serves after a minute's absence, s"),
    ("return.p99", "p99 latency during its return, ms"),
    ("elections", "elections"),
    ("errors", "failed requests"),
];

/// Returns the name and the text of each generated block of the page.
pub(crate) fn blocks(results: &Results) -> [(&'static str, String); 13] {
    let long_load = |part, title, rows: &[Row]| {
        (part, figures(results, title, &format!("{part}."), rows) + &notes(results, &[part]))
    };
    [
        ("setup", setup(results)),
        long_load("sustained-large", "values of 4 KiB, 100,000 keys, 64 clients", &SUSTAINED),
        long_load(
            "sustained-small",
            "values of 256 bytes, 1,000,000 keys, 128 clients",
            &SUSTAINED,
        ),
        long_load("heartbeats", "10,000 updates due per second", &HEARTBEATS),
        ("rates", rates(results) + &notes(results, &["small-values", "large-values", "slow-disk"])),
        ("kubernetes-objects", figures(results, "50,000 objects", "objects.", &OBJECTS)),
        ("lists", figures(results, "values of 2 KiB, 100,000 keys", "lists.", &LISTS)),
        ("counts", figures(results, "2,000 writes due per second", "counts.", &COUNTS)),
        ("renewals", figures(results, "one client, one lease", "renewals.", &RENEWALS)),
        ("footprint", figures(results, "one node", "", &FOOTPRINT)),
        ("failures", figures(results, "time without writes, ms", "", &FAILURES)),
        long_load("cheap-machines", "300 puts due per second", &CHEAP_MACHINES),
        (distance::PART, distance::table::block(results)),
    ]
}

/// Replaces the text between `<!--NAME-->` and `<!--/NAME-->`. Appends the block if the page has no such markers.
pub(crate) fn insert(page: &str, name: &str, text: &str) -> String {
    let (begin, end) = (format!("<!--{name}-->"), format!("<!--/{name}-->"));
    let block = format!("{begin}\n\n{text}\n{end}");
    match page.split_once(&begin).and_then(|(head, rest)| Some((head, rest.split_once(&end)?.1))) {
        Some((head, tail)) => format!("{head}{block}{tail}"),
        None => format!("{page}\n{block}\n"),
    }
}

fn setup(results: &Results) -> String {
    let mut text = format!("{}\n", results.setup);
    if !results.failures().is_empty() {
        text += &format!("\n**These parts have failed:** {}.\n", results.failures().join(", "));
    }
    text
}

fn rates(results: &Results) -> String {
    let names = ["etcd", Target::Grpc.name(), "times etcd", Target::Http.name(), "times etcd"];
    let mut text = heading("rate per second", &names);
    for (figure, label) in RATES {
        let mut cells = vec![number(results.get(figure, Target::Etcd))];
        for target in [Target::Grpc, Target::Http] {
            cells.push(number(results.get(figure, target)));
            cells.push(multiple(results.ratio(figure, target)));
        }
        text += &row(label, &cells);
    }
    if let Some(probe) = results.get("slow.probe", Target::Grpc) {
        let [etcd, remex] =
            [Target::Etcd, Target::Grpc].map(|it| number(results.get("slow.sync", it)));
        text += &format!(
            "\nA sync of the slow disk takes {probe:.1} ms. Under load, etcd measures {etcd} ms and Remex {remex} ms.\n"
        );
    }
    text
}

/// Returns a table with a column for each store. The names of its figures begin with `prefix`.
fn figures(results: &Results, title: &str, prefix: &str, rows: &[Row]) -> String {
    let rows = rows.iter().map(|(figure, label)| {
        let figure = format!("{prefix}{figure}");
        row(label, &[Target::Etcd, Target::Grpc].map(|it| number(results.get(&figure, it))))
    });
    heading(title, &["etcd", "Remex"]) + &rows.collect::<String>()
}

fn notes(results: &Results, parts: &[&str]) -> String {
    results.notes(parts).map(|note| format!("\n{note}.\n")).collect()
}

pub(crate) fn heading(title: &str, names: &[&str]) -> String {
    format!("{title} | {}\n---{}\n", names.join(" | "), "|--:".repeat(names.len()))
}

pub(crate) fn row(label: &str, cells: &[String]) -> String {
    format!("{label} | {}\n", cells.join(" | "))
}

fn multiple(value: Option<f64>) -> String {
    value.map_or_else(|| number(None), |it| format!("{it:.1}×"))
}

/// Rounds to three digits, and separates the thousands. A dash stands for a missing figure.
pub(crate) fn number(value: Option<f64>) -> String {
    let Some(value) = value else { return "–".to_owned() };
    if value > 0.0 && value < 9.95 && value.fract() > 0.0 {
        return format!("{value:.1}");
    }
    let unit = 10_f64.powf((value.log10().floor() - 2.0).max(0.0));
    let mut text = format!("{:.0}", (value / unit).round() * unit);
    for position in (1..text.len()).rev().skip(2).step_by(3) {
        text.insert(position, ',');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn insert_replaces_only_its_block() {
        let page = insert("Before.\n", "a", "old\n") + "After.\n";
        assert_eq!(
            insert(&page, "a", "new\n"),
            "Before.\n\n<!--a-->\n\nnew\n\n<!--/a-->\nAfter.\n"
        );
    }

    #[test]
    fn page_has_a_place_for_each_block() {
        let page = std::fs::read_to_string(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../docs/performance.md"
        ))
        .unwrap();
        for (name, _) in blocks(&Results::default()) {
            assert!(page.contains(&format!("<!--/{name}-->")), "{name}");
        }
    }

    #[test]
    fn errors_of_a_store_appear_in_and_below_its_table() {
        let mut results = Results::default();
        results.begin_part("sustained-large");
        results.add("sustained-large.errors", Target::Etcd, 2.0);
        results.add_note("etcd: overloaded".to_owned());
        for (name, text) in blocks(&results) {
            let found = ["failed requests | 2 | –", "etcd: overloaded"].map(|it| text.contains(it));
            assert_eq!(found, [name == "sustained-large"; 2], "{text}");
        }
    }

    #[test]
    fn numbers_have_three_digits() {
        let numbers = [0.0, 2.0, 3.04, 9.96, 186.4, 999.7, 40_049.0, 1_234_567.0];
        let expected = ["0", "2", "3.0", "10", "186", "1,000", "40,000", "1,230,000"];
        assert_eq!(numbers.map(|it| number(Some(it))), expected);
    }
}
