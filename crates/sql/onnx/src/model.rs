//! A model: rows become the input tensors of its graph, and the output tensors become predictions.

use std::fmt;
use std::sync::Arc;

use crate::budget::{Budget, MAX_FEATURES, limit};
use crate::error::{Error, Result, damaged, require};
use crate::graph::{Graph, Role};
use crate::operators::Opsets;
use crate::tensor::{Data, Dims, Element, Tensor};
use crate::{Feature, Kind, Output, Prediction, Shape, Value, proto};

const MAX_NAME_BYTES: usize = 512;

/// A parsed ONNX model. Many threads can predict with it at once.
pub struct Model {
    graph: Graph,
    /// The type and the shape of each input, for one row.
    inputs: Vec<(Element, Dims)>,
    features: Vec<Feature>,
    outputs: Vec<Output>,
    classes: Option<Arc<[String]>>,
}

impl Model {
    /// Parses the bytes of an `.onnx` file and tries one row, so that a model that cannot run is refused at once.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let stored = proto::decode(bytes)?;
        let opsets = Opsets::new(&stored.opsets);
        let graph = Graph::new(stored.graph.ok_or_else(|| damaged!("it has no graph"))?, opsets)?;
        require!(!graph.inputs.is_empty() && !graph.outputs.is_empty(), "it has no input or no output");
        let (mut inputs, mut features) = (Vec::new(), Vec::new());
        for input in &graph.inputs {
            let name = &input.name;
            limit(name.len(), MAX_NAME_BYTES, "bytes in the name of an input")?;
            let (element, dims) = one_row(input).map_err(|error| error.within(&format!("input `{name}`")))?;
            limit(features.len() + dims.count(), MAX_FEATURES, "features")?;
            features.extend((0..dims.count()).map(|index| Feature {
                name: if dims.count() == 1 { name.clone() } else { format!("{name}[{index}]") },
                kind: element.kind(),
            }));
            inputs.push((element, dims));
        }
        let mut model = Self { graph, inputs, features, outputs: Vec::new(), classes: None };
        model.try_row()?;
        Ok(model)
    }

    /// Learns the outputs from a made-up row: exporters often declare wrong types and shapes, or none.
    fn try_row(&mut self) -> Result<()> {
        let sample = |feature: &Feature| match feature.kind {
            Kind::Float => Value::Float(0.0),
            Kind::Integer => Value::Integer(0),
            Kind::Text => Value::Text("0".into()),
            Kind::Boolean => Value::Boolean(false),
        };
        let row: Vec<_> = self.features.iter().map(sample).collect();
        let mut budget = Budget::trial();
        let run = self.graph.run(self.tensors(&row)?, &mut budget)?;
        let (mut labels, mut widths) = (None, Vec::new());
        for (name, source) in &self.graph.outputs {
            let tensor = run.tensor(source);
            let shape = match &source.role {
                Role::Map(keys) => {
                    self.classes = Some(keys.clone());
                    Shape::Map
                }
                Role::Label(classes) if tensor.dims.count() == 1 => {
                    labels = labels.or(Some(classes));
                    Shape::Scalar
                }
                _ if tensor.dims.count() == 1 => Shape::Scalar,
                _ => {
                    widths.push(tensor.dims.count());
                    Shape::List
                }
            };
            let output = Output { name: name.clone(), kind: tensor.element.kind(), shape };
            prediction(&output, &source.role, tensor, &mut budget)?;
            self.outputs.push(output);
        }
        if self.classes.is_none() {
            self.classes = labels.filter(|labels| widths.contains(&labels.len())).cloned();
        }
        Ok(())
    }

    /// About how many bytes the model holds.
    pub fn memory(&self) -> usize {
        let features: usize =
            self.features.iter().map(|feature| size_of::<Feature>() + feature.name.len()).sum();
        size_of::<Self>() + self.graph.memory + features
    }

    /// The scalars that a row needs, in order. An input of shape `[N, 3]` gives three.
    pub fn features(&self) -> &[Feature] {
        &self.features
    }

    /// The results, in the order of [`Self::predict`].
    pub fn outputs(&self) -> &[Output] {
        &self.outputs
    }

    /// The label of each column of a classifier's scores, if the file tells them.
    pub fn classes(&self) -> Option<Vec<String>> {
        self.classes.as_deref().map(<[String]>::to_vec)
    }

    /// Takes a value for each feature and gives a prediction for each output.
    pub fn predict(&self, row: &[Value]) -> Result<Vec<Prediction>> {
        let mut budget = Budget::default();
        let run = self.graph.run(self.tensors(row)?, &mut budget)?;
        let outputs = self.outputs.iter().zip(&self.graph.outputs);
        outputs
            .map(|(output, (_, source))| prediction(output, &source.role, run.tensor(source), &mut budget))
            .collect()
    }

    fn tensors(&self, row: &[Value]) -> Result<Vec<Tensor>> {
        if row.len() != self.features.len() {
            let (wanted, given) = (self.features.len(), row.len());
            return Err(Error::Row(format!(
                "the model expects {wanted} features, but got {given} values; pass one value per feature"
            )));
        }
        let mut cells = self.features.iter().zip(row);
        let mut tensors = Vec::new();
        for &(element, dims) in &self.inputs {
            let cells = cells.by_ref().take(dims.count());
            tensors.push(match element.kind() {
                Kind::Float => Tensor::from_reals(element, dims, cells.map(real).collect::<Result<_>>()?),
                Kind::Text => Tensor::from_texts(dims, cells.map(text).collect::<Result<_>>()?),
                Kind::Integer | Kind::Boolean => Tensor::from_integers(
                    element,
                    dims,
                    cells.map(|cell| integer(cell, element)).collect::<Result<_>>()?,
                ),
            });
        }
        Ok(tensors)
    }
}

