//! A small list of what was used last.

/// Entries, those used last at the front. A converter remembers its schemas in one.
#[derive(Debug)]
pub struct Recent<T> {
    entries: Vec<T>,
    size_max: usize,
}

impl<T> Recent<T> {
    /// A list of at most so many entries.
    pub const fn new(size_max: usize) -> Self {
        Self { entries: Vec::new(), size_max }
    }

    /// The entry with this property, which moves towards the front.
    pub fn find(&mut self, is_wanted: impl Fn(&T) -> bool) -> Option<&T> {
        self.find_mut(is_wanted).map(|entry| &*entry)
    }

    /// The same for an entry that is to be changed.
    pub fn find_mut(&mut self, is_wanted: impl Fn(&T) -> bool) -> Option<&mut T> {
        let found = self.entries.iter().position(is_wanted)?;
        let place = found / 2;
        self.entries.swap(found, place);
        self.entries.get_mut(place)
    }

    /// Adds an entry in place of the one at the end, if there are too many.
    pub fn add(&mut self, entry: T) {
        if self.entries.len() >= self.size_max {
            self.entries.pop();
        }
        if self.size_max > 0 {
            self.entries.push(entry);
        }
    }
}
