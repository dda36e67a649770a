//! Where tiers and backups are: the bucket, and for the tiers of some clusters a share that is mounted on all machines.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use ottla_rival::run;
use parking_lot::Mutex;

use super::bucket::{self, Bucket};

const SHARE: &str = "/run/share";
pub(super) const MOUNT_POINT: &str = "/run/store";

#[derive(Debug)]
pub(super) struct Store {
    pub(super) bucket: Arc<Mutex<Bucket>>,
    pub(super) is_unmounted: bool,
    pub(super) tiers_url: String,
    /// Where the objects of the tiers really are.
    pub(super) tiers_dir: PathBuf,
}

impl Store {
    pub(super) fn in_bucket() -> anyhow::Result<Self> {
        let (tiers_url, tiers_dir) = (bucket::url("tiers"), Path::new(bucket::DIR).join("tiers"));
        Ok(Self { bucket: Bucket::serve()?, is_unmounted: false, tiers_url, tiers_dir })
    }

    pub(super) fn with_share() -> anyhow::Result<Self> {
        let mut store =
            Self { tiers_url: MOUNT_POINT.to_owned(), tiers_dir: SHARE.into(), ..Self::in_bucket()? };
        [SHARE, MOUNT_POINT].into_iter().try_for_each(fs::create_dir)?;
        store.mount()?;
        Ok(store)
    }

    pub(super) fn mount(&mut self) -> anyhow::Result<()> {
        self.is_unmounted = false;
        run(Command::new("mount").args(["--bind", SHARE, MOUNT_POINT]))
    }

    pub(super) fn unmount(&mut self) -> anyhow::Result<()> {
        if std::mem::replace(&mut self.is_unmounted, true) {
            return Ok(());
        }
        run(Command::new("umount").args(["--lazy", MOUNT_POINT]))
    }
}
