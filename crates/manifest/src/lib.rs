//! The files of a project folder, which `ottla export` writes and `ottla diff` and `ottla apply` read.
//!
//! This crate gets the texts of the files, and knows no cluster. Start with [`Folder`]. The module `sections` declares each key once,
//! for the checks and for the [JSON Schema](json_schema).

mod folder;
mod inventory;
mod json_text;
mod order;
mod problem;
mod project;
pub mod secrets;
mod sections;
mod shape;
mod variables;
mod yaml;

pub use folder::{Dialect, Entry, Folder, Script};
pub use inventory::{Claim, Inventory, Key};
pub use json_text::indented;
pub use order::{Dependencies, in_dependency_order};
pub use problem::{Place, Problem, suggestion};
pub use project::{PROJECT_FILE, Selection, check_name};
pub use sections::{Section, json_schema};
pub use variables::escaped;
pub use yaml::write::to_yaml;
