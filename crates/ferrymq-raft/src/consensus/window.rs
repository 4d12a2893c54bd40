//! Limits what a leader sends ahead to one follower.

use std::collections::VecDeque;

/// No more is read from the log while this much is unacknowledged. It bounds the memory that a slow follower costs.
const WINDOW_BYTES: usize = 16 << 20;
/// A follower that is this many requests behind gets fewer and larger ones.
const WINDOW_REQUESTS: usize = 64;

/// The sizes of the unacknowledged requests of a stream of entries.
#[derive(Debug, Default)]
pub struct Window {
    requests: VecDeque<usize>,
    bytes: usize,
}

impl Window {
    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    pub fn has_room(&self) -> bool {
        self.bytes < WINDOW_BYTES && self.requests.len() < WINDOW_REQUESTS
    }

    pub fn oldest_bytes(&self) -> usize {
        self.requests.front().copied().unwrap_or(0)
    }

    pub fn push(&mut self, bytes: usize) {
        self.requests.push_back(bytes);
        self.bytes += bytes;
    }

    /// Removes the oldest request.
    pub fn acknowledge(&mut self) {
        self.bytes -= self.requests.pop_front().unwrap_or(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_limits_both_bytes_and_requests() {
        for (bytes, expected) in [(1 << 20, 16), (1, 64)] {
            let mut window = Window::default();
            while window.has_room() {
                window.push(bytes);
            }
            assert_eq!(window.requests.len(), expected);
            window.acknowledge();
            assert!(window.has_room());
        }
    }
}
