//! Selects the branches of transactions and checks that all writes are possible, before anything is written.
//!
//! A command is atomic, and the state cannot roll a write back. So the [`Planner`] first walks the footprint and finds every
//! reason to fail, such as a missing lease or an abort. As in etcd, all comparisons see the state before the command, even
//! those of inner transactions.
//!
//! The plan is a list of branches: `true` for each transaction whose comparisons all hold, in the order of execution. The
//! modules `quota` and `transaction` follow this list, and compare nothing again.
//!
//! A *touch* is one item of a footprint: an action with its keys and its lease, where 0 means no lease. An *abort* is a write
//! that fails its transaction on purpose. `Stop` means that the command is declined, or that the node cannot continue.

use remex_command::{Action, Declined, Footprint, Keys, Touch};
use remex_engine::Engine;
use remex_model::{Comparison, Error, ErrorCode, Failure, Key, KeyRange, Transaction, Write};

use super::comparison::{Comparer, needs_value};
use super::stop::Stop;
use crate::layers::{Fetched, Layers};
use crate::state::State;
use crate::tables::leases::Leases;

/// The log has no tag for an abort, and stores it as a renewal of this lease. No API grants it, so earlier releases fail the
/// transaction too. But a program that embeds a node can grant it, and all releases must then agree that the renewal succeeds.
const LEASE_OF_ABORTS: u64 = 0;

/// Checks the footprint of one operation against the keys and the leases.
pub(super) struct Planner<'a, E> {
    /// The keys: the write buffers in memory, and the engine below them.
    layers: &'a Layers<E>,
    leases: &'a Leases,
    /// The records that the command has read so far, so that its writes need not read them again.
    fetched: &'a mut Fetched,
    /// How many more keys the command may compare or delete in ranges. The limit bounds the time for one log entry.
    keys_left: u64,
    comparer: Comparer,
    /// Whether the comparisons of each transaction hold, in the order of execution.
    branches: Vec<bool>,
    /// False if the command only reads.
    may_write: bool,
}

impl<'a, E: Engine> Planner<'a, E> {
    pub(super) fn new(state: &'a State<E>, fetched: &'a mut Fetched, keys_max: u64) -> Self {
        Self {
            layers: &state.layers,
            leases: &state.tables.leases,
            fetched,
            keys_left: keys_max,
            comparer: Comparer::default(),
            branches: Vec::new(),
            may_write: true,
        }
    }

    /// Declares that the command only reads.
    pub(super) fn without_writes(self) -> Self {
        Self { may_write: false, ..self }
    }

    /// Checks that these writes are possible. Returns the selected branches of the transactions among them.
    pub(super) fn plan_writes(mut self, writes: &[Write]) -> Result<Vec<bool>, Stop> {
        // A put with a time to live follows the grant of its lease, which does not exist yet during the planning.
        let granted = match writes.first() {
            Some(Write::GrantLease { lease, .. }) => Some(*lease),
            _ => None,
        };
        for write in writes {
            match self.check(Footprint::of_writes(std::slice::from_ref(write))) {
                Err(Stop::Declined(Declined::Failed(Failure::LeaseNotFound(lease))))
                    if granted == Some(lease) => {}
                // An abort is a renewal of this lease, so it also succeeds after the grant.
                Err(Stop::Declined(Declined::Aborted)) if granted == Some(LEASE_OF_ABORTS) => {}
                checked => checked?,
            }
        }
        Ok(self.branches)
    }

    /// Checks that a transaction is possible. Returns its selected branch, and those of its inner transactions.
    pub(super) fn plan_transaction(mut self, transaction: &Transaction) -> Result<Vec<bool>, Stop> {
        self.check(Footprint::of_transaction(transaction))?;
        Ok(self.branches)
    }

