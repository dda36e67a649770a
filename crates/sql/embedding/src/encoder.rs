//! BERT's forward pass. The tokens of all texts are the rows of one matrix, without padding; only attention knows where a text ends.

use std::path::Path;

use ndarray::linalg::general_mat_mul;
use ndarray::{ArrayView2, ArrayViewMut2, s};

use crate::settings::Shape;
use crate::tensors::Tensors;
use crate::{LoadError, Tokens, kernels};

pub(crate) struct Encoder {
    shape: Shape,
    words: Vec<f32>,
    /// With the embedding of the first token type, which all tokens have.
    positions: Vec<f32>,
    norm: Norm,
    layers: Vec<Layer>,
}

struct Layer {
    /// Queries, keys and values, side by side.
    attention: Linear,
    attention_output: Linear,
    attention_norm: Norm,
    intermediate: Linear,
    output: Linear,
    output_norm: Norm,
}

struct Linear {
    /// A row for each input, which is the order in which a product reads them.
    weights: Vec<f32>,
    biases: Vec<f32>,
}

struct Norm {
    scales: Vec<f32>,
    shifts: Vec<f32>,
    epsilon: f32,
}

impl Encoder {
    pub(crate) fn read(folder: &Path, shape: Shape) -> Result<Self, LoadError> {
        let tensors = Tensors::open(folder)?;
        let table =
            |name, rows| tensors.read(&format!("embeddings.{name}_embeddings.weight"), &[rows, shape.hidden]);
        let mut positions = table("position", shape.positions)?;
        kernels::add_to_rows(&mut positions, &table("token_type", shape.token_types)?[..shape.hidden]);
        Ok(Self {
            shape,
            words: table("word", shape.vocabulary)?,
            positions,
            norm: Norm::read(&tensors, "embeddings", shape)?,
            layers: (0..shape.layers)
                .map(|layer| Layer::read(&tensors, layer, shape))
                .collect::<Result<_, _>>()?,
        })
    }

    /// The last states of all tokens, one row each.
    pub(crate) fn encode(&self, texts: &[Tokens]) -> Vec<f32> {
        let hidden = self.shape.hidden;
        let mut states = Vec::new();
        for text in texts {
            for (id, position) in text.ids().iter().zip(self.positions.chunks_exact(hidden)) {
                let word = &self.words[*id as usize * hidden..][..hidden];
                states.extend(word.iter().zip(position).map(|(word, position)| word + position));
            }
        }
        self.norm.apply(&mut states);
        let mut wide = Vec::new();
        let mut context = vec![0.0; states.len()];
        for layer in &self.layers {
            layer.attention.write(&states, &mut wide);
            self.attend(texts, &wide, &mut context);
            layer.attention_output.add(&context, &mut states);
            layer.attention_norm.apply(&mut states);
            layer.intermediate.write(&states, &mut wide);
            kernels::gelu(&mut wide);
            layer.output.add(&wide, &mut states);
            layer.output_norm.apply(&mut states);
        }
        states
    }

    /// Lets each token mix the values of the tokens of its text, by how well their keys match its query.
    fn attend(&self, texts: &[Tokens], projected: &[f32], context: &mut [f32]) {
        let Shape { hidden, heads, .. } = self.shape;
        let size = hidden / heads;
        let (projected, mut context) = (matrix(projected, 3 * hidden), matrix_mut(context, hidden));
        let mut scores = Vec::new();
        let mut first = 0;
        for count in texts.iter().map(|text| text.ids().len()) {
            scores.resize(count * count, 0.0);
            for column in (0..hidden).step_by(size) {
                let part = |column: usize| s![first..first + count, column..column + size];
                let [queries, keys, values] =
                    [0, 1, 2].map(|third| projected.slice(part(third * hidden + column)));
                let scale = 1.0 / (size as f32).sqrt();
                general_mat_mul(scale, &queries, &keys.t(), 0.0, &mut matrix_mut(&mut scores, count));
                kernels::softmax(&mut scores, count);
                general_mat_mul(
                    1.0,
                    &matrix(&scores, count),
                    &values,
                    0.0,
                    &mut context.slice_mut(part(column)),
                );
            }
            first += count;
        }
    }
}

impl Layer {
    fn read(tensors: &Tensors, number: usize, shape: Shape) -> Result<Self, LoadError> {
        let Shape { hidden, intermediate, .. } = shape;
        let name = |part: &str| format!("encoder.layer.{number}.{part}");
        let projections = ["query", "key", "value"].map(|part| name(&format!("attention.self.{part}")));
        Ok(Self {
            attention: Linear::read(tensors, &projections, [hidden, hidden])?,
            attention_output: Linear::read(tensors, &[name("attention.output.dense")], [hidden, hidden])?,
            attention_norm: Norm::read(tensors, &name("attention.output"), shape)?,
            intermediate: Linear::read(tensors, &[name("intermediate.dense")], [intermediate, hidden])?,
            output: Linear::read(tensors, &[name("output.dense")], [hidden, intermediate])?,
            output_norm: Norm::read(tensors, &name("output"), shape)?,
        })
    }
}

impl Linear {
    /// Reads layers with the same inputs as one.
    fn read(tensors: &Tensors, names: &[String], [outputs, inputs]: [usize; 2]) -> Result<Self, LoadError> {
        let (mut by_output, mut biases) = (Vec::new(), Vec::new());
        for name in names {
            by_output.extend(tensors.read(&format!("{name}.weight"), &[outputs, inputs])?);
            biases.extend(tensors.read(&format!("{name}.bias"), &[outputs])?);
        }
        let mut weights = Vec::with_capacity(by_output.len());
        for input in 0..inputs {
            weights.extend(by_output.chunks_exact(inputs).map(|row| row[input]));
        }
        Ok(Self { weights, biases })
    }

    const fn inputs(&self) -> usize {
        self.weights.len() / self.biases.len()
    }

    /// Replaces `to` by the outputs for these rows.
    fn write(&self, rows: &[f32], to: &mut Vec<f32>) {
        to.clear();
        (0..rows.len() / self.inputs()).for_each(|_| to.extend_from_slice(&self.biases));
        self.add_product(rows, to);
    }

    /// Adds the outputs for these rows to `to`.
    fn add(&self, rows: &[f32], to: &mut [f32]) {
        kernels::add_to_rows(to, &self.biases);
        self.add_product(rows, to);
    }

    fn add_product(&self, rows: &[f32], to: &mut [f32]) {
        let outputs = self.biases.len();
        let (rows, weights) = (matrix(rows, self.inputs()), matrix(&self.weights, outputs));
        general_mat_mul(1.0, &rows, &weights, 1.0, &mut matrix_mut(to, outputs));
    }
}

impl Norm {
    fn read(tensors: &Tensors, owner: &str, shape: Shape) -> Result<Self, LoadError> {
        let read = |part| tensors.read(&format!("{owner}.LayerNorm.{part}"), &[shape.hidden]);
        Ok(Self { scales: read("weight")?, shifts: read("bias")?, epsilon: shape.epsilon })
    }

    fn apply(&self, rows: &mut [f32]) {
        kernels::layer_norm(rows, &self.scales, &self.shifts, self.epsilon);
    }
}

fn matrix(numbers: &[f32], width: usize) -> ArrayView2<'_, f32> {
    ArrayView2::from_shape((numbers.len() / width, width), numbers).expect("the rows fit the numbers")
}

fn matrix_mut(numbers: &mut [f32], width: usize) -> ArrayViewMut2<'_, f32> {
    ArrayViewMut2::from_shape((numbers.len() / width, width), numbers).expect("the rows fit the numbers")
}
