//! Leases in requests: ids, times to live, and the lease of a written key.
#![warn(clippy::wildcard_enum_match_arm, clippy::indexing_slicing)]

use http::HeaderMap;
use remex_input::hint::for_http;
use remex_model::{Error, ErrorCode, RequestKey, Write, new_lease_id, units};

use super::idempotency;
use super::query::Query;

/// Returns the id of a lease as text: 16 hexadecimal digits, as in etcd.
pub(crate) fn text(lease: u64) -> String {
    format!("{lease:016x}")
}

/// Parses the id of a lease. Leading zeros may be missing.
pub(crate) fn parse(text: &str) -> Result<u64, Error> {
    let is_hexadecimal = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let id = u64::from_str_radix(text, 16).ok().filter(|_| is_hexadecimal);
    id.filter(|id| i64::try_from(*id).is_ok()).ok_or_else(|| {
        let detail = format!("`{text}` is not the id of a lease");
        Error::new(ErrorCode::BadRequest, detail).hint(for_http(match id {
            Some(_) => "the highest id is 7fffffffffffffff",
            None => "an id has up to 16 hexadecimal digits; for all ids, send GET /v1/leases",
        }))
    })
}

/// Returns the write that grants a lease. `id` is the id that the client has chosen.
pub(crate) fn grant(
    ttl: &str,
    id: Option<u64>,
    request_key: Option<&RequestKey>,
) -> Result<Write, Error> {
    let ttl = units::duration(ttl).map_err(|reason| {
        Error::new(ErrorCode::BadRequest, format!("`ttl` is `{ttl}`; {reason}"))
            .hint("set `ttl` to a time such as 30s")
    })?;
    Write::grant_lease(id.unwrap_or_else(|| new_lease_id(request_key)), ttl)
}

/// The lease that a written key gets.
#[derive(Debug, Default)]
pub(crate) struct KeyLease {
    /// The lease, or 0 if the key gets none.
    pub(crate) id: u64,
    /// The write that grants the lease, if the lease is new.
    pub(crate) grant: Option<Write>,
}

/// Returns the lease of a written key: the parameter `lease`, or a new lease for the parameter `ttl`. `None`
/// without these parameters.
pub(crate) fn of_key(query: &Query<'_>, headers: &HeaderMap) -> Result<Option<KeyLease>, Error> {
    match (query.text("ttl"), query.text("lease")) {
        (None, None) => Ok(None),
        (None, Some(lease)) => Ok(Some(KeyLease { id: parse(lease)?, grant: None })),
        (Some(ttl), None) => {
            let id = new_lease_id(idempotency::request_key(headers)?.as_ref());
            let grant = Some(grant(ttl, Some(id), None)?);
            Ok(Some(KeyLease { id, grant }))
        }
        (Some(_), Some(_)) => {
            let detail = "`ttl` cannot be combined with `lease`";
            Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("use `ttl` for a new lease, or `lease` for an existing one"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_ids_with_and_without_leading_zeros() {
        for (text, id) in [
            ("000000000000002a", 42),
            ("2A", 42),
            ("0", 0),
            ("7fffffffffffffff", i64::MAX.cast_unsigned()),
        ] {
            assert_eq!(parse(text), Ok(id), "{text}");
        }
        for text in ["", "+1", "0x1", "8000000000000000", "11112222333344445", "n1"] {
            assert_eq!(parse(text).unwrap_err().code, ErrorCode::BadRequest, "{text}");
        }
    }
}
