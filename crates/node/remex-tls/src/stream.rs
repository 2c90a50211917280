//! A TCP connection with or without TLS.

use std::fmt;
use std::io::{self, IoSlice, Write};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, Connection, ServerConfig};
use tokio::io::{AsyncBufRead, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// Maximum number of bytes that a server discards after a failed handshake.
const DISCARD_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// Time limit for that. A client that keeps its socket open must not keep the reason of the failure out of the log.
const DISCARD_TIME_MAX: Duration = Duration::from_secs(1);

/// A TCP connection with or without TLS. A writer must flush the stream.
///
/// The end of the TCP connection counts as the end of the input, even without a closing message of TLS. All
/// protocols of Remex detect incomplete messages themselves.
pub struct Stream(Transport);

enum Transport {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl fmt::Debug for Stream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Stream")
    }
}

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Self {
        Self(Transport::Plain(socket))
    }
}

impl Stream {
    pub(crate) async fn connect(
        config: Arc<ClientConfig>,
        host: ServerName<'static>,
        socket: TcpStream,
    ) -> io::Result<Self> {
        let stream = Box::pin(TlsConnector::from(config).connect(host, socket)).await?;
        Ok(Self(Transport::Tls(Box::new(stream.into()))))
    }

    pub(crate) async fn accept(config: Arc<ServerConfig>, socket: TcpStream) -> io::Result<Self> {
        let accepting = Box::pin(TlsAcceptor::from(config).accept(socket).into_fallible());
        let (error, mut socket) = match accepting.await {
            Ok(stream) => return Ok(Self(Transport::Tls(Box::new(stream.into())))),
            Err(failure) => failure,
        };
        // Closing a socket with unread bytes resets the connection. The client would not get the TLS alert.
        socket.shutdown().await.ok();
        let mut unread = socket.take(DISCARD_BYTES_MAX);
        let mut sink = tokio::io::sink();
        tokio::time::timeout(DISCARD_TIME_MAX, tokio::io::copy(&mut unread, &mut sink)).await.ok();
        Err(error)
    }

    pub(crate) fn remote_chain(&self) -> Option<&[CertificateDer<'static>]> {
        match &self.0 {
            Transport::Plain(_) => None,
            Transport::Tls(stream) => stream.get_ref().1.peer_certificates(),
        }
    }

    /// Returns the address of the other end.
    #[doc(hidden)]
    pub fn remote_address(&self) -> io::Result<SocketAddr> {
        match &self.0 {
            Transport::Plain(socket) => socket.peer_addr(),
            Transport::Tls(stream) => stream.get_ref().0.peer_addr(),
        }
    }

    /// Lets the runtime of the current task wait for the socket, instead of the runtime that has opened it.
    ///
    /// # Errors
    /// Fails if the process cannot open another file descriptor.
    pub fn move_to_current_runtime(self) -> io::Result<Self> {
        match self.0 {
            Transport::Plain(socket) => Ok(TcpStream::from_std(socket.into_std()?)?.into()),
            Transport::Tls(mut stream) => {
                let socket = stream.get_mut().0;
                let copy = std::os::fd::AsFd::as_fd(socket).try_clone_to_owned()?;
                *socket = TcpStream::from_std(copy.into())?;
                Ok(Self(Transport::Tls(stream)))
            }
        }
    }

    /// Returns the socket, for a caller that only writes from now on. With TLS, all bytes must pass the encryptor.
    pub fn into_sender(self) -> (TcpStream, Option<Encryptor>) {
        let (socket, mut connection): (_, Connection) = match self.0 {
            Transport::Plain(socket) => return (socket, None),
            Transport::Tls(stream) => match *stream {
                TlsStream::Client(stream) => {
                    let (socket, connection) = stream.into_inner();
                    (socket, connection.into())
                }
                TlsStream::Server(stream) => {
                    let (socket, connection) = stream.into_inner();
                    (socket, connection.into())
                }
            },
        };
        connection.set_buffer_limit(None);
        (socket, Some(Encryptor(Box::new(connection))))
    }

    /// Waits for input without consuming it. Returns false at the end of the input.
    pub fn poll_has_input(&mut self, context: &mut Context<'_>) -> Poll<io::Result<bool>> {
        match &mut self.0 {
            Transport::Plain(socket) => {
                socket.poll_peek(context, &mut ReadBuf::new(&mut [0])).map_ok(|bytes| bytes > 0)
            }
            Transport::Tls(stream) => {
                let filled = Pin::new(&mut **stream).poll_fill_buf(context);
                filled.map_ok(|bytes| !bytes.is_empty()).map(allow_end)
            }
        }
    }

    fn writer(&mut self) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
        match &mut self.0 {
            Transport::Plain(socket) => Pin::new(socket),
            Transport::Tls(stream) => Pin::new(&mut **stream),
        }
    }
}

fn allow_end<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(T::default()),
        result => result,
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match &mut self.0 {
            Transport::Plain(socket) => Pin::new(socket).poll_read(context, buffer),
            Transport::Tls(stream) => Pin::new(stream).poll_read(context, buffer).map(allow_end),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.writer().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.writer().poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.writer().poll_shutdown(context)
    }
}

/// Encrypts the output of a TLS connection without any I/O.
#[derive(Debug)]
pub struct Encryptor(Box<Connection>);

impl Encryptor {
    /// Returns the TLS records for these bytes. The caller must send all records in order.
    ///
    /// # Errors
    /// Fails if the connection cannot send any more.
    pub fn encrypt(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        self.0.writer().write_all(bytes)?;
        // A record of up to 16 KiB adds 22 bytes.
        let mut records = Vec::with_capacity(bytes.len() + bytes.len() / 512 + 32);
        while self.0.wants_write() {
            self.0.write_tls(&mut records)?;
        }
        Ok(records)
    }
}
