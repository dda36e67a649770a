//! Texts with values, searched by prefix.

/// Longer tokens would make the search in a long word slow. Real ones have up to some fifty bytes.
pub(super) const TOKEN_BYTES_MAX: usize = 1024;

/// Sorted, so that the entries with a common prefix are neighbours: a trie without nodes.
pub(super) struct Vocabulary<T>(Vec<(Box<[u8]>, T)>);

impl<T: Copy> Vocabulary<T> {
    /// Of equal texts, the last one counts.
    pub(super) fn new(entries: Vec<(&str, T)>) -> Result<Self, crate::LoadError> {
        if entries.iter().any(|(text, _)| text.len() > TOKEN_BYTES_MAX) {
            return Err(crate::LoadError::Unsupported(format!("a token of over {TOKEN_BYTES_MAX} bytes")));
        }
        let entries = entries.into_iter().rev().filter(|(text, _)| !text.is_empty());
        let mut entries: Vec<(Box<[u8]>, T)> =
            entries.map(|(text, value)| (text.as_bytes().into(), value)).collect();
        entries.sort_by(|left, right| left.0.cmp(&right.0));
        entries.dedup_by(|later, earlier| later.0 == earlier.0);
        Ok(Self(entries))
    }

    /// The entries with which a text begins, by their lengths in bytes, the shortest first.
    pub(super) fn prefixes<'a>(&'a self, text: &'a [u8]) -> impl Iterator<Item = (usize, T)> + 'a {
        let mut candidates = &self.0[..];
        let narrowed = text.iter().enumerate().map_while(move |(index, byte)| {
            let first = candidates.partition_point(|(entry, _)| entry.get(index) < Some(byte));
            candidates = &candidates[first..];
            candidates =
                &candidates[..candidates.partition_point(|(entry, _)| entry.get(index) == Some(byte))];
            let (shortest, value) = candidates.first()?;
            Some((shortest.len() == index + 1).then_some((index + 1, *value)))
        });
        narrowed.flatten()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = T> {
        self.0.iter().map(|(_, value)| *value)
    }

    /// About how much memory it takes, with what the allocator adds to each text.
    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(|entry| size_of_val(entry) + entry.0.len() + 16).sum()
    }
}
