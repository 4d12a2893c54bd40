//! The data of messages, made smaller on its way (`COMPMSG`), and never unfolded to more than was agreed.

use std::io::{self, Read as _, Write as _};
use std::time::{Duration, Instant};

use bytes::Bytes;
use ferrymq_channel::Averages;
use ferrymq_objects::MessageCompression;
use ferrymq_types::MESSAGE_LENGTH_MAX;
use flate2::Compression;
use flate2::read::ZlibDecoder;
use flate2::write::ZlibEncoder;
use lz4::block::CompressionMode;
use parking_lot::Mutex;

/// Bytes below which nothing is won.
const LENGTH_MIN: usize = 64;

/// Bytes from which on the work is kept off the threads that serve connections.
const LONG: usize = 256 * 1024;

/// Most that is reserved for data before it has come, bytes.
const RESERVED_MAX: usize = 1024 * 1024;

/// LZ4 never makes data smaller than this.
const LZ4_RATIO_MAX: usize = 255;

/// The largest window of zstd, as a power of two: what a partner may make this end keep in memory beside the data.
const ZSTD_WINDOW_LOG_MAX: u32 = 23;

/// The effort of zstd: its own default.
const ZSTD_LEVEL: i32 = 3;

/// The effort of `LZ4HIGH`: the library's own default.
const LZ4_HIGH_LEVEL: i32 = 9;

/// Compressed data that is not what it says.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnfoldError {
    #[error("the compression method was not negotiated")]
    NotAgreed,
    #[error("{0} bytes after decompression exceed the negotiated limit")]
    TooLong(usize),
    #[error("the decompressed length differs from the declared length")]
    Length,
    #[error("decompression failed: {0}")]
    Damaged(String),
}

/// What `DISPLAY CHSTATUS` shows.
#[derive(Debug, Clone, Copy, Default)]
pub struct CompressionStatus {
    /// `COMPMSG`: how the last message was compressed.
    pub last: MessageCompression,
    /// `COMPRATE`: percent of its data that a message was spared.
    pub rate: Averages,
    /// `COMPTIME`: microseconds that a message took.
    pub time: Averages,
}

#[derive(Debug)]
struct Agreed {
    compression: MessageCompression,
    length_max: usize,
    status: CompressionStatus,
}

/// How the messages of a conversation are compressed, and what that brings.
#[derive(Debug)]
pub(super) struct Packing(Mutex<Agreed>);

impl Default for Packing {
    fn default() -> Self {
        Self(Mutex::new(Agreed {
            compression: MessageCompression::None,
            length_max: MESSAGE_LENGTH_MAX as usize,
            status: CompressionStatus::default(),
        }))
    }
}

impl Packing {
    /// A conversation begins, with what was agreed.
    pub(super) fn begin(&self, compression: MessageCompression, length_max: u32) {
        *self.0.lock() = Agreed {
            compression,
            length_max: length_max as usize,
            status: CompressionStatus::default(),
        };
    }

    /// Bytes of the longest message.
    pub(super) fn length_max(&self) -> usize {
        self.0.lock().length_max
    }

    pub(super) fn status(&self) -> CompressionStatus {
        self.0.lock().status
    }

    /// Whether data of this length takes so long to pack or unpack that it must be done [`apart`].
    pub(super) fn is_slow(&self, length: usize) -> bool {
        length >= LONG && self.0.lock().compression != MessageCompression::None
    }

    /// The data as it travels, and how it is compressed: not at all if that would make it no smaller.
    pub(crate) fn pack(&self, data: Bytes) -> (MessageCompression, Bytes) {
        let with = self.0.lock().compression;
        if with == MessageCompression::None {
            return (with, data);
        }
        let start = Instant::now();
        let packed = if data.len() < LENGTH_MIN {
            None
        } else {
            let packed = compress(with, &data);
            // A library that cannot is no reason to hold the message up.
            packed.ok().flatten().filter(|p| p.len() < data.len())
        };
        let (used, packed) = packed.map_or((MessageCompression::None, data.clone()), |packed| {
            (with, packed.into())
        });
        self.record(used, packed.len(), data.len(), start.elapsed());
        (used, packed)
    }

