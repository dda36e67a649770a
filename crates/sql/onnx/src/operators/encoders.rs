//! `LabelEncoder` and `OneHotEncoder`.

use std::collections::HashMap;
use std::sync::Arc;

use super::{Kernel, elementwise, kernel};
use crate::Kind;
use crate::attributes::Attributes;
use crate::error::{Error, Result, require};
use crate::tensor::{Data, Dims, Element, Tensor};

#[derive(PartialEq, Eq, Hash)]
enum Key {
    /// The bits, with one form of NaN and one of zero.
    Real(u64),
    Integer(i64),
    Text(Arc<str>),
}

impl Key {
    fn at(tensor: &Tensor, offset: usize) -> Self {
        match &tensor.data {
            Data::Reals(values) if values[offset].is_nan() => Self::Real(f64::NAN.to_bits()),
            Data::Reals(values) => Self::Real((values[offset] + 0.0).to_bits()),
            Data::Integers(values) => Self::Integer(values[offset]),
            Data::Texts(values) => Self::Text(values[offset].clone()),
        }
    }
}

/// The place of each category in its list.
struct Categories {
    kind: Kind,
    places: HashMap<Key, usize>,
}

impl Categories {
    fn new(list: &Tensor, node: &mut Attributes) -> Self {
        node.memory += list.dims.count() * size_of::<(Key, usize)>();
        // Of two equal keys the first counts.
        let places = (0..list.dims.count()).rev().map(|place| (Key::at(list, place), place)).collect();
        Self { kind: list.element.kind(), places }
    }

    fn find<'a>(&'a self, x: &'a Tensor) -> Result<impl Iterator<Item = Option<usize>> + 'a> {
        require!(
            x.element.kind() == self.kind,
            "a category is {}, but the input is {}",
            self.kind,
            x.element.kind()
        );
        Ok((0..x.dims.count()).map(|offset| self.places.get(&Key::at(x, offset)).copied()))
    }
}

/// A file that states no default refuses an unknown category, as the `OrdinalEncoder` that it was made from does.
/// ONNX Runtime would go on with -1.
pub(super) fn label_encoder(node: &mut Attributes) -> Result<Kernel> {
    if node.opset < 2 {
        let remedy = "export the model with `target_opset={'': 21, 'ai.onnx.ml': 3}`";
        return Err(Error::Unsupported { what: "opset 1 of ai.onnx.ml".into(), remedy });
    }
    let (keys, values) = (node.list("keys")?, node.list("values")?);
    let count = keys.dims.count();
    require!(values.dims.count() == count, "keys and values differ in length");
    let one = Dims::new([1])?;
    let real = node.optional_float("default_float")?;
    let (integer, text) = (node.integer("default_int64")?, node.text("default_string")?);
    let default = match (node.tensor("default_tensor")?, &values.data) {
        (Some(tensor), _) => Some(tensor.reshaped(one)?),
        (None, Data::Reals(_)) => real.map(|real| Tensor::from_reals(values.element, one, vec![real])),
        (None, Data::Integers(_)) => {
            integer.map(|integer| Tensor::from_integers(values.element, one, vec![integer]))
        }
        (None, Data::Texts(_)) => text.map(|text| Tensor::from_texts(one, vec![text.into()])),
    };
    let (categories, lenient) = (Categories::new(&keys, node), default.is_some());
    let values =
        Tensor::concat(&[&values, &default.unwrap_or_else(|| values.pick(one, [0].into_iter()))], 0)?;
    kernel(move |call| {
        let x = call.input(0)?;
        let places: Vec<_> = categories.find(x)?.map(|place| place.unwrap_or(count)).collect();
        match places.iter().position(|&place| place == count) {
            Some(offset) if !lenient && !call.budget.trial => {
                Err(unknown(x, offset, "handle_unknown='use_encoded_value', unknown_value=-1"))
            }
            _ => Ok(values.pick(x.dims, places.into_iter())),
        }
    })
}

pub(super) fn one_hot_encoder(node: &mut Attributes) -> Result<Kernel> {
    let (list, lenient) = (node.list("cats")?, node.flag("zeros", true)?);
    let (categories, count) = (Categories::new(&list, node), list.dims.count());
    kernel(move |call| {
        let given = call.input(0)?;
        let x = if given.element.kind() == Kind::Float {
            &elementwise::convert(given, Element::Int64)?
        } else {
            given
        };
        let dims = Dims::new(x.dims.iter().copied().chain([count]))?;
        let mut values = vec![0.0; dims.count()];
        for (offset, place) in categories.find(x)?.enumerate() {
            match place {
                Some(place) => values[offset * count + place] = 1.0,
                None if lenient || call.budget.trial => {}
                None => return Err(unknown(given, offset, "handle_unknown='ignore'")),
            }
        }
        Ok(Tensor::from_reals(Element::Float, dims, values))
    })
}

fn unknown(x: &Tensor, offset: usize, option: &str) -> Error {
    let category = x.pick(Dims::default(), [offset].into_iter()).labels().concat();
    Error::Row(format!(
        "the model does not know the category '{category}'; filter such rows out, or train with `{option}`"
    ))
}
