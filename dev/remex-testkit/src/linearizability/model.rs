//! Sequential model of one key: the effect of each operation on its value.

use std::collections::BTreeMap;

use super::event::{Event, Found, Op, Outcome};

/// The value of a key as a number, which is fast to compare and to hash.
pub(super) type State = u32;

/// State of a key that does not exist.
pub(super) const ABSENT: State = 0;

/// State for all values that no operation reads or expects. The search need not distinguish these values, so
/// one state for all of them makes the search faster.
pub(super) const UNOBSERVED: State = 1;

/// An operation on a key together with its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// A read of an existing or missing key.
    Get { found: State },
    /// An unconditional write or deletion. `existed` says whether the key existed before, if the
    /// response contained this.
    Set { value: State, existed: Option<bool> },
    /// A successful compare-and-set.
    Exchange { expect: State, value: State },
    /// A compare-and-set that failed because the key had another value.
    Refused { expect: State },
}

impl Effect {
    /// Returns the state after this operation, or `None` if its response is impossible in `state`.
    pub(super) fn step(self, state: State) -> Option<State> {
        let exists = state != ABSENT;
        match self {
            Self::Get { found } => (found == state).then_some(state),
            Self::Set { value, existed } => {
                existed.is_none_or(|existed| existed == exists).then_some(value)
            }
            Self::Exchange { expect, value } => (expect == state).then_some(value),
            Self::Refused { expect } => (expect != state).then_some(state),
        }
    }

    /// Returns the only state in which the operation can have its response, if there is one.
    fn needed_state(self) -> Option<State> {
        match self {
            Self::Get { found: state } | Self::Exchange { expect: state, .. } => Some(state),
            Self::Set { .. } | Self::Refused { .. } => None,
        }
    }

    /// Returns the value that a write writes.
    fn written_state(self) -> Option<State> {
        match self {
            Self::Set { value, .. } | Self::Exchange { value, .. } => Some(value),
            Self::Get { .. } | Self::Refused { .. } => None,
        }
    }

    /// Whether this is a compare-and-set that succeeds in `state`.
    pub(super) fn expects(self, state: State) -> bool {
        matches!(self, Self::Exchange { expect, .. } if expect == state)
    }

    /// Whether the operation never changes the state. The search can execute such an operation as
    /// soon as its response fits, because this excludes no valid order.
    pub(super) fn is_read_only(self) -> bool {
        match self {
            Self::Get { .. } | Self::Refused { .. } => true,
            Self::Set { value, existed } => value == ABSENT && existed == Some(false),
            Self::Exchange { expect, value } => expect == value,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) effect: Effect,
    pub(super) call_at: u64,
    /// Time of the response. `u64::MAX` if there was none.
    pub(super) return_at: u64,
    /// The revision of the write, if any response contained it.
    pub(super) revision: Option<u64>,
    /// Index of the event in the history.
    pub(super) event: usize,
}

#[derive(Debug, Default)]
pub(super) struct Calls {
    /// Operations with a known outcome, in the order of their requests. A valid order contains all
    /// of them.
    pub(super) certain: Vec<Call>,
    /// Writes with an unknown outcome, in the order of their requests. A valid order may contain
    /// any of them.
    pub(super) unknown: Vec<Call>,
    /// For each value that only one write can have written, the operations that need this value and are part
    /// of every valid order.
    pub(super) needed_by: BTreeMap<State, Vec<Position>>,
}

/// The position of an operation in [`Calls`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Position {
    Certain(usize),
    Unknown(usize),
}

impl Calls {
    /// Finds the operations that need a value with only one write. Starts with the operations with a known
    /// outcome, and continues with the compare-and-sets that wrote their values.
    fn find_needed_values(&mut self) {
        let certain = self.certain.iter().enumerate();
        let certain = certain.map(|(index, call)| (Position::Certain(index), call.effect));
        let unknown = self.unknown.iter().enumerate();
        let unknown = unknown.map(|(index, call)| (Position::Unknown(index), call.effect));
        let mut writes = BTreeMap::<State, Vec<(Position, Effect)>>::new();
        for (position, effect) in certain.clone().chain(unknown) {
            if let Some(state) = effect.written_state().filter(|state| *state > UNOBSERVED) {
                writes.entry(state).or_default().push((position, effect));
            }
        }
        let mut required: Vec<_> = certain.collect();
        while let Some((position, effect)) = required.pop() {
            let Some(state) = effect.needed_state() else { continue };
            let Some(&[write]) = writes.get(&state).map(Vec::as_slice) else { continue };
            let needed_by = self.needed_by.entry(state).or_default();
            if needed_by.is_empty() && matches!(write.0, Position::Unknown(_)) {
                required.push(write);
            }
            needed_by.push(position);
        }
    }

