//! The log level of each module.

use std::str::FromStr;

use tracing_subscriber::filter::{LevelFilter, Targets};

/// The log level of each module, and the text that it was parsed from.
#[derive(Clone, Debug)]
pub(crate) struct LogFilter {
    pub(crate) text: String,
    pub(crate) targets: Targets,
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
