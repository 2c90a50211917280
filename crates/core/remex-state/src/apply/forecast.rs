//! Makes the decisions of `apply` for a dry run, and changes nothing.

use remex_command::{Op, Proposal};
use remex_engine::Engine;
use remex_model::{Error, ErrorCode, Write};

use super::plan::Planner;
use super::stop::Stop;
use super::{admin, auth, condition, quota, read_only};
use crate::layers::Fetched;
use crate::state::State;

/// See [`State::forecast`].
pub(super) fn decide(state: &State<impl Engine>, proposal: &Proposal) -> Result<Vec<bool>, Stop> {
    let (State { tables, layers, .. }, fetched) = (state, &mut Fetched::new());
    let identity = auth::authorize(proposal, tables, layers)?;
    read_only::check(&proposal.op, tables)?;
    if let Op::Irregular(irregular) = &proposal.op {
        condition::check(&irregular.conditions, layers, fetched)?;
    }
    let writes: &[Write] = match proposal.op.regular() {
        Op::Writes { conditions, writes } => {
            condition::check(conditions, layers, fetched).map(|()| writes)?
        }
        Op::Transaction(transaction) => &[Write::Transaction(transaction.clone())],
        Op::Auth(change) => state.rules().with_change(change, state.time_ms()).map(|_| &[])?,
        Op::Admin(write) => admin::quotas_after(tables, write).map(|_| &[])?,
        Op::Settings(_) => &[],
        Op::DeleteStep { .. }
        | Op::QueueDelete(_)
        | Op::ContinueDelete { .. }
        | Op::Update { .. }
        | Op::Guarded { .. }
        | Op::Maintenance(_)
        | Op::Import(_)
        | Op::Mirror(_)
        | Op::Forget(_)
        | Op::Backup(_)
        | Op::Irregular(_) => {
            return Err(Error::new(ErrorCode::BadRequest, "this command has no dry run").into());
        }
    };
    // The higher limit applies, because a node raises the cluster version before it proposes a command that needs it.
    let branches = Planner::new(state, fetched, Write::LARGE_RANGE_KEYS_MAX).plan_writes(writes)?;
    quota::check(tables, layers, writes, &branches, &identity, fetched)?;
    Ok(branches)
}
