//! A gRPC client for etcd and for Remex. It has one connection, and does not retry.

mod parts;
mod traffic;

use std::fmt::Display;
use std::marker::PhantomData;

use bytes::{Buf, Bytes, BytesMut};
use h2::client::{ResponseFuture, SendRequest};
use h2::{RecvStream, SendStream};
use http::header::{CONTENT_TYPE, TE};
use http::uri::{Authority, Scheme};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Uri};
use percent_encoding::percent_decode;
use remex_tls::{ClientTls, connect_tcp, dns, explain_refusal};
use tokio::io::BufReader;

pub use self::parts::{Part, PartReceiver};
use self::traffic::Counted;
pub use self::traffic::Traffic;
use crate::frame::{self, Encode, PREFIX_BYTES};
use crate::proto::Message;
use crate::proto::method::Method;
use crate::status::{Code, Status};

/// Maximum size of a response.
const MESSAGE_BYTES_MAX: usize = 1 << 30;

/// Number of bytes that the server may send on a stream before the client reads them.
const STREAM_WINDOW_BYTES: u32 = 2 << 20;

/// Like [`STREAM_WINDOW_BYTES`], for all streams together.
const CONNECTION_WINDOW_BYTES: u32 = 256 << 20;

/// Size of one read from the socket. The HTTP library would need a system call for each frame of a long response.
const READ_BYTES: usize = 64 * 1024;

/// A connection to one server. Clones share it, and it closes after the last clone and the last stream.
#[derive(Clone, Debug)]
pub struct Client {
    sender: SendRequest<Bytes>,
    scheme: Scheme,
    authority: Authority,
    headers: HeaderMap,
}

impl Client {
    /// Connects to `host:port`, with TLS if `tls` is set.
    ///
    /// # Errors
    /// [`Code::Unavailable`] with the cause.
    pub async fn connect(address: &str, tls: Option<&ClientTls>) -> Result<Self, Status> {
        Self::connect_with(address, tls, STREAM_WINDOW_BYTES, Traffic::default()).await
    }

    /// Like [`Client::connect`]. The server may send `window_bytes` on each stream before the client reads them.
    ///
    /// # Errors
    /// [`Code::Unavailable`] with the cause.
    pub async fn connect_with(
        address: &str,
        tls: Option<&ClientTls>,
        window_bytes: u32,
        traffic: Traffic,
    ) -> Result<Self, Status> {
        let authority: Authority = address.parse().map_err(unavailable)?;
        let addresses = dns::resolve(address).await.map_err(unavailable)?;
        let socket = connect_tcp(&*addresses).await.map_err(unavailable)?;
        socket.set_nodelay(true).map_err(unavailable)?;
        let (scheme, stream) = match tls {
            Some(tls) => {
                let host = authority.host().trim_matches(['[', ']']);
                let stream = tls.connect_http2(host, socket).await.map_err(|error| {
                    explain_refusal(&error).map_or_else(|| unavailable(error), unavailable)
                })?;
                (Scheme::HTTPS, stream)
            }
            None => (Scheme::HTTP, socket.into()),
        };
        let handshake = h2::client::Builder::new()
            .initial_window_size(window_bytes)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .handshake(BufReader::with_capacity(READ_BYTES, Counted { stream, traffic }));
        let (sender, connection) = handshake.await.map_err(unavailable)?;
        // The requests report the error of a connection.
        tokio::spawn(connection);
        let headers = [(CONTENT_TYPE, "application/grpc"), (TE, "trailers")];
        let headers =
            headers.into_iter().map(|(name, value)| (name, HeaderValue::from_static(value)));
        Ok(Self { sender, scheme, authority, headers: headers.collect() })
    }

    /// Returns a client that adds this metadata to each request, such as `token` or `hasleader`.
    ///
    /// # Errors
    /// Fails if the value is not valid in a header.
    pub fn with_metadata(&self, name: &'static str, value: &str) -> Result<Self, Status> {
        let invalid =
            |_| Status::new(Code::InvalidArgument, format!("the {name} has invalid characters"));
        let mut client = self.clone();
        client.headers.insert(HeaderName::from_static(name), value.try_into().map_err(invalid)?);
        Ok(client)
    }

    /// Returns a client on the same connection that does not send this metadata.
    pub fn without_metadata(&self, name: &'static str) -> Self {
        let mut client = self.clone();
        client.headers.remove(name);
        client
    }

    /// Calls an RPC that has one response.
    ///
    /// # Errors
    /// Returns the status of the server, or [`Code::Unavailable`] if the connection fails.
    pub async fn call<Q: Message, R: Message>(
        &self,
        method: Method<Q, R>,
        request: &Q,
    ) -> Result<R, Status> {
        let (mut sender, mut receiver) = self.open(method).await?;
        // If the server has refused the request already, the receiver has the reason.
        sender.write(request, true).ok();
        let response = receiver.next().await?;
        let end = receiver.next().await?;
        response
            .filter(|_| end.is_none())
            .ok_or(Status::fixed(Code::Internal, "the server did not send exactly one response"))
    }

    /// Like [`Client::call`], but returns only the size of the response, which it neither keeps nor decodes.
    ///
    /// # Errors
    /// See [`Client::call`].
    pub async fn call_and_discard<Q: Message, R: Message>(
        &self,
        method: Method<Q, R>,
        request: &Q,
    ) -> Result<usize, Status> {
        let (mut sender, mut receiver) = self.open(method).await?;
        sender.write(request, true).ok();
        let mut bytes = 0;
        loop {
            if let State::Ended(result) = receiver.state {
                return result.map(|()| bytes);
            }
            bytes += receiver.receive().await.map_err(unavailable)?.len();
        }
    }

