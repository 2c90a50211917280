//! [`Warnings`]: prints the side effects of a command, also with `--quiet` and `--yes`.

use remex_client::Response;
use serde::Deserialize;

use crate::terminal::exit::Failure;
use crate::terminal::output;

/// Prints each warning once, although the preview and the write both have it.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    printed: Vec<String>,
}

impl Warnings {
    pub(super) fn print_new(&mut self, mut warnings: Vec<String>) {
        warnings.retain(|warning| !self.printed.contains(warning));
        print(&warnings);
        self.printed.extend(warnings);
    }
}

pub(super) fn print(warnings: &[String]) {
    for warning in warnings {
        output::note_line(&format!("warning: {warning}"));
    }
}

/// Returns the field `warnings` of a response.
pub(super) fn of(response: &Response) -> Result<Vec<String>, Failure> {
    #[derive(Deserialize)]
    struct Body {
        #[serde(default)]
        warnings: Vec<String>,
    }
    Ok(response.json::<Body>()?.warnings)
}
