//! Frames of the peer protocol: u32 length, u32 CRC-32C of the payload, payload. Numbers are little-endian.

use std::io;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use remex_input::hint::Hint::UsePeerAddress;
use remex_input::hint::NodeOption::Listen;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

pub(crate) const HEADER_BYTES: usize = 8;

/// Maximum payload of a frame. The largest message contains a full batch of log entries and one more entry.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Maximum payload before the handshake is complete.
pub(crate) const HANDSHAKE_BYTES_MAX: usize = 64 * 1024;

/// Appends a frame. `write` appends its payload.
pub(crate) fn append(out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; HEADER_BYTES]);
    write(out);
    let payload = &out[start + HEADER_BYTES..];
    let length = u32::try_from(payload.len()).expect("messages are bounded far below 4 GiB");
    let checksum = crc32c::crc32c(payload);
    out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    out[start + 4..start + HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
}

/// Removes the next complete frame from a buffer and returns its payload. Returns `None` if the frame is
/// incomplete.
pub(crate) fn take(buffer: &mut BytesMut, payload_max: usize) -> io::Result<Option<Bytes>> {
    let Some(header) = buffer.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
    let [a, b, c, d, checksum @ ..] = *header;
    let length = u32::from_le_bytes([a, b, c, d]) as usize;
    if length > payload_max {
        let message = describe_http([a, b, c, d]).unwrap_or_else(|| {
            format!("a frame of {length} bytes is longer than the limit of {payload_max} bytes")
        });
        return Err(io::Error::new(io::ErrorKind::InvalidData, message));
    }
    if buffer.len() < HEADER_BYTES + length {
        buffer.reserve(HEADER_BYTES + length - buffer.len());
        return Ok(None);
    }
    buffer.advance(HEADER_BYTES);
    let payload = buffer.split_to(length).freeze();
    if crc32c::crc32c(&payload) != u32::from_le_bytes(checksum) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "the checksum of a frame is wrong"));
    }
    Ok(Some(payload))
}

/// Returns an explanation if the other side speaks HTTP or HTTPS, because users confuse the ports for clients and for
/// peers. The first bytes of HTTP, read as a length, exceed every frame.
fn describe_http(start: [u8; 4]) -> Option<String> {
    match &start {
        b"HTTP" => {
            Some(format!("this address is for clients, because it speaks HTTP; {UsePeerAddress}"))
        }
        b"GET " | b"PUT " | b"POST" | b"DELE" | b"HEAD" => {
            Some(format!("the request is HTTP; clients connect to the address of {Listen}"))
        }
        [22, 3, ..] => Some(format!(
            "the connection begins with TLS, so it is from a client or from etcd; clients connect \
             to the address of {Listen}"
        )),
        _ => None,
    }
}

/// Returns whether a connection begins with an HTTP request.
pub(crate) fn is_http_request(start: &[u8]) -> bool {
    [&b"GET "[..], b"PUT ", b"POST ", b"DELETE ", b"HEAD "].iter().any(|it| start.starts_with(it))
}

/// Adds a timeout to an exchange with another node.
pub(crate) async fn within<T>(
    limit: Duration,
    exchange: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let exchanged = tokio::time::timeout(limit, exchange).await;
    exchanged.unwrap_or_else(|_elapsed| Err(io::ErrorKind::TimedOut.into()))
}

pub(crate) async fn read<S: AsyncRead + Unpin>(
    stream: &mut S,
    buffer: &mut BytesMut,
    payload_max: usize,
) -> io::Result<Bytes> {
    loop {
        if let Some(payload) = take(buffer, payload_max)? {
            return Ok(payload);
        }
        if stream.read_buf(buffer).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

pub(crate) async fn write<S: AsyncWrite + Unpin>(
    stream: &mut S,
    write: impl FnOnce(&mut Vec<u8>),
) -> io::Result<()> {
    let mut out = Vec::with_capacity(256);
    append(&mut out, write);
    stream.write_all(&out).await?;
    stream.flush().await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_decoded_from_single_bytes() {
        let mut out = Vec::new();
        append(&mut out, |out| out.extend_from_slice(b"first"));
        append(&mut out, |_| ());
        append(&mut out, |out| out.extend_from_slice(&[7; 1000]));
        let mut buffer = BytesMut::new();
        let mut payloads = Vec::new();
        for byte in out {
            buffer.extend_from_slice(&[byte]);
            while let Some(payload) = take(&mut buffer, 1000).unwrap() {
                payloads.push(payload.len());
            }
        }
        assert_eq!(payloads, [5, 0, 1000]);
    }

    #[test]
    fn frame_with_flipped_bit_or_huge_length_is_rejected() {
        let mut out = Vec::new();
        append(&mut out, |out| out.extend_from_slice(b"payload"));
        for position in 4..out.len() {
            let mut bad = BytesMut::from(&out[..]);
            bad[position] ^= 4;
            assert!(take(&mut bad, 1000).is_err(), "byte {position}");
        }
        let mut huge = BytesMut::from(&[0xff; 64][..]);
        assert!(take(&mut huge, PAYLOAD_BYTES_MAX).is_err());
    }

    #[test]
    fn error_explains_confused_ports() {
        for (sent, want) in [
            ("HTTP/1.1 400 Bad Request\r\n", "--peer-listen"),
            ("GET /v1/node HTTP/1.1\r\n", "clients connect to the address of --listen"),
            ("SSH-2.0-OpenSSH\r\n", "a frame of"),
        ] {
            let error = take(&mut BytesMut::from(sent), PAYLOAD_BYTES_MAX).unwrap_err();
            assert!(error.to_string().contains(want), "{sent}: {error}");
        }
    }
}
