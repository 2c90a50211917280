//! Lists the keys that violate a new `value-format` or `value-schema`.

use remex_client::Call;
use remex_input::text::counted;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::commands::{dry_run, warnings};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output;

/// The search ends once it has found this many keys.
const LISTED_MAX: usize = 10_000;

/// The field `violations` of a response.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Violations {
    items: Vec<Violation>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

#[derive(Debug, Deserialize, Serialize)]
struct Violation {
    key: String,
    detail: String,
}

impl Violations {
    /// Adds the remaining pages to the response to `call`. Returns `None` if the setting is no rule for values.
    pub(super) async fn complete(
        response: &mut Value,
        call: &Call,
        globals: &Globals,
    ) -> Option<Self> {
        let mut all = Self::deserialize(&response["violations"]).ok()?;
        while let Some(cursor) = &all.next
            && all.items.len() < LISTED_MAX
        {
            // The setting may be stored already, so a failure here must not fail the command. `print` reports the gap.
            let Some(page) = Self::read_page(call, cursor, globals).await else { break };
            all.items.extend(page.items);
            all.next = page.next;
        }
        response["violations"] = serde_json::json!(all);
        Some(all)
    }

    async fn read_page(call: &Call, cursor: &str, globals: &Globals) -> Option<Self> {
        // Each page has the full `--timeout`.
        let requester = Requester::open(globals).ok()?;
        let answer = dry_run::ask(&requester, call.clone().query("cursor", cursor), Failure::from)
            .await
            .ok()?;
        Self::deserialize(&answer.fields["violations"]).ok()
    }

    /// Prints the list on standard error, so that a person sees it with every output format.
    pub(super) fn print(&self, globals: &Globals) {
        if !self.items.is_empty() {
            let keys = counted(self.items.len() as u64, "stored value");
            warnings::print(&[format!(
                "the rule would refuse {keys}, but applies only to new writes:"
            )]);
        }
        for Violation { key, detail } in &self.items {
            output::note_line(&format!("  {key}: {detail}"));
        }
        if self.next.is_some() {
            warnings::print(&[
                "not all keys were checked; to check again, repeat the command with --dry-run"
                    .to_owned(),
            ]);
        } else if self.items.is_empty() {
            globals.note("no stored value violates the rule");
        }
    }
}
