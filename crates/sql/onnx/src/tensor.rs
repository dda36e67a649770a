//! Tensors: the values that pass between operators.

use std::borrow::Cow;
use std::ops::Deref;
use std::sync::Arc;

use crate::budget::{MAX_TENSOR_VALUES, limit};
use crate::error::{Error, Result, damaged, require};
use crate::{Kind, proto};

pub(crate) const MAX_RANK: usize = 6;

/// The type of a tensor's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Element {
    Float,
    Double,
    Int32,
    Int64,
    Boolean,
    Text,
}

impl Element {
    /// From a `TensorProto.DataType`.
    pub(crate) fn from_code(code: i64) -> Result<Self> {
        let name = match code {
            1 => return Ok(Self::Float),
            6 => return Ok(Self::Int32),
            7 => return Ok(Self::Int64),
            8 => return Ok(Self::Text),
            9 => return Ok(Self::Boolean),
            11 => return Ok(Self::Double),
            2 => "uint8",
            3 => "int8",
            4 => "uint16",
            5 => "int16",
            10 => "float16",
            12 => "uint32",
            13 => "uint64",
            16 => "bfloat16",
            _ => &format!("number {code}"),
        };
        let remedy = "export the model unquantized, with float, double, int32, int64, bool or string";
        Err(Error::Unsupported { what: format!("the type {name}"), remedy })
    }

    pub(crate) fn kind(self) -> Kind {
        match self {
            Self::Float | Self::Double => Kind::Float,
            Self::Int32 | Self::Int64 => Kind::Integer,
            Self::Boolean => Kind::Boolean,
            Self::Text => Kind::Text,
        }
    }

    /// Rounds to the precision in which ONNX Runtime computes with this type.
    pub(crate) fn round(self, value: f64) -> f64 {
        if self == Self::Double { value } else { f64::from(value as f32) }
    }
}

/// The sizes of a tensor's axes. Their product, without zeros, is at most [`MAX_TENSOR_VALUES`].
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Dims {
    sizes: [usize; MAX_RANK],
    rank: usize,
}

impl Dims {
    pub(crate) fn new(sizes: impl IntoIterator<Item = usize>) -> Result<Self> {
        let mut dims = Self::default();
        let mut extent = 1_usize;
        for size in sizes {
            limit(dims.rank + 1, MAX_RANK, "axes of a tensor")?;
            extent = extent.saturating_mul(size.max(1));
            dims.sizes[dims.rank] = size;
            dims.rank += 1;
        }
        limit(extent, MAX_TENSOR_VALUES, "values in a tensor")?;
        Ok(dims)
    }

    pub(crate) fn signed(sizes: &[i64]) -> Result<Self> {
        require!(sizes.iter().all(|&size| size >= 0), "a shape has a negative size");
        Self::new(sizes.iter().map(|&size| size as usize))
    }

    pub(crate) fn count(&self) -> usize {
        self.iter().product()
    }

    /// The most rounds of a loop over the axes. Unlike the count, an empty axis does not make it 0.
    pub(crate) fn extent(&self) -> usize {
        self.iter().map(|&size| size.max(1)).product()
    }

    /// A negative axis counts from the end.
    pub(crate) fn axis(&self, axis: i64) -> Result<usize> {
        position(axis, self.rank).ok_or_else(|| damaged!("the shape {self:?} has no axis {axis}"))
    }

    /// Replaces one axis by none, one or several.
    pub(crate) fn replace(&self, axis: usize, sizes: &[usize]) -> Result<Self> {
        Self::new(self[..axis].iter().chain(sizes).chain(&self[axis + 1..]).copied())
    }

    /// The count of values before an axis, along it and after it.
    pub(crate) fn around(&self, axis: usize) -> (usize, usize, usize) {
        (self[..axis].iter().product(), self[axis], self[axis + 1..].iter().product())
    }

    pub(crate) fn strides(&self) -> [isize; MAX_RANK] {
        let mut strides = [0; MAX_RANK];
        let mut stride = 1;
        for axis in (0..self.rank).rev() {
            strides[axis] = stride;
            stride *= self[axis] as isize;
        }
        strides
    }

    /// Visits these axes in order, and gives the offsets in a tensor that has the given strides along them.
    pub(crate) fn walk(self, start: isize, strides: [isize; MAX_RANK]) -> impl Iterator<Item = usize> {
        let mut counters = [0; MAX_RANK];
        let mut next = start;
        (0..self.count()).map(move |_| {
            let offset = next;
            for axis in (0..self.rank).rev() {
                counters[axis] += 1;
                next += strides[axis];
                if counters[axis] < self.sizes[axis] {
                    break;
                }
                counters[axis] = 0;
                next -= strides[axis] * self.sizes[axis] as isize;
            }
            offset as usize
        })
    }

