//! The log of a server, and changes of its level while the server runs.

mod etcd_json;
mod queue;

use std::io;
use std::sync::{Mutex, PoisonError};

use remex_daemon::settings::{LogFilter, LogFormat};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::fmt::{FormatFields, MakeWriter};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, fmt, registry};

use self::etcd_json::EtcdJson;
use self::queue::LogQueue;
use crate::terminal::output;

/// The log of the server. Its level can change while the server runs.
#[derive(Debug)]
pub(crate) struct Logs {
    handle: Handle<Targets, Registry>,
    filter: Mutex<String>,
}

impl Logs {
    /// Starts to log to standard error. The returned queue contains the lines that are not written
    /// yet.
    pub(crate) fn start(
        filter: &LogFilter,
        format: LogFormat,
        ansi: bool,
    ) -> io::Result<(Self, LogQueue)> {
        let queue = LogQueue::start(io::stderr())?;
        let (lines, logs) = layer(filter, format, ansi, queue.clone());
        registry().with(lines).init();
        Ok((logs, queue))
    }
}

/// Returns a layer that writes the filtered log, and the handle that changes the filter.
fn layer<W>(
    filter: &LogFilter,
    format: LogFormat,
    ansi: bool,
    writer: W,
) -> (impl Layer<Registry>, Logs)
where
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let (targets, handle) = reload::Layer::new(filter.targets.clone());
    let logs = Logs { handle, filter: Mutex::new(filter.text.clone()) };
    let lines = fmt::layer().log_internal_errors(false).with_writer(writer);
    let lines = match format {
        LogFormat::Text => lines.fmt_fields(EscapedFields).with_ansi(ansi).boxed(),
        LogFormat::Json => lines.with_ansi(false).json().flatten_event(true).boxed(),
        LogFormat::EtcdJson => lines.with_ansi(false).json().event_format(EtcdJson::new()).boxed(),
    };
    (lines.with_filter(targets), logs)
}

/// Escapes the message and the fields of a line of text, because clients and other nodes choose some of them.
struct EscapedFields;

impl<'a> FormatFields<'a> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut line: Writer<'a>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        line.write_str(&output::on_a_line(&text, usize::MAX))
    }
}

impl remex_http::LogControl for Logs {
    fn filter(&self) -> String {
        self.filter.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn set_filter(&self, filter: &str) -> Result<(), String> {
        let filter: LogFilter = filter.parse()?;
        // The lock is held during the whole change, so that `filter` always returns the text of the active filter.
        let mut text = self.filter.lock().unwrap_or_else(PoisonError::into_inner);
        self.handle
            .modify(|targets| *targets = filter.targets)
            .map_err(|error| format!("this program cannot change the log level: {error}"))?;
        *text = filter.text;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use remex_http::LogControl as _;

    use super::*;

    /// Runs `work`, and returns what it logged.
    fn logged(filter: &str, format: LogFormat, work: impl FnOnce(&Logs)) -> String {
        let file = tempfile::NamedTempFile::new().unwrap();
        let writer = Arc::new(file.reopen().unwrap());
        let (layer, logs) = layer(&filter.parse().unwrap(), format, true, writer);
        tracing::subscriber::with_default(registry().with(layer), || work(&logs));
        std::fs::read_to_string(file.path()).unwrap()
    }

    #[test]
    fn json_log_has_one_object_per_line() {
        let text = logged("debug", LogFormat::Json, |_| {
            tracing::info!(name = "a\n\"b\"\u{1b}[0m", count = 3, "two\nlines");
            let span = tracing::info_span!("span", part = "x");
            let _inside = span.enter();
            tracing::warn!(error = %io::Error::other("a\nb"), "in a span");
        });
        let lines: Vec<serde_json::Value> =
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(lines.len(), 2, "{text}");
        assert_eq!(lines[0]["message"], "two\nlines");
        assert_eq!((&lines[0]["count"], &lines[0]["level"]), (&3.into(), &"INFO".into()));
        assert_eq!(lines[1]["error"], "a\nb");
    }

    #[test]
    fn json_log_for_etcd_has_the_fields_of_both() {
        let text = logged("trace", LogFormat::EtcdJson, |_| {
            let _inside = tracing::info_span!("span", part = "x").entered();
            tracing::warn!(count = 3, "two\n\"lines\"");
            tracing::trace!(count = 4);
        });
        let lines: Vec<serde_json::Value> =
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let [warning, trace] = &lines[..] else { panic!("{text}") };
        assert!(text.starts_with(r#"{"level":"warn","ts":"2"#), "{text}");
        assert_eq!(text.matches(r#""level""#).count(), 2, "{text}");
        assert_eq!([&warning["msg"], &warning["message"]], ["two\n\"lines\""; 2]);
        assert_eq!(warning["ts"], warning["timestamp"]);
        assert!(warning["ts"].as_str().unwrap().parse::<jiff::Timestamp>().is_ok(), "{text}");
        assert!(warning["target"].is_string() && warning["count"] == 3, "{text}");
        assert_eq!([&trace["level"], &trace["msg"]], ["debug", ""]);
    }

    #[test]
    fn text_log_escapes_message_and_fields() {
        let name = "a\nINFO \u{1b}[2J\u{9b}\u{202e}";
        let text = logged("info", LogFormat::Text, |_| {
            let _inside = tracing::info_span!("span", %name).entered();
            tracing::info!(%name, "user {name}");
        });
        assert_eq!((text.lines().count(), text.matches("a\\nINFO").count()), (1, 3), "{text}");
        assert!(!text.contains("\u{1b}[2J") && !text.contains(['\u{9b}', '\u{202e}']), "{text:?}");
    }

    #[test]
    fn set_filter_takes_effect_at_once() {
        let text = logged("info", LogFormat::Text, |logs| {
            tracing::debug!("too early");
            logs.set_filter("warn,remex=debug").unwrap();
            assert_eq!(logs.filter(), "warn,remex=debug");
            tracing::debug!("heard");
            let refused = logs.set_filter("loud").unwrap_err();
            assert!(refused.starts_with("the log level must be error"), "{refused}");
            assert_eq!(logs.filter(), "warn,remex=debug");
            logs.set_filter("off").unwrap();
            tracing::error!("too late");
        });
        assert!(text.contains("heard") && !text.contains("too"), "{text}");
    }
}
