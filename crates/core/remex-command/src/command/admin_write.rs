//! Writes that change quotas or add to the audit log.

use crate::audit::AuditRecord;
use crate::auth::Name;
use crate::quota::{Quota, Scope, decode_name};
use crate::{ClusterVersion, DecodeError, Decoder, Encoder, Error, ErrorCode};

/// An administrative write. The encoding is the position of the variant as `u8`, followed by its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminWrite {
    /// Creates or replaces a quota.
    SetQuota(Quota),
    /// Removes a quota.
    RemoveQuota(Name),
    /// Records an action that is not a command, such as the download of a snapshot.
    Audit(AuditRecord),
}

impl AdminWrite {
    pub(crate) fn since(&self) -> ClusterVersion {
        match self {
            Self::SetQuota(Quota { scope: Scope::User(user), .. })
            | Self::Audit(AuditRecord { user: Some(user), .. }) => user.since(),
            Self::SetQuota(_) | Self::RemoveQuota(_) | Self::Audit(_) => ClusterVersion::LEASES,
        }
    }

    /// Checks the name of a quota, which every release must be able to decode.
    pub(crate) fn admit(&self) -> Result<(), Error> {
        match self {
            Self::SetQuota(Quota { name, .. }) | Self::RemoveQuota(name) if !name.is_plain() => {
                let detail = format!("`{name}` is not a valid name of a quota");
                Err(Error::new(ErrorCode::BadRequest, detail).hint(
                    "use 1 to 64 letters, digits and . _ @ -, and begin with a letter or digit",
                ))
            }
            Self::SetQuota(_) | Self::RemoveQuota(_) | Self::Audit(_) => Ok(()),
        }
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        match self {
            Self::SetQuota(quota) => {
                encoder.u8(0);
                quota.encode(encoder);
            }
            Self::RemoveQuota(name) => {
                encoder.u8(1);
                encoder.bytes(name.as_str().as_bytes());
            }
            Self::Audit(record) => {
                encoder.u8(2);
                record.encode(encoder);
            }
        }
    }

    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        match decoder.u8("kind of administrative write")? {
            0 => Quota::decode(decoder).map(Self::SetQuota),
            1 => decode_name(decoder).map(Self::RemoveQuota),
            2 => AuditRecord::decode(decoder).map(Self::Audit),
            other => Err(DecodeError::unknown("kind of administrative write", other)),
        }
    }
}
