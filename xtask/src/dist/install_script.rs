//! Tests of `packaging/install.sh` with a server on this machine.

use std::env::consts::ARCH;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::{env, thread};

use super::architecture::Architecture;
use super::{INSTALL_SCRIPT, VERSION, archive, write_sums};
use crate::package::{COMPLETIONS, DOCS, MAN_PAGES};
use crate::shell;

/// What the script needs besides a program for downloads.
const PROGRAMS: &[&str] = &["chmod", "gzip", "mkdir", "mv", "rm", "sed", "sha256sum", "tar", "uname"];

/// Folders of one test: a release, a home and a PATH.
struct Machine {
    folder: PathBuf,
}

impl Machine {
    /// Has a release for this machine, and the given programs for downloads.
    fn new(test: &str, downloaders: &[&str]) -> Self {
        let machine = Self { folder: shell::target_dir().join("install-script").join(test) };
        if machine.folder.exists() {
            fs::remove_dir_all(&machine.folder).unwrap();
        }
        for folder in ["release", "home", "programs"] {
            fs::create_dir_all(machine.path(folder)).unwrap();
        }
        for program in PROGRAMS.iter().chain(downloaders) {
            let file = find(program).unwrap_or_else(|| panic!("{program} is not installed"));
            symlink(file, machine.path("programs").join(program)).unwrap();
        }
        machine.write_release("#!/bin/sh\necho ottla 1.2.3\n");
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    fn installed(&self) -> PathBuf {
        self.path("home/.local/bin/ottla")
    }

    /// Writes a release whose binary is this script.
    fn write_release(&self, binary: &str) {
        let package = self.path("package");
        let pages = [format!("{MAN_PAGES}/ottla.1.gz"), format!("{DOCS}/copyright")];
        let completions = COMPLETIONS.iter().map(|(_, file)| (*file).to_owned());
        for file in completions.chain(pages) {
            write(&package.join(file), "text");
        }
        write(&package.join("usr/bin/ottla"), binary);
        let architecture = Architecture::ALL.into_iter().find(|one| one.is_native());
        let architecture = architecture.expect("releases have no binary for this machine");
        archive::write(&package, architecture, &self.path("release")).unwrap();
        write_sums(&self.path("release")).unwrap();
    }

    /// Replaces a program by a script that prints `text`.
    fn replace(&self, program: &str, text: &str) {
        let file = self.path("programs").join(program);
        fs::remove_file(&file).unwrap();
        write(&file, &format!("#!/bin/sh\necho {text}\n"));
        fs::set_permissions(&file, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn install(&self, arguments: &[&str]) -> Output {
        let mut script = Command::new(find("sh").unwrap());
        script.arg(shell::root().join(INSTALL_SCRIPT)).args(arguments).env_clear();
        script.env("PATH", self.path("programs")).env("HOME", self.path("home"));
        script.output().unwrap()
    }

    /// Runs the script, which must fail with `message` and leave the home as it was.
    fn refuses(&self, arguments: &[&str], message: &str) {
        let before = fs::read(self.installed()).ok();
        let output = self.install(arguments);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{errors}");
        assert!(errors.contains(message), "{errors}");
        assert_eq!(fs::read(self.installed()).ok(), before);
        let left = fs::read_dir(self.path("home/.local/bin")).map_or(0, Iterator::count);
        assert_eq!(left, usize::from(before.is_some()), "the script left files");
    }
}

fn find(program: &str) -> Option<PathBuf> {
    let path = env::var_os("PATH")?;
    env::split_paths(&path).map(|folder| folder.join(program)).find(|file| file.is_file())
}

fn write(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

/// Serves the files of a folder as long as the tests run, and returns its address. Of archives it sends only the first
/// `archive_bytes`, and then closes the connection.
fn serve(folder: PathBuf, archive_bytes: usize) -> String {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for connection in listener.incoming() {
            // The script reports what goes wrong with a connection.
            let _ = respond(connection.unwrap(), &folder, archive_bytes);
        }
    });
    format!("http://{address}")
}

fn respond(mut connection: TcpStream, folder: &Path, archive_bytes: usize) -> std::io::Result<()> {
    let mut request = Vec::new();
    for line in BufReader::new(&connection).lines() {
        let line = line?;
        if line.is_empty() {
            break;
        }
        request.push(line);
    }
    let path = request.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
    let Ok(file) = fs::read(folder.join(path.trim_start_matches('/'))) else {
        return connection
            .write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    };
    write!(connection, "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n", file.len())?;
    let sent = if path.ends_with(".tar.gz") { file.len().min(archive_bytes) } else { file.len() };
    connection.write_all(&file[..sent])
}

#[test]
fn installs_with_each_downloader() {
    let downloaders: Vec<&str> = ["curl", "wget"].into_iter().filter(|name| find(name).is_some()).collect();
    assert!(!downloaders.is_empty(), "neither curl nor wget is installed");
    for downloader in downloaders {
        let machine = Machine::new(&format!("with-{downloader}"), &[downloader]);
        let url = serve(machine.path("release"), usize::MAX);
        let output = machine.install(&[&url]);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("installed ottla 1.2.3") && said.contains("add it to your PATH"), "{said}");
        let version = shell::output(&mut Command::new(machine.installed())).unwrap();
        assert_eq!(version, "ottla 1.2.3\n");
    }
}

#[test]
fn takes_the_smaller_archive_with_xz() {
    let machine = Machine::new("xz", &["curl", "xz"]);
    let output = machine.install(&[&serve(machine.path("release"), usize::MAX)]);
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("-linux.tar.xz\ninstalled ottla 1.2.3"), "{output:?}");
}

