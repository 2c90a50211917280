//! Converts released commands to a [`Proposal`], and a [`Receipt`] to the released [`Outcome`].

use bytes::Bytes;

use crate::backup::BackupWrite;
use crate::mirror::MirrorWrite;
use crate::{
    Action, Applied, Base, ClusterVersion, Command, Declined, DecodeError, Error, Failure, Guard,
    Import, Key, KeyRange, Limits, MaintenanceWrite, Message, Op, Operation, Origin, Outcome,
    Proposal, Receipt, Refusal, Replacement, RequestKey, SESSION_ID_MIN, SettingChange, Update,
    Value, Write, WriteResult, Written, codec,
};

impl Proposal {
    /// Converts a released command without copying its writes.
    #[inline]
    pub fn from_command(command: Command) -> Self {
        let Command { request_key, conditions, mut writes, delete_step, origin } = command;
        let op = match writes[..] {
            [Write::Transaction(_) | Write::Auth(_) | Write::Admin(_)] => match writes.remove(0) {
                Write::Transaction(transaction) => Op::Transaction(transaction),
                Write::Auth(change) => Op::Auth(change),
                Write::Admin(write) => Op::Admin(write),
                other => Op::writes(vec![other]),
            },
            [Write::Set { .. }, ..] if delete_step.is_none() => {
                let changes: Option<_> = writes.iter().map(to_setting_change).collect();
                changes.map_or(Op::writes(writes), Op::Settings)
            }
            _ => Op::writes(writes),
        };
        Self { origin, request_key, message: None, op: op.with_head(conditions, delete_step) }
    }

    /// Converts a released command of any kind.
    pub fn from_extended(command: ExtendedCommand) -> Self {
        command.proposal
    }

    /// Returns the value of [`ExtendedCommand::command`].
    fn to_command(&self) -> Command {
        let writes = match self.op.regular() {
            Op::Writes { writes, .. }
            | Op::DeleteStep { writes, .. }
            | Op::Guarded { writes, .. } => writes.clone(),
            Op::Transaction(transaction) => vec![Write::Transaction(transaction.clone())],
            Op::Update { put, .. } => put.iter().map(|put| put.to_write()).collect(),
            Op::Auth(change) => vec![Write::Auth(change.clone())],
            Op::Admin(write) => vec![Write::Admin(write.clone())],
            Op::Settings(_)
            | Op::Maintenance(_)
            | Op::Import(_)
            | Op::Mirror(_)
            | Op::Forget(_)
            | Op::Backup(_)
            | Op::QueueDelete(_)
            | Op::ContinueDelete { .. }
            | Op::Irregular(_) => Vec::new(),
        };
        let (conditions, step) = self.op.head();
        Command {
            request_key: self.request_key.clone(),
            conditions: conditions.to_vec(),
            writes,
            delete_step: step.cloned(),
            origin: self.origin.clone(),
        }
    }
}

fn can_change_keys(op: &Op) -> bool {
    op.footprint().any(|touch| match touch.action {
        Action::Put(_) | Action::SetLease | Action::Delete | Action::DeleteInSteps => true,
        // A client session is a lease without keys.
        Action::Revoke => touch.lease_use().is_some_and(|(lease, _)| lease < SESSION_ID_MIN),
        _ => false,
    })
}

fn to_setting_change(write: &Write) -> Option<SettingChange> {
    let Write::Set { setting, prefix, value } = write else { return None };
    Some(SettingChange::new(setting.id(), prefix.clone(), *value))
}

impl Receipt {
    /// Converts the receipt to the released type.
    #[inline]
    pub fn into_outcome(self) -> Outcome {
        let (revision, repeated) = (self.revision, matches!(self.applied, Applied::Repeated(_)));
        match self.applied.into_results() {
            Ok(results) => Outcome::Written(Written { revision, results, repeated }),
            Err(Declined::Condition { position, current }) => {
                Outcome::Refused(Refusal { revision, condition: position, current })
            }
            Err(Declined::KeyReused) => Outcome::KeyReused { revision },
            Err(Declined::Aborted) => Outcome::Failed { revision, failure: Failure::ABORTED },
            Err(Declined::Failed(failure)) => Outcome::Failed { revision, failure },
        }
    }
}

