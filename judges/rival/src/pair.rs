//! The binaries of both products.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::{Kafka, Product};

/// The heap size of a tool.
const TOOL_HEAP_MIB: u32 = 256;

/// The heap size of a node with options for a quick start.
const NODE_HEAP_MIB: u32 = 512;

/// The JVM options of Apache Kafka's nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Machine {
    /// For a quick start with little memory, to test correctness.
    Quick,
    /// Those of Kafka's own scripts, to measure speed.
    AsShipped,
}

/// Apache Kafka and the binary of Ottla.
#[derive(Debug)]
pub struct Pair {
    /// Apache Kafka.
    pub kafka: Kafka,
    /// The binary of Ottla.
    pub ottla: PathBuf,
    /// The JVM options of Kafka's nodes.
    pub machine: Machine,
}

impl Pair {
    /// A tool by the middle of its script's name, such as `topics` for `kafka-topics.sh`, or one of Ottla's that change a cluster.
    pub fn tool(&self, product: Product, name: &str) -> anyhow::Result<Command> {
        match product {
            Product::Kafka => self.kafka.tool(name, TOOL_HEAP_MIB),
            Product::Ottla => {
                let mut ottla = Command::new(&self.ottla);
                // Called by the script's name, it has the exit status of Kafka's script.
                let has_script = !["backup", "balance", "drain", "join", "residency"].contains(&name);
                ottla.arg(if has_script { format!("kafka-{name}") } else { name.to_owned() });
                Ok(ottla)
            }
        }
    }

    /// A node with the settings in this file.
    pub fn server(&self, product: Product, properties: &Path) -> Command {
        let mut server = match (product, self.machine) {
            (Product::Kafka, Machine::Quick) => self.kafka.java(NODE_HEAP_MIB),
            (Product::Kafka, Machine::AsShipped) => self.kafka.java_as_shipped(&["-Xmx1G", "-Xms1G"]),
            (Product::Ottla, _) => Command::new(&self.ottla),
        };
        server.arg(match product {
            Product::Kafka => "kafka.Kafka",
            Product::Ottla => "server",
        });
        server.arg(properties);
        server
    }
}
