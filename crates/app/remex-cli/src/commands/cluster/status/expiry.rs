//! The lines of `remex status` about the expiry of certificates.

use remex_client::{CertificateExpiry, Member};
use remex_tls::EXPIRY_WARNING_DAYS;

use crate::terminal::output;

/// Describes when the certificate of a node expires, or that of its CA.
pub(super) fn describe(expiry: &CertificateExpiry) -> String {
    let CertificateExpiry { expires, ca_expires, days_left } = expiry;
    let (owner, time) = if ca_expires < expires { ("CA ", ca_expires) } else { ("", expires) };
    let time = output::on_a_line(time, 40);
    match days_left {
        ..0 => format!("{owner}certificate has expired at {time}"),
        _ => format!("{owner}certificate expires in {days_left} days, at {time}"),
    }
}

/// Returns a line if the certificate of a member expires soon.
pub(super) fn warning(member: &Member, expiry: &CertificateExpiry) -> Option<String> {
    let (name, text) = (output::on_a_line(&member.name, 80), describe(expiry));
    let line = format!("{name}: {text}; to replace it: remex cert rotate --help");
    (expiry.days_left < EXPIRY_WARNING_DAYS).then_some(line)
}
