//! Installs Python's packages.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;

use crate::conda::from_conda;
use crate::files::renew;
use crate::{install, run};

/// The project's version of Python. It is not the latest one while some clients have no build for that.
const VERSION: &str = include_str!("../../../.python-version");

/// Creates a virtual environment with the packages in the file `requirements`. `further` has additional arguments for
/// pip. A file `.python-version` beside `requirements` selects another version of Python.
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
    let version = version_for(requirements);
    let wanted = format!("# Python {version}\n{}", fs::read_to_string(requirements)?);
    if fs::read_to_string(&installed).is_ok_and(|had| had == wanted) {
        return Ok(python);
    }
    eprintln!("installing Python's packages of {}", requirements.display());
    renew(environment)?;
    run(interpreter(&version, environment)?.args(["-m", "venv"]).arg(environment))?;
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

fn version_for(requirements: &Path) -> String {
    let own = fs::read_to_string(requirements.with_file_name(".python-version"));
    own.as_deref().unwrap_or(VERSION).trim().to_owned()
}

/// The machine's Python of this version, or else one from conda-forge in a folder beside `environment`.
fn interpreter(version: &str, environment: &Path) -> anyhow::Result<Command> {
    let installed = || {
        let mut python = Command::new(format!("python{version}"));
        // pyenv runs only the selected version.
        python.env("PYENV_VERSION", version);
        python
    };
    if installed().args(["-c", "import ensurepip"]).output().is_ok_and(|output| output.status.success()) {
        return Ok(installed());
    }

    let folder = environment.with_added_extension("python");
    from_conda(&folder, &[&format!("python={version}")])
        .with_context(|| format!("this needs Python {version}, or micromamba to fetch it"))?;
    Ok(Command::new(folder.join("bin/python")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_beside_the_requirements_overrides_that_of_the_project() {
        let judges = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");

        assert_eq!(version_for(&judges.join("conformance/engines/flink/requirements.txt")), "3.12");
        assert_eq!(version_for(&judges.join("chaos/python/requirements.txt")), VERSION.trim());
    }
}
