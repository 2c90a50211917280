//! The Markdown tables of the results, and their places in the page.

use crate::cluster::Target;
use crate::results::Results;

const TARGETS: [Target; 3] = [Target::Etcd, Target::Grpc, Target::Http];

/// The loads whose rates the first tables and the chart compare.
pub(crate) const RATES: [(&str, &str); 13] = [
    ("put-100k", "put, 100,000 keys"),
    ("put-1m", "put, 1,000,000 keys"),
    ("get-1m", "get, 1,000,000 keys"),
    ("put-large", "put, large values"),
    ("put-one", "put, one client"),
    ("list-small", "list 100 keys"),
    ("list-large", "list 500 large values"),
    ("list-overwritten", "list 500 large values, after puts"),
    ("list-uncached", "list 500 large values, not cached"),
    ("watch", "events for 1,000 watchers"),
    ("slow-put", "put on a slow disk"),
    ("slow-put-large", "put on a slow disk, large values"),
    ("slow-put-one", "put on a slow disk, one client"),
];

/// The loads of [`RATES`] that are repeated with less work for the engine.
const LIMITS: [(&str, &str); 3] = [
    ("put-100k", "put, 100 keys, no history"),
    ("put-large", "put, large values, no history"),
    ("get-1m", "get, 100 keys"),
];

const SIZES: [(&str, &str); 3] =
    [("put-100k", "100,000 keys"), ("put-1m", "1,000,000 keys"), ("put-10m", "10,000,000 keys")];

/// The figure and the label of a row.
type Row = (&'static str, &'static str);

const HEARTBEATS: [Row; 4] = [
    ("heartbeat.rate", "updates per second"),
    ("heartbeat.p99", "p99 latency of an update, ms"),
    ("heartbeat.delivery", "p99 latency of its delivery, ms"),
    ("heartbeat.highest", "highest sustained rate, per second"),
];

const LISTING: [Row; 5] = [
    ("listing.time", "duration, ms"),
    ("listing.memory", "peak memory, MB"),
    ("listing.memory-before", "memory before the listing, MB"),
    ("listing.put-median", "median latency of a put, ms"),
    ("listing.put-longest", "highest latency of a put, ms"),
];

const FOOTPRINT: [Row; 4] = [
    ("memory", "memory after writing 100,000 keys, MB"),
    ("idle.memory", "memory with idle Kubernetes, MB"),
    ("idle.cpu", "CPU time with idle Kubernetes, ms per second"),
    ("idle.disk", "disk space with idle Kubernetes, MB"),
];

const FAILURES: [Row; 3] = [
    ("failover.killed", "leader killed"),
    ("failover.paused", "leader paused"),
    ("restart", "restart with 1,000,000 keys"),
];

