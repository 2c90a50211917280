//! [`Stop`]: why an operation ends early.

use remex_command::{Applied, Declined};
use remex_model::{Error, Failure};

use crate::error::Fatal;
use crate::tables::meta::Meta;

#[derive(Debug)]
pub(super) enum Stop {
    /// The operation has written nothing, on all nodes.
    Declined(Declined),
    /// This node cannot continue.
    Fatal(Fatal),
}

impl Stop {
    pub(super) fn into_declined(self) -> Result<Declined, Fatal> {
        match self {
            Self::Declined(declined) => Ok(declined),
            Self::Fatal(fatal) => Err(fatal),
        }
    }

    /// Returns the result of a declined operation, and adds it to the state hash.
    pub(super) fn into_applied(self, meta: &mut Meta) -> Result<Applied, Fatal> {
        let declined = self.into_declined()?;
        if let Declined::Condition { position, current } = declined {
            meta.digest.refusal(meta.revision, position, current);
        } else {
            meta.digest.failure(meta.revision);
        }
        Ok(Applied::Declined(declined))
    }
}

impl From<Fatal> for Stop {
    fn from(fatal: Fatal) -> Self {
        Self::Fatal(fatal)
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Declined(failure.into())
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Failure::Rejected(Box::new(error)).into()
    }
}
