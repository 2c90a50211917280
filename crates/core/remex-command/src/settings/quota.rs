//! Quotas: limits for one user, or for the keys with one prefix.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;

use crate::auth::Name;
use crate::{DecodeError, Decoder, Encoder, Error, ErrorCode, Unit};

/// Each prefix costs some time for every request. These limits influence outcomes, so they are part of the log format.
const PREFIXES_MAX: usize = 100;
const QUOTAS_MAX: usize = 2000;
const PREFIX_BYTES_MAX: usize = 1024;

/// A quantity that a quota limits. Its number is the position in [`Quota::limits`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Size of the keys and their current values.
    Bytes,
    /// Number of keys.
    Keys,
    /// Leases of a user, or keys with the prefix that have a lease.
    Leases,
    /// Requests per second on each node.
    Rate,
    /// Open watches on each node.
    Watches,
}

impl Resource {
    /// All resources, ordered by number.
    pub const ALL: [Self; 5] = [Self::Bytes, Self::Keys, Self::Leases, Self::Rate, Self::Watches];

    /// Returns the name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Keys => "keys",
            Self::Leases => "leases",
            Self::Rate => "rate",
            Self::Watches => "watches",
        }
    }

    /// Returns the unit of the limit.
    pub fn unit(self) -> Unit {
        if self == Self::Bytes { Unit::Bytes } else { Unit::Count }
    }
}

/// The keys and requests to which a quota applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::large_enum_variant, reason = "a released variant cannot get a box")]
pub enum Scope {
    /// The keys with a prefix, and the requests that name such a key.
    Prefix(Bytes),
    /// The requests of a user, and the keys that this user has written last.
    User(Name),
}

impl fmt::Display for Scope {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prefix(prefix) => write!(out, "the prefix `{}`", String::from_utf8_lossy(prefix)),
            Self::User(user) => write!(out, "the user `{user}`"),
        }
    }
}

/// A named set of limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The name, which appears in errors.
    pub name: Name,
    /// The user or prefix.
    pub scope: Scope,
    /// The limit for each of [`Resource::ALL`]. `None` is unlimited.
    pub limits: [Option<u64>; 5],
}

/// A quota with its current usage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaUsage {
    /// The quota.
    pub quota: Quota,
    /// The usage of each of [`Resource::ALL`], if it is measured.
    pub used: [Option<u64>; 5],
    /// Whether some keys that are older than the quota are not counted yet.
    pub is_counting: bool,
}

impl Quota {
    /// Returns the limit for a resource.
    pub fn limit(&self, resource: Resource) -> Option<u64> {
        self.limits[resource as usize]
    }

    /// Checks that the usage of a resource may grow.
    ///
    /// # Errors
    /// The error has the name of the quota, the limit and the usage.
    pub fn check(&self, resource: Resource, used: u64, added: u64) -> Result<(), Error> {
        let is_exceeded = |limit: &u64| added > 0 && used.saturating_add(added) > *limit;
        let Some(limit) = self.limit(resource).filter(is_exceeded) else { return Ok(()) };
        let (name, scope, unit) = (self.name, &self.scope, resource.name());
        let usage = format!("{unit} to {limit}; the usage is {used}, and the request adds {added}");
        let (code, usage, remedy) = match resource {
            Resource::Bytes | Resource::Keys => (ErrorCode::QuotaExceeded, usage, "delete keys"),
            Resource::Leases => (ErrorCode::QuotaExceeded, usage, "revoke leases"),
            Resource::Watches => (ErrorCode::RateLimited, usage, "close watches"),
            Resource::Rate => (
                ErrorCode::RateLimited,
                format!("the rate of requests to {limit} per second"),
                "send fewer requests",
            ),
        };
        let error = Error::new(code, format!("the quota `{name}` for {scope} limits {usage}"))
            .hint(format!("{remedy}, or let root raise the quota: remex quota set --help"));
        Err(if code == ErrorCode::RateLimited { error.retry_after(1000) } else { error })
    }