    /// Sets the revision of all reads, and of refused writes, to the highest revision that any client knew
    /// before the request.
    fn estimate_revisions(&mut self) {
        let known = |call: &Call| Some((call.return_at, call.revision?));
        let mut returns: Vec<(u64, u64)> = self.certain.iter().filter_map(known).collect();
        returns.sort_unstable();
        let mut returns = returns.into_iter().peekable();
        let mut latest = 0;
        for call in &mut self.certain {
            while let Some((_, revision)) = returns.next_if(|&(at, _)| at < call.call_at) {
                latest = latest.max(revision);
            }
            call.revision.get_or_insert(latest);
        }
    }
}

/// The numbers that represent the values of one key in the search, and the revisions at which reads have
/// found the values.
#[derive(Debug)]
pub(super) struct States<'a>(BTreeMap<&'a str, (State, Option<u64>)>);

impl<'a> States<'a> {
    /// Assigns a number to each value that an operation reads or expects.
    pub(super) fn of(events: impl Iterator<Item = &'a Event>) -> Self {
        let mut states = BTreeMap::new();
        for event in events {
            let expected = match &event.op {
                Op::CompareAndSet { expect, .. } => expect.as_deref(),
                _ => None,
            };
            let found = match &event.result {
                Outcome::Read(Some(found)) => Some((found.value.as_str(), found.revision)),
                _ => None,
            };
            let expected = expected.map(|value| (value, None));
            for (value, revision) in [expected, found].into_iter().flatten() {
                let next = UNOBSERVED + 1 + as_state(states.len());
                let (_, known) = states.entry(value).or_insert((next, None));
                *known = known.or(revision);
            }
        }
        Self(states)
    }

    fn state(&self, value: Option<&str>) -> State {
        value.map_or(ABSENT, |value| self.0.get(value).map_or(UNOBSERVED, |&(state, _)| state))
    }

    /// Returns a description of a state for messages.
    pub(super) fn name(&self, state: State) -> String {
        if state == ABSENT {
            return "nothing".to_owned();
        }
        let value = self.0.iter().find(|(_, (known, _))| *known == state);
        value.map_or_else(
            || "a value that no operation asks for".to_owned(),
            |(value, _)| format!("{value:?}"),
        )
    }

    /// The search for a valid order represents each value of a key by a number. Returns the numbers of all values that
    /// this key can have.
    pub(super) fn all(&self) -> impl Iterator<Item = State> + use<> {
        ABSENT..=UNOBSERVED + as_state(self.0.len())
    }

    /// Converts the recorded requests for this key to operations of the sequential model.
    pub(super) fn calls<'e>(&self, events: impl Iterator<Item = (usize, &'e Event)>) -> Calls {
        let mut calls = Calls::default();
        for (position, event) in events {
            event.assert_well_formed();
            let Some((effect, certain)) = self.effect(event) else { continue };
            let return_at = if certain { event.return_at.unwrap_or(u64::MAX) } else { u64::MAX };
            let revision = self.revision(event);
            let call =
                Call { effect, call_at: event.call_at, return_at, revision, event: position };
            if certain { &mut calls.certain } else { &mut calls.unknown }.push(call);
        }
        calls.certain.sort_by_key(|call| (call.call_at, call.return_at));
        calls.unknown.sort_by_key(|call| call.call_at);
        calls.estimate_revisions();
        calls.find_needed_values();
        calls
    }

    /// Returns the revision of a write, if the response to the write or to a read contained it.
    fn revision(&self, event: &Event) -> Option<u64> {
        match &event.result {
            Outcome::Written { revision: Some(revision), .. }
            | Outcome::Read(Some(Found { revision: Some(revision), .. })) => Some(*revision),
            _ => self.0.get(event.writes()??)?.1,
        }
    }

    /// Returns the effect of an operation, and whether its outcome is known. Returns `None` for a failed
    /// operation and for a read without a response, which say nothing about the key.
    fn effect(&self, event: &Event) -> Option<(Effect, bool)> {
        let existed = match event.result {
            Outcome::Written { existed, .. } => existed,
            _ => None,
        };
        let state = |value: &Option<String>| self.state(value.as_deref());
        let effect = match (&event.op, &event.result) {
            (_, Outcome::Failed) => return None,
            (Op::Get, Outcome::Read(found)) => {
                Effect::Get { found: self.state(found.as_ref().map(|found| &*found.value)) }
            }
            (Op::Get, _) => return None,
            (Op::Put { value }, _) => Effect::Set { value: self.state(Some(value)), existed },
            (Op::Delete, _) => Effect::Set { value: ABSENT, existed },
            (Op::CompareAndSet { expect, .. }, Outcome::Refused) => {
                Effect::Refused { expect: state(expect) }
            }
            (Op::CompareAndSet { expect, value }, _) => {
                Effect::Exchange { expect: state(expect), value: state(value) }
            }
        };
        Some((effect, event.result != Outcome::Unknown))
    }
}

fn as_state(count: usize) -> State {
    State::try_from(count).expect("a history has fewer than 2^32 values")
}
