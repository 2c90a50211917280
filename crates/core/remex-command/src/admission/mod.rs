//! Checks a proposal against the [`Limits`] of the node that receives it. Apply never does, because nodes may have different limits.

#![warn(clippy::wildcard_enum_match_arm)]

mod transaction;

use crate::{
    Action, Comparison, Condition, Error, ErrorCode, Field, Footprint, Guard, Irregular, Keys,
    Limits, Op, Predicate, Proposal, RequestKey, SettingChange, Touch, Write,
};

impl Proposal {
    /// Checks the proposal before it enters the log.
    ///
    /// # Errors
    /// The error has the value, the limit, and the option that raises the limit.
    pub fn admit(&self, limits: &Limits) -> Result<(), Error> {
        if let Some(RequestKey::Text(key)) = &self.request_key {
            let (length, max) = (key.len(), limits.request_key_bytes_max);
            if length == 0 || length > max {
                let detail =
                    format!("the idempotency key has {length} bytes; it must have 1 to {max}");
                return Err(Error::new(ErrorCode::BadRequest, detail));
            }
        }
        self.op.admit(limits)
    }
}

impl Limits {
    pub(crate) fn admit_batch(
        &self,
        conditions: &[Condition],
        writes: &[Write],
    ) -> Result<(), Error> {
        // The first write may grant a lease for the others, and a revoke may have conditions.
        let shared = match writes {
            [] => return Err(Error::new(ErrorCode::BadRequest, "the batch has no writes")),
            [Write::GrantLease { .. }, others @ ..] => others,
            [Write::RevokeLease { .. }] => &[],
            [_] if conditions.is_empty() => &[],
            all => all,
        };
        shared.iter().map(Touch::of_write).try_for_each(admit_in_batch)?;
        self.admit_count(conditions.len().max(writes.len()))?;
        self.admit_footprint(Footprint::of_writes(writes).after(conditions, None), writes.len())
    }

    pub(crate) fn admit_settings(&self, changes: &[SettingChange]) -> Result<(), Error> {
        self.admit_count(changes.len())?;
        self.admit_footprint(Footprint::of_settings(changes), changes.len())
    }

    pub(crate) fn admit_guarded(&self, guard: &Guard, writes: &[Write]) -> Result<(), Error> {
        if !guard.allows(writes) {
            let detail =
                "a guarded command has too many keys, or other writes than puts and deletes";
            return Err(Error::new(ErrorCode::BadRequest, detail));
        }
        if writes.is_empty() { Ok(()) } else { self.admit_batch(&[], writes) }
    }

    pub(crate) fn admit_irregular(&self, irregular: &Irregular) -> Result<(), Error> {
        let Irregular { conditions, op, step: _ } = irregular;
        if let Op::Writes { writes, .. } = op {
            return self.admit_batch(conditions, writes);
        }
        if !conditions.is_empty() {
            op.footprint().try_for_each(admit_in_batch)?;
            self.admit_count(conditions.len())?;
            self.admit_footprint(Footprint::default().after(conditions, None), 0)?;
        }
        op.admit(self)
    }

    /// Checks each touch, and their total size. If there are several `writes`, an error has the position of its write.
    pub(crate) fn admit_footprint(
        &self,
        footprint: Footprint<'_>,
        writes: usize,
    ) -> Result<(), Error> {
        let (mut position, mut bytes) = (0, 0);
        for touch in footprint {
            let is_write = !matches!(touch.action, Action::Check(_));
            self.admit_touch(touch).map_err(|error| match is_write && writes > 1 {
                true => at(&format!("operation {position}"), error),
                false => error,
            })?;
            position += usize::from(is_write);
            bytes += touch.bytes;
        }
        self.admit_bytes("batch", bytes)
    }

