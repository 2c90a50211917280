//! Why the node has not joined a cluster yet, and what the operator can do.

use std::sync::Arc;

use arc_swap::ArcSwapOption;

#[derive(Debug)]
pub(crate) struct JoinProblem {
    text: ArcSwapOption<String>,
    /// The `--join` list.
    listed: Vec<String>,
}

impl JoinProblem {
    pub(super) fn new(listed: Vec<String>) -> Self {
        Self { text: ArcSwapOption::empty(), listed }
    }

    pub(crate) fn get(&self) -> Option<Arc<String>> {
        if let Some(text) = self.text.load_full() {
            return Some(text);
        }
        // The first attempt has no result while it waits for a name server.
        let error = self.listed.iter().find_map(|address| remex_tls::dns::find_problem(address))?;
        Some(Arc::new(error.to_string()))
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
