//! Output that the commands for backups share.

use std::io::{self, IsTerminal};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use remex::offline::Coverage;

use crate::options::Globals;
use crate::terminal::output;

/// Formats milliseconds since 1970 as the API does.
pub(super) fn api_time(time_ms: u64) -> String {
    let time = i64::try_from(time_ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    format!("{:.3}", time.unwrap_or(Timestamp::MAX))
}

/// Converts a time of the API to local time, in a form that `--at` accepts.
pub(super) fn local_time(time: &str) -> String {
    let Ok(time) = time.parse::<Timestamp>() else { return output::on_a_line(time, 40) };
    time.to_zoned(TimeZone::system()).strftime("%Y-%m-%dT%H:%M:%S%:z").to_string()
}

/// Describes the moments that a backup covers. Both times are rounded into that span, if it has a whole second.
pub(super) fn describe_coverage(coverage: &Coverage) -> String {
    let Coverage { first, last_revision, last_ms, gaps_ms, .. } = coverage;
    let revisions = format!("revisions {} to {last_revision}", first.revision);
    let Some(first_ms) = first.time_ms else { return revisions };
    let times = [first_ms, *last_ms];
    let [from, until] = match first_ms.checked_next_multiple_of(1000).filter(|it| it <= last_ms) {
        Some(first_ms) => [first_ms, *last_ms].map(|it| local_time(&api_time(it))),
        None => times.map(api_time),
    };
    let mut text = format!("{from} to {until} ({revisions})");
    for gap in gaps_ms {
        let [start, end] = [gap.start, gap.end].map(|it| local_time(&api_time(it)));
        text.push_str(&format!(", but not from {start} until the restore at {end}"));
    }
    text
}

/// Shows a step and its time on a terminal, until the result is dropped.
pub(crate) fn spinner(step: String, globals: &Globals) -> ProgressBar {
    if globals.quiet || !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template("{spinner} {elapsed} {wide_msg}");
    let spinner = ProgressBar::new_spinner().with_style(style.expect("the template is valid"));
    spinner.enable_steady_tick(Duration::from_millis(200));
    spinner.with_message(output::on_a_line(&step, 200))
}
