//! Query parameters. An unknown parameter is an error, because it may be a misspelled one.

use std::borrow::Cow;
use std::time::Duration;

use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, Revision, units};

use crate::parse::{PlusSign, decode};

/// The query parameters of a request.
#[derive(Debug)]
pub(crate) struct Query<'a> {
    pairs: Vec<(&'static str, Cow<'a, str>)>,
}

impl<'a> Query<'a> {
    /// Parses a query. `known` are the parameters that the path supports. Each may occur once.
    pub(crate) fn parse(query: Option<&'a str>, known: &[&'static str]) -> Result<Self, Error> {
        Self::parse_repeatable(query, known, &[])
    }

    /// Parses a query. The parameters `repeatable` may occur several times.
    pub(crate) fn parse_repeatable(
        query: Option<&'a str>,
        known: &[&'static str],
        repeatable: &[&str],
    ) -> Result<Self, Error> {
        Self::parse_with(query, known, repeatable, &[])
    }

    /// Parses a query. The parameters `binary` may have any bytes, and only [`Query::bytes`] decodes them.
    pub(crate) fn parse_binary(
        query: Option<&'a str>,
        known: &[&'static str],
        binary: &[&str],
    ) -> Result<Self, Error> {
        Self::parse_with(query, known, &[], binary)
    }

    fn parse_with(
        query: Option<&'a str>,
        known: &[&'static str],
        repeatable: &[&str],
        binary: &[&str],
    ) -> Result<Self, Error> {
        let mut pairs: Vec<(&'static str, Cow<'a, str>)> = Vec::new();
        for pair in query.unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = text(name)?;
            let Some(&name) = known.iter().find(|&&known| known == name) else {
                return Err(unknown(&name, known));
            };
            if pairs.iter().any(|&(other, _)| other == name) && !repeatable.contains(&name) {
                let detail = format!("the query has the parameter `{name}` twice");
                return Err(Error::new(ErrorCode::BadRequest, detail)
                    .hint(for_http("send each parameter only once")));
            }
            pairs.push((name, if binary.contains(&name) { value.into() } else { text(value)? }));
        }
        Ok(Self { pairs })
    }

    /// Returns the text of a parameter.
    pub(crate) fn text(&self, name: &'static str) -> Option<&str> {
        self.pairs.iter().find(|&&(other, _)| other == name).map(|(_, value)| value.as_ref())
    }

    /// Returns a binary parameter of [`Query::parse_binary`].
    pub(crate) fn bytes(&self, name: &'static str) -> Result<Option<Vec<u8>>, Error> {
        self.text(name).map(|text| Ok(decode(text, PlusSign::Space)?.into_owned())).transpose()
    }

    /// Returns all values of a repeatable parameter.
    pub(crate) fn texts(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.pairs.iter().filter(move |&&(other, _)| other == name).map(|(_, value)| value.as_ref())
    }

    /// Returns whether a switch is on: the value is `true`, `1` or empty.
    pub(crate) fn flag(&self, name: &'static str) -> Result<bool, Error> {
        match self.text(name) {
            None | Some("false" | "0") => Ok(false),
            Some("" | "true" | "1") => Ok(true),
            Some(other) => Err(invalid(name, other, "it must be `true`, `false` or empty")),
        }
    }

    /// Returns a parameter as a number.
    pub(crate) fn number(&self, name: &'static str) -> Result<Option<u64>, Error> {
        let Some(text) = self.text(name) else { return Ok(None) };
        // `u64::from_str` would accept a plus sign.
        let number = if text.starts_with('+') { None } else { text.parse().ok() };
        number.map(Some).ok_or_else(|| invalid(name, text, "it must be a number"))
    }

    /// Returns a parameter as a time, such as `15s`. It must be at least `min` and at most `max`.
    pub(crate) fn duration(
        &self,
        name: &'static str,
        (min, max): (Duration, Duration),
    ) -> Result<Option<Duration>, Error> {
        let Some(text) = self.text(name) else { return Ok(None) };
        match units::duration(text) {
            Ok(duration) if (min..=max).contains(&duration) => Ok(Some(duration)),
            Ok(_) => {
                let [min, max] = [min, max].map(remex_input::time::format);
                Err(invalid(name, text, &format!("it must be from {min} to {max}")))
            }
            Err(reason) => Err(invalid(name, text, &reason)),
        }
    }

    /// Returns a parameter as a revision.
    pub(crate) fn revision(&self, name: &'static str) -> Result<Option<Revision>, Error> {
        match self.number(name)? {
            Some(0) => {
                Err(invalid(name, "0", "it must be at least 1, which is the first revision"))
            }
            number => Ok(number.map(Revision)),
        }
    }
}

/// Returns the error for a parameter with an invalid value.
pub(crate) fn invalid(name: &str, value: &str, expected: &str) -> Error {
    let detail = format!("the parameter `{name}` is `{value}`; {expected}");
    Error::new(ErrorCode::BadRequest, detail).hint(for_http("correct or omit this query parameter"))
}

fn text(encoded: &str) -> Result<Cow<'_, str>, Error> {
    let not_text = |_| {
        Error::new(ErrorCode::BadRequest, format!("`{encoded}` in the query is not UTF-8"))
            .hint(for_http("percent-encode the UTF-8 bytes of each special character"))
    };
    match decode(encoded, PlusSign::Space)? {
        Cow::Borrowed(_) => Ok(Cow::Borrowed(encoded)),
        Cow::Owned(bytes) => String::from_utf8(bytes).map(Cow::Owned).map_err(not_text),
    }
}

