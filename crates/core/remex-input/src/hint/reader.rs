//! [`Reader`]: who reads the errors that the current request creates.

use std::cell::Cell;
use std::fmt::Display;
use std::future::poll_fn;
use std::pin::Pin;

use super::FrontEnd;

thread_local! {
    static CURRENT: Cell<Reader> = const { Cell::new(Reader::Program) };
}

/// Who reads a hint. Like a locale, the reader selects only words, and no decision depends on it.
///
/// A spawned task or thread does not inherit the reader. If it creates errors for the request, pass it on with
/// [`Reader::scope`] or [`Reader::enter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// A program that embeds the node, a client of etcd's API, or the log.
    Program,
    /// A client of the HTTP API, such as `curl` or the console.
    Http,
    /// A user of the commands of `remex`.
    Terminal,
    /// The operator of another node, which has this command line.
    Operator(FrontEnd),
}

/// Restores the previous reader when it is dropped. It must not be held across an `await`.
#[derive(Debug)]
#[must_use]
pub struct Entered(Reader);

impl Reader {
    /// Returns the reader of the request that this thread works on.
    pub fn current() -> Self {
        CURRENT.get()
    }

    /// Makes this the reader of the current thread, until the result is dropped.
    pub fn enter(self) -> Entered {
        Entered(CURRENT.replace(self))
    }

    /// Makes this the reader whenever `work` runs.
    pub fn scope<F: Future + Unpin>(self, mut work: F) -> impl Future<Output = F::Output> {
        poll_fn(move |context| {
            let _entered = self.enter();
            Pin::new(&mut work).poll(context)
        })
    }
}

impl FrontEnd {
    /// Returns the command line whose options a message must name.
    pub fn current() -> Self {
        match Reader::current() {
            Reader::Operator(front_end) => front_end,
            Reader::Program | Reader::Http | Reader::Terminal => Self::of_process(),
        }
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}

/// Renders a whole hint that names a request, a header or a field. A user of the command line cannot follow it, so that
/// reader gets an empty hint, and `remex` shows its own hint for the code of the error.
pub fn for_http(hint: impl Display) -> String {
    match Reader::current() {
        Reader::Terminal => String::new(),
        Reader::Program | Reader::Http | Reader::Operator(_) => hint.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn scope_sets_reader_only_while_its_work_runs() {
        let mut seen = Vec::new();
        let work = poll_fn(|_| {
            seen.push(for_http("send GET /"));
            Poll::<()>::Pending
        });
        {
            let mut scoped = pin!(Reader::Terminal.scope(work));
            for _ in 0..2 {
                assert!(scoped.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
                assert_eq!(for_http("send GET /"), "send GET /");
            }
        }
        assert_eq!(seen, ["", ""]);
    }
}
