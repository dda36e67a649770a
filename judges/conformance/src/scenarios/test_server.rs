//! The recipes of `docs/build/testing.md`: tests in several languages, each of which starts a node by `ottla test-server`.

use std::ffi::OsString;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::Context;
use ottla_rival::files::renew;
use ottla_rival::{fetch_jars, javac};

use super::Scenario;
use crate::clients::{self, GO};
use crate::process::execute_ok;
use crate::report::Report;
use crate::test_bed::TestBed;

pub(super) const SCENARIO: Scenario = Scenario {
    name: "test-server",
    about: "the tests of docs/build/testing.md, each with its own node from ottla test-server",
    is_of_our_tools: true,
    run,
};

/// The page, whose files run as they are.
const PAGE: &str = include_str!("../../../../docs/build/testing.md");

/// The packages that the recipes need.
const PACKAGES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/recipes");

/// A recipe's language, its files on the page, and the program that runs its tests.
type Recipe = (&'static str, &'static [&'static str], fn(&TestBed, &Path) -> anyhow::Result<Command>);

const RECIPES: &[Recipe] = &[
    ("Java", &["KafkaServer.java", "OrdersTest.java"], junit),
    ("Python", &["conftest.py", "test_orders.py"], pytest),
    ("Go", &["orders_test.go"], go_test),
    ("JavaScript", &["orders.test.js"], node_test),
];

fn run(bed: &TestBed, report: &mut Report) -> anyhow::Result<()> {
    let dir = bed.work().join("recipes");
    renew(&dir)?;
    let path = path_with_ottla(&bed.pair.ottla, &dir.join("bin"))?;
    for (language, files, program) in RECIPES {
        report.check(language, || {
            let dir = dir.join(language);
            renew(&dir)?;
            for name in *files {
                fs::write(dir.join(name), file_of_page(name)?)?;
            }
            let mut program = program(bed, &dir)?;
            program.env("PATH", &path).current_dir(&dir);
            execute_ok(program, "").map(drop)
        });
    }
    Ok(())
}

/// The content of a file on the page: the code block after the line that ends with the file's name.
fn file_of_page(name: &str) -> anyhow::Result<String> {
    let block = PAGE.split_once(&format!("`{name}`:\n\n```")).and_then(|(_, after)| {
        let (_language, code) = after.split_once('\n')?;
        Some(code.split_once("\n```\n")?.0)
    });
    Ok(block.with_context(|| format!("docs/build/testing.md has no file {name}"))?.to_owned() + "\n")
}

/// The variable `PATH` with a directory in front in which the tested binary is called `ottla`.
pub(super) fn path_with_ottla(ottla: &Path, bin: &Path) -> anyhow::Result<OsString> {
    let ottla = ottla.canonicalize().with_context(|| format!("there is no binary {}", ottla.display()))?;
    renew(bin)?;
    symlink(ottla, bin.join("ottla"))?;
    let others = env::var_os("PATH").unwrap_or_default();
    Ok(env::join_paths([bin.to_owned()].into_iter().chain(env::split_paths(&others)))?)
}

fn junit(bed: &TestBed, dir: &Path) -> anyhow::Result<Command> {
    let libs = bed.work().join("junit");
    fetch_jars(&Path::new(PACKAGES).join("pom.xml"), &libs)?;
    let classes = env::join_paths([libs.join("*"), dir.to_owned()])?;
    let mut compiler = javac();
    compiler.arg("-cp").arg(&classes).args(["KafkaServer.java", "OrdersTest.java"]).current_dir(dir);
    execute_ok(compiler, "")?;
    let mut java = Command::new("java");
    java.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp"]).arg(&classes);
    java.args(["org.junit.platform.console.ConsoleLauncher", "execute", "--select-class=OrdersTest"]);
    java.arg("--fail-if-no-tests");
    Ok(java)
}

fn pytest(bed: &TestBed, _: &Path) -> anyhow::Result<Command> {
    let requirements = PathBuf::from(PACKAGES).join("requirements.txt");
    let python = clients::virtual_environment(&bed.work().join("pytest"), &requirements, &[])?;
    let mut pytest = Command::new(python);
    pytest.args(["-m", "pytest", "-p", "no:cacheprovider"]);
    Ok(pytest)
}

fn go_test(_: &TestBed, dir: &Path) -> anyhow::Result<Command> {
    for name in ["go.mod", "go.sum"] {
        fs::copy(Path::new(GO).join(name), dir.join(name))?;
    }
    let program = dir.join("orders.test");
    clients::compile_go(&["test", "-c", "-vet=off"], dir, &program)?;
    Ok(Command::new(program))
}

fn node_test(bed: &TestBed, _: &Path) -> anyhow::Result<Command> {
    let mut node = Command::new("node");
    node.env("NODE_PATH", bed.kafkajs()?).args(["--test", "orders.test.js"]);
    Ok(node)
}
