//! The figures of a run, and their file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::cluster::Target;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Results {
    /// The machine and the versions, in words.
    pub(crate) setup: String,
    /// Differs between two builds of Remex.
    build: String,
    /// In the order of their measurement. The last one is the current part.
    parts: Vec<Part>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Part {
    name: String,
    /// The value of each figure in each round.
    figures: BTreeMap<String, Vec<f64>>,
    /// Errors of a store, and other remarks on the figures.
    notes: BTreeSet<String>,
    failures: BTreeSet<String>,
}

fn key(figure: &str, target: Target) -> String {
    format!("{figure}.{target:?}").to_lowercase()
}

impl Results {
    pub(crate) fn new(setup: String, build: String) -> Self {
        Self { setup, build, parts: Vec::new() }
    }

    /// Takes the parts of an earlier run, if it had the same machine and programs.
    pub(crate) fn resume(&mut self, file: &Path) {
        let earlier = fs::read(file).ok().and_then(|it| serde_json::from_slice::<Self>(&it).ok());
        if let Some(earlier) = earlier.filter(|it| it.setup == self.setup && it.build == self.build)
        {
            *self = earlier;
        }
    }

    pub(crate) fn has_part(&self, name: &str) -> bool {
        self.parts.iter().any(|part| part.name == name)
    }

    /// Replaces the earlier results of this part.
    pub(crate) fn begin_part(&mut self, name: &str) {
        self.parts.retain(|part| part.name != name);
        self.parts.push(Part { name: name.to_owned(), ..Part::default() });
    }

    fn current(&mut self) -> &mut Part {
        self.parts.last_mut().expect("a part has begun")
    }

    pub(crate) fn add(&mut self, figure: &str, target: Target, value: f64) {
        self.current().figures.entry(key(figure, target)).or_default().push(value);
    }

    fn rounds(&self, figure: &str, target: Target) -> &[f64] {
        let values = self.parts.iter().find_map(|part| part.figures.get(&key(figure, target)));
        values.map_or(&[], Vec::as_slice)
    }

    /// Returns the median of a figure.
    pub(crate) fn get(&self, figure: &str, target: Target) -> Option<f64> {
        let mut values = self.rounds(figure, target).to_vec();
        values.sort_by(f64::total_cmp);
        values.get(values.len() / 2).copied()
    }

    /// Returns a figure as a multiple of etcd's.
    pub(crate) fn ratio(&self, figure: &str, target: Target) -> Option<f64> {
        Some(self.get(figure, target)? / self.get(figure, Target::Etcd).filter(|it| *it > 0.0)?)
    }

    /// Returns the lowest and the highest of these multiples in a single round. `None` if the numbers of rounds differ.
    pub(crate) fn spread(&self, figure: &str, target: Target) -> Option<(f64, f64)> {
        let (own, etcd) = (self.rounds(figure, target), self.rounds(figure, Target::Etcd));
        let ratios = own.iter().zip(etcd).map(|(own, etcd)| own / etcd);
        let spread = ratios.clone().reduce(f64::min).zip(ratios.reduce(f64::max));
        spread.filter(|_| own.len() == etcd.len())
    }

    pub(crate) fn add_note(&mut self, note: String) {
        self.current().notes.insert(note);
    }

    pub(crate) fn notes(&self, parts: &[&str]) -> impl Iterator<Item = &String> {
        self.parts.iter().filter(|part| parts.contains(&&*part.name)).flat_map(|part| &part.notes)
    }

    pub(crate) fn add_failure(&mut self, what: &str) {
        self.current().failures.insert(what.to_owned());
    }

    pub(crate) fn failures(&self) -> Vec<String> {
        let failed = self.parts.iter().filter(|part| !part.failures.is_empty());
        let steps = |part: &Part| Vec::from_iter(part.failures.clone()).join("; ");
        failed.map(|part| format!("{} ({})", part.name, steps(part))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratio_compares_medians_and_spread_compares_rounds() {
        let mut results = Results::default();
        results.begin_part("part");
        for (remex, etcd) in [(90.0, 10.0), (20.0, 20.0), (60.0, 30.0)] {
            results.add("rate", Target::Grpc, remex);
            results.add("rate", Target::Etcd, etcd);
        }
        assert_eq!(results.ratio("rate", Target::Grpc), Some(3.0));
        assert_eq!(results.spread("rate", Target::Grpc), Some((1.0, 9.0)));
        assert_eq!(results.ratio("rate", Target::Http), None);
        results.add("rate", Target::Etcd, 40.0);
        assert_eq!(results.spread("rate", Target::Grpc), None);
    }
}
