//! Installs Python's packages.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::files::renew;
use crate::{install, run};

/// Creates a virtual environment with the packages in the file `requirements`. `further` has additional arguments for
/// pip.
pub fn virtual_environment(
    environment: &Path,
    requirements: &Path,
    further: &[&str],
) -> anyhow::Result<PathBuf> {
    // Scenarios that run at the same time may share an environment.
    environment.parent().map_or(Ok(()), fs::create_dir_all)?;
    let lock = fs::File::create(environment.with_added_extension("lock"))?;
    lock.lock()?;

    let python = environment.join("bin/python");
    let installed = environment.join("requirements.txt");
    let wanted = fs::read_to_string(requirements)?;
    if fs::read_to_string(&installed).is_ok_and(|had| had == wanted) {
        return Ok(python);
    }
    eprintln!("installing Python's packages of {}", requirements.display());
    renew(environment)?;
    run(Command::new("python3").args(["-m", "venv"]).arg(environment))?;
    let pip = || {
        let mut pip = install::online(&python);
        // The byte code of pip itself is in the environment already.
        pip.env_remove("PYTHONPYCACHEPREFIX");
        // Compiling all modules takes most of the time, and few are imported.
        pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile"]);
        pip
    };
    run(pip().arg("-r").arg(requirements))?;
    if !further.is_empty() {
        run(pip().args(further))?;
    }
    fs::write(installed, wanted)?;
    Ok(python)
}