    /// Opens a stream. Drop both parts to cancel it.
    ///
    /// # Errors
    /// [`Code::Unavailable`] if the connection has failed.
    pub async fn open<Q: Message, R: Message>(
        &self,
        method: Method<Q, R>,
    ) -> Result<(Sender<Q>, Receiver<R>), Status> {
        let uri = Uri::builder().scheme(self.scheme.clone()).authority(self.authority.clone());
        let mut request = Request::new(());
        *request.method_mut() = http::Method::POST;
        *request.uri_mut() = uri.path_and_query(method.path).build().map_err(unavailable)?;
        request.headers_mut().clone_from(&self.headers);
        let mut sender = self.sender.clone().ready().await.map_err(unavailable)?;
        let (head, stream) = sender.send_request(request, false).map_err(unavailable)?;
        let receiver =
            Receiver { state: State::Head(head), buffer: BytesMut::new(), message: PhantomData };
        Ok((Sender { stream, message: PhantomData }, receiver))
    }
}

/// The requests of a stream.
#[derive(Debug)]
pub struct Sender<Q> {
    stream: SendStream<Bytes>,
    message: PhantomData<fn(Q)>,
}

impl<Q: Message> Sender<Q> {
    /// Sends a request without waiting. The caller limits how many requests have no response yet.
    ///
    /// # Errors
    /// [`Code::Unavailable`] if the stream has ended.
    pub fn send(&mut self, request: &Q) -> Result<(), Status> {
        self.write(request, false)
    }

    /// Sends the last request of the stream.
    ///
    /// # Errors
    /// See [`Sender::send`].
    pub fn send_last(mut self, request: &Q) -> Result<(), Status> {
        self.write(request, true)
    }

    /// Sends bytes as they are, so they need not be a valid message.
    ///
    /// # Errors
    /// See [`Sender::send`].
    pub fn send_bytes(&mut self, bytes: Bytes, is_last: bool) -> Result<(), Status> {
        self.stream.send_data(bytes, is_last).map_err(unavailable)
    }

    fn write(&mut self, request: &Q, is_last: bool) -> Result<(), Status> {
        let mut bytes = Vec::new();
        request.write_grpc(&mut bytes);
        self.send_bytes(bytes.into(), is_last)
    }
}

/// The responses of a stream.
#[derive(Debug)]
pub struct Receiver<R> {
    state: State,
    buffer: BytesMut,
    message: PhantomData<fn() -> R>,
}

#[derive(Debug)]
enum State {
    Head(ResponseFuture),
    Body(RecvStream),
    Ended(Result<(), Status>),
}

impl<R: Message> Receiver<R> {
    /// Returns the next response, or `None` after a successful end. No response is lost if the caller drops the future.
    ///
    /// # Errors
    /// Returns the status of the server, or [`Code::Unavailable`] if the connection fails.
    pub async fn next(&mut self) -> Result<Option<R>, Status> {
        loop {
            if let Some(length) = frame::message_length(&self.buffer, MESSAGE_BYTES_MAX)?
                && self.buffer.len() >= PREFIX_BYTES + length
            {
                self.buffer.advance(PREFIX_BYTES);
                return decode(self.buffer.split_to(length)).map(Some);
            }
            if let State::Ended(result) = &self.state {
                return result.clone().map(|()| None);
            }
            self.fill_buffer().await;
        }
    }

    async fn fill_buffer(&mut self) {
        match self.receive().await {
            Ok(data) => self.buffer.extend_from_slice(&data),
            Err(error) => self.state = State::Ended(Err(unavailable(error))),
        }
    }

    /// Waits until the server has begun its response, without reading a message.
    ///
    /// # Errors
    /// [`Code::Unavailable`] if the connection fails.
    pub async fn wait_for_headers(&mut self) -> Result<(), Status> {
        match self.state {
            State::Head(_) => self.receive().await.map(drop).map_err(unavailable),
            State::Body(_) | State::Ended(_) => Ok(()),
        }
    }

    /// Waits for the next part of the stream, and returns its data. Headers and trailers have none.
    async fn receive(&mut self) -> Result<Bytes, h2::Error> {
        match &mut self.state {
            State::Head(head) => {
                let response = head.await?;
                self.state = match status(response.headers()) {
                    Some(result) => State::Ended(result),
                    None if response.status().is_success() => State::Body(response.into_body()),
                    None => State::Ended(Err(unavailable(format!(
                        "the response has the HTTP status {}",
                        response.status()
                    )))),
                };
            }
            State::Body(body) => match body.data().await.transpose()? {
                Some(data) => {
                    body.flow_control().release_capacity(data.len())?;
                    return Ok(data);
                }
                None => {
                    let result = body.trailers().await?.as_ref().and_then(status);
                    self.state =
                        State::Ended(result.unwrap_or_else(|| {
                            Err(unavailable("the response has no gRPC status"))
                        }));
                }
            },
            State::Ended(_) => {}
        }
        Ok(Bytes::new())
    }
}

fn decode<R: Message>(bytes: BytesMut) -> Result<R, Status> {
    R::decode(bytes.freeze()).map_err(|error| Status::new(Code::Internal, error.to_string()))
}

fn status(headers: &HeaderMap) -> Option<Result<(), Status>> {
    let code = Code::from_number(headers.get("grpc-status")?.to_str().ok()?.parse().ok()?);
    let message = percent_decode(headers.get("grpc-message").map_or(&[], HeaderValue::as_bytes));
    Some(if code == Code::Ok {
        Ok(())
    } else {
        Err(Status::new(code, message.decode_utf8_lossy()))
    })
}

fn unavailable(cause: impl Display) -> Status {
    Status::new(Code::Unavailable, cause.to_string())
}
