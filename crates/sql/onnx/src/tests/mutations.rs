//! Damaged copies of the cases must give a prediction or an error, never a panic.
//!
//! `ONNX_MUTATIONS` sets the count of copies of each model, for a longer run.

use std::{env, fs};

use prost::Message;

use super::models;
use crate::{Kind, Model, Value, proto};

const INTEGERS: [i64; 12] = [0, 1, -1, 2, -2, 3, 4, 7, 300, 1 << 32, i64::MAX, i64::MIN];
const FLOATS: [f64; 7] = [0.0, 1.0, -2.5, 1e30, -1e300, f64::INFINITY, f64::NAN];

/// A xorshift generator.
struct Random(u64);

impl Random {
    fn below(&mut self, count: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % count.max(1) as u64) as usize
    }

    fn one<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    fn within<'a, T>(&mut self, list: &'a mut [T]) -> Option<&'a mut T> {
        list.get_mut(self.below(list.len()))
    }

    fn change<T: Clone>(&mut self, list: &mut Vec<T>, choices: &[T]) {
        let (index, value) = (self.below(list.len()), self.one(choices));
        match self.below(4) {
            0 => list.truncate(index),
            1 => list.insert(index, value),
            _ => list.iter_mut().skip(index).take(1).for_each(|old| *old = value.clone()),
        }
    }
}

/// Keeps the file well formed, so that the damage reaches the operators.
fn damage(graph: &mut proto::Graph, operators: &[proto::Node], random: &mut Random) -> Option<()> {
    let mut names: Vec<_> = graph.nodes.iter().flat_map(|node| node.inputs.clone()).collect();
    names.push(String::new());
    let node = random.within(&mut graph.nodes)?;
    match random.below(7) {
        0 | 1 => random.change(&mut node.inputs, &names),
        2 => {
            let other = random.one(operators);
            node.inputs.resize_with(other.inputs.len(), || random.one(&names));
            (node.operator, node.domain, node.attributes) = (other.operator, other.domain, other.attributes);
        }
        3 | 4 => {
            let attribute = random.within(&mut node.attributes)?;
            attribute.integer = random.one(&INTEGERS);
            random.change(&mut attribute.integers, &INTEGERS);
            random.change(&mut attribute.floats, &FLOATS.map(|value| value as f32));
            random.change(&mut attribute.texts, &["LEAF".into(), "BRANCH_EQ".into()]);
        }
        5 => {
            let tensor = random.within(&mut graph.initializers)?;
            random.change(&mut tensor.dims, &[0, 1, 1, 2, 4]);
            let count = tensor.dims.iter().product::<i64>() as usize;
            tensor.raw.clear();
            tensor.floats = (0..count).map(|_| random.one(&FLOATS) as f32).collect();
            tensor.integers = (0..count).map(|_| random.one(&INTEGERS)).collect();
        }
        _ => {
            let input = random.within(&mut graph.inputs)?.kind.as_mut()?.tensor.as_mut()?;
            input.element = random.one(&[input.element, 1, 6, 7, 8, 9, 11]);
            random.change(
                &mut input.shape.as_mut()?.dims,
                &[1, 2, 4].map(|size| proto::Dimension { size: Some(size) }),
            );
        }
    }
    Some(())
}

/// Whether the model gave a prediction.
fn run(bytes: &[u8], random: &mut Random) -> bool {
    let Ok(model) = Model::parse(bytes) else { return false };
    let value = |kind, random: &mut Random| match kind {
        Kind::Float => Value::Float(random.one(&FLOATS)),
        Kind::Integer => Value::Integer(random.one(&INTEGERS)),
        Kind::Text => Value::Text(random.one(&["de", "desk", ""]).into()),
        Kind::Boolean => Value::Boolean(random.one(&[false, true])),
    };
    let row: Vec<_> = model.features().iter().map(|feature| value(feature.kind, random)).collect();
    model.predict(&row).is_ok()
}

#[test]
fn damaged_models_never_panic() {
    let rounds = env::var("ONNX_MUTATIONS").map_or(20, |count| count.parse().unwrap());
    let files: Vec<_> = models().iter().map(|path| fs::read(path).unwrap()).collect();
    let mut operators: Vec<_> =
        files.iter().flat_map(|file| proto::decode(file).unwrap().graph.unwrap().nodes).collect();
    operators.sort_by(|a, b| a.operator.cmp(&b.operator));
    operators.dedup_by(|a, b| a.operator == b.operator);
    let (mut random, mut predicted) = (Random(0x9e37_79b9_7f4a_7c15), 0);
    for file in &files {
        let model = proto::decode(file).unwrap();
        for _ in 0..rounds {
            let (mut bytes, mut model) = (file.clone(), model.clone());
            for _ in 0..=random.below(3) {
                *random.within(&mut bytes).unwrap() ^= 1 << random.below(8);
                damage(model.graph.as_mut().unwrap(), &operators, &mut random);
            }
            predicted +=
                usize::from(run(&bytes, &mut random)) + usize::from(run(&model.encode_to_vec(), &mut random));
        }
    }
    let total = files.len() * rounds * 2;
    println!("{predicted} of {total} damaged models predicted");
    assert!(
        predicted > total / 20 && predicted < total,
        "the damage is too heavy or too light to test anything"
    );
}
