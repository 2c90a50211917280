//! A bar chart of the rates of Remex as multiples of etcd's rates. The axis is linear, and begins at zero.

use crate::cluster::Target;
use crate::results::Results;
use crate::tables::RATES;

pub(crate) const WIDTH: f64 = 780.0;
/// The edges of the area that has the bars.
pub(crate) const LEFT: f64 = 240.0;
const RIGHT: f64 = WIDTH - 56.0;
const TOP: f64 = 84.0;
pub(crate) const ROW_HEIGHT: f64 = 36.0;
pub(crate) const BAR_HEIGHT: f64 = 13.0;

/// The chart has its own background, so it stays readable if a page has another theme than the system.
/// It avoids CSS variables, because image viewers that use librsvg draw such colors black.
pub(crate) const STYLE: &str = "\
text{font:13px system-ui,sans-serif}
.title{font-size:16px;font-weight:600}.value{font-size:12px}.end{text-anchor:end}.middle{text-anchor:middle}
.other{fill:#8c959f}.etcd{stroke-width:1.5;stroke-dasharray:4 3}
.back{fill:#fff}text,.spread{fill:#1f2328}.etcd{stroke:#1f2328}.grid{stroke:#d8dee4}.grpc{fill:#0b62c4}.http{fill:#e08a1e}
@media(prefers-color-scheme:dark){
.back{fill:#0d1117}text,.spread{fill:#e6edf3}.etcd{stroke:#e6edf3}.grid{stroke:#30363d}.grpc{fill:#4493f8}.http{fill:#f0b35a}
}";

const SERIES: [(Target, &str); 2] = [(Target::Grpc, "grpc"), (Target::Http, "http")];

const SUSTAINED: [(&str, &str); 2] = [
    ("sustained-large.rate", "sustained put, 4 KiB"),
    ("sustained-small.rate", "sustained put, 256 bytes"),
];

const TITLE: &str = "Rate of Remex as a multiple of etcd's rate (higher is better)";

pub(crate) fn draw(results: &Results) -> String {
    let bars = |figure| {
        let bar = |(target, class)| {
            let median = results.ratio(figure, target)?;
            Some((class, median, results.spread(figure, target).unwrap_or((median, median))))
        };
        SERIES.into_iter().filter_map(bar).collect::<Vec<_>>()
    };
    let rows: Vec<_> =
        SUSTAINED.into_iter().chain(RATES).map(|(figure, label)| (label, bars(figure))).collect();
    let highest = rows.iter().flat_map(|(_, bars)| bars).map(|(_, _, (_, high))| *high);
    let highest = highest.fold(2.0, f64::max);
    let step = (highest / 10.0).ceil();
    let end = (highest / step).ceil() * step;
    let x = |ratio: f64| LEFT + (RIGHT - LEFT) * ratio / end;
    let bottom = TOP + ROW_HEIGHT * rows.len() as f64;
    let line = |class: &str, x: f64| {
        format!(r#"<line class="{class}" x1="{x:.1}" x2="{x:.1}" y1="{TOP}" y2="{bottom}"/>"#)
    };

    let mut parts = begin(TITLE, bottom + 54.0);
    parts.extend([
        text("middle", x(1.0), TOP - 6.0, "etcd"),
        text(
            "middle",
            x(end / 2.0),
            bottom + 40.0,
            "times etcd's rate through gRPC; lines span the single rounds",
        ),
    ]);
    for (left, (target, class)) in [16.0, 140.0].into_iter().zip(SERIES) {
        parts.push(rectangle(class, left, 43.0, BAR_HEIGHT, BAR_HEIGHT));
        parts.push(text("", left + 19.0, 54.0, target.name()));
    }
    for tick in (0..).map(|number| f64::from(number) * step).take_while(|tick| *tick <= end) {
        parts.push(line("grid", x(tick)));
        parts.push(text("middle", x(tick), bottom + 18.0, &format!("{tick}×")));
    }
    for (row, (label, bars)) in rows.iter().enumerate() {
        let middle = TOP + ROW_HEIGHT * (row as f64 + 0.5);
        parts.push(text("end", LEFT - 10.0, middle + 4.0, label));
        if bars.is_empty() {
            parts.push(text("value", x(1.0) + 5.0, middle + 4.0, "not measured"));
        }
        for (position, &(class, median, (low, high))) in bars.iter().enumerate() {
            let top = middle + (BAR_HEIGHT + 1.0) * (position as f64 - bars.len() as f64 / 2.0);
            let value = format!("{median:.1}×");
            parts.push(rectangle(class, LEFT, top, x(median) - LEFT, BAR_HEIGHT));
            parts.push(rectangle("spread", x(low), top + 6.0, x(high) - x(low), 1.0));
            // The text must not cross the line of etcd.
            parts.push(text("value", x(high.max(1.0)) + 5.0, top + 11.0, &value));
        }
    }
    parts.extend([line("etcd", x(1.0)), "</svg>\n".to_owned()]);
    parts.join("\n")
}

/// Returns the first elements of a chart. The caller closes the element `svg`.
pub(crate) fn begin(title: &str, height: f64) -> Vec<String> {
    vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" role="img" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}">"#
        ),
        format!("<title>{title}</title>\n<style>\n{STYLE}\n</style>"),
        rectangle("back", 0.0, 0.0, WIDTH, height),
        text("title", 16.0, 28.0, title),
    ]
}

pub(crate) fn text(class: &str, x: f64, y: f64, content: &str) -> String {
    format!(r#"<text class="{class}" x="{x:.1}" y="{y}">{content}</text>"#)
}

pub(crate) fn rectangle(class: &str, x: f64, y: f64, width: f64, height: f64) -> String {
    format!(r#"<rect class="{class}" x="{x:.1}" y="{y}" width="{width:.1}" height="{height}"/>"#)
}