/// Returns the name and the text of each generated block of the page.
pub(crate) fn blocks(results: &Results) -> [(&'static str, String); 8] {
    [
        ("setup", setup(results)),
        ("rates", rates(results, &RATES, "")),
        ("limits", rates(results, &LIMITS, "limit.")),
        ("sizes", TARGETS.map(|target| sizes(results, target)).join("\n")),
        (
            "heartbeats",
            figures(results, "with 10,000 updates due per second", &TARGETS, &HEARTBEATS),
        ),
        ("listing", figures(results, "listing 1 GB", &TARGETS, &LISTING)),
        ("footprint", figures(results, "one node", &TARGETS, &FOOTPRINT)),
        ("failures", figures(results, "time without writes, ms", &TARGETS[..2], &FAILURES)),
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
    if let Some(probe) = results.get("slow.probe", Target::Grpc) {
        let [etcd, remex] =
            [Target::Etcd, Target::Grpc].map(|it| number(results.get("slow.sync", it)));
        text += &format!(
            "A sync of the slow disk takes {probe:.1} ms. Under load, etcd measures {etcd} ms and Remex {remex} ms.\n"
        );
    }
    if !results.failures().is_empty() {
        text += &format!("\n**These parts have failed:** {}.\n", results.failures().join(", "));
    }
    text
}

/// Returns one table for each API of Remex. The figures of Remex have this prefix, and those of etcd have none.
fn rates(results: &Results, loads: &[(&str, &str)], prefix: &str) -> String {
    [Target::Grpc, Target::Http].map(|target| rates_of(results, target, loads, prefix)).join("\n")
}

fn rates_of(results: &Results, target: Target, loads: &[(&str, &str)], prefix: &str) -> String {
    let rows = loads.iter().map(|(load, label)| {
        let figure = format!("{load}.rate");
        let own = format!("{prefix}{figure}");
        let (lowest, highest) = results.spread(&own, target, &figure).unzip();
        let cells = [
            number(results.get(&figure, Target::Etcd)),
            number(results.get(&own, target)),
            format!("**{}**", multiple(results.ratio(&own, target, &figure))),
            multiple(lowest),
            multiple(highest),
        ];
        row(label, &cells)
    });
    let names =
        ["etcd", target.name(), "multiple of etcd's rate", "lowest multiple", "highest multiple"];
    heading("rate per second", &names) + &rows.collect::<String>()
}

/// Returns the table of one target, with a column for each size of the store.
fn sizes(results: &Results, target: Target) -> String {
    let cells = |value: &dyn Fn(usize) -> Option<f64>| [0, 1, 2].map(|size| number(value(size)));
    let get =
        |figure: &str, size: usize| results.get(&format!("{}.{figure}", SIZES[size].0), target);
    let kept = |size: usize| Some(100.0 * get("rate", size)? / get("rate", size.checked_sub(1)?)?);
    let mut text = heading(target.name(), &SIZES.map(|(_, label)| label));
    text += &row("puts per second", &cells(&|size| get("rate", size)));
    text += &row("rate, % of the next smaller store", &cells(&kept));
    // Both APIs of Remex use the same cluster, whose resources are in the table of gRPC.
    if target == Target::Http {
        return text;
    }
    let gap = |size: usize| {
        results.rounds(&format!("{}.gap", SIZES[size].0), target).iter().copied().reduce(f64::max)
    };
    text += &row("longest time without a response, ms", &cells(&gap));
    for (figure, label) in [
        ("cpu", "CPU time for each put, µs"),
        ("memory", "peak memory, MB"),
        ("disk", "disk space, MB"),
    ] {
        text += &row(label, &cells(&|size| get(figure, size)));
    }
    text
}

fn figures(results: &Results, title: &str, targets: &[Target], rows: &[Row]) -> String {
    let mut names: Vec<&str> = targets.iter().map(|target| target.name()).collect();
    if let [_, remex] = &mut names[..] {
        *remex = "Remex";
    }
    let rows = rows.iter().map(|(figure, label)| {
        let cells: Vec<_> = targets.iter().map(|&it| number(results.get(figure, it))).collect();
        row(label, &cells)
    });
    heading(title, &names) + &rows.collect::<String>()
}

fn heading(title: &str, names: &[&str]) -> String {
    format!("{title} | {}\n---{}\n", names.join(" | "), "|--:".repeat(names.len()))
}

fn row(label: &str, cells: &[String]) -> String {
    format!("{label} | {}\n", cells.join(" | "))
}

fn multiple(value: Option<f64>) -> String {
    value.map_or_else(|| number(None), |it| format!("{it:.1}×"))
}

/// Rounds to three digits, and separates the thousands. A dash stands for a missing figure.
fn number(value: Option<f64>) -> String {
    let Some(value) = value else { return "–".to_owned() };
    if value > 0.0 && value < 9.95 {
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
    fn numbers_have_three_digits() {
        let numbers = [0.0, 3.04, 9.96, 186.4, 999.7, 40_049.0, 1_234_567.0];
        let expected = ["0", "3.0", "10", "186", "1,000", "40,000", "1,230,000"];
        assert_eq!(numbers.map(|it| number(Some(it))), expected);
    }
}
