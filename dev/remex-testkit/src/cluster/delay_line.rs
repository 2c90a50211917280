//! One direction of a connection over a distance.
//!
//! Each part has its own time of arrival, so the delays of consecutive parts overlap, as they do on a wire. A thread sleeps
//! until that time, because the timer of tokio rounds up to milliseconds.

use std::io::{self, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread;
use std::time::{Duration, Instant};

/// With this many parts in flight, the sender waits.
const PARTS_MAX: usize = 512;

/// Writes data to a socket after a delay. When dropped, it delivers the remaining data, and then closes the connection.
#[derive(Debug)]
pub struct DelayLine(SyncSender<Part>);

#[derive(Debug)]
struct Part {
    due: Instant,
    bytes: Vec<u8>,
}

impl DelayLine {
    /// Starts the thread that writes to this socket.
    pub fn new(target: TcpStream) -> Self {
        let (sender, parts) = mpsc::sync_channel(PARTS_MAX);
        thread::spawn(move || deliver(&parts, target));
        Self(sender)
    }

    /// Queues data, which arrives after this delay, and never before earlier data.
    ///
    /// # Errors
    /// Fails if an earlier write has failed.
    pub fn send(&self, bytes: &[u8], delay: Duration) -> io::Result<()> {
        let part = Part { due: Instant::now() + delay, bytes: bytes.to_vec() };
        self.0.send(part).map_err(io::Error::other)
    }
}

fn deliver(parts: &Receiver<Part>, mut target: TcpStream) {
    for part in parts {
        thread::sleep(part.due.saturating_duration_since(Instant::now()));
        if target.write_all(&part.bytes).is_err() {
            break;
        }
    }
    // This also ends a thread that reads the opposite direction. An error means that the connection is closed already.
    target.shutdown(Shutdown::Both).ok();
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn data_arrives_in_order_and_never_early_before_the_connection_closes() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let line = DelayLine::new(TcpStream::connect(listener.local_addr().unwrap()).unwrap());
        let delay = Duration::from_millis(20);
        let begin = Instant::now();
        line.send(b"slow", delay).unwrap();
        line.send(b" fast", Duration::ZERO).unwrap();
        drop(line);
        let (receiver, _) = listener.accept().unwrap();
        assert_eq!(io::read_to_string(receiver).unwrap(), "slow fast");
        assert!(begin.elapsed() >= delay);
    }
}
