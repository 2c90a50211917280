//! The outcome of one load of `remex bench`.

use anyhow::{Context, ensure};
use serde_json::Value;

use crate::usage::Usage;

#[derive(Debug)]
pub(crate) struct Report {
    pub(crate) json: Value,
    /// Only this text reports requests that have failed during the warm-up.
    pub(crate) stderr: String,
    /// Not valid for a load that first writes its keys, because its measurement begins later.
    pub(crate) usage: Usage,
}

impl Report {
    pub(crate) fn figure(&self, pointer: &str) -> anyhow::Result<f64> {
        let figure = self.json.pointer(pointer).and_then(Value::as_f64);
        figure.with_context(|| format!("the report has no {pointer}"))
    }

    /// Returns the number of failed requests for each error code.
    pub(crate) fn errors(&self) -> impl Iterator<Item = (&String, u64)> {
        let errors = self.json["errors"].as_object().into_iter().flatten();
        errors.filter_map(|(code, count)| Some((code, count.as_u64()?)))
    }

    /// Fails if the report has no valid rate. Failed requests leave it valid, because it does not count them.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        let Self { json, stderr, .. } = self;
        ensure!(json["ops"] != 0, "the load has no rate: {}", stderr.trim());
        ensure!(json["not_found"] == 0, "{} reads have missed keys", json["not_found"]);
        Ok(())
    }

    /// Describes what a reader of the figures must know: failed requests, missed events and warnings.
    pub(crate) fn problems(&self) -> Vec<String> {
        let errors = self.errors().map(|(code, count)| format!("{count} × error `{code}`"));
        let missing = self.json["heartbeats"]["missing_events"].as_u64().filter(|it| *it > 0);
        let missing = missing.map(|count| format!("the watcher missed {count} events"));
        let warnings = self.stderr.lines().filter_map(|line| line.strip_prefix("warning: "));
        errors.chain(missing).chain(warnings.map(str::to_owned)).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn errors_are_reported_beside_a_valid_rate() {
        let mut report = Report {
            json: json!({
                "ops": 5,
                "not_found": 0,
                "errors": {"overloaded": 2},
                "heartbeats": {"missing_events": 3},
            }),
            stderr: "warning: in the warm-up\nhint: wait\n".to_owned(),
            usage: Usage::default(),
        };
        report.check().unwrap();
        assert_eq!(
            report.problems(),
            ["2 × error `overloaded`", "the watcher missed 3 events", "in the warm-up"]
        );
        report.json["ops"] = 0.into();
        report.check().unwrap_err();
    }
}
