//! Optimises the code that records pass through by a profile: a first build counts what `ottla-training` runs, and the second one
//! uses the counts. The compiler also gives them to the linker, which puts functions that call each other into the same pages.
//!
//! Only [`TUNED`] crates get the flags, through a wrapper of the compiler. So libraries are built once, and SQL and connectors, which
//! the training does not run, do not count as unused and are not optimised for size.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};

use crate::programs::PROFILE_OF_RELEASES;
use crate::shell;

pub(super) const TRAINING: &str = "ottla-training";

const TUNED: [&str; 8] = [
    "ottla-broker",
    "ottla-broker-server",
    "ottla-io",
    "ottla-link",
    "ottla-log",
    "ottla-record",
    "ottla-replica",
    "ottla-wire",
];

/// How symbols name the crate that depends on all other tuned ones.
const SERVER_SYMBOLS: &str = "19ottla_broker_server";

/// The `llvm-profdata` of the compiler's LLVM; that of another version cannot read the counts.
pub(super) fn find_profdata() -> anyhow::Result<Result<PathBuf, String>> {
    let compiler = shell::output(Command::new("rustc").arg("-vV"))?;
    let major = llvm_major(&compiler).context("rustc -vV names no version of LLVM")?;
    let libraries = shell::output(Command::new("rustc").args(["--print", "target-libdir"]))?;
    let of_rustup = Path::new(libraries.trim()).with_file_name("bin").join("llvm-profdata");
    let fits = |program: &PathBuf| {
        let output = Command::new(program).arg("--version").stderr(Stdio::null()).output();
        output.is_ok_and(|output| llvm_major(&String::from_utf8_lossy(&output.stdout)) == Some(major))
    };
    let programs = [of_rustup, format!("llvm-profdata-{major}").into(), "llvm-profdata".into()];
    Ok(programs.into_iter().find(fits).ok_or_else(|| {
        format!(
            "llvm-profdata of LLVM {major}: rustup component add llvm-tools, or apt-get install llvm-{major}, or conda-forge's \
             llvm-tools={major}"
        )
    }))
}

fn llvm_major(text: &str) -> Option<u32> {
    let version = text.split_once("LLVM version")?.1.trim_start_matches([':', ' ']);
    version.split('.').next()?.parse().ok()
}

/// Builds `ottla` by a new profile. `build` makes the command that builds a binary for `target`, which this machine must run.
pub(super) fn build(target: &str, build: impl Fn(&str) -> Command) -> anyhow::Result<()> {
    let profdata = find_profdata()?.map_err(anyhow::Error::msg)?;
    let work = shell::target_dir().join("tuning");
    if work.exists() {
        fs::remove_dir_all(&work).with_context(|| format!("cannot remove {}", work.display()))?;
    }
    fs::create_dir_all(&work)?;
    let (counts, profile, wrapper) = (work.join("counts"), work.join("ottla.profdata"), work.join("rustc"));
    let build_with = |binary: &str, flag: &str, path: &Path| {
        fs::write(&wrapper, wrapper_script(flag))?;
        fs::set_permissions(&wrapper, Permissions::from_mode(0o755))?;
        // Cargo does not see what a wrapper adds. The wrapper's path must stay the same, since it is part of each function's name.
        let mut clean = shell::cargo();
        clean.args(["clean", "--quiet", "--profile", PROFILE_OF_RELEASES, "--target", target]);
        shell::run(clean.args(TUNED.iter().flat_map(|name| ["--package", name])))?;
        shell::run(build(binary).env("RUSTC_WORKSPACE_WRAPPER", &wrapper).env("TUNING_PATH", path))
    };

    build_with(TRAINING, "-Cprofile-generate", &counts)?;
    let binaries = shell::target_dir().join(target).join(PROFILE_OF_RELEASES);
    shell::run(Command::new(binaries.join(TRAINING)).arg(work.join("data")))?;
    fs::remove_dir_all(work.join("data"))?;
    shell::run(Command::new(&profdata).args(["merge", "--output"]).arg(&profile).arg(&counts))?;
    build_with("ottla", "-Cprofile-use", &profile)?;

    // The compiler silently ignores a profile whose functions have other names.
    let functions = shell::output(Command::new(&profdata).args(["show", "--covered"]).arg(&profile))?;
    let mut names = functions.lines().filter_map(|line| line.rsplit(';').next());
    let binary = fs::read(binaries.join("ottla"))?;
    let symbols = String::from_utf8_lossy(&binary);
    let is_used = names.any(|name| name.contains(SERVER_SYMBOLS) && symbols.contains(name));
    ensure!(is_used, "the binary has no function of the profile {}", profile.display());
    Ok(())
}

/// Zig cannot link the library that writes the counts, so the machine's own linker links the training.
fn wrapper_script(flag: &str) -> String {
    format!(
        "#!/bin/sh\ncase \"$CARGO_PKG_NAME\" in\n  {tuned}) exec \"$@\" \"{flag}=$TUNING_PATH\" ;;\n  \
         {TRAINING}) exec \"$@\" \"{flag}=$TUNING_PATH\" -Clinker=cc ;;\nesac\nexec \"$@\"\n",
        tuned = TUNED.join("|")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn major_version_of_rustc_and_of_profdata() {
        assert_eq!(llvm_major("release: 1.95.0\nLLVM version: 22.1.2\n"), Some(22));
        assert_eq!(llvm_major("LLVM (http://llvm.org/):\n  LLVM version 22.1.2-rust-1.95.0\n"), Some(22));
        assert_eq!(llvm_major("Debian LLVM version 14.0.6\n"), Some(14));
        assert_eq!(llvm_major("unknown option --version"), None);
    }

    #[test]
    fn only_tuned_crates_get_the_flag() {
        let arguments = |package| {
            let mut wrapper = Command::new("sh");
            wrapper.args(["-c", &wrapper_script("-Cprofile-use"), "wrapper", "echo", "lib.rs"]);
            shell::output(wrapper.env("CARGO_PKG_NAME", package).env("TUNING_PATH", "/a b")).unwrap()
        };
        assert_eq!(arguments("ottla-log"), "lib.rs -Cprofile-use=/a b\n");
        assert_eq!(arguments("ottla-sql"), "lib.rs\n");
    }
}
