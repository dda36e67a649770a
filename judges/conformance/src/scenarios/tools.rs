//! Kafka's command line tools with the commands of the transcripts: Apache Kafka's own tools on the tested node, and
//! Ottla's.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::ensure;
use ottla_rival::files::files;
use ottla_rival::{Node, Product, Release};

use super::Scenario;
use crate::process::{Output, TIMEOUT, execute};
use crate::report::Report;
use crate::test_bed::TestBed;
use crate::toolbox::Toolbox;
use crate::transcript::{self, Exchange};

pub(super) const APACHE: Scenario = Scenario {
    name: "tools",
    about: "Apache Kafka's own tools print the same as on Apache Kafka's node",
    is_of_our_tools: false,
    run: |bed, report| type_all(bed, report, Product::Kafka),
};

pub(super) const OWN: Scenario = Scenario {
    name: "own-tools",
    about: "ottla's tools print the same as Apache Kafka's",
    is_of_our_tools: true,
    run: |bed, report| type_all(bed, report, Product::Ottla),
};

/// Commands that Kafka's tools refuse without a server. Ours would connect to localhost:9092, where any node may
/// listen.
const SERVERLESS: [&str; 4] =
    ["configs --describe --topic t", "features describe", "topics --list", "transactions list"];

fn type_all(bed: &TestBed, report: &mut Report, product: Product) -> anyhow::Result<()> {
    let mut tool = tool_of(bed, product)?;
    let is_all_of_4_4 =
        bed.release() == Release::V4_4 || (product, bed.subject) == (Product::Ottla, Product::Ottla);
    for name in names()? {
        let earlier = read(&path(Release::V4_3, &name))?;
        let changes = read(&path(Release::V4_4, &name))?;
        if earlier.is_empty() && !is_all_of_4_4 {
            continue;
        }
        let later = if earlier.is_empty() { changes } else { transcript::amended(&earlier, changes) };
        let mut node = Node::formatted_at(&bed.pair, bed.subject, &format!("tools-{name}"), "4.3")?;
        node.start()?;
        let mut said = Vec::with_capacity(later.len());
        for (index, exchange) in later.iter().enumerate() {
            if product == Product::Ottla && SERVERLESS.contains(&exchange.command.as_str()) {
                continue;
            }
            report.check(&format!("{name}: {}", shortened(&exchange.command)), || {
                let answered = exchange.ask(&node, &mut tool)?;
                said.push(answered.clone());
                match bed.record {
                    true => Ok(()),
                    false => {
                        compare(bed, product, answered, earlier.get(index).unwrap_or(exchange), exchange)
                    }
                }
            });
        }
        if bed.record && product == Product::Kafka {
            if bed.release() == Release::V4_4 && !earlier.is_empty() {
                said = transcript::changes(&earlier, &said);
            }
            record(&path(bed.release(), &name), &said)?;
        }
    }
    Ok(())
}

/// Kafka's tools must print what their release has recorded, and ours what one of the two has.
fn compare(
    bed: &TestBed,
    tools: Product,
    answered: Exchange,
    earlier: &Exchange,
    later: &Exchange,
) -> anyhow::Result<()> {
    let check = |answered: Exchange, expected: &Exchange| {
        let expected = match bed.subject {
            Product::Kafka => expected.clone(),
            Product::Ottla => expected.clone().of_our_node(),
        };
        match tools {
            Product::Kafka => answered.must_be(&expected),
            Product::Ottla => answered.without_messages()?.must_be(&expected.without_messages()?),
        }
    };
    match (tools, bed.release()) {
        (Product::Kafka, Release::V4_3) => check(answered.without_4_4(), earlier),
        (Product::Kafka, Release::V4_4) => check(answered, later),
        (Product::Ottla, _) => {
            check(answered.clone().without_4_4(), earlier).or_else(|_| check(answered, later))
        }
    }
}

/// Runs a tool by name, with arguments and input.
type Tool<'a> = Box<dyn FnMut(&str, &[String], &str) -> anyhow::Result<Output> + 'a>;

fn tool_of(bed: &TestBed, product: Product) -> anyhow::Result<Tool<'_>> {
    if product == Product::Kafka {
        let mut toolbox = Toolbox::open(bed)?;
        return Ok(Box::new(move |name, arguments, input| toolbox.run(name, arguments, input)));
    }
    let ottla = &bed.pair.ottla;
    ensure!(ottla.exists(), "there is no binary {}", ottla.display());
    Ok(Box::new(move |name, arguments, input| {
        let mut tool = bed.tool(product, name)?;
        tool.args(arguments);
        execute(tool, input, TIMEOUT)
    }))
}

fn record(path: &Path, said: &[Exchange]) -> anyhow::Result<()> {
    if !said.is_empty() {
        fs::write(path, transcript::print(said))?;
    } else if path.exists() {
        fs::remove_file(path)?;
    }
    Ok(())
}

/// The exchanges of a file; none if it does not exist.
fn read(path: &Path) -> anyhow::Result<Vec<Exchange>> {
    if path.exists() { transcript::parse(&fs::read_to_string(path)?) } else { Ok(Vec::new()) }
}

fn path(release: Release, name: &str) -> PathBuf {
    let folder = match release {
        Release::V4_3 => transcript::folder().to_owned(),
        Release::V4_4 => transcript::folder().join(release.version()),
    };
    folder.join(format!("{name}.txt"))
}

/// The names of the transcripts of both releases.
fn names() -> anyhow::Result<BTreeSet<String>> {
    let paths = files(transcript::folder())?;
    Ok(paths.iter().map(|path| path.file_stem().unwrap_or_default().to_string_lossy().into_owned()).collect())
}

/// Leaves out the options that all commands share.
fn shortened(command: &str) -> String {
    command.replace(" --bootstrap-server NODE", "")
}
