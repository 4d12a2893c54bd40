//! Rows of numbers in few bits.
//!
//! A column stores each number as its distance from a base, in as many bits as the largest distance needs. All rows of a page have
//! the same number of bytes, so one is read, inserted or removed without decoding the others.
#![allow(
    clippy::arithmetic_side_effects,
    reason = "offsets within a page of a few kilobytes"
)]

/// Bytes that are loaded to read one number. As many follow the last row.
const WINDOW: usize = size_of::<u128>();

/// The numbers that a column can hold.
#[derive(Debug, Clone, Copy)]
struct Frame {
    base: u64,
    bits: u32,
}

impl Frame {
    fn spanning(lowest: u64, highest: u64) -> Self {
        Self {
            base: lowest,
            bits: u64::BITS - (highest - lowest).leading_zeros(),
        }
    }

    #[inline]
    fn mask(self) -> u64 {
        u64::MAX.unbounded_shr(u64::BITS - self.bits)
    }

    fn highest(self) -> u64 {
        self.base.saturating_add(self.mask())
    }

    fn holds(self, number: u64) -> bool {
        (self.base..=self.highest()).contains(&number)
    }

    /// The spare room goes to the side of `number`, so that a rising or falling series rarely widens it again.
    fn widened(self, number: u64) -> Self {
        let highest = self.highest().max(number);
        let mut frame = Self::spanning(self.base.min(number), highest);
        if number < self.base {
            frame.base = highest.saturating_sub(frame.mask());
        }
        frame
    }
}

#[derive(Debug)]
pub(super) struct Page {
    frames: Box<[Frame]>,
    bytes: Vec<u8>,
    row_bytes: usize,
    len: usize,
}

impl Page {
    /// Packs `numbers`, which are one or more rows of `columns` each.
    pub(super) fn new(numbers: &[u64], columns: usize) -> Self {
        let frames = (0..columns).map(|column| {
            let numbers = numbers.chunks_exact(columns).map(|row| row[column]);
            let (lowest, highest) =
                numbers.fold((u64::MAX, 0), |(low, high), n| (low.min(n), high.max(n)));
            Frame::spanning(lowest, highest)
        });
        Self::with_frames(numbers, frames.collect())
    }

    fn with_frames(numbers: &[u64], frames: Box<[Frame]>) -> Self {
        let bits: u32 = frames.iter().map(|frame| frame.bits).sum();
        let (row_bytes, len) = (bits.div_ceil(8) as usize, numbers.len() / frames.len());
        let mut bytes = vec![0; row_bytes * len + WINDOW];
        for (at, row) in numbers.chunks_exact(frames.len()).enumerate() {
            encode(&frames, row, &mut bytes[at * row_bytes..]);
        }
        Self {
            frames,
            bytes,
            row_bytes,
            len,
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub(super) fn row(&self, at: usize) -> Row<'_> {
        Row {
            frames: self.frames.iter(),
            bytes: &self.bytes[at * self.row_bytes..],
            bit: 0,
        }
    }

    fn numbers(&self) -> Vec<u64> {
        let mut numbers = Vec::with_capacity(self.len * self.frames.len());
        for at in 0..self.len {
            let mut row = self.row(at);
            numbers.extend(self.frames.iter().map(|_| row.take()));
        }
        numbers
    }

    pub(super) fn insert(&mut self, at: usize, row: &[u64]) {
        let columns = || self.frames.iter().zip(row);
        if !columns().all(|(frame, number)| frame.holds(*number)) {
            let frames = columns().map(|(frame, number)| frame.widened(*number));
            *self = Self::with_frames(&self.numbers(), frames.collect());
        }
        let (start, end) = (at * self.row_bytes, self.bytes.len());
        if self.bytes.capacity() < end + self.row_bytes {
            // Doubling would leave a quarter of a large index unused.
            self.bytes.reserve_exact(self.row_bytes + end / 8);
        }
        self.bytes.resize(end + self.row_bytes, 0);
        self.bytes.copy_within(start..end, start + self.row_bytes);
        let next = start + self.row_bytes;
        let overwritten = window(&self.bytes, next);
        encode(&self.frames, row, &mut self.bytes[start..]);
        self.bytes[next..next + WINDOW].copy_from_slice(&overwritten);
        self.len += 1;
    }

    pub(super) fn remove(&mut self, at: usize) {
        let start = at * self.row_bytes;
        self.bytes.drain(start..start + self.row_bytes);
        self.len -= 1;
        if self.bytes.len() < self.bytes.capacity() / 2 {
            self.bytes.shrink_to_fit();
        }
    }

    /// Removes the first half of two or more rows, and returns it. Both halves get the narrowest frames.
    pub(super) fn split(&mut self) -> Self {
        let (numbers, columns) = (self.numbers(), self.frames.len());
        let (first, second) = numbers.split_at(self.len / 2 * columns);
        *self = Self::new(second, columns);
        Self::new(first, columns)
    }

    #[cfg(test)]
    pub(super) fn heap_bytes(&self) -> usize {
        size_of_val(&*self.frames) + self.bytes.capacity()
    }
}

/// Reads the numbers of a row in turn.
pub(crate) struct Row<'a> {
    frames: std::slice::Iter<'a, Frame>,
    bytes: &'a [u8],
    bit: usize,
}

impl Row<'_> {
    #[inline(always)]
    pub(crate) fn take(&mut self) -> u64 {
        let frame = self.frames.next().expect("a row is read as it was written");
        if frame.bits == 0 {
            return frame.base;
        }
        let bits = u128::from_le_bytes(window(self.bytes, self.bit / 8)) >> (self.bit % 8);
        self.bit += frame.bits as usize;
        #[allow(clippy::cast_possible_truncation, reason = "later columns are cut off")]
        let distance = bits as u64 & frame.mask();
        frame.base + distance
    }

    /// The next number, which was written from a `T`.
    #[inline]
    pub(crate) fn take_as<T: TryFrom<u64>>(&mut self) -> T {
        let number = T::try_from(self.take()).ok();
        number.expect("a row is read as it was written")
    }
}

#[inline]
fn window(bytes: &[u8], at: usize) -> [u8; WINDOW] {
    *bytes[at..].first_chunk().expect("a page ends with padding")
}

/// Writes a row to the start of `out` in whole words, which overwrites up to 8 bytes behind it.
#[inline]
fn encode(frames: &[Frame], row: &[u64], out: &mut [u8]) {
    let (words, _) = out.as_chunks_mut::<8>();
    let (mut at, mut word, mut used) = (0, 0_u64, 0);
    for (frame, number) in frames.iter().zip(row) {
        if frame.bits == 0 {
            continue;
        }
        let distance = number - frame.base;
        word |= distance << used;
        used += frame.bits;
        if used >= u64::BITS {
            words[at] = word.to_le_bytes();
            at += 1;
            used -= u64::BITS;
            word = distance.unbounded_shr(frame.bits - used);
        }
    }
    words[at] = word.to_le_bytes();
}
