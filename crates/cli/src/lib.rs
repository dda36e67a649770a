//! The `ottla` binary as a library: a node to run, and Kafka's command line tools with Kafka's options, output and exit codes.
//!
//! A tool is one file or folder in `tools` and one line in the table there. The table gives the subcommands (`ottla
//! dump-log`), the names of Kafka's scripts under which the binary may be called (`kafka-dump-log.sh`), the help and
//! the [reference page](reference_page).
//!
//! The crate never reads the environment, the terminal or a global: arguments and a [`Console`] are handed in, so that
//! tests run tools as users do. On standard output, tools print byte for byte what Kafka's print. Where Kafka's end in
//! a Java stack trace, ours print one line on standard error that says what is wrong. Both exit with 1.
//!
//! Start with [`run`].

mod completion;
mod completion_names;
mod dispatch;
mod man;
mod open_files;
mod reference;
mod slips;
mod tools;

pub use dispatch::run;
pub use ottla_cli_frame::{Console, Terminals};
pub use reference::reference_page;
