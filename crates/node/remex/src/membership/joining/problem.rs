//! Why the node has not joined a cluster yet, and what the operator can do.

use std::sync::Arc;

use arc_swap::ArcSwapOption;

#[derive(Debug, Default)]
pub(crate) struct JoinProblem {
    text: ArcSwapOption<String>,
}

impl JoinProblem {
    pub(crate) fn get(&self) -> Option<Arc<String>> {
        self.text.load_full()
    }

    pub(super) fn clear(&self) {
        self.text.store(None);
    }

    /// Returns the published text if it has changed, so that the caller logs it once.
    pub(super) fn publish(&self, text: &str) -> Option<Arc<String>> {
        let text = Arc::new(text.to_owned());
        let before = self.text.swap(Some(Arc::clone(&text))).unwrap_or_default();
        (text != before).then_some(text)
    }
}
