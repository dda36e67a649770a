//! The table of loads.

use std::fmt;

/// The letter of the bare loop, which needs no nodes.
pub(super) const BARE_LOOP: char = 'g';

/// In the order in which they run. The load with the most requests comes first on its nodes, since it makes Java
/// compile soonest.
pub(super) const LOADS: [Load; 6] = [
    Load { letter: 'a', nodes: 1, rate: Some(3000), partitions: 48, codec: "lz4" },
    Load { letter: 'c', nodes: 1, rate: None, partitions: 12, codec: "lz4" },
    Load { letter: 'd', nodes: 1, rate: None, partitions: 12, codec: "zstd" },
    Load { letter: 'f', nodes: 3, rate: Some(2000), partitions: 48, codec: "lz4" },
    Load { letter: 'b', nodes: 3, rate: Some(400), partitions: 48, codec: "lz4" },
    Load { letter: 'e', nodes: 3, rate: None, partitions: 12, codec: "lz4" },
];

#[derive(Debug, Clone, Copy)]
pub(super) struct Load {
    /// Its name on the command line.
    pub(super) letter: char,
    /// Each node has a replica of each partition.
    pub(super) nodes: usize,
    /// Records a second of all producers together; `None` is full speed.
    pub(super) rate: Option<u32>,
    pub(super) partitions: usize,
    pub(super) codec: &'static str,
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { letter, nodes, rate, partitions, codec } = self;
        let nodes = if *nodes == 1 { "one node" } else { "three nodes, three replicas" };
        let rate = rate.map_or_else(|| "full speed".to_owned(), |rate| format!("{rate} records a second"));
        write!(f, "({letter}) {nodes}, {rate}, {partitions} partitions, {codec}")
    }
}