    /// The data as it was, `length` bytes.
    pub(crate) fn unpack(
        &self,
        with: MessageCompression,
        data: Bytes,
        length: usize,
    ) -> Result<Bytes, UnfoldError> {
        let (agreed, length_max) = {
            let agreed = self.0.lock();
            (agreed.compression, agreed.length_max)
        };
        if with != MessageCompression::None && with != agreed {
            return Err(UnfoldError::NotAgreed);
        }
        let start = Instant::now();
        let packed = data.len();
        let data = if with == MessageCompression::None {
            data
        } else if length > length_max {
            return Err(UnfoldError::TooLong(length));
        } else {
            unfold(with, &data, length)?.into()
        };
        if agreed != MessageCompression::None {
            self.record(with, packed, data.len(), start.elapsed());
        }
        Ok(data)
    }

    fn record(&self, used: MessageCompression, packed: usize, whole: usize, took: Duration) {
        let spared = whole.saturating_sub(packed).saturating_mul(100);
        let status = &mut self.0.lock().status;
        status.last = used;
        status
            .rate
            .add(spared.checked_div(whole).unwrap_or(0) as u64);
        status
            .time
            .add(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
    }
}

/// Does what takes long beside the tasks that other connections wait for.
pub(super) async fn apart<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops this task too.
        Err(_) => std::future::pending().await,
    }
}

fn compress(with: MessageCompression, data: &[u8]) -> io::Result<Option<Vec<u8>>> {
    let zlib = |level| {
        let mut encoder = ZlibEncoder::new(Vec::new(), level);
        encoder.write_all(data)?;
        encoder.finish().map(Some)
    };
    let lz4 = |mode| lz4::block::compress(data, Some(mode), false).map(Some);
    match with {
        MessageCompression::None | MessageCompression::Any => Ok(None),
        MessageCompression::RunLength => Ok(Some(run_lengths(data))),
        MessageCompression::ZlibFast => zlib(Compression::fast()),
        MessageCompression::ZlibHigh => zlib(Compression::best()),
        MessageCompression::Lz4Fast => lz4(CompressionMode::DEFAULT),
        MessageCompression::Lz4High => lz4(CompressionMode::HIGHCOMPRESSION(LZ4_HIGH_LEVEL)),
        MessageCompression::Zstd => zstd::bulk::compress(data, ZSTD_LEVEL).map(Some),
    }
}

/// Never holds more than `length` bytes and one.
fn unfold(with: MessageCompression, data: &[u8], length: usize) -> Result<Vec<u8>, UnfoldError> {
    let damaged = |error: io::Error| UnfoldError::Damaged(error.to_string());
    let read = |reader: &mut dyn io::Read| {
        let mut out = Vec::with_capacity(length.min(RESERVED_MAX));
        let one_more = u64::try_from(length).unwrap_or(u64::MAX).saturating_add(1);
        reader
            .take(one_more)
            .read_to_end(&mut out)
            .map_err(damaged)?;
        Ok(out)
    };
    let out = match with {
        MessageCompression::None | MessageCompression::Any => return Err(UnfoldError::NotAgreed),
        MessageCompression::RunLength => unfold_runs(data, length)?,
        MessageCompression::ZlibFast | MessageCompression::ZlibHigh => {
            read(&mut ZlibDecoder::new(data))?
        }
        MessageCompression::Lz4Fast | MessageCompression::Lz4High => {
            // The library reserves all of it at once: only what can be in there.
            if length > data.len().saturating_mul(LZ4_RATIO_MAX) {
                return Err(UnfoldError::Length);
            }
            let length = i32::try_from(length).map_err(|_| UnfoldError::TooLong(length))?;
            lz4::block::decompress(data, Some(length)).map_err(damaged)?
        }
        MessageCompression::Zstd => {
            let mut decoder = zstd::Decoder::new(data).map_err(damaged)?;
            decoder
                .window_log_max(ZSTD_WINDOW_LOG_MAX)
                .map_err(damaged)?;
            read(&mut decoder)?
        }
    };
    if out.len() == length {
        Ok(out)
    } else {
        Err(UnfoldError::Length)
    }
}

/// Longest run, and longest stretch without one.
const RUN_MAX: usize = 128;

/// PackBits: a byte `n` below 128 stands before `n + 1` bytes as they are, one above before a byte that comes `257 - n` times.
fn run_lengths(data: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut plain: Vec<u8> = Vec::new();
    let flush = |plain: &mut Vec<u8>, out: &mut Vec<u8>| {
        for stretch in plain.chunks(RUN_MAX) {
            out.push(u8::try_from(stretch.len() - 1).unwrap_or_default());
            out.extend_from_slice(stretch);
        }
        plain.clear();
    };
    for run in data
        .chunk_by(|a, b| a == b)
        .flat_map(|run| run.chunks(RUN_MAX))
    {
        match (run.first(), u8::try_from(run.len())) {
            // Two are no longer as they are.
            (Some(byte), Ok(times @ 3..)) => {
                flush(&mut plain, &mut out);
                out.extend([1_u8.wrapping_sub(times), *byte]);
            }
            _ => plain.extend_from_slice(run),
        }
    }
    flush(&mut plain, &mut out);
    out
}

