//! Notices a folder whose share is not mounted. Objects would go to the disk below it, and be hidden by the next mount.

use std::fs;
use std::path::{Path, PathBuf};

/// The mount point above this folder that `/etc/fstab` names, if nothing is mounted there.
pub fn missing_mount(folder: &Path) -> Option<PathBuf> {
    let folder = std::path::absolute(folder).ok()?;
    let folder = folder
        .ancestors()
        .find_map(|above| Some(above.canonicalize().ok()?.join(folder.strip_prefix(above).ok()?)))?;
    missing_in(
        &folder,
        &fs::read_to_string("/etc/fstab").ok()?,
        &fs::read_to_string("/proc/self/mounts").ok()?,
    )
}

fn missing_in(folder: &Path, wanted: &str, mounted: &str) -> Option<PathBuf> {
    let nearest = |table: &str| {
        let lines = table.lines().filter(|line| !line.trim_start().starts_with('#'));
        let points = lines.filter_map(|line| line.split_whitespace().nth(1));
        points
            .map(|point| PathBuf::from(point.replace("\\040", " ")))
            .filter(|point| folder.starts_with(point))
            .max()
    };
    let mounted = nearest(mounted).unwrap_or_else(|| "/".into());
    nearest(wanted).filter(|wanted| *wanted > mounted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mount_point_above_the_folder_counts() {
        let wanted = "/dev/a / ext4\n#/dev/b /old ext4\nnas:/x\t/mnt/my\\040share/ nfs\n/swap none swap\n";
        let missing = |folder, mounted| missing_in(Path::new(folder), wanted, mounted);
        assert_eq!(missing("/mnt/my share/kafka", "/dev/a / ext4"), Some("/mnt/my share".into()));
        assert_eq!(missing("/mnt/my share/kafka", "nas:/x /mnt/my\\040share nfs"), None);
        assert_eq!((missing("/mnt/my shares", ""), missing("/old/kafka", "")), (None, None));
    }
}