impl Applied {
    /// Returns the value of [`Written::results`]. The state stores it for retries, so it must never change.
    #[inline]
    pub(crate) fn into_results(self) -> Result<Vec<WriteResult>, Declined> {
        Ok(match self {
            Self::Written(results) | Self::Repeated(results) => results,
            Self::Deleted(count) => vec![WriteResult::Deleted { count, previous: None }],
            Self::Transaction(result) => vec![WriteResult::Transaction(result)],
            Self::SettingsChanged(count) => vec![WriteResult::Set; count],
            Self::RulesChanged
            | Self::QuotaChanged
            | Self::Audited
            | Self::Maintained { has_changed: true }
            | Self::Forgotten
            | Self::BackupsChanged => vec![WriteResult::Set],
            Self::Maintained { has_changed: false } | Self::Imported | Self::DeleteQueued(_) => {
                Vec::new()
            }
            Self::Declined(declined) => return Err(declined),
        })
    }
}

impl Operation {
    /// Fails its transaction with [`Failure::ABORTED`] if its branch is selected, so that nothing is written.
    pub const ABORT: Self = Self::Write(codec::ABORT);
}

impl Failure {
    /// The failure of a transaction whose selected branch has [`Operation::ABORT`].
    pub const ABORTED: Self = Self::LeaseNotFound(0);
}

impl From<Failure> for Declined {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl Limits {
    /// Checks a command.
    ///
    /// # Errors
    /// The error has the value, the limit, and the option that raises the limit.
    pub fn admit_command(&self, command: &Command) -> Result<(), Error> {
        command.to_proposal().admit(self)
    }

    /// Checks a command of any kind.
    ///
    /// # Errors
    /// See [`Limits::admit_command`].
    pub fn admit_extended(&self, command: &ExtendedCommand) -> Result<(), Error> {
        command.proposal.admit(self)
    }
}

/// Any command of the log: a [`Command`], or one of the newer kinds, for which this type has constructors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtendedCommand {
    proposal: Proposal,
    /// Follows from `proposal`. It is stored because [`ExtendedCommand::command`] returns a reference.
    command: Command,
}

impl ExtendedCommand {
    pub(super) fn of(proposal: Proposal) -> Self {
        Self { command: proposal.to_command(), proposal }
    }

    fn new(op: Op, request_key: Option<RequestKey>) -> Self {
        Self::of(Proposal::new(op, request_key))
    }

    fn op(&self) -> &Op {
        self.proposal.op.regular()
    }

    /// Creates a command that makes all of these changes or none.
    pub fn change_settings(settings: Vec<SettingChange>, request_key: Option<RequestKey>) -> Self {
        let op = if settings.is_empty() { Op::NOTHING } else { Op::Settings(settings) };
        Self::new(op, request_key)
    }

    /// Creates a command that applies puts and deletes at one revision if a range has not changed. It may have no writes.
    pub fn guarded(guard: Guard, writes: Vec<Write>, request_key: Option<RequestKey>) -> Self {
        Self::new(Op::Guarded { guard: Box::new(guard), writes }, request_key)
    }

    /// Creates a command like [`Write::DeleteRange`] that the cluster finishes even if its caller or its node fails.
    pub fn queued_delete(range: KeyRange) -> Self {
        Self::new(Op::QueueDelete(Box::new(range)), None)
    }

    /// Creates a command that erases the earlier values of a key. Send it with `Service::forget`.
    pub fn forget(key: Key) -> Self {
        Self::new(Op::Forget(key), None)
    }

    /// Creates a command that changes the schedule or a job of the backups.
    pub fn backup(write: BackupWrite) -> Self {
        Self::new(Op::Backup(Box::new(write)), None)
    }

    /// Creates a command that applies one step of an import.
    pub fn import(import: Import, request_key: Option<RequestKey>) -> Self {
        Self::new(Op::Import(Box::new(import)), request_key)
    }

    #[doc(hidden)]
    pub fn mirror(write: MirrorWrite) -> Self {
        Self::new(Op::Mirror(Box::new(write)), None)
    }

    /// Creates an [`Update`] that writes a value if the key has the state `base`.
    pub fn update(
        request_key: Option<RequestKey>,
        fingerprint: u64,
        key: Key,
        value: Value,
        base: Base,
    ) -> Self {
        let put = Some(Box::new(Replacement { key, value, base, lease: 0 }));
        Self::new(Op::Update { fingerprint, put }, request_key)
    }

