//! The format of the log, and the log level of each module.

use std::str::FromStr;

use tracing_subscriber::filter::{LevelFilter, Targets};

/// The format of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFormat {
    /// Log lines in a format that people can read easily.
    Text,
    /// One JSON object per log line.
    Json,
    /// Like `Json`, with the fields that log collectors expect from etcd.
    EtcdJson,
}

/// The log level of each module, and the text that it was parsed from.
#[derive(Clone, Debug)]
pub struct LogFilter {
    /// The filter as the user wrote it.
    pub text: String,
    /// The parsed filter.
    pub targets: Targets,
}

impl FromStr for LogFilter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // `Targets` accepts any word as the name of a module, so a misspelled level must be detected here.
        let is_known = |part: &str| part.contains('=') || part.parse::<LevelFilter>().is_ok();
        match text.parse() {
            Ok(targets) if text.split(',').map(str::trim).all(is_known) => {
                Ok(Self { text: text.to_owned(), targets })
            }
            _ => {
                Err("the log level must be error, warn, info, debug, trace or off, or a level per \
                     module, such as info,remex_http=debug"
                    .to_owned())
            }
        }
    }
}
