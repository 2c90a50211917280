//! Configures the client of S3 from the `AWS_*` variables, and removes their secrets from errors.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::{Certificate, ClientConfigKey, ClientOptions, RetryConfig};

use super::resolver::Resolver;

/// The sets of variables that each select a source of credentials. Without one, `object_store` would contact the metadata
/// address of a cloud.
const CREDENTIALS: [&[&str]; 5] = [
    &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
    &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
    &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
    &["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"],
    &["AWS_METADATA_ENDPOINT"],
];

/// The bundle of a Linux system has about 200 kB.
const CA_BUNDLE_BYTES_MAX: u64 = 4 << 20;

/// The `AWS_*` variables, without empty ones and without the white space around their values.
pub(super) struct Environment(BTreeMap<String, String>);

impl Environment {
    pub(super) fn new(variables: impl Iterator<Item = (String, String)>) -> Self {
        let known = variables.filter_map(|(name, value)| {
            let value = remex_input::variable::unquoted(value.trim()).to_owned();
            (name.starts_with("AWS_") && !value.is_empty()).then_some((name, value))
        });
        Self(known.collect())
    }

    /// Returns the settings of a client. Refuses values that `object_store` cannot put into a request.
    pub(super) fn builder(
        &self,
        timeout: Duration,
        resolver: Resolver,
    ) -> io::Result<AmazonS3Builder> {
        if !CREDENTIALS.iter().any(|names| names.iter().all(|name| self.0.contains_key(*name))) {
            return Err(io::Error::other(
                "the process has no credentials for S3; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            ));
        }
        let retries = RetryConfig { max_retries: 2, retry_timeout: timeout, ..Default::default() };
        let options = self.client_options()?.with_timeout(timeout);
        let mut builder = AmazonS3Builder::new()
            .with_retry(retries)
            .with_client_options(options.with_dns_resolver(Arc::new(resolver)))
            // Some servers lack `DeleteObjects`.
            .with_disable_bulk_delete(true);
        let checksums = self.0.get("AWS_REQUEST_CHECKSUM_CALCULATION");
        if !checksums.is_some_and(|it| it.eq_ignore_ascii_case("when_required")) {
            // A bucket with Object Lock refuses a put without a checksum.
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        let invalid = |name: &str, why: &str| Err(io::Error::other(format!("{name} {why}")));
        for (name, value) in &self.0 {
            let Ok(key) = name.to_ascii_lowercase().parse::<AmazonS3ConfigKey>() else { continue };
            let is_word = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
            if name.contains("ENDPOINT") {
                let url = reqwest::Url::parse(value).ok().filter(is_plain_url);
                let Some(url) = url else {
                    return invalid(name, "must be like https://HOST:PORT, without credentials");
                };
                if url.scheme() == "http" && name.starts_with("AWS_ENDPOINT") {
                    // The certificates of the system may be missing, and are not needed.
                    let key = AmazonS3ConfigKey::Client(ClientConfigKey::NoSystemCertificates);
                    builder = builder.with_allow_http(true).with_config(key, "true");
                }
                builder = builder.with_config(key, url.as_str().trim_end_matches('/'));
            } else if (is_secret(name) && !value.chars().all(|it| it.is_ascii_graphic()))
                || (name.ends_with("REGION") && !value.chars().all(is_word))
            {
                return invalid(name, "contains a space or another invalid character");
            } else {
                builder = builder.with_config(key, value);
            }
        }
        Ok(builder)
    }

    /// As in the tools of AWS, the CAs in `AWS_CA_BUNDLE` replace those of the system.
    fn client_options(&self) -> io::Result<ClientOptions> {
        let Some(path) = self.0.get("AWS_CA_BUNDLE") else { return Ok(ClientOptions::new()) };
        let invalid = |why: String| io::Error::other(format!("AWS_CA_BUNDLE is invalid: {why}"));
        let text = remex_input::text::read_lossy(Path::new(path), CA_BUNDLE_BYTES_MAX)
            .map_err(|error| invalid(error.message()))?;
        let bundle = Certificate::from_pem_bundle(text.as_bytes()).ok().filter(|it| !it.is_empty());
        let bundle = bundle
            .ok_or_else(|| invalid(format!("{path} must have certificates in PEM format")))?;
        let options = ClientOptions::new().with_no_system_certificates(true);
        Ok(bundle.into_iter().fold(options, ClientOptions::with_root_certificate))
    }

    /// Describes an error. A response of the server can repeat credentials, so only its status and its code are kept.
    pub(super) fn describe(&self, error: &object_store::Error) -> io::Error {
        let causes = std::iter::successors(Some::<&dyn Error>(error), |&error| error.source());
        let cause = causes.last().map(ToString::to_string).unwrap_or_default();
        let kind = match error {
            object_store::Error::NotFound { .. } => io::ErrorKind::NotFound,
            _ => io::ErrorKind::Other,
        };
        io::Error::new(kind, self.redact(&cause))
    }

    fn redact(&self, cause: &str) -> String {
        let secrets = self.0.iter().filter(|(name, _)| is_secret(name));
        let hide = |text: &str| {
            secrets.clone().fold(text.to_owned(), |text, (_, value)| text.replace(value, "…"))
        };
        let Some((_, response)) = cause.split_once("Server returned ") else {
            // The errors of parsers quote the response.
            let cause = cause.split('"').next().unwrap_or_default().trim_end();
            return format!("the request to S3 has failed: {}", hide(cause));
        };
        let status =
            response.strip_prefix("non-2xx status code: ").and_then(|it| it.split(':').next());
        let code = response.split_once("<Code>").and_then(|(_, rest)| rest.split('<').next());
        let code = code.filter(|code| code.chars().all(|it| it.is_ascii_alphabetic()));
        let code = code.map(|code| format!(" ({})", hide(code))).unwrap_or_default();
        format!("S3 responded with {}{code}", status.unwrap_or("an error"))
    }
}

fn is_secret(name: &str) -> bool {
    name.contains("ACCESS_KEY") || name.ends_with("TOKEN") || name.contains("CUSTOMER_KEY")
}

fn is_plain_url(url: &reqwest::Url) -> bool {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.:/[]".contains(it);
    ["http", "https"].contains(&url.scheme()) && url.as_str().chars().all(is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(more: &[(&str, &str)]) -> Environment {
        let keys = [("AWS_ACCESS_KEY_ID", "AKIAHIDDEN\n"), ("AWS_SECRET_ACCESS_KEY", "hidden")];
        Environment::new(keys.iter().chain(more).map(|it| (it.0.to_owned(), it.1.to_owned())))
    }

    #[test]
    fn invalid_variables_are_named_without_their_values() {
        assert!(environment(&[]).builder(Duration::ZERO, Resolver::default()).is_ok());
        for (name, value) in [
            ("AWS_ENDPOINT", "http://key:hidden@127.0.0.1:1"),
            ("AWS_ENDPOINT_URL", "hidden:9000"),
            ("AWS_SESSION_TOKEN", "hidden\nline"),
            ("AWS_REGION", "hidden one"),
            ("AWS_CA_BUNDLE", "missing.pem"),
            ("AWS_CA_BUNDLE", "Cargo.toml"),
        ] {
            let error = environment(&[(name, value)])
                .builder(Duration::ZERO, Resolver::default())
                .unwrap_err()
                .to_string();
            assert!(error.starts_with(name) && !error.contains("hidden"), "{error}");
        }
        let error = Environment::new(std::iter::empty())
            .builder(Duration::ZERO, Resolver::default())
            .unwrap_err();
        assert!(error.to_string().contains("no credentials"));
    }

    #[test]
    fn errors_have_no_secrets_and_no_body() {
        let body = "<Error><Code>InvalidAccessKeyId</Code><Key>ASIAOTHER</Key></Error>";
        let cause = format!("Server returned non-2xx status code: 403 Forbidden: {body}");
        let redact = |cause: &str| environment(&[]).redact(cause);
        assert_eq!(redact(&cause), "S3 responded with 403 Forbidden (InvalidAccessKeyId)");
        assert_eq!(redact("bad AKIAHIDDEN"), "the request to S3 has failed: bad …");
        assert!(redact(r#"invalid type: string "Signature=1", expected u64"#).ends_with("string"));
    }
}
