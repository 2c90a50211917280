//! The Markdown tables of the results, and their places in the page.

use crate::cluster::Target;
use crate::results::Results;

const TARGETS: [Target; 3] = [Target::Etcd, Target::Grpc, Target::Http];

/// The loads whose rates the first table and the chart compare.
pub(crate) const RATES: [(&str, &str); 13] = [
    ("put-100k", "put, 100,000 keys"),
    ("put-1m", "put, 1,000,000 keys"),
    ("get-1m", "get, 1,000,000 keys"),
    ("put-large", "put, 4 KiB"),
    ("put-one", "put, one client"),
    ("list-small", "list 100 keys"),
    ("list-large", "list 500, 4 KiB"),
    ("list-overwritten", "list 500, after puts"),
    ("list-uncached", "list 500, not cached"),
    ("watch", "events, 1,000 watchers"),
    ("slow-put", "slow disk: put"),
    ("slow-put-large", "slow disk: 4 KiB"),
    ("slow-put-one", "slow disk: one client"),
];

/// The loads of the first table that are repeated with less work for the engine.
const LIMITS: [(&str, &str); 3] = [
    ("put-100k", "put, 100 keys, no history"),
    ("put-large", "put, 4 KiB, no history"),
    ("get-1m", "get, 100 keys"),
];

const SIZES: [(&str, &str); 3] =
    [("put-100k", "100,000"), ("put-1m", "1,000,000"), ("put-10m", "10,000,000")];

/// The figures and the label of a row. A cell has the figures after the first one in parentheses.
type Row = (&'static [&'static str], &'static str);

const HEARTBEATS: [Row; 3] = [
    (&["heartbeat.rate"], "updates per second"),
    (&["heartbeat.p99", "heartbeat.delivery"], "p99 (delivery), ms"),
    (&["heartbeat.highest"], "highest rate under 50 ms"),
];

const LISTING: [Row; 3] = [
    (&["listing.time"], "duration, ms"),
    (&["listing.memory", "listing.memory-before"], "peak memory (before), MB"),
    (&["listing.put-median", "listing.put-longest"], "median put (longest), ms"),
];

const FOOTPRINT: [Row; 4] = [
    (&["memory"], "memory after 100,000 keys, MB"),
    (&["idle.memory"], "Kubernetes: memory, MB"),
    (&["idle.cpu"], "Kubernetes: CPU, ms/s"),
    (&["idle.disk"], "Kubernetes: disk, MB"),
];

const FAILURES: [Row; 3] = [
    (&["failover.killed"], "leader killed"),
    (&["failover.paused"], "leader paused"),
    (&["restart"], "restart, 1,000,000 keys"),
];

/// Returns the name and the text of each generated block of the page.
pub(crate) fn blocks(results: &Results) -> [(&'static str, String); 8] {
    [
        ("setup", setup(results)),
        ("rates", rates(results, &RATES, "")),
        ("limits", rates(results, &LIMITS, "limit.")),
        ("sizes", sizes(results)),
        ("heartbeats", figures(results, "10,000 heartbeats offered", &TARGETS, &HEARTBEATS)),
        ("listing", figures(results, "listing 1 GB", &TARGETS, &LISTING)),
        ("footprint", figures(results, "one node", &TARGETS, &FOOTPRINT)),
        ("failures", figures(results, "ms without writes", &TARGETS[..2], &FAILURES)),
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
            "A sync of the slow disk takes {probe:.1} ms; under load, etcd measures {etcd} and Remex {remex}.\n"
        );
    }
    if !results.failures().is_empty() {
        text += &format!("\n**These parts have failed:** {}.\n", results.failures().join(", "));
    }
    text
}

/// The figures of Remex have this prefix, and those of etcd have none.
fn rates(results: &Results, loads: &[(&str, &str)], prefix: &str) -> String {
    let rows = loads.iter().map(|(load, label)| {
        let figure = format!("{load}.rate");
        let [grpc, http] = [Target::Grpc, Target::Http].map(|target| {
            let own = format!("{prefix}{figure}");
            let ratio = results.ratio(&own, target, &figure).map(|it| format!(": **{it:.1}×**"));
            let spread = results.spread(&own, target, &figure);
            let spread = spread.map(|(low, high)| format!(" ({low:.1}–{high:.1})"));
            number(results.get(&own, target))
                + &ratio.unwrap_or_default()
                + &spread.unwrap_or_default()
        });
        row(label, &[number(results.get(&figure, Target::Etcd)), grpc, http])
    });
    heading("per second", &TARGETS.map(Target::name)) + &rows.collect::<String>()
}

/// The sizes are columns, because this needs fewer words. A cell has Remex through gRPC, and etcd in parentheses.
fn sizes(results: &Results) -> String {
    let cells = |value: &dyn Fn(usize, Target) -> Option<f64>| {
        [0, 1, 2].map(|size| pair(value(size, Target::Grpc), value(size, Target::Etcd)))
    };
    let get =
        |figure, size: usize, target| results.get(&format!("{}.{figure}", SIZES[size].0), target);
    let kept = |size: usize, target| {
        Some(100.0 * get("rate", size, target)? / get("rate", size.checked_sub(1)?, target)?)
    };
    let mut text = heading("keys; gRPC: Remex (etcd)", &SIZES.map(|(_, label)| label));
    text += &row("puts per second", &cells(&|size, target| get("rate", size, target)));
    text += &row("% of previous", &cells(&kept));
    text += &row("HTTP: puts", &[0, 1, 2].map(|size| number(get("rate", size, Target::Http))));
    text += &row("HTTP: % of previous", &[0, 1, 2].map(|size| number(kept(size, Target::Http))));
    let gap = |size: usize, target| {
        results.rounds(&format!("{}.gap", SIZES[size].0), target).iter().copied().reduce(f64::max)
    };
    text += &row("longest gap, ms", &cells(&gap));
    for (figure, label) in
        [("cpu", "CPU, µs/put"), ("memory", "peak memory, MB"), ("disk", "disk, MB")]
    {
        text += &row(label, &cells(&|size, target| get(figure, size, target)));
    }
    text
}

fn figures(results: &Results, title: &str, targets: &[Target], rows: &[Row]) -> String {
    let mut names: Vec<&str> = targets.iter().map(|target| target.name()).collect();
    if let [_, remex] = &mut names[..] {
        *remex = "Remex";
    }
    let rows = rows.iter().map(|(figures, label)| {
        let get = |position: usize, target| results.get(figures.get(position)?, target);
        let cells: Vec<_> = targets.iter().map(|&it| pair(get(0, it), get(1, it))).collect();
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

fn pair(first: Option<f64>, second: Option<f64>) -> String {
    number(first) + &second.map(|_| format!(" ({})", number(second))).unwrap_or_default()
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