    /// Appends `bytes name, u8 is for a user, bytes user or prefix`, and for each resource `u8 has limit, [u64 limit]`.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.bytes(self.name.as_str().as_bytes());
        encoder.bool(matches!(self.scope, Scope::User(_)));
        encoder.bytes(match &self.scope {
            Scope::Prefix(prefix) => prefix,
            Scope::User(user) => user.as_str().as_bytes(),
        });
        for limit in self.limits {
            encoder.option(limit, Encoder::u64);
        }
    }

    /// Decodes a quota. It does not share the memory of the input.
    ///
    /// # Errors
    /// Fails if the input is not a quota.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let name = decode_name(decoder)?;
        let scope = match decoder.bool("is for a user")? {
            true => Scope::User(decode_name(decoder)?),
            false => Scope::Prefix(Bytes::copy_from_slice(&decoder.bytes("prefix")?)),
        };
        let mut limits = [None; 5];
        for limit in &mut limits {
            *limit = decoder.option("limit", Decoder::u64)?;
        }
        Ok(Self { name, scope, limits })
    }
}

pub(crate) fn decode_name(decoder: &mut Decoder) -> Result<Name, DecodeError> {
    Name::new(&decoder.text("name")?).map_err(|_invalid| DecodeError::Truncated("name"))
}

impl fmt::Display for Quota {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "the quota `{}` for {}", self.name, self.scope)?;
        let mut limits =
            Resource::ALL.into_iter().filter_map(|it| Some((it.name(), self.limit(it)?)));
        limits.try_for_each(|(name, limit)| write!(out, ", {name} {limit}"))
    }
}

/// All quotas of a cluster. Each user and each prefix has at most one quota.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Quotas(pub BTreeMap<Scope, Quota>);

impl Quotas {
    /// Returns the quotas of prefixes.
    pub fn prefixes(&self) -> impl Iterator<Item = (&Bytes, &Quota)> {
        self.0.iter().map_while(|(scope, quota)| match scope {
            Scope::Prefix(prefix) => Some((prefix, quota)),
            Scope::User(_) => None,
        })
    }

    /// Returns the name of a table that accepts no more entries.
    pub fn full_table(&self) -> Option<&'static str> {
        if self.0.len() >= QUOTAS_MAX {
            return Some("quotas");
        }
        (self.prefixes().count() >= PREFIXES_MAX).then_some("quotas for prefixes")
    }

    /// Returns the quotas with a new one, which replaces the quota of the same name.
    ///
    /// # Errors
    /// Fails if another quota has the same scope, or above a limit.
    pub fn with(&self, quota: &Quota) -> Result<Self, Error> {
        if let Scope::Prefix(prefix) = &quota.scope
            && prefix.len() > PREFIX_BYTES_MAX
        {
            let detail =
                format!("the prefix has {} bytes, the limit is {PREFIX_BYTES_MAX}", prefix.len());
            return Err(Error::new(ErrorCode::BadRequest, detail).hint("use a shorter prefix"));
        }
        let mut quotas = self.without(&quota.name).unwrap_or_else(|_absent| self.clone());
        if let Some(Quota { name, scope, .. }) = quotas.0.insert(quota.scope.clone(), quota.clone())
        {
            return Err(Error::new(
                ErrorCode::Conflict,
                format!("{scope} already has the quota `{name}`"),
            )
            .hint(format!(
                "set all limits in that quota, or remove it: remex quota remove {name}"
            )));
        }
        if quotas.0.len() > QUOTAS_MAX || quotas.prefixes().count() > PREFIXES_MAX {
            let detail = format!(
                "a cluster can have {QUOTAS_MAX} quotas, and {PREFIXES_MAX} of them for prefixes"
            );
            return Err(Error::new(ErrorCode::Conflict, detail)
                .hint("remove a quota: remex quota remove NAME"));
        }
        Ok(quotas)
    }

    /// Returns the quotas without one of them.
    ///
    /// # Errors
    /// Fails if the quota does not exist.
    pub fn without(&self, name: &Name) -> Result<Self, Error> {
        let mut quotas = self.clone();
        quotas.0.retain(|_, quota| quota.name != *name);
        if quotas.0.len() == self.0.len() {
            return Err(Error::new(
                ErrorCode::NotFound,
                format!("the quota `{name}` does not exist"),
            )
            .hint("to list the quotas, run: remex quota ls"));
        }
        Ok(quotas)
    }
}
