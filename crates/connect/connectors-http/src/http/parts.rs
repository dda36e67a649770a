//! The parts in which a batch is sent.

use std::ops::Range;

/// What is still to be sent of a batch, in its order. A refused part is halved until the refused record is alone.
#[derive(Debug)]
pub(crate) struct Parts {
    /// The next part is at the end.
    open: Vec<Range<usize>>,
}

impl Parts {
    /// So many records, in parts of at most `size`.
    pub(crate) fn new(records: usize, size: usize) -> Self {
        let size = size.max(1);
        let part = |start: usize| start..records.min(start + size);
        Self { open: (0..records).step_by(size).rev().map(part).collect() }
    }

    /// Parts that were cut already.
    pub(crate) fn of(mut parts: Vec<Range<usize>>) -> Self {
        parts.reverse();
        Self { open: parts }
    }

    /// The part to send now.
    pub(crate) fn current(&self) -> Option<Range<usize>> {
        self.open.last().cloned()
    }

    /// The server has taken the current part.
    pub(crate) fn handle_sent(&mut self) {
        self.open.pop();
    }

    /// The server refuses the current part. Returns the record if it was alone.
    pub(crate) fn handle_refused(&mut self) -> Option<usize> {
        let Range { start, end } = self.open.pop()?;
        if end - start <= 1 {
            return Some(start);
        }
        let middle = start + (end - start) / 2;
        self.open.extend([middle..end, start..middle]);
        None
    }
}

/// Cuts records of these sizes into parts with limited numbers of records and bytes. A larger record has its own part.
pub(crate) fn cut(
    sizes: impl Iterator<Item = usize>,
    count_max: usize,
    bytes_max: usize,
) -> Vec<Range<usize>> {
    let mut parts: Vec<Range<usize>> = Vec::new();
    let mut bytes = 0;
    for (place, size) in sizes.enumerate() {
        bytes += size;
        match parts.last_mut() {
            Some(part) if part.len() < count_max && bytes <= bytes_max => part.end += 1,
            _ => {
                bytes = size;
                parts.push(place..place + 1);
            }
        }
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_record_is_found_and_those_before_it_are_sent_once() {
        for bad in 0..10 {
            let mut parts = Parts::new(10, 4);
            let mut sent = Vec::new();
            let found = loop {
                let part = parts.current().unwrap();
                if !part.contains(&bad) {
                    sent.extend(part);
                    parts.handle_sent();
                } else if let Some(index) = parts.handle_refused() {
                    break index;
                }
            };
            assert_eq!((found, sent), (bad, (0..bad).collect()));
        }
        assert_eq!(Parts::new(0, 4).current(), None);
    }
}
