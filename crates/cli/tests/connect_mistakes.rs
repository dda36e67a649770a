//! `ottla connect` on machines that lack something: each error names the cause and a remedy, and no half-installed
//! connector stays.
//!
//! Java and Maven are scripts here that print what the real ones would.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;

const JAVA_17: &str = r#"[ "$1" = -version ] && { echo 'openjdk version "17.0.15" 2025-04-15' >&2; exit; }"#;

/// Writes an artifact's files to the directory that Maven would use.
const MAVEN: &str = r#"
for word; do case $word in -DoutputDirectory=*) out=${word#*=};; esac; done
/bin/mkdir "$out" && echo jar > "$out/a.jar"
"#;

/// A machine that has only these programs in its path, each with the text of its script.
fn machine(programs: &[(&str, &str)]) -> io::Result<TempDir> {
    let machine = TempDir::new()?;
    let bin = machine.path().join("bin");
    fs::create_dir(&bin)?;
    for (name, script) in programs {
        fs::write(bin.join(name), format!("#!/bin/sh\n{script}\n"))?;
        fs::set_permissions(bin.join(name), Permissions::from_mode(0o755))?;
    }
    Ok(machine)
}

/// The error of `ottla connect`. Also checks that no connector was installed.
fn refusal(machine: &TempDir, words: &[&str]) -> io::Result<String> {
    let home = machine.path().join("home");
    let mut ottla = Command::new(env!("CARGO_BIN_EXE_ottla"));
    ottla.arg("connect").args(words).arg("--dir").arg(&home);
    ottla.env("PATH", machine.path().join("bin")).env_remove("JAVA_HOME").env_remove("OTTLA_LOG");
    let output = ottla.output()?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(1), "{said}");
    let is_empty = |folder: &Path| fs::read_dir(folder).map_or(true, |mut entries| entries.next().is_none());
    assert!(is_empty(&home.join("plugins")) && !home.join("part").exists(), "something stayed behind");
    Ok(said)
}

/// A worker's properties file. It is never read, since Java is searched for first.
fn worker_file(machine: &TempDir) -> io::Result<String> {
    let file = machine.path().join("worker.properties");
    fs::write(&file, "bootstrap.servers=127.0.0.1:1\n")?;
    Ok(file.display().to_string())
}

#[test]
fn missing_java_error_names_packages() -> io::Result<()> {
    let machine = machine(&[])?;
    let said = refusal(&machine, &[&worker_file(&machine)?])?;
    assert!(said.contains("Java 17 or newer is missing"), "{said}");
    assert!(said.contains("apt-get install openjdk-17-jre-headless maven"), "{said}");
    Ok(())
}

#[test]
fn old_java_error_names_version() -> io::Result<()> {
    let machine = machine(&[("java", r#"echo 'openjdk version "11.0.2" 2019-01-15' >&2"#)])?;
    let said = refusal(&machine, &[&worker_file(&machine)?])?;
    assert!(said.contains("java is Java 11, but connectors require 17 or newer"), "{said}");
    assert!(said.contains("JAVA_HOME"), "{said}");
    Ok(())
}

#[test]
fn missing_maven_error_names_package() -> io::Result<()> {
    let said = refusal(&machine(&[("java", JAVA_17)])?, &["install", "debezium-postgres"])?;
    assert!(said.contains("Maven is missing") && said.contains("apt-get install maven"), "{said}");
    Ok(())
}

#[test]
fn files_with_another_checksum_are_not_installed() -> io::Result<()> {
    let said = refusal(&machine(&[("mvn", MAVEN)])?, &["install", "debezium-postgres"])?;
    assert!(said.contains("the checksum of debezium-postgres is "), "{said}");
    assert!(said.contains("nothing was installed"), "{said}");
    Ok(())
}

#[test]
fn full_disk_during_a_download_is_named() -> io::Result<()> {
    let maven =
        "echo '[ERROR] Could not transfer artifact a:b:jar:1: /a.jar.part: No space left on device'; exit 1";
    let said = refusal(&machine(&[("mvn", maven)])?, &["install", "debezium-postgres"])?;
    assert!(said.contains("debezium-postgres: the disk is full; free some space"), "{said}");
    Ok(())
}

#[test]
fn connector_that_does_not_load_is_not_kept() -> io::Result<()> {
    let java = format!(
        "{JAVA_17}\nprintf 'pluginName\\tpluginType\\tisLoadable\\nio.example.Source\\tsource\\tfalse\\n'"
    );
    let machine = machine(&[("java", &java)])?;
    let connector = machine.path().join("example");
    fs::create_dir(&connector)?;
    fs::write(connector.join("a.jar"), "jar")?;
    // The worker's jars exist already.
    fs::create_dir_all(machine.path().join("home/worker-4.3.1"))?;
    let said = refusal(&machine, &["install", &connector.display().to_string()])?;
    assert!(said.contains("io.example.Source does not load; a jar that it needs may be missing"), "{said}");
    Ok(())
}