    fn admit_touch(&self, touch: Touch<'_>) -> Result<(), Error> {
        match touch.keys {
            Keys::One(key) => self.admit_key(key)?,
            Keys::Range(range) if touch.is_nested => self.admit_range(range)?,
            Keys::Range(_) | Keys::None => {}
        }
        match touch.action {
            Action::Put(value) => self.admit_value_bytes(&value.bytes),
            Action::Check(Predicate::Value(value))
            | Action::Compare(Comparison {
                field: Field::Value(value) | Field::Json { operand: value, .. },
                ..
            }) => self.admit_value_bytes(value),
            Action::Read(list) => self.admit_read_in_transaction(list),
            Action::Configure(setting, prefix, value) => {
                SettingChange::new(setting, prefix.clone(), value).check()
            }
            Action::Initialize(setting, value) => setting.check(value),
            Action::Check(_)
            | Action::Guard(_)
            | Action::Compare(_)
            | Action::Branch
            | Action::Abort
            | Action::SetLease
            | Action::Delete
            | Action::DeleteInSteps
            | Action::Grant
            | Action::Renew
            | Action::Revoke
            | Action::ChangeRules(_)
            | Action::Admin(_)
            | Action::Import
            | Action::Manage => Ok(()),
        }
    }

    fn admit_count(&self, count: usize) -> Result<(), Error> {
        let max = self.batch_writes_max;
        if count > max {
            let detail = format!("the batch has {count} operations, the limit is {max}");
            return Err(Error::new(ErrorCode::RequestTooLarge, detail)
                .hint("split the batch, or raise the cluster setting max-batch-ops"));
        }
        Ok(())
    }

    fn admit_bytes(&self, name: &str, bytes: usize) -> Result<(), Error> {
        let max = self.request_bytes_max;
        if bytes > max {
            let detail = format!("the {name} has {bytes} bytes, the limit is {max}");
            return Err(Error::new(ErrorCode::RequestTooLarge, detail).hint(format!(
                "split the {name}, or raise the cluster setting max-request-bytes"
            )));
        }
        Ok(())
    }
}

/// Refuses a write that must be the only part of its command.
fn admit_in_batch(touch: Touch<'_>) -> Result<(), Error> {
    let name = match (touch.action, touch.keys) {
        (Action::Delete, Keys::Range(_)) => "range delete",
        (Action::Branch, _) => "transaction",
        (Action::ChangeRules(_), _) => "change of users",
        (Action::Admin(_), _) => "change of a quota",
        (Action::Grant | Action::Renew | Action::Revoke, _) => "change of a lease",
        _ => return Ok(()),
    };
    let detail = format!("a {name} cannot have conditions or be part of a batch");
    Err(Error::new(ErrorCode::BadRequest, detail)
        .hint(format!("send the {name} as a separate request")))
}

/// Adds the position of a part to its error.
fn at(position: &str, mut error: Error) -> Error {
    error.detail = format!("{position}: {}", error.detail);
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Value};

    #[test]
    fn lease_is_granted_only_by_first_write() {
        let limits = Limits::default();
        let grant = |lease| Write::GrantLease { lease, ttl_ms: 2_000 };
        let put = || Write::Put { key: "a".into(), value: Value::raw("1"), lease: 7 };
        let admit = |writes| limits.admit_command(&Command { writes, ..Command::default() });
        assert_eq!(admit(vec![grant(7), put()]), Ok(()));
        for writes in [vec![put(), grant(7)], vec![grant(7), grant(8)]] {
            let error = admit(writes).unwrap_err();
            assert_eq!(
                error.detail,
                "a change of a lease cannot have conditions or be part of a batch"
            );
        }
    }

    #[test]
    fn error_for_batch_has_position_of_invalid_operation() {
        let limits = Limits::default();
        let command = Command {
            writes: vec![
                Write::Delete { key: "a".into() },
                Write::Put { key: "b".into(), value: Value::raw(vec![0; 1_600_000]), lease: 0 },
            ],
            ..Command::default()
        };
        let error = limits.admit_command(&command).unwrap_err();
        assert_eq!(error.code, ErrorCode::ValueTooLarge);
        assert!(error.detail.starts_with("operation 1: "), "{}", error.detail);
    }
}
