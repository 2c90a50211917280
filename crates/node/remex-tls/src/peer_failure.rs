//! Explains why two nodes do not accept each other's certificates.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

/// Explains why the node `local` has no TLS connection to the node `remote`. Returns `None` if the cause is not a
/// certificate.
pub fn explain_peer_failure(error: &io::Error, local: &str, remote: &str) -> Option<String> {
    let foreign = |owner, other| {
        format!("the certificate of {owner} is from a CA that {other} does not trust")
    };
    Some(match error.get_ref()?.downcast_ref::<Error>()? {
        Error::InvalidCertificate(error) => match error {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
                format!("the certificate of {remote} has expired")
            }
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                format!("the certificate of {remote} is not valid yet by the clock of {local}")
            }
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                foreign(remote, local)
            }
            CertificateError::Other(other) if other.0.is::<crate::Error>() => {
                format!("{local} refuses the certificate of {remote}: {}", other.0)
            }
            other => format!("{local} refuses the certificate of {remote}: {other}"),
        },
        Error::NoCertificatesPresented => format!("{remote} has sent no certificate"),
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            format!("the certificate of {local} has expired, or the clock of {remote} is wrong")
        }
        Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError) => {
            foreign(local, remote)
        }
        Error::AlertReceived(alert) => {
            format!("{remote} refuses the certificate of {local}: {alert:?}")
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn explanation_names_the_owner_of_the_certificate() {
        let explain = |error: Error| explain_peer_failure(&io::Error::other(error), "n1", "n2");
        for (error, start) in [
            (CertificateError::Expired.into(), "the certificate of n2 has expired"),
            (CertificateError::UnknownIssuer.into(), "the certificate of n2 is from a CA that n1"),
            (
                Error::AlertReceived(AlertDescription::CertificateExpired),
                "the certificate of n1 has",
            ),
            (Error::AlertReceived(AlertDescription::UnknownCA), "the certificate of n1 is from"),
        ] {
            let text = explain(error).unwrap();
            assert!(text.starts_with(start), "{text}");
        }
        assert_eq!(explain_peer_failure(&io::ErrorKind::TimedOut.into(), "n1", "n2"), None);
    }
}
