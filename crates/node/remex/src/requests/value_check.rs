//! Checks the values of a write against the settings `value-format` and `value-schema`, and checks new schemas.
//!
//! The settings of this node may be outdated. A refusal is therefore confirmed with the current ones, and an accepted write gets a
//! [`CheckMark`], which `apply` compares with the settings at its position in the log.

use std::sync::Arc;

use remex_command::{CheckMark, Op, Proposal};
use remex_model::auth::Need;
use remex_model::value_rules::ValueRules;
use remex_model::{Context, Error, SettingId};
use remex_ops::value_check::{Candidate, check_schema, first_violation};

use crate::requests::handler::RequestHandler;
use crate::unpoisoned::read;

impl RequestHandler {
    /// Refuses a value that violates its rule. Returns the mark with which the write must be proposed.
    pub(super) async fn check_values(
        &self,
        context: &Context<'_>,
        Proposal { request_key, op, .. }: &Proposal,
        mut rules: Arc<ValueRules>,
    ) -> Result<Option<CheckMark>, Error> {
        loop {
            let mark = CheckMark::of(op, &rules);
            let candidates = op
                .puts()
                .filter_map(|put| Candidate::new(&rules, put.key, put.value, put.lease))
                .collect();
            let Some(violation) = first_violation(candidates, context.deadline).await? else {
                return Ok(mark);
            };

            let replica = self.wait_linearizable(context).await?;
            let identity = self.authorize(context, Need::User).await?;
            let state = read(&replica.state);
            // The first attempt may have preceded the rule. Without a mark, the retry can only get the stored result.
            if request_key.as_ref().is_some_and(|key| state.knows_request(identity.user_id, key)) {
                return Ok(None);
            }
            rules = Arc::clone(state.settings().value_rules());
            if CheckMark::of(op, &rules) == mark {
                return Err(violation.into());
            }
        }
    }
}

/// Refuses a change of the settings with a schema that no node could use.
pub(super) async fn check_schemas(context: &Context<'_>, op: &Op) -> Result<(), Error> {
    let Op::Settings(changes) = op.regular() else { return Ok(()) };
    for change in changes {
        if change.setting == SettingId::VALUE_SCHEMA && change.has_text() {
            check_schema(&change.text, context.deadline).await?;
        }
    }
    Ok(())
}
