//! The command line of Apache's programs on this machine: which Java runs them, with which jars and settings.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::java::command;
use crate::java::command::{JavaOptions, Program};
use crate::java::home::Home;
use crate::java::jvm::{self, JavaError};
use crate::java::launcher::LAUNCH;
use crate::java::log_line::LOGGING;

/// Files that may contain passwords are for their owner alone.
const SECRET_MODE: u32 = 0o600;

/// What decides how Java is started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JavaSetup {
    /// The folder with the worker's jars and the connectors.
    pub home: Home,
    /// The variable `JAVA_HOME`.
    pub java_home: Option<String>,
    /// Options for the virtual machine.
    pub options: JavaOptions,
    /// Our own binary, which ties Java's life to ours.
    pub launcher: PathBuf,
}

/// Java and the worker's jars, ready to run.
#[derive(Debug, Clone)]
pub struct JavaCommand {
    binary: PathBuf,
    setup: JavaSetup,
}

/// Why Apache's programs cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// Java is missing or too old.
    #[error(transparent)]
    Java(#[from] JavaError),
    /// A file cannot be written.
    #[error("cannot write {}: {source}", path.display())]
    File {
        /// The file or folder.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

impl JavaSetup {
    /// The setup of a user, by the variables of the environment; none without a home folder.
    pub fn of_user(variable: impl Fn(&str) -> Option<String>, launcher: PathBuf) -> Option<Self> {
        let home = Home::of_user(variable("XDG_DATA_HOME").as_deref(), variable("HOME").as_deref())?;
        let options = JavaOptions::of_environment(&variable);
        Some(Self { home, java_home: variable("JAVA_HOME"), options, launcher })
    }

    /// Finds Java, and writes the files that its programs need besides their jars.
    ///
    /// # Errors
    ///
    /// Java is missing, or the folder cannot be written to.
    pub fn prepare(self) -> Result<JavaCommand, SetupError> {
        let binary = jvm::find(self.java_home.as_deref())?;
        // Apache's programs need the folder, even if it is empty.
        let plugins = self.home.plugins();
        at(&plugins, fs::create_dir_all(&plugins))?;
        let logging = self.home.logging();
        at(&logging, fs::write(&logging, LOGGING))?;
        Ok(JavaCommand { binary, setup: self })
    }
}

impl JavaCommand {
    /// The command line of one of Apache's programs, which ends when this process ends.
    pub fn launch(&self, program: Program, arguments: &[String]) -> (PathBuf, Vec<String>) {
        let JavaSetup { home, options, launcher, .. } = &self.setup;
        let mut line =
            vec![LAUNCH.to_owned(), std::process::id().to_string(), self.binary.display().to_string()];
        line.extend(command::arguments(program, options, &home.worker(), &home.logging()));
        line.extend_from_slice(arguments);
        (launcher.clone(), line)
    }
}

/// Writes a file that only its owner can read.
///
/// # Errors
///
/// The file cannot be written.
pub fn write_secret(path: &Path, text: &str) -> Result<(), SetupError> {
    at(path, fs::write(path, ""))?;
    at(path, fs::set_permissions(path, fs::Permissions::from_mode(SECRET_MODE)))?;
    at(path, fs::write(path, text))
}

fn at<T>(path: &Path, result: io::Result<T>) -> Result<T, SetupError> {
    result.map_err(|source| SetupError::File { path: path.to_owned(), source })
}
