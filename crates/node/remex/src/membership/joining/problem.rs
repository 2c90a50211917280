//! Why the node has not joined a cluster yet, and what the operator can do.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use remex_input::option_names::OptionNames;

#[derive(Debug)]
pub(crate) struct JoinProblem {
    /// Adapts advice to the command line of this node. The caller of the node adapts the errors that stop it.
    option_names: OptionNames,
    text: ArcSwapOption<String>,
}

impl JoinProblem {
    pub(crate) fn new(option_names: OptionNames) -> Self {
        Self { option_names, text: ArcSwapOption::default() }
    }

    pub(crate) fn get(&self) -> Option<Arc<String>> {
        self.text.load_full()
    }

    pub(super) fn clear(&self) {
        self.text.store(None);
    }

    /// Returns the published text if it has changed, so that the caller logs it once.
    pub(super) fn publish(&self, text: &str) -> Option<Arc<String>> {
        let text = Arc::new(self.option_names.translate(text));
        let before = self.text.swap(Some(Arc::clone(&text))).unwrap_or_default();
        (text != before).then_some(text)
    }
}
