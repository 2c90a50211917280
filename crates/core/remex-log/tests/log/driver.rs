//! Random operations on a log.

use remex_log::{Disk, HardState, Log, LogError, Position, SpareJob};

use crate::entry;
use crate::model::ExpectedLog;

/// A random number generator, and the expected content of the log.
pub(crate) struct RandomDriver {
    pub(crate) expected_log: ExpectedLog,
    rng: fastrand::Rng,
}

impl RandomDriver {
    pub(crate) fn new(seed: u64) -> Self {
        Self { expected_log: ExpectedLog::new(), rng: fastrand::Rng::with_seed(seed) }
    }

    pub(crate) fn chance(&mut self, percent: u32) -> bool {
        self.rng.u32(0..100) < percent
    }

    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.rng.u64(0..limit)
    }

    /// Runs one random operation.
    pub(crate) fn step<D: Disk>(&mut self, log: &mut Log<D>) -> Result<(), LogError> {
        match self.rng.u32(0..100) {
            0..45 => self.append(log),
            45..75 => self.expected_log.sync(log),
            75..80 => log.mark_synced(),
            80..90 => self.trim(log),
            90..93 => self.start_after(log),
            93..96 => {
                // The log stays usable if a spare file cannot be created.
                if let Some(Ok(spare)) = log.spare_job().map(SpareJob::run) {
                    log.add_spare(spare);
                }
                Ok(())
            }
            _ => {
                log.read(log.first_index(), log.last_index() + 1, 0)?;
                assert!(self.expected_log.matches(log));
                Ok(())
            }
        }
    }

    fn append<D: Disk>(&mut self, log: &mut Log<D>) -> Result<(), LogError> {
        let model = self.expected_log.now().clone();
        let hard_state = self.chance(40).then(|| HardState {
            term: model.hard_state.term + 1,
            vote: self.rng.u64(0..4),
            commit: self.rng.u64(0..=model.last_index() + 2),
        });
        let floor = model.base.index.max(self.expected_log.trimmed).min(model.last_index());
        let conflict = self.chance(20);
        let first = match (conflict, self.chance(50)) {
            (false, _) => model.last_index() + 1,
            // Replaces all entries that were not released. Some segments then contain only replaced
            // entries, and the test releases them too.
            (true, true) => floor + 1,
            (true, false) => self.rng.u64(floor..=model.last_index()) + 1,
        };
        let count = self.rng.u64(0..6);
        let term = model.hard_state.term + u64::from(conflict);
        let new: Vec<_> = (first..first + count)
            .map(|index| {
                let bytes = if self.chance(10) { 4096 } else { self.rng.usize(0..600) };
                entry(index, term, bytes)
            })
            .collect();
        self.expected_log.append(log, hard_state, &new)
    }

    fn trim<D: Disk>(&mut self, log: &mut Log<D>) -> Result<(), LogError> {
        let least = self.expected_log.certain_index();
        let up_to = self.expected_log.trimmed.min(least) + self.rng.u64(0..4);
        let up_to = if self.chance(70) { up_to.min(least) } else { self.rng.u64(0..=least) };
        let keep_bytes = self.rng.u64(0..3) * 8192;
        self.expected_log.trim(log, up_to, keep_bytes)
    }

    fn start_after<D: Disk>(&mut self, log: &mut Log<D>) -> Result<(), LogError> {
        let model = self.expected_log.now();
        let (last, term) = (model.last_index(), model.hard_state.term);
        let index = last + self.rng.u64(0..20);
        self.expected_log.start_after(log, None, Position { index, term })
    }
}
