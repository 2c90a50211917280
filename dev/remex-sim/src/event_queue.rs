//! Queue of scheduled events.

use std::collections::BTreeMap;

/// Returns events in the order of their times. Events with the same time are returned in the order
/// in which they were scheduled.
#[derive(Debug)]
pub(crate) struct EventQueue<T> {
    /// The events by time and sequence number.
    events: BTreeMap<(u64, u64), T>,
    next_sequence: u64,
}

impl<T> EventQueue<T> {
    pub(crate) fn new() -> Self {
        Self { events: BTreeMap::new(), next_sequence: 0 }
    }

    pub(crate) fn push(&mut self, at_us: u64, event: T) {
        self.events.insert((at_us, self.next_sequence), event);
        self.next_sequence += 1;
    }

    pub(crate) fn pop(&mut self) -> Option<(u64, T)> {
        self.events.pop_first().map(|((at_us, _), event)| (at_us, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_comes_first_and_a_tie_keeps_its_order() {
        let mut queue = EventQueue::new();
        for (at_us, event) in [(5, 'c'), (1, 'a'), (5, 'd'), (1, 'b')] {
            queue.push(at_us, event);
        }
        let order: String = std::iter::from_fn(|| queue.pop()).map(|(_, event)| event).collect();
        assert_eq!(order, "abcd");
    }

    #[test]
    fn events_can_be_added_between_two_others() {
        let mut queue = EventQueue::new();
        for (at_us, event) in [(1, 'a'), (3, 'c'), (3, 'd')] {
            queue.push(at_us, event);
        }
        assert_eq!(queue.pop(), Some((1, 'a')));
        queue.push(3, 'e');
        queue.push(2, 'b');
        let order: String = std::iter::from_fn(|| queue.pop()).map(|(_, event)| event).collect();
        assert_eq!(order, "bcde");
    }
}
