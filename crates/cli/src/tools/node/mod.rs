//! Tools that start, stop and prepare nodes.

pub(crate) mod balance;
pub(crate) mod container;
pub(crate) mod demo;
pub(crate) mod disk;
pub(crate) mod join;
pub(crate) mod recover;
pub(crate) mod scripts;
pub(crate) mod scrub;
pub(crate) mod server;
pub(crate) mod server_stop;
pub(crate) mod start;
pub(crate) mod storage;
pub(crate) mod test_server;
pub(crate) mod tls;