    /// The shape that both stretch to, by NumPy's rules.
    pub(crate) fn broadcast(self, other: Self) -> Result<Self> {
        let (mut long, short) = if self.rank >= other.rank { (self, other) } else { (other, self) };
        for (size, &second) in long.sizes[long.rank - short.rank..].iter_mut().zip(short.iter()) {
            require!(
                *size == second || *size == 1 || second == 1,
                "the shapes {self:?} and {other:?} are incompatible"
            );
            if *size == 1 {
                *size = second;
            }
        }
        Self::new(long.iter().copied())
    }

    /// The offset in this shape of each value of `target`, which must come from [`Self::broadcast`].
    pub(crate) fn stretch(self, target: Self) -> impl Iterator<Item = usize> {
        let mut strides = [0; MAX_RANK];
        for (axis, stride) in self.strides().into_iter().enumerate().take(self.rank) {
            strides[target.rank - self.rank + axis] = if self[axis] == 1 { 0 } else { stride };
        }
        target.walk(0, strides)
    }
}

impl Deref for Dims {
    type Target = [usize];

    fn deref(&self) -> &[usize] {
        &self.sizes[..self.rank]
    }
}

impl std::fmt::Debug for Dims {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self[..].fmt(formatter)
    }
}

/// The place that an index means among `count` things. A negative one counts from the end.
pub(crate) fn position(index: i64, count: usize) -> Option<usize> {
    let index = if index < 0 { index + count as i64 } else { index };
    usize::try_from(index).ok().filter(|&index| index < count)
}

/// Floats are held as doubles that were rounded to 32 bits, booleans as 0 and 1: so each operator is written once.
#[derive(Debug, Clone)]
pub(crate) enum Data {
    Reals(Vec<f64>),
    Integers(Vec<i64>),
    Texts(Vec<Arc<str>>),
}

/// `data` has `dims.count()` values, in the variant that belongs to `element`.
#[derive(Debug, Clone)]
pub(crate) struct Tensor {
    pub(crate) element: Element,
    pub(crate) dims: Dims,
    pub(crate) data: Data,
}

impl Tensor {
    /// Of doubles if `element` says so, else of floats.
    pub(crate) fn from_reals(element: Element, dims: Dims, mut values: Vec<f64>) -> Self {
        let element = if element == Element::Double { element } else { Element::Float };
        values.iter_mut().for_each(|value| *value = element.round(*value));
        Self { element, dims, data: Data::Reals(values) }
    }

    /// Of 32 bits or booleans if `element` says so, else of 64 bits.
    pub(crate) fn from_integers(mut element: Element, dims: Dims, mut values: Vec<i64>) -> Self {
        match element {
            Element::Int32 => values.iter_mut().for_each(|value| *value = i64::from(*value as i32)),
            Element::Boolean => values.iter_mut().for_each(|value| *value = i64::from(*value != 0)),
            _ => element = Element::Int64,
        }
        Self { element, dims, data: Data::Integers(values) }
    }

    pub(crate) fn from_texts(dims: Dims, values: Vec<Arc<str>>) -> Self {
        Self { element: Element::Text, dims, data: Data::Texts(values) }
    }

    pub(crate) fn from_proto(stored: proto::Tensor) -> Result<Self> {
        if stored.location != 0 {
            let remedy = "save the model as one file: `onnx.save(onnx.load(path), path)`";
            return Err(Error::Unsupported { what: "an external data file".into(), remedy });
        }
        let element = Element::from_code(stored.element.into())?;
        let dims = Dims::signed(&stored.dims)?;
        let raw = &stored.raw;
        let tensor = match element {
            Element::Float => {
                Self::from_reals(element, dims, numbers(dims, stored.floats, raw, f32::from_le_bytes)?)
            }
            Element::Double => {
                Self::from_reals(element, dims, numbers(dims, stored.doubles, raw, f64::from_le_bytes)?)
            }
            Element::Int64 => {
                Self::from_integers(element, dims, numbers(dims, stored.integers, raw, i64::from_le_bytes)?)
            }
            Element::Int32 => Self::from_integers(
                element,
                dims,
                numbers(dims, stored.small_integers, raw, i32::from_le_bytes)?,
            ),
            Element::Boolean => Self::from_integers(
                element,
                dims,
                numbers(dims, stored.small_integers, raw, |[byte]| byte.into())?,
            ),
            Element::Text => {
                require!(
                    stored.texts.len() == dims.count(),
                    "the data size does not match the shape {dims:?}"
                );
                Self::from_texts(dims, stored.texts.into_iter().map(Arc::from).collect())
            }
        };
        Ok(tensor)
    }

    pub(crate) fn memory(&self) -> usize {
        let each = if self.element == Element::Text { 32 } else { 8 };
        size_of::<Self>() + self.dims.count() * each + self.text_bytes()
    }

    pub(crate) fn text_bytes(&self) -> usize {
        match &self.data {
            Data::Texts(texts) => texts.iter().map(|text| text.len()).sum(),
            Data::Reals(_) | Data::Integers(_) => 0,
        }
    }

    pub(crate) fn wrong_type(&self) -> Error {
        Error::unsupported(format!("the type {}", format!("{:?}", self.element).to_lowercase()))
    }

