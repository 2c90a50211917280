//! [`EtcdJson`]: JSON lines that begin with `level`, `ts` and `msg`, as those of etcd do.

use std::fmt;

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::{self, Format, Json, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

pub(super) struct EtcdJson {
    /// Writes the fields of Remex, except for the time and the level.
    own_fields: Format<Json, ()>,
}

impl EtcdJson {
    pub(super) fn new() -> Self {
        let json = format::format().json().flatten_event(true);
        Self { own_fields: json.without_time().with_level(false) }
    }
}

impl<S, N> FormatEvent<S, N> for EtcdJson
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut line: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let level = match *event.metadata().level() {
            Level::ERROR => "error",
            Level::WARN => "warn",
            Level::INFO => "info",
            // etcd has no level below this one.
            _ => "debug",
        };
        let mut time = String::new();
        SystemTime.format_time(&mut Writer::new(&mut time))?;
        let mut message = Message::default();
        event.record(&mut message);
        let message = serde_json::Value::from(message.0);
        let mut object = String::new();
        self.own_fields.format_event(context, Writer::new(&mut object), event)?;
        // The object is never empty, because it has the field `target`.
        let rest = object.strip_prefix('{').ok_or(fmt::Error)?;
        write!(
            line,
            r#"{{"level":"{level}","ts":"{time}","msg":{message},"timestamp":"{time}",{rest}"#
        )
    }
}

#[derive(Default)]
struct Message(String);

impl Visit for Message {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        if field.name() == "message" {
            self.0 = format!("{value:?}");
        }
    }
}
