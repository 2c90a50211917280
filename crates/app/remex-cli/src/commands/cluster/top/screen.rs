//! [`Screen`]: what `remex top` knows, and its layout. It fits 80 columns and 24 lines, and grows with the terminal.

use ratatui::Frame;
use ratatui::layout::Constraint::{Fill, Length, Min};
use ratatui::layout::{Layout, Rect};
use ratatui::style::{Color, Style, Stylize};
use ratatui::text::{Line, Span};
use ratatui::widgets::{Cell, RenderDirection, Row, Sparkline, Table};
use remex_client::{ClusterEvent, Finding, LiveCluster, Load, Sample};

use crate::commands::cluster::status::quorum;
use crate::terminal::output;

/// Number of seconds that the charts can show.
const SAMPLES_MAX: usize = 900;
/// The terminal cuts a text earlier.
const TEXT_CHARS_MAX: usize = 400;
/// Width of the table of the nodes without their names.
const FIGURES_COLUMNS: u16 = 66;

struct Chart {
    name: &'static str,
    /// The newest value, as the title shows it.
    value: String,
    /// Selects the number that the bars show.
    figure: fn(&Load) -> Option<f64>,
    /// Formats the maximum of these numbers.
    format: fn(f64) -> String,
}

#[derive(Debug, Default)]
pub(super) struct Screen {
    /// Why no node sends events at the moment.
    pub(super) failure: Option<String>,
    is_colored: bool,
    cluster: Option<Box<LiveCluster>>,
    findings: Vec<Finding>,
    /// Oldest first.
    loads: Vec<Load>,
    newest: Sample,
}

impl Screen {
    pub(super) fn new(is_colored: bool) -> Self {
        Self { is_colored, ..Self::default() }
    }

    pub(super) fn apply(&mut self, event: ClusterEvent) {
        self.failure = None;
        match event {
            ClusterEvent::Cluster(cluster) => self.cluster = Some(cluster),
            ClusterEvent::Findings(findings) => self.findings = findings,
            ClusterEvent::Samples(samples) => {
                self.loads = samples.iter().map(|sample| sample.total).collect();
            }
            ClusterEvent::Sample(sample) => {
                self.loads.push(sample.total);
                self.loads.drain(..self.loads.len().saturating_sub(SAMPLES_MAX));
                self.newest = sample;
            }
            _ => {}
        }
    }

    pub(super) fn draw(&self, frame: &mut Frame<'_>) {
        let Some(live) = &self.cluster else {
            return frame.render_widget(self.alert(), frame.area());
        };
        let rows = u16::try_from(live.members.len() + 1).unwrap_or(u16::MAX);
        // The head has two lines, the gaps have three, and five are left for the table of prefixes.
        let spare_rows = frame.area().height.saturating_sub(rows).saturating_sub(2 + 3 + 5);
        // A chart needs its title and at least one line of bars.
        let chart_rows = (spare_rows / 2).clamp(2, 7);
        let [head, nodes, charts, prefixes] =
            Layout::vertical([Length(2), Length(rows), Length(2 * chart_rows), Fill(1)])
                .spacing(1)
                .areas(frame.area());
        let [title, alert] = Layout::vertical([Length(1); 2]).areas(head);
        let [title, help] = Layout::horizontal([Fill(1), Length(8)]).areas(title);
        frame.render_widget(self.title(live), title);
        frame.render_widget(Line::from("q quits").dim().right_aligned(), help);
        frame.render_widget(self.alert(), alert);
        frame.render_widget(self.nodes(live, nodes.width), nodes);
        self.draw_charts(frame, charts);
        frame.render_widget(self.prefixes(), prefixes);
    }

    fn color(&self, color: Color) -> Style {
        if self.is_colored { Style::new().fg(color) } else { Style::new() }
    }

