//! Draws the four figures of a run above a common time axis.

use super::record::{FIGURES, Figure, Record};
use crate::chart::{STYLE, rectangle, text};
use crate::tables::number;

const WIDTH: f64 = 780.0;
const LEFT: f64 = 64.0;
const RIGHT: f64 = WIDTH - 24.0;
const TOP: f64 = 106.0;
const PLOT_HEIGHT: f64 = 112.0;
/// A plot and the heading of the next one.
const PANEL_HEIGHT: f64 = PLOT_HEIGHT + 50.0;
const BOTTOM: f64 = TOP + 3.0 * PANEL_HEIGHT + PLOT_HEIGHT;

const LINE_STYLE: &str = "\
.curve{fill:none;stroke-width:1.4;stroke-linejoin:round;stroke-linecap:round}
.name{font-weight:600}.note{font-size:12px;opacity:.75}.filling{opacity:.6}.kill{stroke-dasharray:2 3;opacity:.45}
.n1{stroke:#d97d0d}.n2{stroke:#1a9e77}.n3{stroke:#0b62c4}.puts{stroke:#8250df}.gets{stroke:#6e7781}
.filling{fill:#d8dee4}.kill,.leader,.follower{stroke:#cf222e}.leader{fill:#cf222e}.follower{fill:#fff}
@media(prefers-color-scheme:dark){
.n1{stroke:#f0b35a}.n2{stroke:#3fc9a0}.n3{stroke:#4493f8}.puts{stroke:#bc8cff}.gets{stroke:#9198a1}
.filling{fill:#30363d}.kill,.leader,.follower{stroke:#ff7b72}.leader{fill:#ff7b72}.follower{fill:#0d1117}
}";

/// The CSS classes and the labels of the curves.
const NODE_CURVES: &[(&str, &str)] = &[("n1", "n1"), ("n2", "n2"), ("n3", "n3, never killed")];
const LATENCY_CURVES: &[(&str, &str)] = &[("puts", "puts"), ("gets", "gets")];

pub(super) fn draw(record: &Record) -> String {
    let [rate, keys] = [record.rate, record.keys as f64].map(Some).map(number);
    let title = format!("Mixed load with {rate} puts of 4 KiB per second on {keys} keys");
    let height = BOTTOM + 48.0;
    let (unit, unit_name) =
        if record.seconds > 300.0 { (60.0, "minutes") } else { (1.0, "seconds") };
    let full = record.history_full_seconds.map_or("the history is not full".to_owned(), |it| {
        format!("the history fills, and is full after {it:.0} s")
    });
    let mut parts = vec![
        format!(
            r#"<svg xmlns="http://www.w3.org/2000/svg" role="img" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}">"#
        ),
        format!("<title>{title}</title>\n<style>\n{STYLE}\n{LINE_STYLE}\n</style>"),
        rectangle("back", 0.0, 0.0, WIDTH, height),
        text("title", 16.0, 28.0, &title),
        mark_kill(true, 21.0, 53.0),
        text("", 32.0, 54.0, "leader killed"),
        mark_kill(false, 141.0, 53.0),
        text("", 152.0, 54.0, "follower killed"),
        rectangle("filling", 268.0, 43.0, 13.0, 13.0),
        text("", 288.0, 54.0, &full),
        text("middle note", f64::midpoint(LEFT, RIGHT), BOTTOM + 37.0, unit_name),
    ];
    for tick in linear_ticks(record.seconds / unit, 12.0) {
        if tick * unit <= record.seconds {
            parts.push(text(
                "middle note",
                x(record, tick * unit),
                BOTTOM + 18.0,
                &number(Some(tick)),
            ));
        }
    }
    for (index, figure) in FIGURES.iter().enumerate() {
        let is_latency = index + 1 == FIGURES.len();
        parts.extend(draw_panel(record, figure, TOP + PANEL_HEIGHT * index as f64, is_latency));
    }
    parts.join("\n") + "\n</svg>\n"
}

/// Latencies have a logarithmic axis, because those of a kill would flatten all others.
fn draw_panel(record: &Record, figure: &Figure, top: f64, is_latency: bool) -> Vec<String> {
    let peak = record.peak(figure).unwrap_or_default().max(10.0);
    let (ticks, scale, curves): (_, fn(f64) -> f64, _) = if is_latency {
        let powers = std::iter::successors(Some(1.0), |it| (*it < peak).then_some(it * 10.0));
        (powers.collect(), |value| value.max(1.0).log10(), LATENCY_CURVES)
    } else {
        (linear_ticks(peak, 5.0), |value| value, NODE_CURVES)
    };
    let end = scale(ticks.last().copied().unwrap_or(peak));
    let y = |value: f64| top + PLOT_HEIGHT * (1.0 - scale(value) / end);
    let full = x(record, record.history_full_seconds.unwrap_or(record.seconds));
    let verdict = record.trend(figure).map_or("not judged".to_owned(), |it| {
        format!("median {} → {}: {}", number(Some(it.first)), number(Some(it.last)), it.verdict())
    });
    let mut parts = vec![
        rectangle("filling", LEFT, top, full - LEFT, PLOT_HEIGHT),
        text("name", 16.0, top - 17.0, figure.name),
        text("end", RIGHT, top - 17.0, &verdict),
    ];
    for tick in ticks {
        let y = y(tick).round();
        parts.push(format!(r#"<path class="grid" d="M{LEFT} {y}H{RIGHT}"/>"#));
        parts.push(text("end note", LEFT - 8.0, y + 4.0, &number(Some(tick))));
    }
    for kill in &record.kills {
        let x = x(record, kill.seconds);
        parts.push(format!(r#"<path class="kill" d="M{x:.1} {top}v{PLOT_HEIGHT}"/>"#));
        parts.push(mark_kill(kill.was_leader, x, top));
    }
    for (index, (class, name)) in curves.iter().enumerate().rev() {
        let left = 136.0 + 66.0 * index as f64;
        parts.push(text("note", left + 21.0, top - 17.0, name));
        // The path begins with its stroke in the legend, and has a gap for each missing value.
        let (mut path, mut command) = (format!("M{left} {}h16", top - 21.0), 'M');
        for sample in &record.samples {
            let value = (figure.values)(sample)[index];
            path.extend(
                value.map(|it| format!("{command}{:.1} {:.1}", x(record, sample.seconds), y(it))),
            );
            command = if value.is_some() { 'L' } else { 'M' };
        }
        parts.push(format!(r#"<path class="curve {class}" d="{path}"/>"#));
    }
    parts
}

fn x(record: &Record, seconds: f64) -> f64 {
    LEFT + (RIGHT - LEFT) * (seconds / record.seconds).min(1.0)
}

fn mark_kill(was_leader: bool, x: f64, y: f64) -> String {
    let class = if was_leader { "leader" } else { "follower" };
    format!(r#"<path class="{class}" d="M{x:.1} {y}l-4 -7h8z"/>"#)
}

/// Returns round numbers from zero to at least `end`.
fn linear_ticks(end: f64, steps_max: f64) -> Vec<f64> {
    let mut steps = (0..12).flat_map(|power| [1.0, 2.0, 5.0].map(|it| it * 10_f64.powi(power)));
    let step = steps.find(|step| step * steps_max >= end).unwrap_or(end);
    std::iter::successors(Some(0.0), |it| (*it < end).then_some(it + step)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::soak::record::Sample;

    #[test]
    fn a_curve_has_a_gap_while_its_node_is_down() {
        let samples = [(0.0, Some(0.0)), (1.0, Some(10.0)), (2.0, None), (4.0, Some(0.0))]
            .map(|(seconds, it)| Sample { seconds, memory_mb: [it; 3], ..Sample::default() });
        let picture = draw(&Record { seconds: 4.0, samples: samples.into(), ..Record::default() });
        assert!(picture.contains("M64.0 218.0L237.0 106.0M756.0 218.0\""), "{picture}");
        assert!(!picture.contains("NaN"));
    }
}
