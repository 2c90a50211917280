//! [`Labels`]: a label selector, as `kubectl -l` takes it and as a workload has it in `spec.selector`.

use remex_model::{Error, ErrorCode};
use serde_json::Value;

/// Requirements on the labels of an object. The default has no requirement, and matches every object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Labels {
    requirements: Vec<Requirement>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Requirement {
    label: String,
    /// The label must have one of these values. `None` stands for any value.
    values: Option<Vec<String>>,
    /// Whether the opposite is required. As in Kubernetes, an object without the label satisfies `a!=b`.
    is_negated: bool,
}

impl Labels {
    /// Parses a text such as `app=web,tier in (front,back),!canary`.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] if a requirement is invalid. An empty text is invalid too, because it is usually an unset
    /// variable of a shell, and would select everything.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut requirements = Vec::new();
        for part in split_requirements(text) {
            let Some(requirement) = Requirement::parse(part.trim()) else {
                let detail = format!("'{}' is not a valid label selector", part.trim());
                return Err(Error::new(ErrorCode::BadRequest, detail)
                    .hint("write app=web, app!=web, app, !app or 'app in (web,db)'"));
            };
            requirements.push(requirement);
        }
        Ok(Self { requirements })
    }

    /// Reads the `spec.selector` of a workload or a Service.
    pub(crate) fn of_selector(selector: &Value) -> Self {
        let mut requirements = Vec::new();
        // A Service and a ReplicationController have the labels directly in their selector.
        let labels = selector.get("matchLabels").unwrap_or(selector);
        for (label, value) in labels.as_object().into_iter().flatten() {
            if let Some(value) = value.as_str() {
                let values = Some(vec![value.to_owned()]);
                requirements.push(Requirement { label: label.clone(), values, is_negated: false });
            }
        }
        for expression in selector["matchExpressions"].as_array().into_iter().flatten() {
            let operator = expression["operator"].as_str().unwrap_or_default();
            let listed = expression["values"].as_array().into_iter().flatten();
            let listed = listed.filter_map(Value::as_str).map(str::to_owned).collect();
            requirements.push(Requirement {
                label: expression["key"].as_str().unwrap_or_default().to_owned(),
                values: matches!(operator, "In" | "NotIn").then_some(listed),
                is_negated: matches!(operator, "NotIn" | "DoesNotExist"),
            });
        }
        Self { requirements }
    }

    /// Returns whether there is no requirement.
    pub fn is_empty(&self) -> bool {
        self.requirements.is_empty()
    }

    /// Returns whether the `metadata.labels` of an object satisfy all requirements.
    pub fn matches(&self, labels: &Value) -> bool {
        self.requirements.iter().all(|requirement| requirement.is_met_by(labels))
    }
}

impl Requirement {
    fn parse(text: &str) -> Option<Self> {
        if let Some((head, list)) = text.split_once('(') {
            let (label, operator) = head.trim().split_once(char::is_whitespace)?;
            let is_negated = match operator.trim() {
                "in" => false,
                "notin" => true,
                _ => return None,
            };
            let values = list.strip_suffix(')')?.split(',').collect();
            return Self::new(label, Some(values), is_negated);
        }
        // The operator `=` is a part of the other two, so it comes last.
        for (operator, is_negated) in [("!=", true), ("==", false), ("=", false)] {
            if let Some((label, value)) = text.split_once(operator) {
                return Self::new(label, Some(vec![value]), is_negated);
            }
        }
        match text.strip_prefix('!') {
            Some(label) => Self::new(label, None, true),
            None => Self::new(text, None, false),
        }
    }

    /// Returns `None` if the label or a value has a character that Kubernetes does not allow.
    fn new(label: &str, values: Option<Vec<&str>>, is_negated: bool) -> Option<Self> {
        let is_allowed = |text: &str| {
            text.trim().chars().all(|it| it.is_ascii_alphanumeric() || "-_./".contains(it))
        };
        let are_values_allowed = values.iter().flatten().all(|value| is_allowed(value));
        if label.trim().is_empty() || !is_allowed(label) || !are_values_allowed {
            return None;
        }
        let values = values.map(|all| all.iter().map(|value| value.trim().to_owned()).collect());
        Some(Self { label: label.trim().to_owned(), values, is_negated })
    }

    fn is_met_by(&self, labels: &Value) -> bool {
        let is_found = match (labels[&self.label].as_str(), &self.values) {
            (None, _) => false,
            (Some(_), None) => true,
            (Some(actual), Some(values)) => values.iter().any(|value| value == actual),
        };
        is_found != self.is_negated
    }
}

/// Splits at the commas that are not inside a list of values.
fn split_requirements(text: &str) -> impl Iterator<Item = &str> {
    let mut is_in_list = false;
    text.split(move |character| {
        match character {
            '(' => is_in_list = true,
            ')' => is_in_list = false,
            _ => {}
        }
        character == ',' && !is_in_list
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn selector_has_the_meaning_that_it_has_in_kubectl() {
        let labels = json!({"app": "web", "example.com/tier": "front"});
        let matches = |text| Labels::parse(text).unwrap().matches(&labels);
        for text in ["app=web", " app == web ", "a!=b", "!a,app", "app in (db, web),a notin (b)"] {
            assert!(matches(text), "{text}");
        }
        for text in ["app=db", "app=web,a", "!app", "example.com/tier notin (front)", "app="] {
            assert!(!matches(text), "{text}");
        }
        for text in ["", "app=web,", "=web", "app:web", "app in web", "app in (web", "a=b c=d"] {
            assert!(Labels::parse(text).is_err(), "{text}");
        }
    }
}
