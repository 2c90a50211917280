//! Random ids from the random number generator of the system.

use crate::OpenError;

/// Returns a random number that is not 0.
pub(crate) fn id() -> Result<u64, OpenError> {
    loop {
        let number = getrandom::u64().map_err(|error| {
            OpenError::Config(format!("the system returned no random numbers: {error}"))
        })?;
        if number != 0 {
            return Ok(number);
        }
    }
}
