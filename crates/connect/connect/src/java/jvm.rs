//! Finds Java on this machine.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The oldest Java that Apache's worker runs on.
pub const OLDEST: u32 = 17;

/// Why no worker can run.
#[derive(Debug, thiserror::Error)]
pub enum JavaError {
    /// Java is not installed.
    #[error(
        "Java {OLDEST} or newer is missing, and is required to run Java connectors; install it with: apt-get install openjdk-17-jre-headless maven"
    )]
    Missing,
    /// It is too old.
    #[error(
        "{} is Java {found}, but connectors require {OLDEST} or newer; install it with: apt-get install openjdk-17-jre-headless, or set \
         JAVA_HOME to a newer installation",
        path.display()
    )]
    TooOld {
        /// Where it is.
        path: PathBuf,
        /// Its version.
        found: u32,
    },
    /// It does not print its version.
    #[error("cannot run {}: {output}", path.display())]
    Broken {
        /// Where it is.
        path: PathBuf,
        /// What it prints instead.
        output: String,
    },
}

/// Finds a Java that is new enough: that of `JAVA_HOME`, else the first on the path.
pub fn find(java_home: Option<&str>) -> Result<PathBuf, JavaError> {
    let java_home = java_home.filter(|home| !home.is_empty());
    let path = match java_home {
        Some(home) => Path::new(home).join("bin/java"),
        None => PathBuf::from("java"),
    };
    let output = match Command::new(&path).arg("-version").output() {
        Ok(output) => output,
        Err(error) if error.kind() == io::ErrorKind::NotFound && java_home.is_none() => {
            return Err(JavaError::Missing);
        }
        Err(error) => return Err(JavaError::Broken { path, output: error.to_string() }),
    };
    let output = String::from_utf8_lossy(&output.stderr);
    match major_version(&output) {
        Some(found) if found < OLDEST => Err(JavaError::TooOld { path, found }),
        Some(_) => Ok(path),
        None => Err(JavaError::Broken { path, output: output.trim().to_owned() }),
    }
}

/// The major version in the output of `java -version`. Java 8 and older print it after `1.`.
fn major_version(output: &str) -> Option<u32> {
    let version = output.lines().find_map(|line| line.split_once(" version \"")?.1.split('"').next())?;
    let mut parts = version.split(['.', '-', '+', '_']).map(str::parse);
    match parts.next()? {
        Ok(1) => parts.next()?.ok(),
        other => other.ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_of_old_and_new_java() {
        let version = |output: &str| major_version(output);
        assert_eq!(version("openjdk version \"17.0.15\" 2025-04-15\nOpenJDK Runtime"), Some(17));
        assert_eq!(version("Picked up JAVA_TOOL_OPTIONS: -Xmx1g\njava version \"1.8.0_392\""), Some(8));
        assert_eq!(version("openjdk version \"26-ea\" 2026-03-17"), Some(26));
        assert_eq!(version("Error: could not open libjvm.so"), None);
    }
}
