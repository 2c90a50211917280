//! Records of the audit log.

use bytes::Bytes;

use crate::auth::Name;
use crate::quota::decode_name;
use crate::{Caller, DecodeError, Decoder, Encoder, Origin, Revision, Value};

/// One change, with its time and its sender.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditRecord {
    /// Milliseconds since 1970.
    pub time_ms: u64,
    /// The revision of the store after the change.
    pub revision: Revision,
    /// The user that has sent the request.
    pub user: Option<Name>,
    /// The kind of credential, with the public id of a token.
    pub credential: String,
    /// The address of the client.
    pub address: Option<String>,
    /// The id of the request.
    pub request_id: Option<String>,
    /// The kind of change, such as `key.put`.
    pub action: String,
    /// A description of an administrative action, without secrets.
    pub detail: Option<String>,
    /// The changed key.
    pub key: Option<Bytes>,
    /// The new value, if a setting demands it.
    pub value: Option<Value>,
}

/// Audit records with their sequence numbers, in ascending order. The first record of a cluster has the number 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditPage {
    /// The records. Empty only if no further record exists.
    pub records: Vec<(u64, AuditRecord)>,
    /// The number of the newest record of the cluster, or 0.
    pub newest: u64,
}

impl AuditRecord {
    /// Returns a record that names only the sender.
    pub fn of(origin: Option<&Origin>, user: Option<Name>) -> Self {
        let credential = match origin.map_or(Caller::Anonymous, |origin| origin.caller) {
            Caller::Node => "node".to_owned(),
            caller => caller.to_string(),
        };
        Self {
            user,
            credential,
            address: origin.and_then(|it| it.address).map(|it| it.to_string()),
            request_id: origin.map(|it| it.request_id.clone()).filter(|id| !id.is_empty()),
            ..Self::default()
        }
    }

    /// Returns the record with an administrative action.
    #[must_use]
    pub fn with_action(self, action: &str, detail: String) -> Self {
        Self { action: action.to_owned(), detail: Some(detail), ..self }
    }

    /// Appends the fields in their order. A value is `u8 is JSON, bytes`.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        let text = |encoder: &mut Encoder<'_>, text: &str| encoder.bytes(text.as_bytes());
        encoder.u64(self.time_ms);
        encoder.u64(self.revision.get());
        encoder.option(self.user.as_ref().map(Name::as_str), text);
        text(encoder, &self.credential);
        encoder.option(self.address.as_deref(), text);
        encoder.option(self.request_id.as_deref(), text);
        text(encoder, &self.action);
        encoder.option(self.detail.as_deref(), text);
        encoder.option(self.key.as_deref(), Encoder::bytes);
        encoder.option(self.value.as_ref(), |encoder, value| {
            encoder.bool(value.json);
            encoder.bytes(&value.bytes);
        });
    }

    /// Decodes a record.
    ///
    /// # Errors
    /// Fails if the input is not a record.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            time_ms: decoder.u64("time")?,
            revision: Revision(decoder.u64("revision")?),
            user: decoder.option("user", |decoder, _| decode_name(decoder))?,
            credential: decoder.text("credential")?,
            address: decoder.option("address", Decoder::text)?,
            request_id: decoder.option("request id", Decoder::text)?,
            action: decoder.text("action")?,
            detail: decoder.option("detail", Decoder::text)?,
            key: decoder.option("key", Decoder::bytes)?,
            value: decoder.option("value", |decoder, field| {
                Ok(Value { json: decoder.bool(field)?, bytes: decoder.bytes(field)? })
            })?,
        })
    }
}
