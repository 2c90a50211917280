//! The inbox of the driver thread. All messages, client requests and results of disk writes pass through it.
//!
//! The driver takes the whole queue at once, so it locks the queue only once for many inputs. Senders wake
//! the driver only if it sleeps.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use remex_command::Receipt;
use remex_consensus::ChangeRefusal;
use remex_model::{Error, Membership};
use remex_replica::Step;
use tokio::sync::{Notify, oneshot};

use crate::disk::replica_storage::NodeStorage;
use crate::unpoisoned::lock;

/// Maximum number of inputs in the queue. Above it, the connections stop reading messages of peers. That
/// limits the memory use while the disk is blocked.
const PEER_INPUTS_MAX: usize = 4096;

pub(crate) type Input = remex_replica::Input<NodeStorage, ResponseSender>;

/// Channel for the response to a request.
#[derive(Debug)]
pub(crate) enum ResponseSender {
    Write(oneshot::Sender<Result<Receipt, Error>>),
    /// The response to a read: from now on, the node may read from its state.
    Read(oneshot::Sender<Result<(), Error>>),
    /// The response to a change of the membership: the new membership.
    Change(oneshot::Sender<Result<Arc<Membership>, ChangeError>>),
}

/// Why the leader did not confirm a change of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChangeError {
    /// The leader refused the change without writing it to its log.
    Refused(ChangeRefusal),
    /// This node lost leadership before the change was committed. The next leader may still commit it.
    Lost,
}

#[derive(Debug, Default)]
struct Queue {
    inputs: Vec<Input>,
    /// Inputs that the driver handles even while a write to the disk blocks the replica.
    urgent: Vec<Input>,
    /// The next [`Step`] of the node after the driver thread has ended. `None` while the driver thread runs.
    ending: Option<Step>,
    asleep: bool,
    /// Whether a [`WakeOnDrop`] will wake the driver soon.
    wake_is_due: bool,
    /// Whether the driver has ended. Later inputs are dropped, which closes the response channels of their
    /// requests.
    closed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct DriverInbox {
    queue: Mutex<Queue>,
    wake: Notify,
    drained: Notify,
}

/// Wakes the driver even if a request is cancelled, because other requests depend on this wake-up.
struct WakeOnDrop<'a>(&'a DriverInbox);

impl Drop for WakeOnDrop<'_> {
    fn drop(&mut self) {
        let mut queue = lock(&self.0.queue);
        if std::mem::take(&mut queue.wake_is_due) {
            self.0.signal(queue);
        }
    }
}

impl DriverInbox {
    pub(crate) fn push(&self, input: Input) {
        let mut queue = lock(&self.queue);
        if queue.closed {
            drop(queue);
            drop(input);
            return;
        }
        queue.inputs.push(input);
        self.signal(queue);
    }

