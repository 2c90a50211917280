//! Random numbers, all derived from the seed of the run.

/// A probability in units of 1/10,000. An integer gives the same result on every machine.
pub(crate) type PerMyriad = u32;

/// A seeded generator of random numbers. Each part of a simulation has its own generator, so that a
/// change in one part does not change the random numbers of the others.
#[derive(Debug)]
pub(crate) struct Rng(fastrand::Rng);

impl Rng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(fastrand::Rng::with_seed(seed))
    }

    /// Returns a new generator that is seeded from this one.
    pub(crate) fn fork(&mut self) -> Self {
        Self::new(self.number())
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.0.u64(..)
    }

    /// Returns a number from `low` to `high`, both inclusive.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        self.0.u64(low..=high)
    }

    /// Returns a random index for a list of this length, which must not be 0.
    pub(crate) fn below(&mut self, length: usize) -> usize {
        self.0.usize(..length)
    }

    pub(crate) fn chance(&mut self, probability: PerMyriad) -> bool {
        probability > 0 && self.0.u32(..10_000) < probability
    }

    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Returns a random duration with this mean.
    pub(crate) fn with_mean(&mut self, mean: u64) -> u64 {
        self.between(mean / 8, mean.saturating_mul(2) - mean / 8).max(1)
    }
}
