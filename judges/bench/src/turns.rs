//! Runs Apache Kafka's node and ours in turns.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use ottla_rival::{Kafka, Machine, Node, Pair, Product};

/// The binaries of both products.
#[derive(Debug, Args)]
pub(crate) struct Products {
    /// The directory for downloads and data, which stay there
    #[arg(long, default_value = "target/bench-node")]
    work: PathBuf,
    /// A directory with the jars of Apache Kafka 4.3.1 and its tools, instead of downloading them
    #[arg(long)]
    libs: Option<PathBuf>,
    /// The binary of Ottla
    #[arg(long, default_value = "target/release/ottla")]
    ottla: PathBuf,
}

impl Products {
    /// Both products, with Kafka's own JVM options.
    pub(crate) fn pair(&self) -> anyhow::Result<Pair> {
        self.pair_with(None)
    }

    /// Ottla alone, for which nothing is downloaded.
    pub(crate) fn without_kafka(&self) -> anyhow::Result<Pair> {
        // The work directory stands in for that of the jars.
        let kafka = Kafka::prepare(&self.work, Some(&self.work), None)?;
        Ok(Pair { kafka, ottla: self.ottla.clone(), machine: Machine::AsShipped })
    }

    /// Both products with our own Java sources compiled.
    pub(crate) fn pair_with(&self, sources: Option<&Path>) -> anyhow::Result<Pair> {
        let kafka = Kafka::prepare(&self.work, self.libs.as_deref(), sources)?;
        Ok(Pair { kafka, ottla: self.ottla.clone(), machine: Machine::AsShipped })
    }
}

/// Which nodes run, and how often.
#[derive(Debug, Args)]
pub(crate) struct Turns {
    /// Rounds of each node
    #[arg(long, default_value_t = 3)]
    pub(crate) rounds: u32,
    /// Measure only this product
    #[arg(long, value_name = "kafka|ottla")]
    only: Option<Product>,
    #[command(flatten)]
    pub(crate) products: Products,
}

impl Turns {
    /// The products that are measured.
    pub(crate) fn measured_products(&self) -> impl Iterator<Item = Product> {
        [Product::Kafka, Product::Ottla]
            .into_iter()
            .filter(|product| self.only.is_none_or(|only| only == *product))
    }

    /// For each turn, starts a new node with these additional settings and measures it.
    pub(crate) fn take(
        &self,
        pair: &Pair,
        settings: &[(&str, &str)],
        mut measure: impl FnMut(&Node<'_>, Product) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        for round in 1..=self.rounds {
            for product in self.measured_products() {
                eprintln!("round {round}, {product}");
                let mut node = Node::formatted_with(pair, product, &format!("bench-{product}"), settings)?;
                node.start()?;
                measure(&node, product).with_context(|| format!("round {round}, {product}"))?;
                node.stop()?;
                ottla_rival::files::renew(&node.data())?;
            }
        }
        Ok(())
    }
}

/// Runs an asynchronous client to its end.
pub(crate) fn block_on<T>(client: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(client)
}
