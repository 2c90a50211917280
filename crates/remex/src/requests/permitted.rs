//! Finds the parts of a range to which a caller has access.

use remex_model::auth::{Need, Verb};
use remex_model::{Context, Error, KeyRange};

use crate::requests::handler::RequestHandler;
use crate::unpoisoned::read;

impl RequestHandler {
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