impl fmt::Debug for Model {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields = formatter.debug_struct("Model");
        fields.field("features", &self.features).field("outputs", &self.outputs).finish_non_exhaustive()
    }
}

/// The first axis counts rows if its size is open. A fixed `[3]` is one row of three features.
fn one_row(input: &proto::ValueInfo) -> Result<(Element, Dims)> {
    let unsupported = |what: &str| Error::Unsupported {
        what: what.into(),
        remedy: "export the model with tensors of the shape [None, features] or [1, features]",
    };
    let tensor = input.kind.as_ref().and_then(|kind| kind.tensor.as_ref());
    let tensor = tensor.ok_or_else(|| unsupported("a map or sequence"))?;
    let shape = tensor.shape.as_ref().ok_or_else(|| unsupported("an unknown shape"))?;
    let mut sizes = Vec::new();
    for (axis, dimension) in shape.dims.iter().enumerate() {
        sizes.push(match (axis, dimension.size.filter(|&size| size > 0)) {
            (0, None) => 1,
            (0, Some(rows)) if rows > 1 && shape.dims.len() > 1 => {
                return Err(unsupported(&format!("a fixed batch of {rows} rows")));
            }
            (_, Some(size)) => size,
            (_, None) => return Err(unsupported("a variable number of features")),
        });
    }
    Ok((Element::from_code(tensor.element.into())?, Dims::signed(&sizes)?))
}

fn real((feature, value): (&Feature, &Value)) -> Result<f64> {
    match value {
        Value::Null => Ok(f64::NAN),
        Value::Float(value) => Ok(*value),
        Value::Integer(value) => Ok(*value as f64),
        Value::Text(_) | Value::Boolean(_) => Err(mismatch(feature, value)),
    }
}

fn text((feature, value): (&Feature, &Value)) -> Result<Arc<str>> {
    if let Value::Text(text) = value { Ok(text.as_str().into()) } else { Err(mismatch(feature, value)) }
}

fn integer((feature, value): (&Feature, &Value), element: Element) -> Result<i64> {
    match (element, value) {
        (Element::Boolean, Value::Boolean(value)) => Ok((*value).into()),
        (Element::Int32, Value::Integer(value)) if i32::try_from(*value).is_err() => {
            Err(Error::Row(format!(
                "feature `{}` is a 32-bit integer, and {value} is out of range; export the model with int64",
                feature.name
            )))
        }
        (Element::Int32 | Element::Int64, Value::Integer(value)) => Ok(*value),
        _ => Err(mismatch(feature, value)),
    }
}

fn mismatch(Feature { name, kind }: &Feature, value: &Value) -> Error {
    let (given, remedy) = match value {
        Value::Null => ("null", "give it a default with COALESCE"),
        Value::Float(_) => ("a number with a fraction", "cast it"),
        Value::Integer(_) => ("an integer", "cast it"),
        Value::Text(_) => ("text", "cast it"),
        Value::Boolean(_) => ("a boolean", "cast it"),
    };
    Error::Row(format!("feature `{name}` expects {kind} but got {given}; {remedy}"))
}

fn prediction(output: &Output, role: &Role, tensor: &Tensor, budget: &mut Budget) -> Result<Prediction> {
    let (name, count) = (&output.name, tensor.dims.count());
    budget.store(count * size_of::<Value>() / 8 + tensor.text_bytes())?;
    if let Role::Map(labels) = role {
        require!(count == labels.len(), "output `{name}` has {count} scores for {} labels", labels.len());
        budget.store(labels.iter().map(String::len).sum())?;
        return Ok(Prediction::Map(labels.iter().cloned().zip(tensor.reals()?.iter().copied()).collect()));
    }
    let value = |index: usize| match &tensor.data {
        Data::Reals(values) => Value::Float(values[index]),
        Data::Integers(values) if tensor.element == Element::Boolean => Value::Boolean(values[index] != 0),
        Data::Integers(values) => Value::Integer(values[index]),
        Data::Texts(values) => Value::Text(values[index].to_string()),
    };
    if output.shape == Shape::List {
        return Ok(Prediction::List((0..count).map(value).collect()));
    }
    require!(count == 1, "output `{name}` has one value for some rows and {count} for this one");
    Ok(Prediction::Scalar(value(0)))
}
