//! The tool for working on this repository: every check, benchmark and generator is a subcommand here.
//!
//! It runs other programs (cargo, rustfmt, our own binaries) and reads the source tree. It has no product code and
//! depends on none of our crates, so that it builds in seconds. Start at [`Command`].

mod bench;
mod chaos;
mod check;
mod ci;
mod company;
mod conformance;
mod deny;
mod differential;
mod dist;
mod docs;
mod fuzz;
mod image;
mod oracle;
mod package;
mod programs;
mod shell;
mod sim;
mod site;
mod tidy;

use clap::{Parser, Subcommand};

/// Checks, measures and documents Ottla.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run all checks that a change must pass, and print how long each took
    Ci(ci::Options),
    /// Run one of the checks of the long run that belong to no test suite
    #[command(hide = true)]
    Check(check::Options),
    /// Check the rules that no compiler checks: dependencies, words, links, licences
    Tidy,
    /// Check licences, bans and advisories with cargo-deny, which is installed if it is missing
    Deny,
    /// Run benchmarks, compared with the machine's limits or with Apache Kafka
    Bench(bench::Options),
    /// Fuzz one target, or all in turn
    Fuzz(fuzz::Options),
    /// Run a simulator
    Sim(sim::Options),
    /// Write the reference pages from the code
    Docs,
    /// Build the documentation as a site
    Site,
    /// Build the Debian package
    Package(package::Options),
    /// Build the container image
    Image(image::Options),
    /// Build the archives and packages of a release
    Dist(dist::Options),
    /// Write the maturity of each feature and the test results, or check that this commit may be released
    Release(ci::long::release::Options),
    /// Compare data directories with Apache Kafka
    Oracle(oracle::Options),
    /// Run real clients and Kafka's own tools against a node
    Conformance(conformance::Options),
    /// Send the same requests to Apache Kafka and to Ottla and compare the responses
    Differential(differential::Options),
    /// Kill, suspend and disconnect the nodes of a loaded cluster, and check the records
    Chaos(chaos::Options),
    /// Run a simulated company that uses all features through faults and maintenance, and check its data
    Company(company::Options),
}

fn main() -> anyhow::Result<()> {
    match Cli::parse().command {
        Command::Ci(options) => ci::run(&options),
        Command::Check(options) => check::run(&options),
        Command::Tidy => tidy::run(),
        Command::Deny => deny::run(),
        Command::Bench(options) => bench::run(&options),
        Command::Fuzz(options) => fuzz::run(&options),
        Command::Sim(options) => sim::run(&options),
        Command::Docs => docs::run(),
        Command::Site => site::run(),
        Command::Package(options) => package::run(&options),
        Command::Image(options) => image::run(&options),
        Command::Dist(options) => dist::run(&options),
        Command::Release(options) => ci::long::release::run(&options),
        Command::Oracle(options) => oracle::run(&options),
        Command::Conformance(options) => conformance::run(&options),
        Command::Differential(options) => differential::run(&options),
        Command::Chaos(options) => chaos::run(&options),
        Command::Company(options) => company::run(&options),
    }
}