    pub(crate) fn reals(&self) -> Result<&[f64]> {
        if let Data::Reals(values) = &self.data { Ok(values) } else { Err(self.wrong_type()) }
    }

    pub(crate) fn integers(&self) -> Result<&[i64]> {
        if let Data::Integers(values) = &self.data { Ok(values) } else { Err(self.wrong_type()) }
    }

    /// The values for an operator of `ai.onnx.ml`, which takes integers as floats.
    pub(crate) fn numbers(&self) -> Result<Cow<'_, [f64]>> {
        match &self.data {
            Data::Reals(values) => Ok(Cow::Borrowed(values)),
            Data::Integers(values) => Ok(values.iter().map(|&value| f64::from(value as f32)).collect()),
            Data::Texts(_) => Err(self.wrong_type()),
        }
    }

    /// The count of rows and of columns. A vector is one row.
    pub(crate) fn matrix(&self) -> Result<(usize, usize)> {
        match *self.dims {
            [columns] if columns > 0 => Ok((1, columns)),
            [rows, columns] if columns > 0 => Ok((rows, columns)),
            _ => Err(damaged!("the shape {:?} is not a matrix of rows and columns", self.dims)),
        }
    }

    pub(crate) fn reshaped(&self, dims: Dims) -> Result<Self> {
        require!(
            dims.count() == self.dims.count(),
            "the shape {:?} cannot be reshaped to {dims:?}",
            self.dims
        );
        Ok(Self { element: self.element, dims, data: self.data.clone() })
    }

    /// The values at `offsets`, of which there must be `dims.count()`.
    pub(crate) fn pick(&self, dims: Dims, offsets: impl Iterator<Item = usize>) -> Self {
        let data = match &self.data {
            Data::Reals(values) => Data::Reals(offsets.map(|offset| values[offset]).collect()),
            Data::Integers(values) => Data::Integers(offsets.map(|offset| values[offset]).collect()),
            Data::Texts(values) => Data::Texts(offsets.map(|offset| values[offset].clone()).collect()),
        };
        Self { element: self.element, dims, data }
    }

    /// The type of a result. `skl2onnx` mixes floats into models of doubles, which loses nothing.
    pub(crate) fn common_element(&self, other: &Self) -> Result<Element> {
        let (first, second) = (self.element, other.element);
        require!(first.kind() == second.kind(), "{} meets {}", first.kind(), second.kind());
        Ok(if matches!(second, Element::Double | Element::Int64) { second } else { first })
    }

    /// Joins tensors along an axis.
    pub(crate) fn concat(parts: &[&Self], axis: i64) -> Result<Self> {
        let mut widest = *parts.first().ok_or_else(|| damaged!("there is nothing to join"))?;
        let first = widest.dims;
        let axis = first.axis(axis)?;
        for &part in parts {
            let dims = part.dims;
            let fits = dims.len() == first.len()
                && dims[..axis] == first[..axis]
                && dims[axis + 1..] == first[axis + 1..];
            require!(fits, "the shapes {first:?} and {dims:?} are incompatible");
            if widest.common_element(part)? != widest.element {
                widest = part;
            }
        }
        let dims = first.replace(axis, &[parts.iter().map(|part| part.dims[axis]).sum()])?;
        let mut data = widest.pick(dims, std::iter::empty()).data;
        let (outer, _, inner) = dims.around(axis);
        for block in 0..outer {
            for part in parts {
                let size = part.dims[axis] * inner;
                let range = block * size..(block + 1) * size;
                match (&mut data, &part.data) {
                    (Data::Reals(all), Data::Reals(values)) => all.extend_from_slice(&values[range]),
                    (Data::Integers(all), Data::Integers(values)) => all.extend_from_slice(&values[range]),
                    (Data::Texts(all), Data::Texts(values)) => all.extend_from_slice(&values[range]),
                    _ => return Err(part.wrong_type()),
                }
            }
        }
        Ok(Self { element: widest.element, dims, data })
    }

    /// The values as class labels.
    pub(crate) fn labels(&self) -> Vec<String> {
        match &self.data {
            Data::Reals(values) => values.iter().map(f64::to_string).collect(),
            Data::Integers(values) => values.iter().map(i64::to_string).collect(),
            Data::Texts(values) => values.iter().map(|text| text.to_string()).collect(),
        }
    }
}

/// A file has a tensor's numbers either in a list of their type or as bytes.
fn numbers<const N: usize, T: Into<U>, U>(
    dims: Dims,
    list: Vec<T>,
    raw: &[u8],
    read: fn([u8; N]) -> T,
) -> Result<Vec<U>> {
    if raw.is_empty() {
        require!(list.len() == dims.count(), "the data size does not match the shape {dims:?}");
        return Ok(list.into_iter().map(Into::into).collect());
    }
    require!(raw.len() == dims.count() * N, "the data size does not match the shape {dims:?}");
    Ok(raw.as_chunks().0.iter().map(|&bytes| read(bytes).into()).collect())
}
