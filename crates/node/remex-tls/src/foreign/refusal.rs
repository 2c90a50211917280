//! Why a foreign certificate is refused.

use std::io;
use std::sync::Arc;

use rustls::{CertificateError, OtherError};

use crate::{Error, validation};

/// Maximum number of characters in a reason, which quotes names that a stranger has chosen.
const REASON_CHARS_MAX: usize = 1000;

#[derive(Debug)]
pub(crate) enum Refusal {
    /// A reason for which the TLS library has a name, and so an alert that the other end understands.
    Named(CertificateError),
    /// The certificate breaks this rule of Go.
    Invalid(String),
    /// The chain needs an algorithm that Remex lacks. Some releases of Go have it.
    Unsupported(String),
}

impl Refusal {
    pub(crate) fn explain(&self) -> Error {
        match self {
            Self::Named(reason) => validation::explain(reason),
            Self::Invalid(reason) | Self::Unsupported(reason) => Error::new(to_one_line(reason)),
        }
    }
}

fn to_one_line(reason: &str) -> String {
    let start = reason.chars().take(REASON_CHARS_MAX);
    start.map(|it| if it.is_control() { char::REPLACEMENT_CHARACTER } else { it }).collect()
}

impl From<Refusal> for rustls::Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Named(reason) => reason.into(),
            Refusal::Invalid(reason) | Refusal::Unsupported(reason) => {
                CertificateError::Other(OtherError(Arc::new(Error::new(to_one_line(&reason)))))
                    .into()
            }
        }
    }
}

impl From<Refusal> for io::Error {
    fn from(refusal: Refusal) -> Self {
        Self::new(io::ErrorKind::InvalidData, rustls::Error::from(refusal))
    }
}
