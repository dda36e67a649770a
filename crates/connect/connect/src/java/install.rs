//! Installs the worker's jars and connectors in [`Home`]: fetches files by Maven or copies them from a folder, compares their checksum,
//! and unpacks archives.
//!
//! All this happens in the folder `part`. A rename then installs the result, so that workers never see half a connector.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use sha2::{Digest, Sha256};

use crate::cause::maven_cause;
use crate::java::catalog::{Artifact, Connector, Coordinates, Packaging, WORKER, WORKER_SHA256};
use crate::java::home::Home;
use crate::java::pom::pom;

/// The file in each connector's folder that names the installed artifacts.
const LABEL: &str = "ottla-installed.txt";

/// The folder of the worker's jars in folders that [`download`] fills.
const WORKER_FOLDER: &str = "worker";

/// Where files come from.
#[derive(Debug, Clone, Copy)]
pub enum Source<'a> {
    /// The repositories in Maven's settings.
    Maven,
    /// A folder that [`download`] has filled on another machine.
    Folder(&'a Path),
}

/// Why something was not installed.
#[derive(Debug, thiserror::Error)]
pub enum InstallError {
    /// Maven is not installed.
    #[error("Maven is missing, and is required to download the jars; install it with: apt-get install maven")]
    NoMaven,
    /// Maven has failed.
    #[error("Maven cannot fetch {what}: {cause}")]
    Maven {
        /// The connector, or `worker`.
        what: String,
        /// Maven's error or its explanation.
        cause: String,
    },
    /// The files differ from the ones that we have tested.
    #[error(
        "the checksum of {what} is {found}, not {expected}; the files were damaged or replaced in transit, and nothing was installed"
    )]
    Checksum {
        /// The connector, or `worker`.
        what: String,
        /// The checksum in the catalogue.
        expected: &'static str,
        /// The checksum of the fetched files.
        found: String,
    },
    /// The folder lacks a connector or the worker.
    #[error("{} does not contain {what}; download it on a machine with network access: ottla connect download FOLDER {what}", folder.display())]
    NotInFolder {
        /// The folder.
        folder: PathBuf,
        /// The connector, or `worker`.
        what: String,
    },
    /// A folder has no jars, so it is no connector.
    #[error("{} contains no jars; unpack the connector and specify the folder that contains its jars", folder.display())]
    NoJars {
        /// The folder.
        folder: PathBuf,
    },
    /// An archive cannot be unpacked.
    #[error("{} cannot be unpacked: {output}", archive.display())]
    Archive {
        /// The archive.
        archive: PathBuf,
        /// The output of `tar`.
        output: String,
    },
    /// The disk is full.
    #[error("the disk that holds {} is full; free some space and run the command again", path.display())]
    DiskFull {
        /// What could not be written.
        path: PathBuf,
    },
    /// A file or folder cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// Where.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
}

/// The worker or a connector, to be fetched.
#[derive(Debug, Clone, Copy)]
struct Package<'a> {
    /// Also the name of its folder.
    name: &'a str,
    artifacts: &'a [Artifact<'a>],
    sha256: Option<&'static str>,
}

const WORKER_PACKAGE: Package<'static> =
    Package { name: WORKER_FOLDER, artifacts: WORKER, sha256: Some(WORKER_SHA256) };

impl<'a> Package<'a> {
    fn of(connector: &'a Connector) -> Self {
        Self {
            name: connector.name,
            artifacts: std::slice::from_ref(&connector.artifact),
            sha256: Some(connector.sha256),
        }
    }
}

/// A connector that is fetched but not installed yet. Dropping it removes the files.
#[derive(Debug)]
pub struct Staged {
    /// The folder `part`.
    part: PathBuf,
    content: PathBuf,
    target: PathBuf,
    /// Held until this is dropped.
    _lock: File,
}

impl Staged {
    /// Takes the lock and empties the folder `part`. The caller creates the content.
    fn new(home: &Home, target: PathBuf) -> Result<Self, InstallError> {
        let lock = lock(home)?;
        let part = home.root().join("part");
        renew(&part)?;
        Ok(Self { content: part.join("content"), part, target, _lock: lock })
    }

    /// Where its files are.
    pub fn folder(&self) -> &Path {
        &self.content
    }

    /// Installs it, replaces another version in one step, and returns its folder.
    pub fn install(self) -> Result<PathBuf, InstallError> {
        move_into_place(&self.content, &self.target, &self.part)?;
        Ok(self.target.clone())
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        // The next installation removes what is left.
        let _ = remove(&self.part);
    }
}

/// Fetches the worker's jars.
pub fn install_worker(home: &Home, source: Source<'_>) -> Result<(), InstallError> {
    stage(home, WORKER_PACKAGE, source, home.worker())?.install().map(drop)
}

/// Whether the worker's jars are installed.
pub fn has_worker(home: &Home) -> bool {
    home.worker().is_dir()
}

/// Fetches a connector of the catalogue.
pub fn stage_connector(
    home: &Home,
    connector: &Connector,
    source: Source<'_>,
) -> Result<Staged, InstallError> {
    stage(home, Package::of(connector), source, home.plugins().join(connector.name))
}

