//! A response body that an asynchronous function writes. The function runs only while the HTTP library reads the body, in
//! the task of the connection.
//!
//! After the HTTP library has taken a part, it may stop reading for as long as the client wants. So the function stays in
//! [`BodyWriter::write`] until the library reads again. The function must hold no permit of a semaphore during that call,
//! or it would block other clients.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use http_body::Frame;

/// Writes the parts of a body. Contains the part that the HTTP library has not taken yet.
#[derive(Debug, Default)]
pub(crate) struct BodyWriter(Arc<Mutex<Option<Bytes>>>);

impl BodyWriter {
    /// Appends a part to the body. Waits until the HTTP library requests the next part.
    pub(crate) async fn write(&self, part: impl Into<Bytes>) {
        *self.part() = Some(part.into()).filter(|part| !part.is_empty());
        // The wait needs no waker: the body returns the part, so the library polls the body again.
        poll_fn(|_| if self.part().is_some() { Poll::Pending } else { Poll::Ready(()) }).await;
    }

    fn part(&self) -> MutexGuard<'_, Option<Bytes>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct WrittenBody<F> {
    /// `None` after the function has returned.
    write: Option<Pin<Box<F>>>,
    writer: BodyWriter,
}

/// Returns a body with the parts that `write` appends.
pub(crate) fn written_body<F>(write: impl FnOnce(BodyWriter) -> F) -> Body
where
    F: Future<Output = ()> + Send + 'static,
{
    let writer = BodyWriter::default();
    let write = Box::pin(write(BodyWriter(Arc::clone(&writer.0))));
    Body::new(WrittenBody { write: Some(write), writer })
}

impl<F: Future<Output = ()>> http_body::Body for WrittenBody<F> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if let Some(write) = &mut self.write
            && write.as_mut().poll(context).is_ready()
        {
            self.write = None;
        }
        match self.writer.part().take() {
            None if self.write.is_some() => Poll::Pending,
            part => Poll::Ready(part.map(|part| Ok(Frame::data(part)))),
        }
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use tokio::sync::Semaphore;

    use super::*;

    #[tokio::test]
    async fn body_that_is_not_read_takes_no_permit() {
        static PERMITS: Semaphore = Semaphore::const_new(0);
        let mut body = written_body(|out| async move {
            out.write("first").await;
            drop(PERMITS.acquire().await);
            out.write("second").await;
        });
        assert_eq!(body.frame().await.unwrap().unwrap().into_data().unwrap(), "first");
        PERMITS.add_permits(1);
        assert_eq!(PERMITS.available_permits(), 1);
        assert_eq!(body.collect().await.unwrap().to_bytes(), "second");
    }
}
