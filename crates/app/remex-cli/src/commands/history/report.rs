//! Output that the commands for logs and differences share: times, the end of the history, and JSON from several pages.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use remex_client::{HistoryEnd, Response};
use remex_input::older_servers;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::options::Globals;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Converts a time of the API to local time.
pub(crate) fn local_time(time: &str) -> String {
    match time.parse::<Timestamp>() {
        Ok(time) => time.to_zoned(TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string(),
        Err(_) => time.to_owned(),
    }
}

/// Says where the history ends. Unlike the `detail` of the server, the sentence has the local time.
pub(crate) fn describe_end(end: &HistoryEnd) -> String {
    let Some(time) = &end.time else { return end.detail.clone() };
    let revision = format!("revision {} ({})", end.oldest_revision, local_time(time));
    if end.forgotten {
        return format!("an admin has erased values from before {revision}");
    }
    let cause = match (&end.setting, &end.cause) {
        (_, Some(cause)) => Some(cause.as_str()),
        (Some(_), None) => older_servers::cause_of_history_end(&end.detail),
        (None, None) => None,
    };
    match cause {
        Some(cause) => format!("the history goes back to {revision}, because of {cause}"),
        None => format!("the history goes back to {revision}"),
    }
}

/// Prints where the history ends, and the command that extends it.
pub(crate) fn note_end(end: &HistoryEnd, globals: &Globals) {
    globals.note(&describe_end(end));
    let Some(hint) = &end.hint else { return };
    match end.fix.as_deref().or_else(|| older_servers::fix_of_history_end(hint)) {
        Some(fix) => {
            globals.note(&format!("to keep more from now on: {fix}{}", globals.cluster_options()));
        }
        None => globals.note(hint),
    }
}

/// Prints the items of all pages as one JSON object of the API, or one item per line. It copies the items, so that
/// numbers keep their digits.
#[derive(Debug)]
pub(crate) struct JsonPages {
    is_one_object: bool,
    has_begun: bool,
    has_items: bool,
}

#[derive(Deserialize)]
struct Page {
    items: Vec<Box<RawValue>>,
    next: Option<Box<RawValue>>,
    end: Option<Box<RawValue>>,
}

impl JsonPages {
    /// Returns `None` if the format is not JSON.
    pub(crate) fn new(format: Format) -> Option<Self> {
        let is_one_object = format == Format::Json;
        (is_one_object || format == Format::Ndjson).then_some(Self {
            is_one_object,
            has_begun: false,
            has_items: false,
        })
    }

    /// `head` has the fields before the items, as JSON.
    pub(crate) fn print(
        &mut self,
        head: &str,
        response: &Response,
        is_last: bool,
    ) -> Result<(), Failure> {
        let page: Page = response.json()?;
        let mut text = String::new();
        if self.is_one_object && !std::mem::replace(&mut self.has_begun, true) {
            text = format!("{{{head},\"items\":[");
        }
        for item in page.items {
            // Valid JSON has line breaks only between tokens, never inside a string.
            let item = item.get().replace(['\n', '\r'], " ");
            match (self.is_one_object, std::mem::replace(&mut self.has_items, true)) {
                (true, true) => text.extend([",", &item]),
                (true, false) => text.push_str(&item),
                (false, _) => text.extend([&item, "\n"]),
            }
        }
        if self.is_one_object && is_last {
            let [next, end] =
                [&page.next, &page.end].map(|it| it.as_deref().map_or("null", RawValue::get));
            text.push_str(&format!("],\"next\":{next},\"end\":{end}}}\n"));
        }
        output::write(text.as_bytes())
    }
}
