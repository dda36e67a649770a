//! Builds binaries that run with an old glibc. cargo-zigbuild compiles C code and links with Zig, which has the symbols
//! of every glibc for every architecture.

use std::env;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};

use super::architecture::Architecture;
use super::tuning;
use crate::programs::{FEATURES_OF_RELEASES, PROFILE_OF_RELEASES};
use crate::shell;

/// The oldest glibc that the binaries run with. Rust's standard library needs this one, too.
pub(super) const GLIBC: &str = "2.17";

/// The versions that are installed, into a folder of their own, if they are missing.
const CARGO_ZIGBUILD: &str = "0.25.1";
const ZIG: &str = "0.17.1";

/// Builds `ottla` and returns its path.
pub(super) fn build(architecture: Architecture) -> anyhow::Result<PathBuf> {
    let programs = install()?;
    let target = architecture.target();
    // cargo-zigbuild asks the first Python of PATH for Zig.
    let path = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths([programs.clone()].into_iter().chain(env::split_paths(&path)))
        .context("the path of the target directory has a colon")?;
    let build = |binary: &str| {
        let mut build = Command::new(programs.join("cargo-zigbuild"));
        build.current_dir(shell::root()).env("PATH", &path).args(["zigbuild", "--locked", "--bin", binary]);
        // With both packages, the libraries of both binaries have the same features, and so their functions the same names.
        build.args(["--package", "ottla-cli", "--package", tuning::TRAINING]);
        build.args(["--features", FEATURES_OF_RELEASES]);
        build.args(["--profile", PROFILE_OF_RELEASES, "--target", &format!("{target}.{GLIBC}")]);
        // Zig removes all symbols even if only debug information shall go, and backtraces need the names of functions.
        build.env("CARGO_PROFILE_DIST_STRIP", "none");
        build.env("OTTLA_PACKED_RELOCATIONS", "no");
        if architecture == Architecture::Aarch64 {
            // Its kernels have pages of 4, 16 or 64 KiB, and jemalloc starts on those up to the size that it is built for.
            build.env("JEMALLOC_SYS_WITH_LG_PAGE", "16");
        }
        build
    };
    if architecture.is_native() {
        tuning::build(&target, build)?;
    } else {
        eprintln!(
            "the binary for {} gets no profile: that needs a machine which runs it",
            architecture.name()
        );
        shell::run(&mut build("ottla"))?;
    }
    without_debug_information(&shell::target_dir().join(target).join(PROFILE_OF_RELEASES))
}

/// Libraries in C bring 15 MB of it. The program that comes with rustc reads both architectures.
fn without_debug_information(folder: &Path) -> anyhow::Result<PathBuf> {
    let libraries = shell::output(Command::new("rustc").args(["--print", "target-libdir"]))?;
    let stripped = folder.join("stripped/ottla");
    std::fs::create_dir_all(folder.join("stripped"))?;
    let mut objcopy = Command::new(Path::new(libraries.trim()).with_file_name("bin").join("rust-objcopy"));
    shell::run(objcopy.arg("--strip-debug").arg(folder.join("ottla")).arg(&stripped))?;
    Ok(stripped)
}

/// Returns the folder with cargo-zigbuild and the Python that has Zig.
fn install() -> anyhow::Result<PathBuf> {
    let environment = shell::target_dir().join("tools").join(format!("zigbuild-{CARGO_ZIGBUILD}-{ZIG}"));
    let programs = environment.join("bin");
    if !programs.join("cargo-zigbuild").exists() {
        shell::run(Command::new("python3").args(["-m", "venv"]).arg(&environment))?;
        let mut pip = Command::new(programs.join("python3"));
        pip.args(["-m", "pip", "install", "--quiet", &format!("cargo-zigbuild=={CARGO_ZIGBUILD}")]);
        shell::run(pip.arg(format!("ziglang=={ZIG}")))?;
    }
    Ok(programs)
}

/// Fails before the long build if something is missing, and says how to install it.
pub(super) fn check(architectures: &[Architecture]) -> anyhow::Result<()> {
    let mut missing = Vec::new();
    let mut need = |exists: bool, what: &str, remedy: String| {
        if !exists {
            missing.push(format!("{what}: {remedy}"));
        }
    };
    let venv = succeeds(Command::new("python3").args(["-c", "import ensurepip, venv"]));
    need(venv, "Python with virtual environments", "apt-get install python3-venv".into());
    let dpkg = succeeds(Command::new("dpkg-gencontrol").arg("--version"));
    need(dpkg, "dpkg's programs for building packages", "apt-get install dpkg-dev".into());
    for &architecture in architectures {
        let target = architecture.target();
        need(
            has_standard_library(&target)?,
            "Rust's standard library",
            format!("rustup target add {target}"),
        );
        if !architecture.is_native() {
            let emulator = architecture.emulator();
            let runs = succeeds(Command::new(&emulator).arg("--version"));
            need(runs, &emulator, "apt-get install qemu-user-static".into());
            let libraries = architecture.libraries();
            let package = format!("libc6-{}-cross", architecture.debian_name());
            need(Path::new(&libraries).exists(), &libraries, format!("apt-get install {package}"));
        }
    }
    if architectures.iter().any(|architecture| architecture.is_native()) {
        missing.extend(tuning::find_profdata()?.err());
    }
    ensure!(missing.is_empty(), "this machine lacks what the build needs:\n  {}", missing.join("\n  "));
    Ok(())
}

fn succeeds(command: &mut Command) -> bool {
    command.stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok_and(|status| status.success())
}

fn has_standard_library(target: &str) -> anyhow::Result<bool> {
    let folder = shell::output(Command::new("rustc").args(["--print", "target-libdir", "--target", target]))?;
    Ok(Path::new(folder.trim()).exists())
}
