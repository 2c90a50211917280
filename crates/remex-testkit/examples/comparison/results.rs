//! The figures of a run, and their file.

use std::collections::BTreeMap;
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
    figures: BTreeMap<String, f64>,
    failures: Vec<String>,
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

    /// Replaces the earlier results of this part.
    pub(crate) fn begin_part(&mut self, name: &str) {
        self.parts.retain(|part| part.name != name);
        self.parts.push(Part { name: name.to_owned(), ..Part::default() });
    }

    fn current(&mut self) -> &mut Part {
        self.parts.last_mut().expect("a part has begun")
    }

    pub(crate) fn set(&mut self, figure: &str, target: Target, value: f64) {
        self.current().figures.insert(key(figure, target), value);
    }

    pub(crate) fn get(&self, figure: &str, target: Target) -> Option<f64> {
        self.parts.iter().find_map(|part| part.figures.get(&key(figure, target)).copied())
    }

    /// Returns a figure as a multiple of a figure of etcd.
    pub(crate) fn ratio(&self, figure: &str, target: Target, of_etcd: &str) -> Option<f64> {
        Some(self.get(figure, target)? / self.get(of_etcd, Target::Etcd).filter(|it| *it > 0.0)?)
    }

    pub(crate) fn add_failure(&mut self, what: &str) {
        self.current().failures.push(what.to_owned());
    }

    pub(crate) fn failures(&self) -> Vec<String> {
        let failed = self.parts.iter().filter(|part| !part.failures.is_empty());
        failed.map(|part| format!("{} ({})", part.name, part.failures.join("; "))).collect()
    }
}
