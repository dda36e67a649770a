//! `cargo xtask package`: builds the Debian package with dpkg's own programs, which are part of `build-essential`.
//!
//! `packaging/debian` has the hand-written files. Completion, man pages and Kafka's scripts come from the binary, and
//! the dependencies from the libraries that it loads.

mod check;
pub(crate) mod copyright;
mod node;
mod order;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context;
use clap::Args;

use crate::programs;
use crate::shell;

pub(crate) use check::check;

#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Package this binary instead of building one
    #[arg(long, value_name = "FILE")]
    ottla: Option<PathBuf>,
    /// The revision of the package; apt upgrades to a higher one
    #[arg(long, value_name = "N", default_value_t = 1)]
    revision: u32,
    /// Also start the package's node, and stop it
    #[arg(long)]
    check: bool,
}

const SOURCES: &str = "packaging/debian";

/// Files of the package, and where they are installed.
const FILES: [(&str, &str); 3] = [
    ("ottla.service", "usr/lib/systemd/system/ottla.service"),
    ("server.properties", "etc/ottla/server.properties"),
    ("lintian-overrides", "usr/share/lintian/overrides/ottla"),
];

/// Scripts that dpkg runs when it installs and removes the package.
const CONTROL_FILES: [&str; 4] = ["conffiles", "postinst", "prerm", "postrm"];

/// The shells, and where each looks for completion scripts.
pub(crate) const COMPLETIONS: [(&str, &str); 3] = [
    ("bash", "usr/share/bash-completion/completions/ottla"),
    ("zsh", "usr/share/zsh/vendor-completions/_ottla"),
    ("fish", "usr/share/fish/vendor_completions.d/ottla.fish"),
];

pub(crate) const DOCS: &str = "usr/share/doc/ottla";
pub(crate) const MAN_PAGES: &str = "usr/share/man/man1";
/// A separate folder, so that the package can be installed together with Apache Kafka.
const KAFKA_SCRIPTS: &str = "usr/lib/ottla/bin";

pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let binary = match &options.ottla {
        Some(file) => file.clone(),
        None => {
            let binary = programs::ottla_for_users()?;
            order::link(&binary)?;
            binary
        }
    };
    let package = build(&binary, options.revision, "xz", None)?;
    if options.check {
        check(&package.file)?;
    }
    println!("{}", package.file.display());
    Ok(())
}

/// Builds the package and checks it. Its three copies of a large binary do not stay.
pub(crate) fn smoke(binary: &Path) -> anyhow::Result<()> {
    check(&build(binary, 1, "none", None)?.file)?;
    Ok(fs::remove_dir_all(work_dir())?)
}

fn work_dir() -> PathBuf {
    shell::target_dir().join("package")
}

/// A finished package.
pub(crate) struct Package {
    pub(crate) file: PathBuf,
    /// The files that it installs.
    pub(crate) root: PathBuf,
}

/// What the package says about a binary that was not linked with the libraries of this machine.
pub(crate) struct Portable {
    /// Debian's name of the binary's architecture.
    pub(crate) architecture: &'static str,
    /// The packages of the libraries that it loads.
    pub(crate) libraries: String,
    /// The command that runs the binary; empty if this machine runs it by itself.
    pub(crate) emulator: Vec<String>,
}

/// `compression` is one of dpkg's; xz takes half a minute. Without `portable`, the package is for machines like this one.
pub(crate) fn build(
    binary: &Path,
    revision: u32,
    compression: &str,
    portable: Option<&Portable>,
) -> anyhow::Result<Package> {
    let work = work_dir();
    if work.exists() {
        fs::remove_dir_all(&work).with_context(|| format!("cannot remove {}", work.display()))?;
    }
    fs::create_dir_all(work.join("debian"))?;
    let staging = Staging { work: work.canonicalize()?, sources: shell::root().join(SOURCES), portable };

    staging.install(binary, "usr/bin/ottla")?;
    for (source, target) in FILES {
        staging.install(&staging.sources.join(source), target)?;
    }
    for name in CONTROL_FILES {
        staging.install(&staging.sources.join(name), &format!("DEBIAN/{name}"))?;
    }
    staging.write_completions()?;
    staging.write_man_pages()?;
    staging.write_kafka_scripts()?;
    staging.write_docs(revision)?;
    staging.write_control()?;
    Ok(Package { file: staging.pack(compression)?, root: staging.work.join("root") })
}

/// The files of the package being built.
struct Staging<'a> {
    /// Contains `root`, the installed tree, and `debian`, where dpkg's programs expect their input.
    work: PathBuf,
    sources: PathBuf,
    portable: Option<&'a Portable>,
}

