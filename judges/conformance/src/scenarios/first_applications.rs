//! Runs the first applications of `docs/start` as their pages describe them, on the default ports.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use ottla_rival::files::renew;
use ottla_rival::install;

use super::Scenario;
use super::recipes::{PATIENCE, Terminal, ensure_free_ports};
use super::test_server::path_with_ottla;
use crate::process::{execute, follow, until};
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "first-applications",
    about: "the programs of docs/start in five languages are built and run as their pages describe",
    is_of_our_tools: true,
    run,
};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Each page, with the installer that it runs.
const PAGES: [(&str, &str); 5] =
    [("java", "maven"), ("python", "pip"), ("go", "go"), ("javascript", "npm"), ("rust", "cargo")];

/// The pages whose first build takes minutes, because it compiles their libraries.
const COMPILED: [&str; 2] = ["go", "rust"];

const BUILD_TIMEOUT: Duration = Duration::from_secs(1200);

/// What the blocks of a page contain.
#[derive(Debug, Default)]
struct Page {
    /// Names and contents.
    files: Vec<(String, String)>,
    commands: Vec<String>,
    output: String,
}

impl Page {
    fn read(name: &str) -> anyhow::Result<Self> {
        let text = fs::read_to_string(format!("{ROOT}/docs/start/{name}.md"))?;
        let parts: Vec<&str> = text.split("```").collect();

        let mut page = Self::default();
        for pair in parts.as_chunks::<2>().0 {
            let (language, code) = pair[1].split_once('\n').unwrap_or_default();
            match language {
                "sh" => page.commands.push(code.to_owned()),
                "text" => page.output = code.to_owned(),
                _ => {
                    let file = pair[0].rsplit('`').nth(1).context("no file name precedes a block")?;
                    page.files.push((file.to_owned(), code.to_owned()));
                }
            }
        }
        Ok(page)
    }
}

/// Fills the compilers' caches before any scenario starts. Ottla runs queries at the lowest priority, so a long compilation would starve
/// the queries of the other scenarios.
pub(crate) fn compile_libraries(shared: &Path, only: Option<&str>) -> anyhow::Result<()> {
    for (name, installer) in selected_pages(only).filter(|(name, _)| COMPILED.contains(name)) {
        let dir = shared.join("first-application-sources").join(name);
        renew(&dir)?;
        build(&Page::read(name)?, installer, &dir, shared)?;
    }
    Ok(())
}

fn selected_pages(only: Option<&str>) -> impl Iterator<Item = (&'static str, &'static str)> {
    PAGES.into_iter().filter(move |(name, _)| only.is_none_or(|only| name.contains(only)))
}

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    ensure_free_ports()?;

    let path = path_with_ottla(&bed.pair.ottla, &bed.work().join("bin"))?;
    for (name, installer) in selected_pages(bed.only.as_deref()) {
        report.check(name, || {
            let terminal = Terminal { dir: bed.work().join(name), path: path.clone(), patience: PATIENCE };
            renew(&terminal.dir)?;
            follow_page(bed, &terminal, &Page::read(name)?, installer)
        });
    }
    Ok(())
}

fn follow_page(bed: &TestBed, terminal: &Terminal, page: &Page, installer: &str) -> anyhow::Result<()> {
    let [_, start, produce, consume] = page.commands.as_slice() else {
        bail!("the page has {} blocks of commands", page.commands.len());
    };
    let shell = |script: &str| {
        let mut shell = bash(Command::new("bash"), script, &terminal.dir, &bed.shared);
        shell.env("PATH", &terminal.path);
        shell
    };

    build(page, installer, &terminal.dir, &bed.shared)?;

    let _node = terminal.start_node(start)?;
    execute(shell(produce), "", PATIENCE)?.ok()?;

    let errors = terminal.dir.join("consumer.log");
    let mut consumer = follow(&shell(&format!("exec {consume}")), PATIENCE, &errors)?;
    for expected in page.output.lines() {
        let line = consumer.lines.next().transpose()?;
        ensure!(
            line.as_deref() == Some(expected),
            "the consumer prints {line:?}\n{}",
            fs::read_to_string(errors)?
        );
    }

    check_next_steps(terminal)?;
    consumer.process.kill()
}

/// Writes the files of a page, and runs its first block of commands.
fn build(page: &Page, installer: &str, dir: &Path, shared: &Path) -> anyhow::Result<()> {
    let script = page.commands.first().context("the page has no commands")?;
    write_files(page, dir)?;

    let _lock = install::lock(installer)?;
    execute(bash(install::online("bash"), script, dir, shared), "", BUILD_TIMEOUT)?.ok().map(drop)
}

/// Installers and `cargo run` need the user's environment, so the shell keeps it.
fn bash(mut shell: Command, script: &str, dir: &Path, shared: &Path) -> Command {
    shell.args(["-e", "-c", script]).current_dir(dir);
    shell.env("XDG_CONFIG_HOME", dir).env_remove("OTTLA_PROFILE").env("GOFLAGS", "-buildvcs=false");
    shell.env("CARGO_TARGET_DIR", shared.join("first-application"));
    shell.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0");
    shell.env_remove("RUSTC_WORKSPACE_WRAPPER");
    shell
}

fn write_files(page: &Page, dir: &Path) -> anyhow::Result<()> {
    for (name, content) in &page.files {
        let mut content = content.clone();
        if name == "Cargo.toml" {
            // The tested client is that of this work tree, with the versions of libraries that it has locked.
            content = content
                .replace(r#"git = "REPOSITORY""#, &format!(r#"path = "{ROOT}/crates/protocol/client""#));
            content.push_str("\n[workspace]\n");
            fs::copy(format!("{ROOT}/Cargo.lock"), dir.join("Cargo.lock"))?;
        }

        let path = dir.join(name);
        fs::create_dir_all(path.with_file_name(""))?;
        fs::write(path, content)?;
    }
    Ok(())
}

/// The consumer has committed its offsets, and the orders are what the common page queries.
fn check_next_steps(terminal: &Terminal) -> anyhow::Result<()> {
    let page = Page::read("first-application")?;
    let [lag, query] = page.commands.as_slice() else { bail!("the next steps are not two commands") };
    let output = |command: &str| anyhow::Ok(execute(terminal.shell(command), "", PATIENCE)?.ok()?.stdout);

    until(|| {
        let group: serde_json::Value = output(&format!("{} --json", lag.trim_end()))?.parse()?;
        Ok(group["lag"] == 0 && group["partitions"][0]["committed"] == 3)
    })?;

    let rows = output(query)?;
    ensure!(rows.lines().eq(page.output.lines()), "the query prints\n{rows}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_page_has_a_program_and_its_output() {
        for (name, _) in PAGES {
            let page = Page::read(name).unwrap();
            assert_eq!((page.commands.len(), page.output.lines().count()), (4, 3), "{name}");
            assert!(
                page.files.iter().any(|(file, code)| file.contains('.') && code.contains("billing")),
                "{name}"
            );
        }
    }
}
