//! [`Destination`]: the place of backups.

use std::fmt;

use crate::{Error, ErrorCode};

const BYTES_MAX: usize = 800;
const HINT: &str = "use an absolute directory such as /var/backups/remex, or s3://BUCKET/PREFIX";

/// A directory or a prefix in S3. Its text has no credentials, no control characters and no slash at the end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Destination(pub(super) String);

impl Destination {
    /// Parses an absolute path, or `s3://BUCKET/PREFIX`.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`]. The error never contains the text, which may have a secret.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let invalid = |why: &str| {
            Error::new(ErrorCode::BadRequest, format!("the destination {why}")).hint(HINT)
        };
        let (start, rest) = match text.split_at_checked(5) {
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("s3://") => ("s3://", rest),
            _ if text.starts_with('/') => ("/", text),
            _ if Self::is_url(text) => {
                return Err(invalid("is a URL that does not start with s3://").hint(
                    "use s3://BUCKET/PREFIX, and set AWS_ENDPOINT on the nodes for a server other than AWS",
                ));
            }
            _ => return Err(invalid("is not an absolute path")),
        };
        let parts: Vec<&str> = rest.split('/').filter(|it| !["", "."].contains(it)).collect();
        let is_bucket = |name: &&str| {
            name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        };
        if start != "/" && rest.contains(['@', '?', '#']) {
            Err(invalid("must not contain credentials or a query").hint(
                "use s3://BUCKET/PREFIX, and set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY on the nodes",
            ))
        } else if start != "/" && !parts.first().is_some_and(is_bucket) {
            Err(invalid("has no bucket name of letters, digits, dots and hyphens"))
        } else if text.len() > BYTES_MAX {
            Err(invalid(&format!("has more than {BYTES_MAX} bytes")))
        } else if text.contains(char::is_control) || parts.contains(&"..") {
            Err(invalid("contains a control character or `..`"))
        } else {
            Ok(Self(format!("{start}{}", parts.join("/"))))
        }
    }

    /// Returns whether a text is meant as a URL, and not as a relative path.
    pub fn is_url(text: &str) -> bool {
        text.split('/').next().is_some_and(|first| first.contains(':'))
    }

    /// Returns the bucket and the prefix, which may be empty. Returns `None` for a directory.
    pub fn as_s3(&self) -> Option<(&str, &str)> {
        let rest = self.0.strip_prefix("s3://")?;
        Some(rest.split_once('/').unwrap_or((rest, "")))
    }

    /// Returns the path or the URL.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}
