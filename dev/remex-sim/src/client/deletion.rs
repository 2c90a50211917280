//! A range delete with one step for each key.

use remex_command::{DeleteStep, Key, KeyRange, Op, RequestKey, Revision, Write};

use super::transaction::KEYS;
use crate::rng::Rng;

#[derive(Debug, Default)]
pub(super) struct Deletion {
    /// Identifies the request.
    number: u64,
    through: Revision,
    keys_left: &'static [&'static str],
}

impl Deletion {
    pub(super) fn is_running(&self) -> bool {
        !self.keys_left.is_empty()
    }

    /// Continues the delete, starts another one, or retries the request as a node would that lists the keys again.
    pub(super) fn next_step(&mut self, rng: &mut Rng, newest: Revision) -> Op {
        let is_retry = rng.chance(1_500);
        if is_retry || !self.is_running() {
            *self = Self {
                number: self.number + u64::from(!is_retry),
                through: newest,
                keys_left: &KEYS,
            };
        }
        let key = Key::from(*self.keys_left.split_off_first().expect("a running delete has keys"));
        let step = DeleteStep {
            range: KeyRange::prefix("txn/"),
            through: self.through,
            is_last: !self.is_running(),
        };
        Op::DeleteStep { step: Box::new(step), writes: vec![Write::Delete { key }] }
    }

    pub(super) fn request_key(&self, client: usize) -> RequestKey {
        RequestKey::Text(format!("delete {client} {}", self.number).into())
    }
}
