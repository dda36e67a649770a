//! The attributes of a node. An operator takes those that it knows; one that is left over refuses the model.

use std::sync::Arc;

use crate::error::{Error, Result, damaged, require};
use crate::proto;
use crate::tensor::{Dims, Element, Tensor};

/// The codes of `AttributeProto.AttributeType`.
pub(crate) mod kind {
    pub(crate) const FLOAT: i32 = 1;
    pub(crate) const INTEGER: i32 = 2;
    pub(crate) const TEXT: i32 = 3;
    pub(crate) const TENSOR: i32 = 4;
    pub(crate) const GRAPH: i32 = 5;
    pub(crate) const FLOATS: i32 = 6;
    pub(crate) const INTEGERS: i32 = 7;
    pub(crate) const TEXTS: i32 = 8;
}

pub(crate) struct Attributes {
    left: Vec<proto::Attribute>,
    /// The version of the node's domain.
    pub(crate) opset: i64,
    /// How many outputs the node has.
    pub(crate) outputs: usize,
    /// About how many bytes the operator keeps.
    pub(crate) memory: usize,
    /// The class labels, if the operator has some.
    pub(crate) labels: Option<Arc<[String]>>,
}

impl Attributes {
    pub(crate) fn new(left: Vec<proto::Attribute>, opset: i64, outputs: usize) -> Self {
        Self { left, opset, outputs, memory: 0, labels: None }
    }

    pub(crate) fn finish(&self) -> Result<()> {
        self.left
            .first()
            .map_or(Ok(()), |left| Err(Error::unsupported(format!("the attribute `{}`", left.name))))
    }

    /// Drops attributes that have no effect on a prediction.
    pub(crate) fn ignore(&mut self, names: &[&str]) {
        self.left.retain(|attribute| !names.contains(&attribute.name.as_str()));
    }

    fn take(&mut self, name: &str, kind: i32) -> Result<Option<proto::Attribute>> {
        let Some(index) = self.left.iter().position(|attribute| attribute.name == name) else {
            return Ok(None);
        };
        let attribute = self.left.swap_remove(index);
        require!(attribute.kind == kind, "the attribute `{name}` has the wrong type");
        self.memory += 8 * (attribute.floats.len() + attribute.integers.len());
        self.memory += attribute.texts.iter().map(|text| 48 + text.len()).sum::<usize>();
        Ok(Some(attribute))
    }

    pub(crate) fn optional_float(&mut self, name: &str) -> Result<Option<f64>> {
        Ok(self.take(name, kind::FLOAT)?.map(|attribute| attribute.float.into()))
    }

    pub(crate) fn float(&mut self, name: &str, default: f32) -> Result<f64> {
        Ok(self.optional_float(name)?.unwrap_or_else(|| default.into()))
    }

    pub(crate) fn integer(&mut self, name: &str) -> Result<Option<i64>> {
        Ok(self.take(name, kind::INTEGER)?.map(|attribute| attribute.integer))
    }

    pub(crate) fn flag(&mut self, name: &str, default: bool) -> Result<bool> {
        Ok(self.integer(name)?.map_or(default, |value| value != 0))
    }

    /// Refuses every value but the one that is handled.
    pub(crate) fn only(&mut self, name: &str, handled: i64) -> Result<()> {
        match self.integer(name)? {
            Some(value) if value != handled => Err(Error::unsupported(format!("`{name}` = {value}"))),
            _ => Ok(()),
        }
    }

    pub(crate) fn text(&mut self, name: &str) -> Result<Option<String>> {
        Ok(self.take(name, kind::TEXT)?.map(|attribute| attribute.text))
    }

    /// One of several words. The first is the default.
    pub(crate) fn choice<T: Copy>(&mut self, name: &str, choices: &[(&str, T)]) -> Result<T> {
        let Some(word) = self.text(name)? else { return Ok(choices[0].1) };
        let choice = choices.iter().find(|choice| choice.0 == word);
        choice.map(|choice| choice.1).ok_or_else(|| Error::unsupported(format!("`{name}` = {word}")))
    }

    /// A list of floats, or the tensor `NAME_as_tensor` in which trees have their doubles.
    pub(crate) fn floats(&mut self, name: &str) -> Result<Vec<f64>> {
        if let Some(attribute) = self.take(name, kind::FLOATS)? {
            return Ok(attribute.floats.into_iter().map(f64::from).collect());
        }
        self.tensor(&format!("{name}_as_tensor"))?
            .map_or(Ok(Vec::new()), |tensor| Ok(tensor.reals()?.to_vec()))
    }

    pub(crate) fn integers(&mut self, name: &str) -> Result<Vec<i64>> {
        Ok(self.take(name, kind::INTEGERS)?.map(|attribute| attribute.integers).unwrap_or_default())
    }

    pub(crate) fn texts(&mut self, name: &str) -> Result<Vec<String>> {
        Ok(self.take(name, kind::TEXTS)?.map(|attribute| attribute.texts).unwrap_or_default())
    }

    pub(crate) fn tensor(&mut self, name: &str) -> Result<Option<Tensor>> {
        let stored = self.take(name, kind::TENSOR)?.and_then(|attribute| attribute.tensor);
        let tensor = stored.map(|stored| Tensor::from_proto(*stored)).transpose()?;
        self.memory += tensor.as_ref().map_or(0, Tensor::memory);
        Ok(tensor)
    }

    pub(crate) fn graph(&mut self, name: &str) -> Result<proto::Graph> {
        let graph = self.take(name, kind::GRAPH)?.and_then(|attribute| attribute.graph);
        graph.map(|graph| *graph).ok_or_else(|| damaged!("the attribute `{name}` is missing"))
    }

    /// The list whose name is `prefix` and a type, such as `keys_strings` or `keys_int64s`, as a vector.
    pub(crate) fn list(&mut self, prefix: &str) -> Result<Tensor> {
        let texts = self.texts(&format!("{prefix}_strings"))?;
        let integers =
            [self.integers(&format!("{prefix}_int64s"))?, self.integers(&format!("{prefix}_ints"))?].concat();
        let floats = self.floats(&format!("{prefix}_floats"))?;
        let mut lists = vec![
            Tensor::from_texts(Dims::new([texts.len()])?, texts.into_iter().map(Arc::from).collect()),
            Tensor::from_integers(Element::Int64, Dims::new([integers.len()])?, integers),
            Tensor::from_reals(Element::Float, Dims::new([floats.len()])?, floats),
        ];
        lists.extend(self.tensor(&format!("{prefix}_tensor"))?);
        lists.retain(|list| list.dims.count() > 0);
        require!(
            lists.len() == 1 && lists[0].dims.len() == 1,
            "expected exactly one list attribute `{prefix}_…`"
        );
        Ok(lists.remove(0))
    }

    /// The labels of a classifier or a `ZipMap`.
    pub(crate) fn classes(&mut self) -> Result<Tensor> {
        let classes = self.list("classlabels")?;
        self.labels = Some(classes.labels().into());
        Ok(classes)
    }
}
