//! A simulated file: its durable content, its current content, and the changes between them.

use std::sync::Arc;

use crate::image::Image;

/// A file, independent of its names.
#[derive(Debug, Clone)]
pub(super) struct FileNode {
    /// Its latest name, for rules and traces.
    pub(super) name: Arc<str>,
    /// Content that can be read.
    pub(super) current: Arc<Image>,
    /// Durable content.
    pub(super) durable: Arc<Image>,
    /// Changes since the last sync, oldest first.
    pub(super) pending: Vec<Change>,
    /// Whether a failed sync has dropped changes, so that `pending` applied to `durable` no longer gives `current`.
    diverged: bool,
    pub(super) modified_ms: i64,
    /// Whether a directory has a name for it; otherwise it uses no space.
    pub(super) linked: bool,
}

/// A change of a file that may not be durable yet.
#[derive(Debug, Clone)]
pub(super) enum Change {
    Write { offset: u64, bytes: Arc<[u8]> },
    SetLen(u64),
}

impl FileNode {
    pub(super) fn new(name: Arc<str>, modified_ms: i64) -> Self {
        Self::with_image(name, Arc::default(), modified_ms)
    }

    /// A file whose content is durable.
    pub(super) fn with_image(name: Arc<str>, image: Arc<Image>, modified_ms: i64) -> Self {
        let durable = Arc::clone(&image);
        Self {
            name,
            current: image,
            durable,
            pending: Vec::new(),
            diverged: false,
            modified_ms,
            linked: true,
        }
    }

    pub(super) fn write(&mut self, bytes: &[u8], offset: u64) {
        Arc::make_mut(&mut self.current).write(bytes, offset);
        self.pending.push(Change::Write { offset, bytes: bytes.into() });
    }

    pub(super) fn set_len(&mut self, len: u64) {
        Arc::make_mut(&mut self.current).set_len(len);
        self.pending.push(Change::SetLen(len));
    }

    /// Makes all pending changes durable.
    pub(super) fn sync(&mut self) {
        if self.diverged {
            let image = Arc::make_mut(&mut self.durable);
            self.pending.iter().for_each(|change| change.apply(image));
        } else {
            self.durable = Arc::clone(&self.current);
        }
        self.pending.clear();
    }

    /// Simulates a failed sync on Linux: the pages count as clean, so they can still be read, but no later sync writes
    /// them.
    pub(super) fn forget_pending(&mut self) {
        self.diverged |= !self.pending.is_empty();
        self.pending.clear();
    }

    /// Damages bytes on the disk and in the page cache.
    pub(super) fn damage(&mut self, bytes: &[u8], offset: u64) {
        Arc::make_mut(&mut self.current).write(bytes, offset);
        let len = self.durable.len();
        if offset < len {
            let reach = bytes.len().min((len - offset) as usize);
            Arc::make_mut(&mut self.durable).write(&bytes[..reach], offset);
        }
        for change in &mut self.pending {
            change.overlay(bytes, offset);
        }
    }
}

impl Change {
    pub(super) fn apply(&self, image: &mut Image) {
        match self {
            Self::Write { offset, bytes } => image.write(bytes, *offset),
            Self::SetLen(len) => image.set_len(*len),
        }
    }

    fn overlay(&mut self, damage: &[u8], at: u64) {
        let Self::Write { offset, bytes } = self else { return };
        let start = at.max(*offset);
        let end = (at + damage.len() as u64).min(*offset + bytes.len() as u64);
        if start < end {
            let source = &damage[(start - at) as usize..(end - at) as usize];
            let target = (start - *offset) as usize..(end - *offset) as usize;
            Arc::make_mut(bytes)[target].copy_from_slice(source);
        }
    }
}
