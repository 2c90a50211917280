//! The path of every write of a client: after its admission, it becomes one proposal, several steps, or a read.

use bytes::Bytes;
use remex_command::{Action, Applied, Declined, Op, Proposal, Receipt, Touch};
use remex_model::auth::{Identity, Need, Rules};
use remex_model::{
    Context, Error, ErrorCode, Failure, Key, KeyRange, Limits, Origin, Revision, SESSION_ID_MIN,
    SettingChange, SettingId, Transaction, Write,
};
use remex_state::OperationCounts;

use crate::requests::cluster_settings::default_value;
use crate::requests::handler::RequestHandler;
use crate::requests::tables::Addition;
use crate::unpoisoned::read;

impl RequestHandler {
    /// Checks a proposal and carries it out. The future of a put is copied several times, so the boxes keep it small.
    pub(super) async fn write(
        &self,
        context: &Context<'_>,
        mut proposal: Proposal,
    ) -> Result<Receipt, Error> {
        let (identity, _addition) = self.admit_write(context, &proposal).await?;
        let op = &proposal.op;
        if let Op::QueueDelete(range) = op {
            return Box::pin(self.queue_delete(context, KeyRange::clone(range))).await;
        }
        if let Op::Auth(_) | Op::Admin(_) = op.regular() {
            return Box::pin(self.commit_for_accounts(context, proposal)).await;
        }
        if let Some(pause) = self.limits.contested_keys.find_pause(op) {
            Box::pin(pause.wait(context.deadline)).await;
        }
        let _permit = match self.must_measure(op) {
            true => Box::pin(self.admit_bulk(context, &identity, &proposal)).await?,
            false => None,
        };
        if let Some(transaction) = op.as_read() {
            return Box::pin(self.read_transaction(context, op, transaction)).await;
        }
        match op.as_writes() {
            [Write::DeleteRange { range }] => {
                Box::pin(self.delete_range(context, range.clone(), proposal.request_key)).await
            }
            &[Write::RevokeLease { lease: lease @ ..SESSION_ID_MIN }] => {
                Box::pin(self.revoke_lease(context, &identity, lease, proposal)).await
            }
            [Write::RenewLease { .. }] if !identity.is_unrestricted => {
                Box::pin(self.renew_lease(context, proposal)).await
            }
            _ => {
                unset_to_default(&mut proposal.op);
                self.commit(context, proposal).await
            }
        }
    }

    /// Makes the checks of [`Self::write`] and of the state for a dry run, and proposes nothing. Returns the current revision
    /// and the result of [`remex_state::State::forecast`].
    pub(super) async fn check_write(
        &self,
        context: &Context<'_>,
        Proposal { op, .. }: Proposal,
    ) -> Result<(Revision, Result<Vec<bool>, Declined>), Error> {
        let proposal =
            Proposal { origin: Some(Box::new(Origin::of(context))), request_key: None, op };
        let (identity, _addition) = self.admit_write(context, &proposal).await?;
        let replica = self.wait_readable(context, None).await?;
        if self.must_measure(&proposal.op) {
            self.check_work(context, &identity, &proposal).await?;
        }
        let forecast = replica.read_in_thread(move |replica| {
            let state = read(&replica.state);
            Ok((state.revision(), state.forecast(&proposal)?))
        });
        match forecast.await? {
            (_, Err(Declined::Failed(Failure::Rejected(error)))) => Err(*error),
            forecast => Ok(forecast),
        }
    }

    /// Checks permissions, rates and limits. The caller must keep the [`Addition`] until the write has a result.
    async fn admit_write(
        &self,
        context: &Context<'_>,
        proposal: &Proposal,
    ) -> Result<(Identity, Option<Box<Addition<'_>>>), Error> {
        self.check_open()?;
        let op = &proposal.op;
        if let Op::Forget(_) = op {
            // Other users must call `forget`, which limits their share of the erased keys.
            Box::pin(self.authorize(context, Need::Root)).await?;
        }
        // This check keeps forbidden commands out of the log. The check at apply time decides.
        let identity =
            self.authorize_with(context, |rules| self.authorize_op(rules, context, op)).await?;
        let counted = self.limits.quotas.admit_op(context, &identity, op);
        counted.map_err(|error| self.limits.refusals.note(error))?;
        if let Err(error) = proposal.admit(&self.limits.get()) {
            let [Write::Delete { key }] = op.as_writes() else { return Err(error) };
            proposal.admit(&self.limits_for_stored_key(key, error)?)?;
        }
        let values = op.footprint().filter_map(setting_value).collect();
        let addition = self.admit_prefixes(context, values).await?;
        if let [Write::GrantLease { lease, .. }, ..] = op.as_writes() {
            self.check_lease_share(&identity, *lease)?;
        }
        Ok((identity, addition))
    }

    fn authorize_op(
        &self,
        rules: &Rules,
        context: &Context<'_>,
        op: &Op,
    ) -> Result<Identity, Error> {
        let Context { caller, wants_previous, .. } = context;
        op.authorize(rules, caller, self.clock.now_for(caller), *wants_previous)
    }

    /// Executes the transaction of `op` without a log entry.
    async fn read_transaction(
        &self,
        context: &Context<'_>,
        op: &Op,
        transaction: &Transaction,
    ) -> Result<Receipt, Error> {
        let replica = self.wait_readable(context, None).await?;
        let receipt = replica.read_transaction(transaction.clone()).await;
        if let Ok(Receipt { applied: Applied::Transaction(result), .. }) = &receipt {
            let counts = OperationCounts::of_read(transaction.comparisons.len(), result);
            self.measurements.operations.add(counts);
        }
        // The rules must be at least as new as the data that was read.
        self.authorize_op(read(&replica.state).rules(), context, op).and(receipt)
    }

    /// Returns limits that allow a key which was stored before `max-key-chars` was lowered. Otherwise returns `error`.
    pub(super) fn limits_for_stored_key(&self, key: &Key, error: Error) -> Result<Limits, Error> {
        if error.code == ErrorCode::KeyTooLong
            && key.chars() <= Limits::KEY_CHARS_CEILING
            && let Some(replica) = self.ready_replica()
            && replica.check_running(read(&replica.state).get(key, None))?.record.is_some()
        {
            let limits = Limits::clone(&self.limits.get());
            return Ok(Limits { key_chars_max: key.chars(), ..limits });
        }
        Err(error)
    }
}

/// Returns the setting and the prefix for which a value is stored.
fn setting_value(touch: Touch<'_>) -> Option<(SettingId, &Bytes)> {
    let Action::Configure(setting, prefix, Some(_)) = touch.action else { return None };
    Some((setting, prefix))
}

/// Replaces the removal of one setting with its default. Without a stored value, each node would use its own option.
fn unset_to_default(op: &mut Op) {
    let op = if let Op::Irregular(irregular) = op { &mut irregular.op } else { op };
    if let Op::Settings(changes) = op
        && let [SettingChange { setting, prefix, value: value @ None, .. }] = &mut changes[..]
        && prefix.is_empty()
    {
        *value = default_value(*setting);
    }
}