#[test]
fn replaces_an_older_binary_in_another_directory() {
    let machine = Machine::new("upgrade", &["curl"]);
    let url = serve(machine.path("release"), usize::MAX);
    let folder = machine.path("other folder");
    write(&folder.join("ottla"), "old");
    let output = machine.install(&["--dir", folder.to_str().unwrap(), &url]);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(fs::read_to_string(folder.join("ottla")).unwrap(), "#!/bin/sh\necho ottla 1.2.3\n");
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
    assert!(!machine.installed().exists());
}

#[test]
fn refuses_damaged_and_partial_archives() {
    let machine = Machine::new("damaged", &["curl"]);
    write(&machine.installed(), "old");
    let partial = serve(machine.path("release"), 100);
    machine.refuses(&[&partial], "cannot download");
    let archive = machine.path("release").join(format!("ottla-{VERSION}-{ARCH}-linux.tar.gz"));
    fs::write(archive, "other bytes").unwrap();
    let damaged = serve(machine.path("release"), usize::MAX);
    machine.refuses(&[&damaged], "is damaged: its SHA-256 sum is");
}

#[test]
fn refuses_a_binary_that_does_not_run() {
    let machine = Machine::new("does-not-run", &["curl"]);
    machine.write_release("#!/bin/sh\nexit 127\n");
    machine.refuses(&[&serve(machine.path("release"), usize::MAX)], "it needs glibc 2.17 or later");
}

#[test]
fn refuses_an_address_without_a_release() {
    let machine = Machine::new("no-release", &["curl"]);
    machine.refuses(&[], "the address of a release is missing");
    let url = serve(machine.path("release"), usize::MAX);
    machine.refuses(&[&format!("{url}/missing")], "cannot download");
    write(&machine.path("release/SHA256SUMS"), "<html>\n");
    machine.refuses(&[&url], "lists no archive for");
}

#[test]
fn refuses_other_systems_and_missing_programs() {
    let machine = Machine::new("other-systems", &[]);
    machine.refuses(&["http://127.0.0.1:1"], "curl or wget is needed");
    machine.replace("uname", "Darwin");
    machine.refuses(&["http://127.0.0.1:1"], "this is Darwin");
    machine.replace("uname", "Linux");
    // The same stand-in answers `uname -m`.
    machine.refuses(&["http://127.0.0.1:1"], "this machine is Linux");
}