/// Fetches an artifact that is not in the catalogue, with its dependencies.
pub fn stage_artifact(
    home: &Home,
    coordinates: Coordinates<'_>,
    source: Source<'_>,
) -> Result<Staged, InstallError> {
    let name = coordinates.artifact;
    let package = Package { name, artifacts: &[Artifact::jar(coordinates)], sha256: None };
    stage(home, package, source, home.plugins().join(name))
}

/// Copies a folder with the jars of a connector.
pub fn stage_folder(home: &Home, folder: &Path) -> Result<Staged, InstallError> {
    let folder = at(folder, folder.canonicalize())?;
    let name = folder.file_name().unwrap_or_default().to_owned();
    if !has_jar(&folder)? {
        return Err(InstallError::NoJars { folder });
    }
    let staged = Staged::new(home, home.plugins().join(name))?;
    copy_all(&folder, &staged.content)?;
    Ok(staged)
}

/// The names of the connectors that are installed, sorted.
pub fn installed(home: &Home) -> Result<Vec<String>, InstallError> {
    let plugins = home.plugins();
    if plugins.is_dir() { names(&plugins) } else { Ok(Vec::new()) }
}

/// Removes a connector; returns false if it was not installed.
pub fn uninstall(home: &Home, name: &str) -> Result<bool, InstallError> {
    let _lock = lock(home)?;
    let is_there = installed(home)?.iter().any(|installed| installed == name);
    if is_there {
        // Renamed first: a folder that is only partly deleted would count as installed.
        let part = home.root().join("part");
        renew(&part)?;
        let folder = home.plugins().join(name);
        at(&folder, fs::rename(&folder, part.join("removed")))?;
        remove(&part)?;
    }
    Ok(is_there)
}

/// Fetches the worker and these connectors into a folder, from which a machine without a network can install them.
pub fn download(folder: &Path, connectors: &[&Connector]) -> Result<(), InstallError> {
    let packages =
        std::iter::once(WORKER_PACKAGE).chain(connectors.iter().map(|connector| Package::of(connector)));
    let part = folder.join("part");
    for package in packages {
        renew(&part)?;
        let files = part.join("files");
        let fetched = fetch(package, Source::Maven, &part, &files)
            .and_then(|()| move_into_place(&files, &folder.join(package.name), &part));
        let removed = remove(&part);
        fetched.and(removed)?;
    }
    Ok(())
}

fn stage(
    home: &Home,
    package: Package<'_>,
    source: Source<'_>,
    target: PathBuf,
) -> Result<Staged, InstallError> {
    let staged = Staged::new(home, target)?;
    let content = &staged.content;
    let is_archive = package.artifacts.iter().any(|artifact| artifact.packaging == Packaging::Archive);
    if is_archive {
        let files = staged.part.join("files");
        fetch(package, source, &staged.part, &files)?;
        unpack_all(&files, content)?;
    } else {
        fetch(package, source, &staged.part, content)?;
    }
    let label: String =
        package.artifacts.iter().map(|artifact| format!("{}\n", artifact.coordinates)).collect();
    at(content, fs::write(content.join(LABEL), label))?;
    Ok(staged)
}

/// Fetches a package into a new folder, and compares its checksum.
fn fetch(package: Package<'_>, source: Source<'_>, part: &Path, files: &Path) -> Result<(), InstallError> {
    match source {
        Source::Maven => fetch_by_maven(package, part, files)?,
        Source::Folder(folder) => copy(package, folder, files)?,
    }
    let found = checksum(files)?;
    match package.sha256 {
        Some(expected) if expected != found => {
            Err(InstallError::Checksum { what: package.name.to_owned(), expected, found })
        }
        _ => Ok(()),
    }
}

fn fetch_by_maven(package: Package<'_>, part: &Path, files: &Path) -> Result<(), InstallError> {
    let file = part.join("pom.xml");
    at(&file, fs::write(&file, pom(package.artifacts)))?;
    let mut maven = Command::new("mvn");
    maven.args(["--batch-mode", "--quiet", "--strict-checksums", "-Dstyle.color=never", "--file"]).arg(&file);
    maven.args(["dependency:copy-dependencies", "-DincludeScope=runtime"]);
    maven.arg(format!("-DoutputDirectory={}", files.display()));
    let output = match maven.output() {
        Ok(output) => output,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(InstallError::NoMaven),
        Err(source) => return Err(InstallError::File { path: "mvn".into(), source }),
    };
    if output.status.success() && files.is_dir() {
        return Ok(());
    }
    Err(InstallError::Maven { what: package.name.to_owned(), cause: maven_cause(&text_of(&output)) })
}

fn text_of(output: &Output) -> String {
    [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes)).concat()
}

fn copy(package: Package<'_>, folder: &Path, files: &Path) -> Result<(), InstallError> {
    let from = folder.join(package.name);
    if !from.is_dir() {
        return Err(InstallError::NotInFolder { folder: folder.to_owned(), what: package.name.to_owned() });
    }
    at(files, fs::create_dir(files))?;
    for name in names(&from)? {
        let path = from.join(&name);
        at(&path, fs::copy(&path, files.join(&name)))?;
    }
    Ok(())
}