    /// Creates an [`Update`] that ends a request without a write.
    pub fn failed_update(request_key: Option<RequestKey>, fingerprint: u64) -> Self {
        Self::new(Op::Update { fingerprint, put: None }, request_key)
    }

    /// Returns the condition for the writes of [`ExtendedCommand::command`].
    pub fn guard(&self) -> Option<&Guard> {
        if let Op::Guarded { guard, .. } = self.op() { Some(guard) } else { None }
    }

    /// Returns the key whose earlier values the command erases. Such a command has no other writes.
    pub fn as_forget(&self) -> Option<&Key> {
        if let Op::Forget(key) = self.op() { Some(key) } else { None }
    }

    /// Returns the change of the backups. Such a command has no other writes.
    pub fn as_backup(&self) -> Option<&BackupWrite> {
        if let Op::Backup(write) = self.op() { Some(write) } else { None }
    }

    /// Returns the update. Its put is in [`ExtendedCommand::command`].
    pub fn as_update(&self) -> Option<Update> {
        let Op::Update { fingerprint, put } = self.op() else { return None };
        Some(Update { fingerprint: *fingerprint, base: put.as_ref().map(|put| put.base) })
    }

    /// Returns the step of an import. Such a command has no other writes.
    pub fn as_import(&self) -> Option<&Import> {
        if let Op::Import(import) = self.op() { Some(import) } else { None }
    }

    /// Returns the change of the compaction mark or of an alarm. Such a command has no other writes.
    pub fn maintenance(&self) -> Option<MaintenanceWrite> {
        if let Op::Maintenance(write) = self.op() { Some(*write) } else { None }
    }

    /// Returns the changes of settings. If there are any, [`ExtendedCommand::command`] has no writes.
    pub fn settings(&self) -> &[SettingChange] {
        if let Op::Settings(changes) = self.op() { changes } else { &[] }
    }

    /// Returns whether the command needs the role root in `Service::write_extended`.
    pub fn is_privileged(&self) -> bool {
        matches!(
            self.op(),
            Op::Maintenance(_)
                | Op::Import(_)
                | Op::Mirror(_)
                | Op::Forget(_)
                | Op::Backup(_)
                | Op::ContinueDelete { .. }
        )
    }

    /// Returns the command without its changes of settings.
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// Returns [`ExtendedCommand::command`] and [`ExtendedCommand::settings`].
    pub fn into_parts(self) -> (Command, Vec<SettingChange>) {
        let settings = self.settings().to_vec();
        (self.command, settings)
    }

    /// Stores a message with the revision of the command. A command that cannot change keys ignores it, and so does not need
    /// [`ClusterVersion::MESSAGES`].
    #[must_use]
    pub fn with_message(mut self, message: Option<Message>) -> Self {
        if message.is_none() || can_change_keys(&self.proposal.op) {
            self.proposal.message = message;
        }
        self
    }

    /// Sets [`Command::origin`].
    pub fn set_origin(&mut self, origin: Option<Box<Origin>>) {
        self.command.origin.clone_from(&origin);
        self.proposal.origin = origin;
    }

    /// Returns the equivalent [`Command`], or `None` if that type cannot express the command.
    pub fn to_released(&self) -> Option<Command> {
        let mut command = self.command.clone();
        for change in self.settings() {
            command.writes.push(change.clone().into_write().ok()?);
        }
        (command.to_proposal() == self.proposal).then_some(command)
    }

    /// Returns the cluster version that the command requires.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.proposal.since()
    }

    /// Returns the encoded command.
    pub fn to_bytes(&self) -> Bytes {
        self.proposal.to_bytes()
    }

    /// Decodes a command. Keys and values share the memory of `input`.
    ///
    /// # Errors
    /// Returns an error if the input is not exactly one command of a known version.
    pub fn decode(input: &Bytes) -> Result<Self, DecodeError> {
        Proposal::decode(input.clone()).map(Self::of)
    }
}

impl From<MaintenanceWrite> for ExtendedCommand {
    fn from(write: MaintenanceWrite) -> Self {
        Self::new(Op::Maintenance(write), None)
    }
}

impl From<Command> for ExtendedCommand {
    /// If the command only changes settings, its writes become [`ExtendedCommand::settings`].
    fn from(command: Command) -> Self {
        Self::of(Proposal::from_command(command))
    }
}
