//! What all tools share: options, help, clients, output and exit status.
//!
//! It knows no tool. Start with [`Tool`], which describes one, and [`run_tool`].

#![allow(missing_docs, reason = "its items are public only for the tools")]

mod admin;
mod argparse;
mod arguments;
mod call;
mod checks;
mod columns;
pub mod config_units;
mod confirmation;
mod connection;
mod console;
pub mod help;
pub mod java;
mod java_options;
mod jopt_simple;
mod json_output;
mod kubernetes;
pub mod membership;
pub mod node_config;
mod node_search;
mod option_spec;
mod output_reader;
pub mod profiles;
mod properties;
pub mod random;
pub mod schemas;
mod services;
mod starting_node;
mod stop_signals;
mod table;
mod text_file;
pub mod times;
mod tool;
mod warnings;

pub use admin::{admin_client, admin_client_of_either, admin_client_with, message_of, put_servers};
pub use arguments::{Arguments, ValueError};
pub use call::{Call, Ended, block_on, run_tool};
pub use columns::{Column, write_columns};
pub use confirmation::{YES, confirm};
pub use connection::{BOOTSTRAP_SERVER, COMMAND_CONFIG, TEAM};
pub use console::{Console, Terminals};
pub use java_options::JavaOptions;
pub use json_output::{JSON, write_json};
pub use node_search::TIMEOUT;
pub use option_spec::{Argument, HELP, OptionSpec, VERSION};
pub use ottla_spelling::most_similar;
pub use output_reader::reader_gone;
pub use properties::{ClientProperties, load_properties, parse_pairs, remove_serializers};
pub use services::{Service, inherit_login, services_of, tls_of};
pub use stop_signals::{StopSignal, StopSignals};
pub use table::write_table;
pub use text_file::{parse_json, read_text};
pub use tool::{Command, Exclusive, Operand, Run, Stop, Syntax, Tool};
pub use warnings::show as show_warnings;
