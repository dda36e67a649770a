//! Apache's worker: its jars, its command line and its process.
//!
//! Only [`install`], [`jvm`], [`setup`], [`launcher`] and [`supervisor`] touch files, processes and sockets. The others are plain
//! functions and structs without IO and clocks. Nothing here downloads: Maven does, with the mirrors, proxies and credentials of its own
//! settings.
//!
//! Start with [`supervisor::Supervisor`] for the process, and with [`catalog::CONNECTORS`] for what can be installed.

pub mod catalog;
pub mod command;
pub mod connector_restarts;
pub mod health;
pub mod home;
pub mod install;
pub mod jvm;
pub mod kept_connectors;
pub mod launcher;
pub mod log_line;
pub mod plugin_list;
pub mod pom;
pub mod setup;
pub mod supervisor;
pub mod worker_restarts;
