//! Follows the frame boundaries of one direction of an HTTP/2 connection (RFC 9113, section 4.1).

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADER_BYTES: usize = 9;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const PUSH_PROMISE: u8 = 5;
const PING: u8 = 6;
const CONTINUATION: u8 = 9;
/// An unassigned type, which other implementations must ignore (section 5.5).
const RECEIPT_TYPE: u8 = 0xfe;

const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// An empty frame that says "your bytes are arriving".
pub(super) const RECEIPT: &[u8] = &[0, 0, 0, RECEIPT_TYPE, 0, 0, 0, 0, 0];

/// A ping that is inserted between data frames. h2 ignores its answer.
pub(super) const EXTRA_PING: &[u8] = &[0, 0, 8, PING, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// What some bytes contained.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) pings: usize,
    pub(super) pongs: usize,
    pub(super) has_receipt: bool,
    /// Data of a call, or a receipt for it.
    pub(super) has_progress: bool,
}

#[derive(Debug, Default)]
pub(super) struct Frames {
    /// The part of the client's preface that has not passed yet.
    preface: &'static [u8],
    is_other_protocol: bool,
    header: [u8; HEADER_BYTES],
    header_filled: usize,
    payload_left: usize,
    /// False before the first frame and within a header block, where only one type of frame may follow.
    any_may_follow: bool,
}

impl Frames {
    pub(super) fn of_client() -> Self {
        Self {
            preface: PREFACE,
            ..Self::default()
        }
    }

    pub(super) const fn is_http2(&self) -> bool {
        self.preface.is_empty() && !self.is_other_protocol
    }

    /// Whether a frame may be inserted here.
    pub(super) const fn is_at_boundary(&self) -> bool {
        self.any_may_follow && self.header_filled == 0 && self.payload_left == 0
    }

    pub(super) fn advance(&mut self, mut bytes: &[u8]) -> Seen {
        let mut seen = Seen::default();
        while !bytes.is_empty() && !self.is_other_protocol {
            let taken;
            if !self.preface.is_empty() {
                taken = self.preface.len().min(bytes.len());
                self.is_other_protocol = self.preface[..taken] != bytes[..taken];
                self.preface = &self.preface[taken..];
            } else if self.payload_left > 0 {
                taken = self.payload_left.min(bytes.len());
                self.payload_left -= taken;
                seen.has_progress |= self.header[3] == DATA;
            } else {
                taken = (HEADER_BYTES - self.header_filled).min(bytes.len());
                self.header[self.header_filled..][..taken].copy_from_slice(&bytes[..taken]);
                self.header_filled += taken;
                if self.header_filled == HEADER_BYTES {
                    self.begin_payload(&mut seen);
                }
            }
            bytes = &bytes[taken..];
        }
        seen
    }

    fn begin_payload(&mut self, seen: &mut Seen) {
        let [high, middle, low, kind, flags, ..] = self.header;
        self.header_filled = 0;
        self.payload_left = u32::from_be_bytes([0, high, middle, low]) as usize;
        self.any_may_follow =
            !matches!(kind, HEADERS | PUSH_PROMISE | CONTINUATION) || flags & END_HEADERS != 0;
        match kind {
            PING if flags & ACK == 0 => seen.pings += 1,
            PING => seen.pongs += 1,
            RECEIPT_TYPE => (seen.has_progress, seen.has_receipt) = (true, true),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn boundaries_and_pings_are_found_however_the_bytes_are_split() {
        let (mut stream, mut boundaries) = (PREFACE.to_vec(), Vec::new());
        for (kind, flags, length) in [
            (4, 0, 0_u16),
            (HEADERS, 0, 3),
            (CONTINUATION, END_HEADERS, 2),
            (PING, 0, 8),
            (DATA, 0, 300),
            (PING, ACK, 8),
        ] {
            let [middle, low] = length.to_be_bytes();
            stream.extend([0, middle, low, kind, flags, 0, 0, 0, 0]);
            stream.extend(vec![PING; length.into()]);
            boundaries.extend((kind != HEADERS).then_some(stream.len()));
        }
        for size in 1..=stream.len() {
            let (mut frames, mut at, mut found) = (Frames::of_client(), 0, (0, 0));
            for chunk in stream.chunks(size) {
                let seen = frames.advance(chunk);
                found = (found.0 + seen.pings, found.1 + seen.pongs);
                at += chunk.len();
                assert_eq!(frames.is_at_boundary(), boundaries.contains(&at), "{at}");
            }
            assert!(frames.is_http2() && found == (1, 1), "{size}");
        }
    }

    #[test]
    fn http_1_is_left_alone() {
        let mut frames = Frames::of_client();
        frames.advance(b"POST /messages HTTP/1.1\r\nHost: localhost\r\n\r\n");
        assert!(!frames.is_http2() && !frames.is_at_boundary());
    }
}
