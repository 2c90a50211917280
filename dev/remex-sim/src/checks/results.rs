//! Checks the results of an entry's commands against the *replay*, a simple model of the state.
//!
//! All nodes must have the same state, which another check covers. So this runs only for the first node that applies an entry.

use remex_command::{Batch, Op, Proposal, SettingChange};
use remex_consensus::Entry;
use remex_state::{AppliedEntry, Change};

use super::Checks;
use super::command::LoggedCommand;
use crate::client::OpKind;
use crate::coverage::Coverage;
use crate::violation::{BrokenInvariant, CheckResult};

impl Checks {
    /// Checks the outcomes and the changes of an entry when the first node has applied it. `coverage` counts the cases that occur.
    pub(crate) fn commands_applied(
        &mut self,
        entry: &Entry,
        applied: &AppliedEntry,
        now_us: u64,
        coverage: &mut Coverage,
    ) -> CheckResult {
        let index = entry.index;
        self.replay.start_entry(&applied.changes);
        // The first entry of a term has no data.
        let settings = if entry.data.is_empty() {
            Vec::new()
        } else {
            self.batch_applied(entry, applied, coverage)?
        };
        self.replay.end_entry(&applied.changes)?;
        self.quotas.end_entry(index, &self.replay, self.authorization.rules());
        // An import that overwrites keys ends the history, whatever the settings are.
        let (_, oldest_revision) = self.imports.overwritten(index);
        self.history.dropped(oldest_revision);
        self.history.applied(index, applied.revision, &settings, now_us);
        self.leases.applied(applied, now_us)
    }

    /// Checks each command of an entry against its result, the receipt. Returns the settings that the commands have changed.
    fn batch_applied(
        &mut self,
        entry: &Entry,
        applied: &AppliedEntry,
        coverage: &mut Coverage,
    ) -> Result<Vec<SettingChange>, BrokenInvariant> {
        let index = entry.index;
        let AppliedEntry { receipts, changes, .. } = applied;
        let undecodable = |error| ("codec", format!("entry {index}: {error}"));
        let batch = Batch::decode(entry.data.clone()).map_err(undecodable)?;
        let command_ids = batch.commands.iter().map(|command| command.id);
        let receipt_ids = receipts.iter().map(|(id, _)| *id);
        ensure!(
            command_ids.eq(receipt_ids),
            "exactly_once",
            "{batch:?} has the receipts {receipts:?}"
        );
        self.acknowledged.applied(index, &batch, receipts);

        let mut settings = Vec::new();
        for (encoded, (id, receipt)) in batch.commands.into_iter().zip(receipts) {
            self.exactly_once.check_id(*id, index)?;
            let logged = Proposal::decode(encoded.command).map_err(undecodable)?;
            let proposal = self.original(logged);
            let rules = self.authorization.rules();
            let user_id = rules.sender(&proposal).map_or(0, |user| rules.id(user));
            let command = LoggedCommand { index, proposal, receipt, user_id };
            self.command_applied(&command, changes, coverage)?;
            if let Some(Op::Settings(changed)) = command.executed() {
                settings.extend_from_slice(changed);
            }
        }
        Ok(settings)
    }

    /// Checks and replays one command. `changes` are those of its whole entry.
    fn command_applied(
        &mut self,
        command: &LoggedCommand<'_>,
        changes: &[Change],
        coverage: &mut Coverage,
    ) -> CheckResult {
        let is_allowed = self.authorization.applied(command, coverage)?;
        if !is_allowed {
            return Ok(());
        }
        let op = &command.proposal.op;
        let replay = &mut self.replay;
        if command.executed().is_some() {
            coverage.ops[OpKind::of(op) as usize] += 1;
        }
        // One delete in steps spans several commands, so these have checks of their own.
        match op {
            Op::DeleteStep { step, writes } => {
                return self.delete_steps.applied(command, step, writes, replay, coverage);
            }
            Op::QueueDelete(range) => return self.queued_deletes.queued(command, range, replay),
            Op::ContinueDelete { keys_max } => {
                return self.queued_deletes.continued(command, *keys_max, replay, coverage);
            }
            _ => {}
        }
        self.exactly_once.check(command, coverage)?;
        self.compaction_marks.applied(command, coverage)?;
        self.backups.applied(command, coverage)?;
        self.quotas.applied(command, replay, self.authorization.rules(), coverage)?;
        match command.executed() {
            // The command was declined, or was a retry, so the model does not change.
            None => Ok(()),
            Some(Op::Import(import)) => {
                self.imports.applied(command, import, changes, replay, coverage)
            }
            Some(Op::Forget(key)) => {
                self.erasures.applied(command.index, key, replay, coverage);
                replay.apply(command)
            }
            Some(_) => replay.apply(command),
        }
    }

    /// Keeps a proposal that a planted bug alters. Returns the request id for the altered copy.
    pub(crate) fn keep_original(&mut self, proposal: Proposal) -> String {
        let request_id = self.originals.len().to_string();
        self.originals.insert(request_id.clone(), proposal);
        request_id
    }

    /// Returns the proposal as its client has sent it. The checks must expect that one, or they would miss the planted bug.
    fn original(&self, logged: Proposal) -> Proposal {
        let Some(origin) = &logged.origin else { return logged };
        match self.originals.get(&origin.request_id) {
            Some(original) => original.clone(),
            None => logged,
        }
    }
}
