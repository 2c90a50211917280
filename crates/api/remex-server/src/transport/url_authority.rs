//! Repairs the first request of an HTTP/2 connection if its `:authority` is a URL, such as `http://10.0.0.1:2379`.
//!
//! The Go client of etcd 3.4 opens a connection for each maintenance call, such as `etcdctl endpoint status --cluster`, and
//! sends the endpoint as the authority. The HTTP library would reject the request.
//!
//! The URL is overwritten with letters, which form a host name without a dot. No browser can send such a URL, so the checks
//! of host names lose nothing. The new value is shorter after decoding, so the table of HPACK keeps every entry that the
//! client refers to. The client writes the frame at once; a frame that arrives in parts stays as it is.

use std::ops::ControlFlow;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD_BYTES: usize = 9;
const HEADERS: u8 = 0x01;
const PADDED_OR_PRIORITY: u8 = 0x28;

// The first bytes of fields that enter the table of HPACK (RFC 7541, section 6.2.1).
const AUTHORITY: u8 = 0x41;
const PATHS: [u8; 2] = [0x44, 0x45];
/// Marks a field from the table, or a string in the Huffman code.
const HIGH_BIT: u8 = 0x80;
/// The start of `http://` and of `https://` in the Huffman code.
const SCHEMES: [[u8; 5]; 2] = [[0x9d, 0x29, 0xae, 0xe3, 0x0c], [0x9d, 0x29, 0xad, 0x17, 0x18]];

/// Follows the input of a connection up to its first request.
#[derive(Debug)]
pub(crate) struct UrlAuthority {
    /// The part of the preface that has not arrived.
    preface: &'static [u8],
    /// Number of bytes before the next frame.
    skip_bytes: usize,
}

impl UrlAuthority {
    pub(crate) fn new() -> Self {
        Self { preface: PREFACE, skip_bytes: PREFACE.len() }
    }

    /// Takes the next bytes of the connection. Breaks if later bytes need no repair.
    pub(crate) fn repair(&mut self, mut bytes: &mut [u8]) -> ControlFlow<()> {
        let (expected, later) = self.preface.split_at(self.preface.len().min(bytes.len()));
        if bytes.is_empty() || !bytes.starts_with(expected) {
            return ControlFlow::Break(());
        }
        self.preface = later;
        while self.skip_bytes < bytes.len() {
            let Some((head, rest)) = bytes[self.skip_bytes..].split_first_chunk_mut() else {
                return ControlFlow::Break(());
            };
            let [high, middle, low, kind, flags, ..]: [u8; FRAME_HEAD_BYTES] = *head;
            let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
            if kind == HEADERS {
                if let Some(fields) = rest.get_mut(..length)
                    && flags & PADDED_OR_PRIORITY == 0
                {
                    overwrite_url(fields);
                }
                return ControlFlow::Break(());
            }
            (bytes, self.skip_bytes) = (rest, length);
        }
        self.skip_bytes -= bytes.len();
        ControlFlow::Continue(())
    }
}

/// Knows only the fields that the Go client sends before the authority: method, scheme and path.
fn overwrite_url(mut fields: &mut [u8]) {
    loop {
        // A first byte with all bits of its number set is followed by more bytes of the number.
        let (name, length, rest) = match fields {
            [0x80..=0xfe, rest @ ..] => {
                fields = rest;
                continue;
            }
            [name, length @ (0..=0x7e | 0x80..=0xfe), rest @ ..] => (*name, length, rest),
            _ => return,
        };
        let Some((value, rest)) = rest.split_at_mut_checked(usize::from(*length & !HIGH_BIT))
        else {
            return;
        };
        let is_url = *length & HIGH_BIT != 0 && SCHEMES.iter().any(|it| value.starts_with(it));
        if name == AUTHORITY && is_url {
            *length &= !HIGH_BIT;
            value.fill(b'x');
        }
        if !PATHS.contains(&name) {
            return;
        }
        fields = rest;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `http://127.0.0.1:2379` and `127.0.0.1:2379`, as etcdctl 3.4 encodes them.
    const URL: &[u8] = b"\x8f\x9d\x29\xae\xe3\x0c\x04\x4e\xae\x05\xc0\xb8\x6e\x09\x97\x5f";
    const ADDRESS: &[u8] = b"\x8a\x08\x9d\x5c\x0b\x81\x70\xdc\x13\x2e\xbf";

    /// Returns the preface, a frame of settings, and a frame of this kind.
    fn input(kind: u8, authority: &[u8]) -> Vec<u8> {
        let fields = [b"\x83\x86\x45\x02/a\x41", authority].concat();
        let head = [0, 0, u8::try_from(fields.len()).unwrap(), kind, 4, 0, 0, 0, 1];
        [PREFACE, b"\0\0\x06\x04\0\0\0\0\0\0\x03\0\0\0\x64", &head, &fields].concat()
    }

    fn repair(mut bytes: Vec<u8>, first_read: usize) -> Vec<u8> {
        let mut authority = UrlAuthority::new();
        let (first, second) = bytes.split_at_mut(first_read);
        for read in [first, second] {
            if authority.repair(read).is_break() {
                break;
            }
        }
        bytes
    }

    #[test]
    fn url_becomes_a_host_name() {
        for first_read in (1..=PREFACE.len()).chain(PREFACE.len() + 9..=PREFACE.len() + 15) {
            assert_eq!(
                repair(input(HEADERS, URL), first_read),
                input(HEADERS, b"\x0fxxxxxxxxxxxxxxx")
            );
        }
    }

    #[test]
    fn other_bytes_stay_unchanged() {
        let http1 = [b"PUT", &input(HEADERS, URL)[3..]].concat();
        for bytes in [input(HEADERS, ADDRESS), input(HEADERS, &URL[..9]), input(0, URL), http1] {
            for first_read in 0..bytes.len() {
                assert_eq!(repair(bytes.clone(), first_read), bytes);
            }
        }
    }
}
