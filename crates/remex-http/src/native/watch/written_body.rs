//! A response body that an asynchronous function writes. The function runs only while the HTTP library reads the body, in
//! the task of the connection.

use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::Body;
use bytes::Bytes;
use http_body::Frame;
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// Number of parts that wait until the HTTP library reads them.
const PARTS_MAX: usize = 1;

/// Writes the parts of a body.
#[derive(Debug)]
pub(crate) struct BodyWriter(Sender<Bytes>);

impl BodyWriter {
    /// Appends a part to the body. Waits until the HTTP library has read the parts before it.
    pub(crate) async fn write(&self, part: impl Into<Bytes>) {
        let part = part.into();
        if !part.is_empty() {
            self.0.send(part).await.expect("the body has the receiver, and runs the writer");
        }
    }
}

struct WrittenBody<F> {
    /// `None` after the function has returned.
    write: Option<Pin<Box<F>>>,
    parts: Receiver<Bytes>,
}

/// Returns a body with the parts that `write` appends.
pub(crate) fn written_body<F>(write: impl FnOnce(BodyWriter) -> F) -> Body
where
    F: Future<Output = ()> + Send + 'static,
{
    let (sender, parts) = channel(PARTS_MAX);
    Body::new(WrittenBody { write: Some(Box::pin(write(BodyWriter(sender)))), parts })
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
        self.parts.poll_recv(context).map(|part| part.map(|part| Ok(Frame::data(part))))
    }
}
