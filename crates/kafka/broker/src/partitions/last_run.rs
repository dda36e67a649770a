//! Detects that a log directory may lack its last records although its files agree with each other: after a power loss, or if it was
//! restored from a copy.
//!
//! The file `ottla-last-run` has the machine's boot id, the file's own id, and the [`Doubt`] that is not resolved yet, each on a line.

use std::io;
use std::path::Path;

use ottla_io::{Disk, OpenMode};
use ottla_log::paths::LAST_RUN;

/// The file always has this length, so that it is overwritten within one sector, also on a full volume.
const FILE_LEN: usize = 128;

/// Why the logs of a directory may end earlier than they did. It lasts until a replica is in sync again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Doubt {
    #[default]
    None,
    /// The logs are complete, but the controller has seen an unclean stop. That does not indicate a restored directory at the next start.
    Crash,
    /// The machine has failed while the node was running.
    PowerLoss,
    /// The directory is an older state of itself.
    Restored,
}

impl Doubt {
    const fn name(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Crash => "crash",
            Self::PowerLoss => "power-loss",
            Self::Restored => "restored",
        }
    }
}

/// How the present differs from the last run in a log directory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct LastRun {
    /// `None` if that is unknown.
    pub(super) has_rebooted: Option<bool>,
    pub(super) is_copy: bool,
    unresolved: Doubt,
}

impl LastRun {
    pub(super) fn read(disk: &dyn Disk, dir: &Path) -> Self {
        let path = dir.join(LAST_RUN);
        let bytes = disk.read(&path, FILE_LEN as u64).unwrap_or_default();
        Self::compare(&String::from_utf8_lossy(&bytes), disk.boot_id(), disk.file_id(&path))
    }

    fn compare(text: &str, boot_id: Option<String>, file_id: Option<String>) -> Self {
        let [stored_boot, stored_file, doubt, ..] = text.lines().collect::<Vec<_>>()[..] else {
            return Self::default();
        };
        let differs = |stored: &str, current: Option<String>| {
            current.filter(|_| !stored.is_empty()).map(|current| current != stored)
        };
        Self {
            has_rebooted: differs(stored_boot, boot_id),
            is_copy: differs(stored_file, file_id) == Some(true),
            unresolved: [Doubt::Crash, Doubt::PowerLoss, Doubt::Restored]
                .into_iter()
                .find(|known| known.name() == doubt)
                .unwrap_or_default(),
        }
    }

    /// The doubt about the logs at this start.
    pub(super) fn doubt(self, was_closed: bool) -> Doubt {
        self.unresolved.max(match self {
            _ if was_closed => Doubt::None,
            Self { is_copy: true, .. } => Doubt::Restored,
            Self { has_rebooted: Some(true), .. } => Doubt::PowerLoss,
            _ => Doubt::None,
        })
    }

    /// Stores this run. A failure only leaves the next start with less evidence.
    pub(super) fn write(disk: &dyn Disk, dir: &Path, doubt: Doubt) {
        let path = dir.join(LAST_RUN);
        let write = || -> io::Result<()> {
            let file = disk.open(&path, OpenMode::Create)?;
            let ids = [disk.boot_id(), disk.file_id(&path)].map(Option::unwrap_or_default);
            let text = format!("{}\n{}\n", ids.join("\n"), doubt.name());
            file.write_all_at(format!("{text:FILE_LEN$}").as_bytes(), 0)?;
            file.sync().and_then(|()| disk.sync_dir(dir))
        };
        if let Err(error) = write() {
            tracing::warn!(file = %path.display(), %error, "cannot record the state of this run; the next start may not detect a power loss");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn doubts(text: &str) -> [Doubt; 2] {
        let run = LastRun::compare(text, Some("boot".to_owned()), Some("file".to_owned()));
        [run.doubt(true), run.doubt(false)]
    }

    #[test]
    fn only_an_unclean_stop_raises_a_new_doubt() {
        assert_eq!(doubts("boot\nfile\nnone\n"), [Doubt::None; 2]);
        assert_eq!(doubts("earlier\nfile\nnone\n"), [Doubt::None, Doubt::PowerLoss]);
        assert_eq!(doubts("earlier\noriginal\nnone\n"), [Doubt::None, Doubt::Restored]);
        assert_eq!(doubts("boot\nfile\npower-loss\n"), [Doubt::PowerLoss; 2]);
    }

    #[test]
    fn unknown_ids_raise_no_doubt() {
        for text in ["", "\0\0\0", "\n\nnone\n"] {
            assert_eq!(doubts(text), [Doubt::None; 2], "{text:?}");
        }
    }
}
