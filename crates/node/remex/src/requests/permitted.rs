//! Finds the parts of a range to which a caller has access.

use std::sync::Arc;

use bytes::Bytes;
use remex_model::auth::{Need, Verb};
use remex_model::{ClusterSettings, Context, Error, KeyRange};

use crate::requests::handler::RequestHandler;
use crate::unpoisoned::read;

/// All keys for which a caller has one permission, as ascending ranges.
pub(crate) struct PermittedKeys(Vec<KeyRange>);

impl PermittedKeys {
    pub(crate) fn contains(&self, key: &Bytes) -> bool {
        self.first_from(key) == Some(key)
    }

    fn has_key_with(&self, prefix: &Bytes) -> bool {
        self.first_from(prefix).is_some_and(|key| key.starts_with(prefix))
    }

    /// Returns the first permitted key that is not smaller than `start`.
    fn first_from<'a>(&'a self, start: &'a Bytes) -> Option<&'a Bytes> {
        let ended = self.0.partition_point(|it| it.end.as_ref().is_some_and(|end| end <= start));
        self.0.get(ended).map(|range| start.max(&range.start))
    }
}

impl RequestHandler {
    pub(crate) fn permitted_keys(&self, context: &Context<'_>, verb: Verb) -> PermittedKeys {
        let now_ms = self.clock.now().to_stored_ms();
        let ranges = self.rules.get().permitted(&context.caller, now_ms, verb, &KeyRange::all());
        PermittedKeys(ranges.unwrap_or_default())
    }

    /// Returns the settings without the prefixes in which the caller may neither read nor write a key.
    pub(crate) fn visible_settings(
        &self,
        context: &Context<'_>,
        settings: &Arc<ClusterSettings>,
    ) -> Arc<ClusterSettings> {
        let keys = [Verb::Read, Verb::Write].map(|verb| self.permitted_keys(context, verb));
        let mut visible = Arc::clone(settings);
        for (prefix, setting, _) in settings.all() {
            if !prefix.is_empty() && !keys.iter().any(|keys| keys.has_key_with(prefix)) {
                Arc::make_mut(&mut visible).set(setting, prefix.clone(), None);
            }
        }
        visible
    }

    pub(crate) async fn permitted(
        &self,
        context: &Context<'_>,
        verb: Verb,
        range: KeyRange,
    ) -> Result<Vec<KeyRange>, Error> {
        self.check_open()?;
        if self
            .clock
            .authorize(&self.rules.get(), &context.caller, Need::Range(verb, &range))
            .is_ok()
        {
            return Ok(vec![range]);
        }
        self.authorize(context, Need::User).await?;
        // Outdated rules would silently hide the keys of a new permission.
        let replica = self.wait_readable(context, None).await?;
        let now_ms = self.clock.now().to_stored_ms();
        read(&replica.state).rules().permitted(&context.caller, now_ms, verb, &range)
    }
}
