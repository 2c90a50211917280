//! TCP keepalive, which closes the connections to machines that no longer exist.

use std::io;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::TcpStream;

/// Idle time before the first probe.
const PROBE_AFTER: Duration = Duration::from_secs(60);
/// Time between two probes.
const PROBE_PAUSE: Duration = Duration::from_secs(10);
/// Number of unanswered probes that closes the connection.
const PROBES: u32 = 6;

/// Turns on TCP keepalive for a connection. A listening socket must not have these options, although its connections
/// would inherit them: macOS 13 closes such a socket after the idle time.
///
/// # Errors
/// Fails if the system refuses an option, for example because the connection is already closed.
pub fn set_keepalive(socket: &TcpStream) -> io::Result<()> {
    sockopt::set_tcp_keepidle(socket, PROBE_AFTER)?;
    sockopt::set_tcp_keepintvl(socket, PROBE_PAUSE)?;
    sockopt::set_tcp_keepcnt(socket, PROBES)?;
    Ok(sockopt::set_socket_keepalive(socket, true)?)
}
