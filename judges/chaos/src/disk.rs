//! A node's disk: ext4 on a loop device in memory, which can be filled, frozen and wiped, and can lose power.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use ottla_rival::process::{execute_ok, until};
use ottla_rival::run;

/// The directory in the sandbox that has all mount points.
pub(crate) const ROOT: &str = "/run/disks";

/// The file is sparse, and takes only the memory of what is written.
const SIZE_BYTES: u64 = 1 << 30;

#[derive(Debug)]
pub(crate) struct Disk {
    dir: PathBuf,
}

impl Disk {
    pub(crate) fn mount(name: &str) -> anyhow::Result<Self> {
        let disk = Self { dir: Path::new(ROOT).join(name) };
        let image = disk.image();
        fs::create_dir_all(&disk.dir)?;
        File::create(&image)?.set_len(SIZE_BYTES)?;
        // With small blocks, a file soon needs another one when the disk is full.
        let options = ["-q", "-m", "0", "-b", "1024", "-N", "20000", "-E", "lazy_journal_init=1"];
        run(Command::new("mkfs.ext4").args(options).arg(&image))?;
        disk.mount_image()?;
        Ok(disk)
    }

    /// A disk that needs no loop device, and cannot be frozen.
    pub(crate) fn mount_small(name: &str, bytes: usize) -> anyhow::Result<Self> {
        let dir = Path::new(ROOT).join(name);
        fs::create_dir_all(&dir)?;
        run(Command::new("mount").args(["-t", "tmpfs", "-o", &format!("size={bytes}"), "tmpfs"]).arg(&dir))?;
        Ok(Self { dir })
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Takes all space that is free now.
    pub(crate) fn fill(&self) -> anyhow::Result<()> {
        // It fails when the disk is full, and keeps what it has got.
        Command::new("fallocate")
            .args(["-l", &SIZE_BYTES.to_string()])
            .arg(self.dir.join("filler"))
            .output()?;
        let rest = File::options().create(true).append(true).open(self.dir.join("filler-rest"));
        let error = match rest {
            Ok(mut rest) => std::iter::repeat_with(|| rest.write_all(&[0; 1024])).find_map(Result::err),
            Err(error) => Some(error),
        };
        error
            .filter(|error| error.kind() != ErrorKind::StorageFull)
            .map_or(Ok(()), Err)
            .context("cannot fill a disk")
    }

    pub(crate) fn free(&self) -> anyhow::Result<()> {
        run(Command::new("rm").args(["-f", "filler", "filler-rest"]).current_dir(&self.dir))
    }

    /// Makes all writes wait.
    pub(crate) fn freeze(&self) -> anyhow::Result<()> {
        run(Command::new("fsfreeze").arg("--freeze").arg(&self.dir))
    }

    pub(crate) fn thaw(&self) -> anyhow::Result<()> {
        run(Command::new("fsfreeze").arg("--unfreeze").arg(&self.dir))
    }

    pub(crate) fn wipe(&self) -> anyhow::Result<()> {
        run(Command::new("find").arg(&self.dir).args(["-mindepth", "1", "-delete"]))
    }

    /// Writes all dirty pages to the device.
    pub(crate) fn sync(&self) -> anyhow::Result<()> {
        run(Command::new("sync").arg("--file-system").arg(&self.dir))
    }

    /// Copies what has reached the device, which excludes dirty pages.
    pub(crate) fn snapshot(&self) -> anyhow::Result<()> {
        let mut mountpoint = Command::new("mountpoint");
        mountpoint.arg("--fs-devno").arg(&self.dir);
        let counters = format!("/sys/dev/block/{}/stat", execute_ok(mountpoint, "")?.stdout.trim());

        // A copy that overlaps the kernel's writeback could have a state that no power cut leaves.
        until(|| {
            let before = fs::read(&counters)?;
            run(Command::new("cp").arg("--sparse=always").arg(self.image()).arg(self.snapshot_image()))?;
            Ok(fs::read(&counters)? == before)
        })
    }

    pub(crate) fn revert_to_snapshot(&self) -> anyhow::Result<()> {
        self.discard()?;
        fs::rename(self.snapshot_image(), self.image())?;
        self.mount_image()
    }

    /// Unmounts the disk and deletes its image.
    pub(crate) fn discard(&self) -> anyhow::Result<()> {
        run(Command::new("umount").arg(&self.dir))?;
        Ok(fs::remove_file(self.image())?)
    }

    fn mount_image(&self) -> anyhow::Result<()> {
        run(Command::new("mount").args(["-o", "loop"]).arg(self.image()).arg(&self.dir))
    }

    fn image(&self) -> PathBuf {
        self.dir.with_added_extension("image")
    }

    fn snapshot_image(&self) -> PathBuf {
        self.dir.with_added_extension("snapshot")
    }
}