    fn title(&self, live: &LiveCluster) -> Line<'static> {
        let color = match quorum(&live.cluster).margin() {
            None => Color::Red,
            Some(0) => Color::Yellow,
            Some(_) => Color::Green,
        };
        Line::from(vec![
            "Remex  ".bold(),
            Span::styled(text(&live.summary), self.color(color)),
            format!("  term {}", live.cluster.term).dim(),
        ])
    }

    /// Returns the line with the worst problem.
    fn alert(&self) -> Line<'static> {
        let (message, color) = match (&self.failure, &self.findings[..]) {
            (Some(failure), _) => (format!("Out of date, reconnecting: {failure}"), Color::Red),
            (None, []) => return Line::default(),
            (None, [worst, others @ ..]) => {
                let color = if worst.severity == "critical" { Color::Red } else { Color::Yellow };
                let others = match others.len() {
                    0 => String::new(),
                    count => format!(", and {count} more"),
                };
                (format!("Run `remex doctor`: {}{others}", worst.title), color)
            }
        };
        Line::styled(text(&message), self.color(color).bold())
    }

    fn nodes(&self, live: &LiveCluster, width: u16) -> Table<'static> {
        let names: Vec<&str> = live.members.iter().map(|it| &*it.name).collect();
        let name_chars = usize::from(width.saturating_sub(FIGURES_COLUMNS).max(8));
        let rows = live.members.iter().zip(&live.cluster.members).map(|(now, member)| {
            let load = self.newest.members.iter().find(|it| it.name == now.name).map(|it| it.load);
            let color = match &*now.state {
                "leader" => Color::Cyan,
                "follower" | "learner" => Color::Green,
                "down" => Color::Red,
                _ => Color::Yellow,
            };
            let figures = [
                load.map(|load| rate(load.writes)),
                load.map(|load| rate(load.reads)),
                load.map(|load| rate(load.errors)),
                load.and_then(|load| load.sync_p99_ms).map(latency),
                member.lag.map(|lag| lag.to_string()),
                member.disk.map(|disk| output::size(disk.free_bytes)),
            ];
            let state = Cell::from(text(&now.state)).style(self.color(color));
            let figures = figures.map(|figure| right(figure.unwrap_or_else(|| "-".to_owned())));
            let name = short_name(&now.name, &names, name_chars);
            Row::new([Cell::from(name), state].into_iter().chain(figures))
        });
        let widths =
            [Min(8), Length(9), Length(8), Length(8), Length(8), Length(9), Length(7), Length(10)];
        let figures = ["WRITES/S", "READS/S", "ERRORS/S", "SYNC P99", "LAG", "DISK FREE"];
        Table::new(rows, widths).header(heading(&["NODE", "STATE"], &figures))
    }

    fn draw_charts(&self, frame: &mut Frame<'_>, area: Rect) {
        let now = self.loads.last().copied().unwrap_or_default();
        let latencies = |median: Option<f64>, p99: Option<f64>| match median.zip(p99) {
            Some((median, p99)) => format!("{} (p50 {})", latency(p99), latency(median)),
            None => "-".to_owned(),
        };
        let charts = [
            Chart {
                name: "writes/s",
                value: rate(now.writes),
                figure: |it| Some(it.writes),
                format: rate,
            },
            Chart {
                name: "reads/s",
                value: rate(now.reads),
                figure: |it| Some(it.reads),
                format: rate,
            },
            Chart {
                name: "p99",
                value: latencies(now.write_p50_ms, now.write_p99_ms),
                figure: |it| it.write_p99_ms,
                format: latency,
            },
            Chart {
                name: "p99",
                value: latencies(now.read_p50_ms, now.read_p99_ms),
                figure: |it| it.read_p99_ms,
                format: latency,
            },
        ];
        let areas = Layout::vertical([Fill(1); 2])
            .areas::<2>(area)
            .map(|row| Layout::horizontal([Fill(1); 2]).spacing(2).areas::<2>(row));
        let colors = [Color::Cyan, Color::Magenta].into_iter().cycle();
        let areas = areas.into_iter().flatten();
        for ((chart, area), color) in charts.into_iter().zip(areas).zip(colors) {
            let Chart { name, value, figure, format } = chart;
            let [title, plot] = Layout::vertical([Length(1), Fill(1)]).areas(area);
            let newest = self.loads.iter().rev().take(plot.width.into());
            let values: Vec<f64> = newest.map(|load| figure(load).unwrap_or(0.0)).collect();
            let max = values.iter().copied().fold(0.0, f64::max);
            if max > 0.0 {
                frame.render_widget(
                    Line::from(format!("max {}", format(max))).dim().right_aligned(),
                    title,
                );
            }
            frame.render_widget(Line::from(vec![format!("{name} ").into(), value.bold()]), title);
            // A sparkline takes integers. Without the factor, a latency below 1 ms would have no bar.
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "the height of a bar"
            )]
            let heights = values.iter().map(|value| (value * 1000.0) as u64);
            let bars = Sparkline::default().data(heights).direction(RenderDirection::RightToLeft);
            frame.render_widget(bars.style(self.color(color)), plot);
        }
    }

    fn prefixes(&self) -> Table<'static> {
        let rows = self.newest.prefixes.iter().map(|it| {
            let name = Some(it.prefix.to_string()).filter(|name| !name.is_empty());
            let name = text(name.as_deref().unwrap_or("(other keys)"));
            Row::new([Cell::from(name), right(rate(it.writes)), right(rate(it.reads))])
        });
        Table::new(rows, [Fill(1), Length(8), Length(10)])
            .header(heading(&["BUSIEST PREFIXES"], &["WRITES/S", "READS/S"]))
    }
}

fn text(text: &str) -> String {
    output::on_a_line(text, TEXT_CHARS_MAX)
}

/// Drops the domain and then the beginning of a long name, because members usually differ at the end of their host names.
fn short_name(name: &str, all: &[&str], chars_max: usize) -> String {
    let host = |name: &str| text(name.split('.').next().unwrap_or(name));
    let is_unique = all.iter().filter(|other| host(other) == host(name)).count() == 1;
    let name = if is_unique && name.chars().count() > chars_max { host(name) } else { text(name) };
    match name.chars().count().saturating_sub(chars_max) {
        0 => name,
        excess => format!("…{}", name.chars().skip(excess + 1).collect::<String>()),
    }
}

fn right(text: String) -> Cell<'static> {
    Line::from(text).right_aligned().into()
}

fn heading(names: &[&'static str], figures: &[&str]) -> Row<'static> {
    let figures = figures.iter().map(|name| right((*name).to_owned()));
    Row::new(names.iter().copied().map(Cell::from).chain(figures)).reversed()
}

fn rate(per_second: f64) -> String {
    match per_second {
        0.05..0.95 => format!("{per_second:.1}"),
        _ => format!("{per_second:.0}"),
    }
}

fn latency(ms: f64) -> String {
    match ms {
        ..0.995 => format!("{ms:.2} ms"),
        ..99.95 => format!("{ms:.1} ms"),
        ..999.5 => format!("{ms:.0} ms"),
        _ => format!("{:.1} s", ms / 1000.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_names_keep_the_part_that_differs() {
        let names = ["n1.local", "store-production-2.example.com", "store.production.3", "store.4"];
        let short = names.map(|name| short_name(name, &names, 10));
        assert_eq!(short, ["n1.local", "…duction-2", "…duction.3", "store.4"]);
    }
}
