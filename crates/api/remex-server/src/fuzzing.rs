//! Gives the fuzz targets in `dev/remex-fuzz` access to private parsers. This is no stable API.

use futures_util::FutureExt;
use tokio::io::AsyncReadExt;

use crate::transport::authority::AnyAuthority;

/// Returns the frames of HTTP/2 as the HTTP library gets them, if it reads `read_bytes` at a time.
pub fn repair_authority(input: &[u8], read_bytes: usize) -> Vec<u8> {
    let mut reader = AnyAuthority::new(input);
    let mut buffer = vec![0; read_bytes];
    let mut output = Vec::new();
    while let Some(Ok(length @ 1..)) = reader.read(&mut buffer).now_or_never() {
        output.extend_from_slice(&buffer[..length]);
    }
    output
}
