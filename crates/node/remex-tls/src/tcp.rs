//! Opens a TCP connection to a host with several addresses (Happy Eyeballs, RFC 8305).

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::net::{TcpStream, ToSocketAddrs, lookup_host};
use tokio::time::timeout;

/// Time after which the next address is tried while the earlier attempts continue. `curl` waits equally long.
const ATTEMPT_DELAY: Duration = Duration::from_millis(200);

/// Connects like [`TcpStream::connect`], but an address that drops packets delays the next address only by 200 ms.
/// The caller sets the time limit, and should resolve a host name before that limit starts.
///
/// # Errors
/// Fails if the host name cannot be resolved, or if all its addresses fail.
pub async fn connect_tcp(target: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let addresses = alternate_families(lookup_host(target).await?.collect());
    first_success(addresses.into_iter().map(TcpStream::connect)).await
}

/// Alternates between IPv6 and IPv4, because a broken route usually affects all addresses of one family.
fn alternate_families(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let starts_with_ipv6 = addresses.first().is_some_and(SocketAddr::is_ipv6);
    let (preferred, others): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv6() == starts_with_ipv6);
    let pairs =
        (0..preferred.len().max(others.len())).map(|at| [preferred.get(at), others.get(at)]);
    pairs.flatten().flatten().copied().collect()
}

/// Starts one attempt after the other, and returns the first success or the last error.
async fn first_success<T>(
    mut waiting: impl Iterator<Item = impl Future<Output = io::Result<T>>>,
) -> io::Result<T> {
    let mut running = FuturesUnordered::new();
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    loop {
        running.extend(waiting.next());
        match timeout(ATTEMPT_DELAY, running.next()).await {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => last_error = error,
            Ok(None) => return Err(last_error),
            Err(_elapsed) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::{Instant, sleep};

    use super::*;

    /// Runs attempts that succeed or fail after some milliseconds. Returns the winner and the simulated time.
    async fn race(attempts: &[(u64, bool)]) -> (Option<usize>, u128) {
        let start = Instant::now();
        let attempts = attempts.iter().enumerate().map(|(number, &(ms, succeeds))| async move {
            sleep(Duration::from_millis(ms)).await;
            if succeeds { Ok(number) } else { Err(io::ErrorKind::ConnectionRefused.into()) }
        });
        (first_success(attempts).await.ok(), start.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn silent_address_delays_the_next_one_only_briefly() {
        const SILENT: (u64, bool) = (120_000, false);
        assert_eq!(race(&[(5, true), (1, true)]).await, (Some(0), 5));
        assert_eq!(race(&[SILENT, SILENT, (5, true)]).await, (Some(2), 405));
        assert_eq!(race(&[(5, false), (5, true)]).await, (Some(1), 10));
        assert_eq!(race(&[(900, true), (5, false), SILENT]).await, (Some(0), 900));
        assert_eq!(race(&[(5, false), SILENT]).await, (None, 120_005));
        assert_eq!(race(&[]).await, (None, 0));
    }

    #[test]
    fn families_alternate_in_the_order_of_the_resolver() {
        let parse = |list: &str| list.split(' ').map(|it| it.parse().unwrap()).collect::<Vec<_>>();
        assert_eq!(
            alternate_families(parse("[::1]:1 [::1]:2 [::1]:3 127.0.0.1:4")),
            parse("[::1]:1 127.0.0.1:4 [::1]:2 [::1]:3")
        );
    }
}