fn unknown(name: &str, known: &[&'static str]) -> Error {
    let detail = format!("unknown query parameter `{name}`");
    let error = Error::new(ErrorCode::UnknownParameter, detail);
    if known.is_empty() {
        error.hint(for_http("this request supports no query parameters"))
    } else {
        error.hint(for_http(format!("the known query parameters are {}", known.join(", "))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_decodes_parameters() {
        let query = Query::parse(Some("prefix=a%2Fb+c&keys&limit=7"), &["prefix", "keys", "limit"]);
        let query = query.unwrap();
        assert_eq!(query.text("prefix"), Some("a/b c"));
        assert!(query.flag("keys").unwrap());
        assert_eq!(query.number("limit").unwrap(), Some(7));
        assert_eq!(query.text("cursor"), None);
    }

    #[test]
    fn unknown_parameter_is_rejected_with_known_parameters() {
        let error = Query::parse(Some("prefx=a"), &["prefix", "keys"]).unwrap_err();
        assert_eq!(error.code, ErrorCode::UnknownParameter);
        assert!(error.detail.contains("`prefx`"), "{}", error.detail);
        assert_eq!(error.hint.as_deref(), Some("the known query parameters are prefix, keys"));
    }

    #[test]
    fn invalid_values_are_rejected() {
        let parse = |query| Query::parse(Some(query), &["rev", "keys"]);
        assert!(parse("rev=1&rev=1").is_err());
        assert!(parse("rev=%ff").is_err());
        assert!(parse("rev=0").unwrap().revision("rev").is_err());
        assert!(parse("rev=%2B1").unwrap().number("rev").is_err());
        assert!(parse("rev=").unwrap().number("rev").is_err());
        assert!(parse("keys=maybe").unwrap().flag("keys").is_err());
        let limits = (Duration::from_secs(1), Duration::from_secs(60));
        for query in ["rev=5", "rev=500ms", "rev=2m", "rev="] {
            let error = parse(query).unwrap().duration("rev", limits).unwrap_err();
            assert!(error.detail.starts_with("the parameter `rev` is `"), "{error}");
        }
        assert_eq!(parse("rev=60s").unwrap().duration("rev", limits), Ok(Some(limits.1)));
        assert!(!parse("keys=false").unwrap().flag("keys").unwrap());
    }
}