    /// Adds a client request. The other ready tasks of this thread run before the driver wakes up, so that their requests
    /// share one thread switch and one message to each peer.
    pub(crate) fn push_request(&self, input: Input) -> impl Future<Output = ()> {
        let mut queue = lock(&self.queue);
        if !queue.closed {
            queue.inputs.push(input);
        }
        let is_first = queue.asleep && !std::mem::replace(&mut queue.wake_is_due, true);
        drop(queue);
        let wake = is_first.then(|| WakeOnDrop(self));
        async move {
            if let Some(_wake) = wake {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Adds an input that the driver handles even while a write to the disk blocks the replica.
    pub(crate) fn push_urgent(&self, input: Input) {
        let mut queue = lock(&self.queue);
        queue.urgent.push(input);
        self.signal(queue);
    }

    /// Tells the driver to end, and what the node does next. If this is called several times, the first call
    /// counts.
    pub(crate) fn end(&self, ending: impl Into<Step>) {
        let mut queue = lock(&self.queue);
        queue.ending.get_or_insert(ending.into());
        self.signal(queue);
    }

    #[cfg(test)]
    pub(crate) fn ending(&self) -> Option<Step> {
        lock(&self.queue).ending.clone()
    }

    /// Drops all inputs in the queue, and all that are added later. That closes the response channels of
    /// their requests.
    pub(crate) fn close(&self) {
        let mut queue = lock(&self.queue);
        queue.closed = true;
        let inputs = std::mem::take(&mut queue.inputs);
        drop(queue);
        drop(inputs);
        self.drained.notify_waiters();
    }

    /// Adds messages of a peer. Waits while the queue is full.
    pub(crate) async fn push_from_peer(&self, inputs: Vec<Input>) {
        loop {
            let drained = self.drained.notified();
            {
                let mut queue = lock(&self.queue);
                if queue.closed {
                    return;
                }
                if queue.inputs.len() < PEER_INPUTS_MAX {
                    queue.inputs.extend(inputs);
                    self.signal(queue);
                    return;
                }
            }
            drained.await;
        }
    }

    fn signal(&self, mut queue: MutexGuard<'_, Queue>) {
        // Only the first sender after an empty queue must wake the driver.
        let asleep = std::mem::take(&mut queue.asleep);
        drop(queue);
        if asleep {
            self.wake.notify_one();
        }
    }

    /// Moves all inputs from the queue to `inputs`, which must be empty. While a write to the disk blocks the
    /// replica (`is_blocked`), moves only urgent inputs. Waits until `deadline` for the first input. If the
    /// driver thread must end, returns the next [`Step`] of the node.
    pub(crate) async fn drain(
        &self,
        inputs: &mut Vec<Input>,
        deadline: Instant,
        is_blocked: bool,
    ) -> Option<Step> {
        debug_assert!(inputs.is_empty(), "`inputs` must be empty");
        loop {
            {
                let mut queue = lock(&self.queue);
                let is_ready = !queue.urgent.is_empty()
                    || queue.ending.is_some()
                    || (!is_blocked && !queue.inputs.is_empty());
                queue.asleep = !is_ready;
                if is_ready {
                    return self.take(queue, inputs, is_blocked);
                }
            }
            if deadline <= Instant::now() {
                return None;
            }
            // After a new input and after the deadline, the loop checks the queue again.
            drop(tokio::time::timeout_at(deadline.into(), self.wake.notified()).await);
        }
    }

    fn take(
        &self,
        mut queue: MutexGuard<'_, Queue>,
        inputs: &mut Vec<Input>,
        is_blocked: bool,
    ) -> Option<Step> {
        let crowded = !is_blocked && queue.inputs.len() >= PEER_INPUTS_MAX;
        if !is_blocked {
            std::mem::swap(&mut queue.inputs, inputs);
            queue.wake_is_due = false;
        }
        inputs.append(&mut queue.urgent);
        let ending = queue.ending.clone();
        drop(queue);
        if crowded {
            self.drained.notify_waiters();
        }
        ending
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};
    use std::time::Duration;

    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn read() -> Input {
        Input::Read { timeout: HOUR, reply: ResponseSender::Read(oneshot::channel().0) }
    }

    /// Runs `push` while the driver sleeps. Returns the number of inputs that the driver has taken afterwards.
    async fn taken_after(inbox: &DriverInbox, push: impl AsyncFnOnce()) -> usize {
        let (mut inputs, mut context) = (Vec::new(), Context::from_waker(Waker::noop()));
        {
            let mut drain = pin!(inbox.drain(&mut inputs, Instant::now() + HOUR, false));
            assert!(drain.as_mut().poll(&mut context).is_pending());
            push().await;
            drop(drain.poll(&mut context));
        }
        inputs.len()
    }

    #[tokio::test]
    async fn cancelled_request_wakes_driver_for_later_requests() {
        let inbox = DriverInbox::default();
        let push = async || {
            let cancelled = inbox.push_request(read());
            inbox.push_request(read()).await;
            assert!(lock(&inbox.queue).asleep, "the requests share one wake-up");
            drop(cancelled);
        };
        assert_eq!(taken_after(&inbox, push).await, 2);
        assert_eq!(taken_after(&inbox, async || inbox.push_request(read()).await).await, 1);
    }
}
