//! [`FirstState`]: what the members of an adoption have agreed on. Encoding, all numbers little-endian:
//!
//! ```text
//! u8 version = 1, u64 revision, u64 sum of the keys, u64 index, u64 term, u64 time in ms, membership,
//! u8 is compacted, [u64 revision], u32 number of settings, each: u8 setting, u64 value,
//! bytes import with the leases, u32 number of rows of the rules, each: bytes key, bytes value
//! ```

use bytes::Bytes;
use remex_command::{Op, Proposal};
use remex_model::auth::Rules;
use remex_model::{
    DecodeError, Decoder, Encoder, Import, Index, Membership, Revision, SettingChange, SettingId,
    Term,
};
use remex_state::FirstTables;

const VERSION: u8 = 1;

/// A member that has the keys of this revision needs nothing else to start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FirstState {
    pub(crate) revision: Revision,
    pub(crate) key_sum: u64,
    pub(crate) tables: FirstTables,
}

impl FirstState {
    pub(crate) fn to_bytes(&self) -> Bytes {
        let FirstTables { index, term, time_ms, membership, compacted, settings, leases, rules } =
            &self.tables;
        let mut out = Vec::new();
        let mut encoder = Encoder::new(&mut out);
        encoder.u8(VERSION);
        for number in [self.revision.get(), self.key_sum, index.get(), term.get(), *time_ms] {
            encoder.u64(number);
        }
        membership.encode(&mut encoder);
        encoder.option(*compacted, |encoder, revision| encoder.u64(revision.get()));
        encoder.count(settings.len());
        for change in settings {
            encoder.u8(change.setting.number());
            encoder.u64(change.value.unwrap_or(change.setting.default_value()));
        }
        encoder.bytes(&encode_step(leases.clone()));
        let rows = rules.to_rows();
        encoder.count(rows.len());
        for (key, value) in &rows {
            encoder.bytes(key);
            encoder.bytes(value);
        }
        out.into()
    }

    pub(crate) fn decode(bytes: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(bytes);
        decoder.version("version of the first state", &[VERSION])?;
        let revision = Revision(decoder.u64("revision")?);
        let key_sum = decoder.u64("sum of the keys")?;
        let tables = FirstTables {
            index: Index(decoder.u64("index")?),
            term: Term(decoder.u64("term")?),
            time_ms: decoder.u64("time")?,
            membership: Membership::decode(&mut decoder)?,
            compacted: decoder.option("compaction", |it, field| it.u64(field).map(Revision))?,
            settings: decoder.list(9, "number of settings", decode_setting)?,
            leases: decode_step(decoder.bytes("leases")?)?,
            rules: decode_rules(&mut decoder)?,
        };
        decoder.finish()?;
        Ok(Self { revision, key_sum, tables })
    }
}

fn decode_setting(decoder: &mut Decoder) -> Result<SettingChange, DecodeError> {
    let setting = SettingId::from_number(decoder.u8("setting")?)?;
    Ok(SettingChange::new(setting, Bytes::new(), Some(decoder.u64("value")?)))
}

fn decode_rules(decoder: &mut Decoder) -> Result<Rules, DecodeError> {
    let row = |decoder: &mut Decoder| Ok((decoder.bytes("rule")?, decoder.bytes("its value")?));
    let rows: Vec<(Bytes, Bytes)> = decoder.list(8, "number of rules", row)?;
    let mut rules = Rules::default();
    for (key, value) in rows {
        rules.read_row(key, &mut Decoder::new(value))?;
    }
    Ok(rules)
}

/// Encodes leases or changes as in the log.
pub(crate) fn encode_step(step: Import) -> Bytes {
    Proposal::from(Op::Import(step.into())).to_bytes()
}

pub(crate) fn decode_step(bytes: Bytes) -> Result<Import, DecodeError> {
    match Proposal::decode(bytes)?.op {
        Op::Import(step) => Ok(*step),
        _ => Err(DecodeError::unknown("operation of an adoption", 0_u8)),
    }
}