/// Copies a folder and everything in it.
fn copy_all(from: &Path, to: &Path) -> Result<(), InstallError> {
    at(to, fs::create_dir(to))?;
    for name in names(from)? {
        let (from, to) = (from.join(&name), to.join(&name));
        if from.is_dir() {
            copy_all(&from, &to)?;
        } else {
            at(&from, fs::copy(&from, &to))?;
        }
    }
    Ok(())
}

/// Whether a folder or one of its subfolders has jars. Archives of connectors have them in `lib`.
fn has_jar(folder: &Path) -> Result<bool, InstallError> {
    for name in names(folder)? {
        let path = folder.join(&name);
        if name.ends_with(".jar") || path.is_dir() && names(&path)?.iter().any(|name| name.ends_with(".jar"))
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// SHA-256 of what `sha256sum *` would print in the folder.
fn checksum(folder: &Path) -> Result<String, InstallError> {
    let mut all = Sha256::new();
    for name in names(folder)? {
        let path = folder.join(&name);
        let mut one = Sha256::new();
        at(&path, File::open(&path).and_then(|mut file| io::copy(&mut file, &mut HashWriter(&mut one))))?;
        all.update(format!("{}  {name}\n", hex::encode(one.finalize())));
    }
    Ok(hex::encode(all.finalize()))
}

struct HashWriter<'a>(&'a mut Sha256);

impl io::Write for HashWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn unpack_all(files: &Path, content: &Path) -> Result<(), InstallError> {
    at(content, fs::create_dir(content))?;
    for name in names(files)? {
        let archive = files.join(name);
        let mut tar = Command::new("tar");
        tar.arg("-xzf")
            .arg(&archive)
            .arg("-C")
            .arg(content)
            .args(["--strip-components=1", "--no-same-owner"]);
        let output = tar.output().map_err(|source| InstallError::File { path: "tar".into(), source })?;
        if !output.status.success() {
            let output = text_of(&output);
            // `tar` goes on with the next file, and reports this error for each.
            if output.contains("No space left on device") {
                return Err(InstallError::DiskFull { path: content.to_owned() });
            }
            return Err(InstallError::Archive { archive, output: output.trim().to_owned() });
        }
    }
    Ok(())
}

/// Moves a complete folder to its target, and the old one into `part`.
fn move_into_place(content: &Path, target: &Path, part: &Path) -> Result<(), InstallError> {
    if let Some(parent) = target.parent() {
        at(parent, fs::create_dir_all(parent))?;
    }
    match fs::rename(target, part.join("replaced")) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => at(target, Err(error))?,
        _ => {}
    }
    at(target, fs::rename(content, target))
}

/// Other processes that install at the same time wait for this lock.
fn lock(home: &Home) -> Result<File, InstallError> {
    at(home.root(), fs::create_dir_all(home.root()))?;
    let path = home.root().join("lock");
    let file = at(&path, File::create(&path))?;
    at(&path, file.lock())?;
    Ok(file)
}

/// The names in a folder, sorted by their bytes.
fn names(folder: &Path) -> Result<Vec<String>, InstallError> {
    let mut names = Vec::new();
    for entry in at(folder, fs::read_dir(folder))? {
        names.push(at(folder, entry)?.file_name().to_string_lossy().into_owned());
    }
    names.sort_unstable();
    Ok(names)
}

fn renew(folder: &Path) -> Result<(), InstallError> {
    remove(folder)?;
    at(folder, fs::create_dir_all(folder))
}

fn remove(folder: &Path) -> Result<(), InstallError> {
    match fs::remove_dir_all(folder) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(InstallError::File { path: folder.to_owned(), source })
        }
        _ => Ok(()),
    }
}

/// Adds the path to an error.
fn at<T>(path: &Path, result: io::Result<T>) -> Result<T, InstallError> {
    result.map_err(|source| match source.kind() {
        io::ErrorKind::StorageFull => InstallError::DiskFull { path: path.to_owned() },
        _ => InstallError::File { path: path.to_owned(), source },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connector_is_installed_in_one_step() {
        let directory = tempfile::tempdir().unwrap();
        let home = Home::new(directory.path().join("home"));
        let folder = directory.path().join("sink");
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("sink.jar"), "old").unwrap();

        let staged = stage_folder(&home, &folder).unwrap();
        assert!(staged.folder().join("sink.jar").is_file());
        assert_eq!(installed(&home).unwrap(), [""; 0]);
        drop(staged);
        assert_eq!(installed(&home).unwrap(), [""; 0], "its installation was interrupted");

        stage_folder(&home, &folder).unwrap().install().unwrap();
        fs::write(folder.join("sink.jar"), "new").unwrap();
        let target = stage_folder(&home, &folder).unwrap().install().unwrap();
        assert_eq!(fs::read_to_string(target.join("sink.jar")).unwrap(), "new");
        assert_eq!(installed(&home).unwrap(), ["sink"]);
        assert!(uninstall(&home, "sink").unwrap());
        assert!(!uninstall(&home, "sink").unwrap());
        assert!(!home.root().join("part").exists());
    }
}
