//! A listening socket, for TCP or in the file system.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::task::{Context, Poll, ready};

use tokio::net::{TcpListener, TcpStream, UnixListener};

use crate::log_target::LISTENER;

#[derive(Debug)]
pub(crate) enum Socket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

impl Socket {
    /// Returns the next connection, and the address for whose limits it counts.
    ///
    /// The released functions for connections take a `TcpStream`, so a Unix connection has this type too. Its system calls for
    /// reading and writing are the same. Only the methods for addresses and options of TCP return an error.
    pub(crate) fn poll_accept(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(TcpStream, IpAddr)>> {
        match self {
            Self::Tcp(socket) => socket.poll_accept(context).map_ok(|(stream, peer)| {
                if let Err(error) = stream.set_nodelay(true) {
                    tracing::debug!(target: LISTENER, %error, %peer, "cannot set TCP_NODELAY, so small responses may be delayed");
                }
                if let Err(error) = remex_tls::set_keepalive(&stream) {
                    tracing::debug!(target: LISTENER, %error, %peer, "cannot turn on TCP keepalive, so streams may stay open after the client is gone");
                }
                (stream, peer.ip().to_canonical())
            }),
            Self::Unix(socket) => {
                let (stream, _) = ready!(socket.poll_accept(context))?;
                let stream = TcpStream::from_std(OwnedFd::from(stream.into_std()?).into())?;
                Poll::Ready(Ok((stream, Ipv4Addr::LOCALHOST.into())))
            }
        }
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(socket) => socket.as_fd(),
            Self::Unix(socket) => socket.as_fd(),
        }
    }
}
