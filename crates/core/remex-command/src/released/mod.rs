//! The released types for a whole command and its result, which programs and APIs use.
//!
//! They are inputs and outputs only. The node converts them in its implementation of `Service`, and nothing behind it sees them.
//! Their methods convert to a [`Proposal`](crate::Proposal), so there is one codec, one footprint and one admission.
//!
//! The types are frozen, so they express newer things with older variants. For example, the result of a backup is that of a
//! changed setting. Only this module and the codec know these substitutes.

mod command;
mod convert;
mod outcome;
#[cfg(test)]
mod tests;

pub use command::Command;
pub use convert::ExtendedCommand;
pub use outcome::{Outcome, Refusal, Written};