fn unfold_runs(mut data: &[u8], length: usize) -> Result<Vec<u8>, UnfoldError> {
    let damaged = || UnfoldError::Damaged("the run-length encoding is truncated".to_owned());
    let mut out = Vec::with_capacity(length.min(RESERVED_MAX));
    while let Some((&n, rest)) = data.split_first() {
        if n < 128 {
            let (stretch, rest) = rest
                .split_at_checked(usize::from(n) + 1)
                .ok_or_else(damaged)?;
            out.extend_from_slice(stretch);
            data = rest;
        } else {
            let (&byte, rest) = rest.split_first().ok_or_else(damaged)?;
            out.resize(out.len() + 257 - usize::from(n), byte);
            data = rest;
        }
        if out.len() > length {
            return Err(UnfoldError::Length);
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn agreed(compression: MessageCompression, length_max: u32) -> Packing {
        let packing = Packing::default();
        packing.begin(compression, length_max);
        packing
    }

    fn each() -> impl Iterator<Item = MessageCompression> {
        MessageCompression::ALL.into_iter().skip(1)
    }

    proptest! {
        #[test]
        fn what_is_compressed_comes_back_as_it_was(
            pieces in prop::collection::vec((any::<u8>(), 1..300_usize), 0..40),
            noise in prop::collection::vec(any::<u8>(), 0..300),
        ) {
            let runs = pieces.into_iter().flat_map(|(byte, times)| vec![byte; times]);
            let data: Bytes = runs.chain(noise).collect();
            for with in each() {
                let packing = agreed(with, 100_000);
                let (used, packed) = packing.pack(data.clone());
                prop_assert!(packed.len() <= data.len());
                prop_assert_eq!(&packing.unpack(used, packed, data.len()).unwrap(), &data);
                // Whatever the packed form is, in full it stands on its own too.
                let whole = compress(with, &data).unwrap().unwrap();
                prop_assert_eq!(unfold(with, &whole, data.len()).unwrap(), &data[..]);
            }
        }

        #[test]
        fn noise_is_refused_and_never_unfolds_to_more_than_it_says(
            data in prop::collection::vec(any::<u8>(), 0..200),
            length in 0..5000_usize,
        ) {
            for with in each() {
                if let Ok(out) = unfold(with, &data, length) {
                    prop_assert_eq!(out.len(), length);
                }
            }
        }
    }

    #[test]
    fn sec_w1_a_bomb_is_not_unfolded() {
        let bomb = Bytes::from(vec![0; 10_000_000]);
        for with in each() {
            let (used, packed) = agreed(with, 0).pack(bomb.clone());
            assert_eq!(used, with);
            assert!(packed.len() < 200_000, "{with:?}: {}", packed.len());
            let packing = agreed(with, 1_000_000);
            let honest = packing.unpack(with, packed.clone(), bomb.len());
            assert_eq!(honest, Err(UnfoldError::TooLong(bomb.len())));
            // One that lies is cut off where it says that it ends.
            assert!(packing.unpack(with, packed, 1_000).is_err(), "{with:?}");
        }
    }

    #[test]
    fn only_what_was_agreed_is_unfolded_and_measured() {
        let data = Bytes::from("a message ".repeat(100));
        let packing = agreed(MessageCompression::ZlibFast, 10_000);
        let (used, packed) = packing.pack(data.clone());
        assert_eq!(used, MessageCompression::ZlibFast);
        let [rate, _] = packing.status().rate.get();
        assert!((90..100).contains(&rate), "{rate}");
        let other = agreed(MessageCompression::Zstd, 10_000);
        assert_eq!(
            other.unpack(used, packed, data.len()),
            Err(UnfoldError::NotAgreed)
        );
        // A short one travels as it is, and so it is shown.
        let short = Bytes::from_static(b"short");
        assert_eq!(
            packing.pack(short.clone()),
            (MessageCompression::None, short.clone())
        );
        assert_eq!(packing.status().last, MessageCompression::None);
        assert_eq!(
            other.unpack(MessageCompression::None, short.clone(), 0),
            Ok(short)
        );
    }
}
