//! The tables of loads.

use std::fmt;

use anyhow::Context;

/// The letter of the bare loop, which needs no nodes.
pub(super) const BARE_LOOP: char = 'g';

/// In the order in which they run. The load with the most requests comes first on its nodes, since it makes Java
/// compile soonest.
pub(super) const LOADS: [Load; 7] = [
    Load::new('a', 1, Some(3000), 48),
    Load::new('c', 1, None, 12),
    Load { codec: "zstd", ..Load::new('d', 1, None, 12) },
    Load::new('f', 3, Some(2000), 48),
    Load::new('b', 3, Some(400), 48),
    Load { flushes: true, ..Load::new('h', 3, Some(2000), 48) },
    Load::new('e', 3, None, 12),
];

const ORDERS: Paced = Paced { records: "orders", producers: 8, linger_ms: 5, groups: 2 };
const POSITIONS: Paced = Paced { records: "positions", groups: 3, ..ORDERS };

pub(super) const BUSINESS_LOADS: [Load; 8] = [
    Load { letter: 'i', paced: Some(POSITIONS), ..Load::paced(3, 40_000) },
    Load {
        letter: 'j',
        paced: Some(Paced { producers: 2000, linger_ms: 0, ..POSITIONS }),
        ..Load::paced(3, 40_000)
    },
    Load { letter: 'k', ..Load::paced(3, 50_000) },
    Load { letter: 'l', ..Load::paced(3, 200_000) },
    Load { letter: 'm', ..Load::paced(1, 50_000) },
    Load {
        letter: 'n',
        partitions: 12,
        paced: Some(Paced { linger_ms: 20, ..ORDERS }),
        ..Load::paced(1, 200_000)
    },
    Load { letter: 'o', ..Load::paced(1, 3000) },
    Load::new('p', 1, Some(50_000), 48),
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
    /// Whether its topic has `flush.messages=1`.
    pub(super) flushes: bool,
    /// `None` for the producers and consumers of franz-go.
    pub(super) paced: Option<Paced>,
}

/// Clients that take little CPU time; see `go/paced.go`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Paced {
    pub(super) records: &'static str,
    pub(super) producers: u32,
    pub(super) linger_ms: u32,
    pub(super) groups: u32,
}

impl Load {
    const fn new(letter: char, nodes: usize, rate: Option<u32>, partitions: usize) -> Self {
        Self { letter, nodes, rate, partitions, codec: "lz4", flushes: false, paced: None }
    }

    pub(super) const fn paced(nodes: usize, rate: u32) -> Self {
        Self { paced: Some(ORDERS), ..Self::new('x', nodes, Some(rate), 48) }
    }

    /// The loads with these letters, in the order of the table.
    pub(super) fn select<'a>(table: &'a [Self], letters: &[char]) -> anyhow::Result<Vec<&'a Self>> {
        for letter in letters {
            let found = table.iter().find(|load| load.letter == *letter);
            found.with_context(|| format!("no load is called {letter}; --help has their letters"))?;
        }
        Ok(table.iter().filter(|load| letters.contains(&load.letter)).collect())
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { letter, nodes, rate, partitions, codec, flushes, paced } = self;
        let nodes = if *nodes == 1 { "one node" } else { "three nodes, three replicas" };
        let records = paced.map_or("records", |paced| paced.records);
        let rate = rate.map_or_else(|| "full speed".to_owned(), |rate| format!("{rate} {records} a second"));
        write!(f, "({letter}) {nodes}, {rate}, {partitions} partitions, {codec}")?;
        if let Some(Paced { producers, groups, .. }) = paced {
            write!(f, ", {producers} producers, {groups} groups")?;
        }
        f.write_str(if *flushes { ", flush.messages=1" } else { "" })
    }
}
