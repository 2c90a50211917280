//! [`Deletes`]: the warnings of `remex del` for the prefixes that a transaction deletes.

use remex_client::Transaction;
use serde_json::Value;

use crate::commands::data::del;
use crate::commands::warnings;
use crate::requester::Requester;
use crate::terminal::exit::Failure;

/// Number of checked prefixes in each branch. Each one takes a request.
const PREFIXES_MAX: usize = 16;

/// The warnings of both branches, without their nested transactions.
#[derive(Debug)]
pub(super) struct Deletes {
    then: Vec<String>,
    otherwise: Vec<String>,
}

impl Deletes {
    /// Looks at the keys, which must happen before the transaction deletes them.
    pub(super) async fn check(
        requester: &Requester<'_>,
        transaction: &Transaction,
    ) -> Result<Self, Failure> {
        // The node reports a transaction that is nested too deeply for this conversion.
        let fields = serde_json::to_value(transaction).unwrap_or_default();
        let then = check_branch(requester, &fields["then"]).await?;
        let otherwise = check_branch(requester, &fields["else"]).await?;
        Ok(Self { then, otherwise })
    }

    /// Prints the warnings of the branch that the conditions have selected.
    pub(super) fn warn(&self, succeeded: bool) {
        warnings::print(if succeeded { &self.then } else { &self.otherwise });
    }
}

async fn check_branch(requester: &Requester<'_>, branch: &Value) -> Result<Vec<String>, Failure> {
    let operations = branch.as_array().into_iter().flatten();
    let prefixes = Vec::from_iter(operations.filter_map(|it| it["delete"]["prefix"].as_str()));
    let mut found = Vec::new();
    for prefix in prefixes.iter().take(PREFIXES_MAX) {
        match requester.send(&del::dry_run_call(prefix)).await {
            Ok(response) => found.extend(warnings::of(&response)?),
            // The transaction may still be allowed, for example without the permission to read.
            Err(error) if matches!(error.status, Some(400..500)) => {}
            // A slow count must not prevent a transaction that may not even take this branch.
            Err(error) => {
                found.push(format!("not all prefixes were checked for locks and leases: {error}"));
                break;
            }
        }
    }
    if prefixes.len() > PREFIXES_MAX {
        found.push(format!(
            "only {PREFIXES_MAX} prefixes were checked for locks, leases and siblings"
        ));
    }
    Ok(found)
}
