//! JSON Schema: [`compile`] turns a schema into [`node`]s, [`tape`] parses a record, and [`evaluate`] applies the one to the other.

mod compile;
mod evaluate;
mod failure;
mod format;
mod infer;
mod names;
mod node;
mod pattern;
mod resolve;
mod tape;

use ottla_schema::{Comments, Json, Referenced};

use crate::{UnusableSchema, Violation};

pub use infer::{Inference, OtherFields};

#[derive(Debug)]
pub(crate) struct Checker {
    /// The first is the schema itself.
    nodes: Vec<node::Node>,
    pub(crate) title: Option<String>,
}

impl Checker {
    pub(crate) fn new(text: &str, references: &[Referenced]) -> Result<Self, UnusableSchema> {
        let root = Json::parse(text, Comments::Refused).map_err(|error| UnusableSchema(error.to_string()))?;
        let mut others = Vec::new();
        for Referenced { name, text, .. } in references {
            let json = Json::parse(text, Comments::Refused);
            others.push((
                name.as_str(),
                json.map_err(|error| UnusableSchema(format!("in the reference '{name}': {error}")))?,
            ));
        }
        let resources = resolve::Resources::new(&root, &others).map_err(UnusableSchema)?;
        let nodes = compile::compile(&resources).map_err(UnusableSchema)?;
        Ok(Self { nodes, title: root.get("title").and_then(Json::as_str).map(str::to_owned) })
    }

    pub(crate) fn check(&self, payload: &[u8]) -> Result<(), Violation> {
        let tape = tape::Tape::parse(payload)?;
        evaluate::evaluate(&self.nodes, &tape).map_err(|failure| failure.explain(&self.nodes, &tape))
    }
}
