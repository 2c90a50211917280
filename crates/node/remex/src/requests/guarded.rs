//! Admits commands with a [`Guard`].

use remex_model::auth::Need;
use remex_model::{
    Command, Comparison, Context, Error, ExtendedCommand, Field, Guard, Operation, Outcome,
    Relation, Transaction, Write,
};

use crate::requests::handler::RequestHandler;

impl RequestHandler {
    pub(crate) async fn write_guarded(
        &self,
        context: &Context<'_>,
        command: &ExtendedCommand,
        guard: &Guard,
    ) -> Result<Outcome, Error> {
        // This check keeps forbidden commands out of the log. The check at apply time decides.
        let similar = as_transaction(command.command(), guard);
        let need = Need::Command { command: &similar, wants_previous: false };
        let identity = self.admit(context, need).await?;
        self.limits.get().admit_extended(command)?;
        let _permit = self.admit_bulk(context, &identity, &similar).await?;
        self.commit(context, command.clone()).await
    }
}

/// Returns a transaction that needs the same permissions and the same work as a guarded command.
fn as_transaction(command: &Command, guard: &Guard) -> Command {
    let field = Field::ModRevision(guard.revision.get().saturating_add(1));
    let transaction = Transaction {
        comparisons: vec![Comparison {
            range: guard.range.clone(),
            relation: Relation::Less,
            field,
        }],
        then: command.writes.iter().cloned().map(Operation::Write).collect(),
        otherwise: Vec::new(),
    };
    let writes = vec![Write::Transaction(Box::new(transaction))];
    Command { request_key: command.request_key.clone(), writes, ..Command::default() }
}
