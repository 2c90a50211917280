//! Selects the branches of transactions and checks that all writes are possible, before anything is written.

use remex_command::{Action, Declined, Footprint, Keys, Touch};
use remex_engine::Engine;
use remex_model::{Comparison, Error, ErrorCode, Failure, KeyRange, Transaction, Write};

use super::comparison::{Comparer, needs_value};
use super::stop::Stop;
use crate::layers::{Fetched, Layers};
use crate::state::State;
use crate::tables::leases::Leases;

/// Checks the footprint of one operation against the keys and the leases.
pub(super) struct Planner<'a, E> {
    layers: &'a Layers<E>,
    leases: &'a Leases,
    fetched: &'a mut Fetched,
    /// Number of further keys that the ranges which are compared or deleted may have.
    keys_left: u64,
    comparer: Comparer,
    /// Whether the comparisons of each transaction hold, in the order of execution.
    branches: Vec<bool>,
    /// A write usually replaces the compared key, and then needs its value for the history.
    may_write: bool,
}

impl<'a, E: Engine> Planner<'a, E> {
    pub(super) fn new(state: &'a State<E>, fetched: &'a mut Fetched, keys_max: u64) -> Self {
        let (layers, leases, comparer) = (&state.layers, &state.tables.leases, Comparer::default());
        Self {
            layers,
            leases,
            fetched,
            keys_left: keys_max,
            comparer,
            branches: Vec::new(),
            may_write: true,
        }
    }

    /// Declares that the command only reads.
    pub(super) fn without_writes(self) -> Self {
        Self { may_write: false, ..self }
    }

    /// Returns the selected branches of these writes.
    pub(super) fn plan_writes(mut self, writes: &[Write]) -> Result<Vec<bool>, Stop> {
        // The first write may grant the lease of the later ones.
        let is_granted = |declined: &Declined| {
            matches!(*writes, [Write::GrantLease { lease, .. }, ..]
                if *declined == Failure::LeaseNotFound(lease).into())
        };
        for write in writes.chunks(1) {
            match self.check(Footprint::of_writes(write)) {
                Err(Stop::Declined(declined)) if is_granted(&declined) => {}
                checked => checked?,
            }
        }
        Ok(self.branches)
    }

    /// Returns the selected branches of a transaction.
    pub(super) fn plan_transaction(mut self, transaction: &Transaction) -> Result<Vec<bool>, Stop> {
        self.check(Footprint::of_transaction(transaction))?;
        Ok(self.branches)
    }

    fn check(&mut self, mut footprint: Footprint<'_>) -> Result<(), Stop> {
        let mut succeeded = true;
        while let Some(touch) = footprint.next() {
            match (touch.action, touch.keys) {
                (Action::Compare(comparison), _) => {
                    succeeded = succeeded && self.compare(comparison)?
                }
                (Action::Branch, _) => {
                    footprint.select(succeeded);
                    self.branches.push(std::mem::replace(&mut succeeded, true));
                }
                (Action::Delete, Keys::Range(range)) if touch.is_nested => {
                    self.count_keys(range)?
                }
                (Action::SetLease, Keys::One(key)) => {
                    let record = self.layers.current(key.bytes(), self.fetched)?;
                    record.ok_or_else(|| Failure::KeyNotFound(key.clone()))?;
                }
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

    fn check_lease(&self, Touch { action, lease, .. }: Touch<'_>) -> Result<(), Failure> {
        let is_live = || self.leases.live(lease).is_some();
        let is_found = match action {
            Action::Grant if self.leases.exists(lease) => return Err(Failure::LeaseExists(lease)),
            Action::Grant => return self.leases.check_capacity(lease),
            // Earlier releases apply an abort as a renewal that fails, and all nodes must agree on every entry.
            Action::Renew | Action::Abort => is_live(),
            Action::Revoke => self.leases.exists(lease),
            _ => lease == 0 || is_live(),
        };
        if is_found { Ok(()) } else { Err(Failure::LeaseNotFound(lease)) }
    }

    fn compare(&mut self, comparison: &Comparison) -> Result<bool, Stop> {
        if let Some(key) = comparison.range.as_key() {
            if !self.may_write && !needs_value(comparison) {
                let record = self.layers.get_without_value(key.bytes(), None)?;
                return Ok(self.comparer.holds(comparison, record.as_ref())?);
            }
            let record = self.layers.current(key.bytes(), self.fetched)?;
            return Ok(self.comparer.holds(comparison, record)?);
        }
        let mut is_empty = true;
        for found in self.layers.records(&comparison.range) {
            let record = found?.1.read(needs_value(comparison))?.record;
            if !self.comparer.holds(comparison, Some(&record))? {
                return Ok(false);
            }
            is_empty = false;
            self.count_key()?;
        }
        Ok(!is_empty || self.comparer.holds(comparison, None)?)
    }

    /// Counts the existing keys of a range.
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