    /// Walks the selected branches of a footprint, and stops at the first touch that is impossible.
    fn check(&mut self, mut footprint: Footprint<'_>) -> Result<(), Stop> {
        // Whether all comparisons of the current transaction have held so far.
        let mut succeeded = true;
        while let Some(touch) = footprint.next() {
            match (touch.action, touch.keys) {
                (Action::Compare(comparison), _) if succeeded => {
                    succeeded = self.compare(comparison)?
                }
                // A transaction has made all its comparisons, and the footprint continues with the selected branch.
                (Action::Branch, _) => {
                    footprint.select(succeeded);
                    self.branches.push(succeeded);
                    succeeded = true;
                }
                (Action::Abort, _) if self.leases.live(LEASE_OF_ABORTS).is_none() => {
                    return Err(Stop::Declined(Declined::Aborted));
                }
                // Only a range inside a transaction counts. The node splits other large ranges into steps before it proposes them.
                (Action::Delete, Keys::Range(range)) if touch.is_nested => {
                    self.count_keys(range)?
                }
                (Action::SetLease, Keys::One(key)) => self.check_exists(key)?,
                (Action::ChangeRules(_) | Action::Admin(_), _) => {
                    let detail =
                        "a change of users or quotas must be the only write of its request";
                    return Err(Error::new(ErrorCode::BadRequest, detail).into());
                }
                _ => {}
            }
            self.check_lease(touch)?;
        }
        Ok(())
    }

    fn check_exists(&mut self, key: &Key) -> Result<(), Stop> {
        match self.layers.current(key.bytes(), self.fetched)? {
            Some(_) => Ok(()),
            None => Err(Failure::KeyNotFound(key.clone()).into()),
        }
    }

    /// Checks that the lease of a touch exists, or that it can be granted.
    fn check_lease(&self, Touch { action, lease, .. }: Touch<'_>) -> Result<(), Failure> {
        let is_live = || self.leases.live(lease).is_some();
        let is_found = match action {
            Action::Grant if self.leases.exists(lease) => return Err(Failure::LeaseExists(lease)),
            Action::Grant => return self.leases.check_capacity(lease),
            Action::Renew => is_live(),
            // A large lease loses its keys in several revokes. After the first one it still exists, but is not live.
            Action::Revoke => self.leases.exists(lease),
            _ => lease == 0 || is_live(),
        };
        if is_found { Ok(()) } else { Err(Failure::LeaseNotFound(lease)) }
    }

    /// Returns whether a comparison holds for its key, or for every key of its range.
    fn compare(&mut self, comparison: &Comparison) -> Result<bool, Stop> {
        match comparison.range.as_key() {
            Some(key) => self.compare_key(comparison, &key),
            None => self.compare_range(comparison),
        }
    }

    fn compare_key(&mut self, comparison: &Comparison, key: &Key) -> Result<bool, Stop> {
        if !self.may_write && !needs_value(comparison) {
            let record = self.layers.get_without_value(key.bytes(), None)?;
            return Ok(self.comparer.holds(comparison, record.as_ref())?);
        }
        // A write usually replaces the compared key, and then needs its value for the history. So one read serves both.
        let record = self.layers.current(key.bytes(), self.fetched)?;
        Ok(self.comparer.holds(comparison, record)?)
    }

    fn compare_range(&mut self, comparison: &Comparison) -> Result<bool, Stop> {
        let mut is_empty = true;
        for found in self.layers.records(&comparison.range) {
            let (_key, stored) = found?;
            let record = stored.read(needs_value(comparison))?.record;
            if !self.comparer.holds(comparison, Some(&record))? {
                return Ok(false);
            }
            is_empty = false;
            self.count_key()?;
        }
        if is_empty {
            // As in etcd, an empty range compares like one missing key.
            return Ok(self.comparer.holds(comparison, None)?);
        }
        Ok(true)
    }

    /// Subtracts the existing keys of a range from `keys_left`.
    fn count_keys(&mut self, range: &KeyRange) -> Result<(), Stop> {
        for found in self.layers.records(range) {
            found?;
            self.count_key()?;
        }
        Ok(())
    }

    /// Counts a key. Returns a failure above the limit for all ranges of a command.
    fn count_key(&mut self) -> Result<(), Failure> {
        self.keys_left = self.keys_left.checked_sub(1).ok_or(Failure::TooManyKeys)?;
        Ok(())
    }
}