impl Staging<'_> {
    /// A path in the installed tree. Creates its folder.
    fn path(&self, target: &str) -> anyhow::Result<PathBuf> {
        let path = self.work.join("root").join(target);
        let folder = path.parent().context("the target is a file in a folder")?;
        fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
        Ok(path)
    }

    fn install(&self, source: &Path, target: &str) -> anyhow::Result<()> {
        fs::copy(source, self.path(target)?).with_context(|| format!("cannot copy {}", source.display()))?;
        Ok(())
    }

    fn ottla(&self) -> Command {
        let binary = self.work.join("root/usr/bin/ottla");
        let mut emulator = self.portable.iter().flat_map(|portable| &portable.emulator);
        let Some(program) = emulator.next() else {
            return Command::new(binary);
        };
        let mut command = Command::new(program);
        command.args(emulator).arg(binary);
        command
    }

    fn write_completions(&self) -> anyhow::Result<()> {
        for (shell, target) in COMPLETIONS {
            let script = File::create(self.path(target)?)?;
            shell::run(self.ottla().args(["completion", shell]).stdout(script))?;
        }
        Ok(())
    }

    fn write_man_pages(&self) -> anyhow::Result<()> {
        let folder = self.path(MAN_PAGES)?;
        shell::run(self.ottla().arg("man").arg(&folder))?;
        shell::run(Command::new("gzip").args(["-9", "--no-name", "--recursive"]).arg(folder))
    }

    /// Kafka's scripts, created by `ottla scripts`. Their path of the binary is that of the staging tree and must be
    /// replaced.
    fn write_kafka_scripts(&self) -> anyhow::Result<()> {
        let layout = self.work.join("scripts");
        let mut scripts = self.ottla();
        shell::output(scripts.arg("scripts").arg(&layout))?;
        let root = self.work.join("root");
        let root = root.to_str().context("the target directory has a name that is not UTF-8")?;
        for script in fs::read_dir(layout.join("bin"))? {
            let script = script?;
            let text = fs::read_to_string(script.path())?.replace(root, "");
            fs::write(script.path(), text)?;
            self.install(
                &script.path(),
                &format!("{KAFKA_SCRIPTS}/{}", script.file_name().to_string_lossy()),
            )?;
        }
        Ok(())
    }

    fn write_docs(&self, revision: u32) -> anyhow::Result<()> {
        fs::write(self.path(&format!("{DOCS}/copyright"))?, copyright::text()?)?;
        self.install(&shell::root().join("CHANGELOG.md"), &format!("{DOCS}/changelog"))?;
        let changelog = self.work.join("debian/changelog");
        fs::write(&changelog, self.changelog(revision)?)?;
        self.install(&changelog, &format!("{DOCS}/changelog.Debian"))?;
        let mut gzip = Command::new("gzip");
        gzip.args(["-9", "--no-name"]).arg(self.path(&format!("{DOCS}/changelog"))?);
        shell::run(gzip.arg(self.path(&format!("{DOCS}/changelog.Debian"))?))
    }

    /// A single entry for the package's version. `CHANGELOG.md` has the changes for users.
    fn changelog(&self, revision: u32) -> anyhow::Result<String> {
        let maintainer = maintainer()?;
        let version = env!("CARGO_PKG_VERSION");
        let (commit, date) = (commit("%h")?, commit("%cD")?);
        Ok(format!(
            "ottla ({version}-{revision}) unstable; urgency=medium\n\n  * Built from commit {commit}.\n\n -- {maintainer}  {date}\n"
        ))
    }

    /// Has dpkg determine the required libraries, unless they are known, and write the package's control file.
    fn write_control(&self) -> anyhow::Result<()> {
        let fields = fs::read_to_string(self.sources.join("control"))?;
        fs::write(self.work.join("debian/control"), fields.replace("${maintainer}", &maintainer()?))?;

        let mut control = Command::new("dpkg-gencontrol");
        control.current_dir(&self.work).args(["-pottla", "-Proot"]);
        if let Some(portable) = self.portable {
            let variables = format!("shlibs:Depends={}\n", portable.libraries);
            fs::write(self.work.join("debian/substvars"), variables)?;
            control.env("DEB_HOST_ARCH", portable.architecture);
        } else {
            let mut dependencies = Command::new("dpkg-shlibdeps");
            // A separately installed GCC has its own libgcc_s, which belongs to no package.
            dependencies.arg(format!("-l/lib/{}-linux-gnu", std::env::consts::ARCH));
            shell::run(dependencies.current_dir(&self.work).arg("root/usr/bin/ottla"))?;
        }
        shell::run(&mut control)
    }

    fn pack(&self, compression: &str) -> anyhow::Result<PathBuf> {
        let root = self.work.join("root");
        // Independent of the user's umask.
        shell::run(Command::new("chmod").args(["--recursive", "u=rwX,go=rX"]).arg(&root))?;
        let mut pack = Command::new("dpkg-deb");
        pack.args(["--root-owner-group", &format!("-Z{compression}"), "-z9", "--build"])
            .arg(root)
            .arg(&self.work);
        // Files get the commit's time, so that the same commit gives the same package.
        shell::output(pack.env("SOURCE_DATE_EPOCH", commit("%ct")?))?;
        let packages = fs::read_dir(&self.work)?.filter_map(|entry| Some(entry.ok()?.path()));
        let mut packages =
            packages.filter(|path| path.extension().is_some_and(|extension| extension == "deb"));
        packages.next().context("dpkg-deb has left no package")
    }
}

/// Whoever has made the packaged commit is responsible for the package, unless the environment names someone else.
fn maintainer() -> anyhow::Result<String> {
    named_maintainer().map_or_else(|| commit("%cn <%ce>"), Ok)
}

/// The maintainer in the variables that Debian's own tools read.
pub(crate) fn named_maintainer() -> Option<String> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    Some(format!("{} <{}>", variable("DEBFULLNAME")?, variable("DEBEMAIL")?))
}

/// The output of `git log` for the packaged commit.
pub(crate) fn commit(format: &str) -> anyhow::Result<String> {
    let mut git = Command::new("git");
    git.current_dir(shell::root()).args(["log", "-1"]).arg(format!("--format={format}"));
    Ok(shell::output(&mut git)?.trim().to_owned())
}
