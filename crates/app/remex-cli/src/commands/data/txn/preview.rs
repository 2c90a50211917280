//! `remex txn --dry-run`: a node selects the branches of a copy of the transaction that has no writes.

use remex_client::{Call, DeletePrefix, Deleted, Method, OperationResult, TransactionResult};
use remex_http::mount::key_text;
use remex_model::auth::describe_range;
use remex_model::{Key, List, Operation, Transaction, Value, Write};
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;

use crate::commands::dry_run::rules::Selected;
use crate::commands::dry_run::{self, keys};
use crate::commands::transfer::counted;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};

/// A transaction in the format of the API.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Body {
    #[serde(rename = "if")]
    conditions: Vec<Box<RawValue>>,
    then: Vec<Step>,
    #[serde(rename = "else")]
    otherwise: Vec<Step>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Step {
    Put(Put),
    Delete(Selected),
    Get(Selected),
    Txn(Body),
}

#[derive(Debug, Deserialize)]
struct Put {
    key: String,
    value: Option<Box<RawValue>>,
    text: Option<String>,
    base64: Option<String>,
    lease: Option<String>,
}

/// The conditions of a transaction and of its inner transactions.
#[derive(Debug, Serialize)]
struct Probe<'a> {
    #[serde(rename = "if")]
    conditions: &'a [Box<RawValue>],
    then: Vec<Inner<'a>>,
    #[serde(rename = "else")]
    otherwise: Vec<Inner<'a>>,
}

#[derive(Debug, Serialize)]
struct Inner<'a> {
    txn: Probe<'a>,
}

impl Body {
    fn probe(&self) -> Probe<'_> {
        let [then, otherwise] = [&self.then, &self.otherwise].map(|steps| {
            let inner = steps.iter().filter_map(|step| match step {
                Step::Txn(inner) => Some(Inner { txn: inner.probe() }),
                Step::Put(_) | Step::Delete(_) | Step::Get(_) => None,
            });
            inner.collect()
        });
        Probe { conditions: &self.conditions, then, otherwise }
    }

    /// Returns the operations for the checks of limits and permissions.
    fn write(&self) -> Write {
        let [then, otherwise] =
            [&self.then, &self.otherwise].map(|steps| steps.iter().map(Step::operation).collect());
        Write::Transaction(Box::new(Transaction { comparisons: Vec::new(), then, otherwise }))
    }

    /// Returns the steps of the selected branches. `results` belong to the [`Probe`].
    fn selected(&self, succeeded: bool, results: &[OperationResult]) -> Vec<&Step> {
        let (mut selected, mut results) = (Vec::new(), results.iter());
        for step in if succeeded { &self.then } else { &self.otherwise } {
            match step {
                Step::Txn(inner) => {
                    if let Some(OperationResult::Txn { succeeded, results }) = results.next() {
                        selected.extend(inner.selected(*succeeded, results));
                    }
                }
                Step::Put(_) | Step::Delete(_) | Step::Get(_) => selected.push(step),
            }
        }
        selected
    }
}

impl Step {
    fn operation(&self) -> Operation {
        Operation::Write(match self {
            Self::Put(Put { key, value, text, base64, lease: _ }) => {
                let text = value.as_deref().map(RawValue::get).or(text.as_deref());
                let decoded = base64.as_ref().map(|it| it.trim_end_matches('=').len() * 3 / 4);
                // The checks need only the size of the value.
                let value = Value::raw(vec![0; text.map(str::len).or(decoded).unwrap_or(0)]);
                Write::Put { key: Key::from(key), value, lease: 0 }
            }
            Self::Delete(Selected { key: Some(key), .. }) => Write::Delete { key: Key::from(key) },
            Self::Delete(keys) => Write::DeleteRange { range: keys.range() },
            Self::Get(keys) => {
                return Operation::Read(List { range: keys.range(), limit: 1, ..List::default() });
            }
            Self::Txn(inner) => inner.write(),
        })
    }

    async fn describe(&self, session: &Session<'_>) -> Result<String, Failure> {
        let keys = |keys: &Selected| match &keys.key {
            Some(key) => format!("'{key}'"),
            None => describe_range(&keys.range()),
        };
        Ok(match self {
            Self::Put(Put { key, lease, .. }) => {
                key_text(key.as_bytes()).map_err(dry_run::refused)?;
                if let Some(id) = lease {
                    keys::check_lease(session, id).await?;
                }
                format!("write '{key}'")
            }
            Self::Delete(Selected { prefix: Some(prefix), .. }) => {
                let count = DeletePrefix { dry_run: true, ..DeletePrefix::default() };
                let Deleted { deleted, .. } = session.send(&count.call(prefix)).await?.json()?;
                format!("delete {} under '{prefix}'", counted(deleted, "key"))
            }
            Self::Delete(selected) => format!("delete {}", keys(selected)),
            Self::Get(selected) => format!("read {}", keys(selected)),
            Self::Txn(_) => "apply an inner transaction".to_owned(),
        })
    }
}

/// Prints the operations that a transaction would apply now.
pub(super) async fn run(
    session: &Session<'_>,
    transaction: &remex_client::Transaction,
) -> Result<(), Failure> {
    let invalid = |error: serde_json::Error| {
        Failure::new(Exit::Failure, format!("the transaction is invalid: {error}"))
    };
    let body: Body = serde_json::from_str(&serde_json::to_string(transaction).map_err(invalid)?)
        .map_err(invalid)?;
    keys::check(session, body.write()).await?;
    // The call of the client library would open a session, which is a write.
    let probe = Call::write(Method::POST, "/v1/txn")
        .header("content-type", "application/json")
        .body(serde_json::to_string(&body.probe()).map_err(invalid)?);
    let response = session.send(&probe).await.map_err(|error| match Failure::from(error) {
        Failure { exit: Exit::Unknown, message, .. } => Failure::new(Exit::Unavailable, message),
        failure => failure,
    })?;
    let TransactionResult { succeeded, revision, results, .. } = response.json()?;
    let mut actions = vec![match succeeded {
        true => "apply `then`, because all conditions hold".to_owned(),
        false => "apply `else`, because a condition does not hold".to_owned(),
    }];
    for step in body.selected(succeeded, &results) {
        actions.push(step.describe(session).await?);
    }
    let fields = json!({ "succeeded": succeeded, "revision": revision });
    dry_run::print_with(session.globals, &actions, fields)?;
    if succeeded { Ok(()) } else { Err(Failure::silent(Exit::ConditionFailed)) }
}
