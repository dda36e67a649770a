//! The messages of `onnx.proto`, with the fields that a prediction needs.

use prost::Message;
use prost::encoding::{WireType, decode_key, decode_varint};

use crate::budget::{MAX_FILE_BYTES, limit};
use crate::error::{Error, Result, damaged, require};

const MAX_MESSAGES: usize = 200_000;
const MAX_STRINGS: usize = 4_000_000;
const MAX_NESTING: usize = 12;

pub(crate) fn decode(bytes: &[u8]) -> Result<Model> {
    limit(bytes.len(), MAX_FILE_BYTES, "bytes in its file")?;
    if let Some(error) = other_format(bytes) {
        return Err(error);
    }
    Census::default().count(bytes, Part::Model, 0)?;
    Model::decode(bytes).map_err(|error| damaged!("{error}"))
}

/// Knows the files that people mistake for a model. A model begins with its field 1, the byte 8.
fn other_format(bytes: &[u8]) -> Option<Error> {
    let convert = "convert the model with skl2onnx, onnxmltools, torch.onnx or tf2onnx";
    let (found, remedy) = match bytes {
        [] => ("empty", "copy the whole file"),
        [0x80, 2..=5, ..] => ("a Python pickle", convert),
        [b'P', b'K', 3, 4, ..] => ("a ZIP archive, as PyTorch and Keras save them", convert),
        [0x89, b'H', b'D', b'F', ..] => ("an HDF5 file", convert),
        [0x1f, 0x8b, ..] | [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] => {
            ("compressed", "decompress it, and convert it if it is a joblib file")
        }
        [b'{', ..] => ("JSON", convert),
        [b'<', ..] => ("HTML or XML", "download the raw file"),
        _ if bytes.starts_with(b"version https://git-lfs") => {
            ("a Git LFS pointer", "fetch it with `git lfs pull`")
        }
        _ => return None,
    };
    Some(Error::Format { found, remedy })
}

/// Counts what decoding would allocate: two bytes of a file can stand for a message of hundreds.
#[derive(Default)]
struct Census {
    messages: usize,
    strings: usize,
}

#[derive(Clone, Copy)]
enum Part {
    Model,
    Graph,
    Node,
    Attribute,
    ValueInfo,
    Type,
    TensorType,
    Shape,
    /// A message that holds no messages.
    Leaf,
}

impl Part {
    fn child(self, tag: u32) -> Option<Self> {
        Some(match (self, tag) {
            (Self::Model, 7) | (Self::Attribute, 6) => Self::Graph,
            (Self::Graph, 1) => Self::Node,
            (Self::Graph, 11 | 12) => Self::ValueInfo,
            (Self::Node, 5) => Self::Attribute,
            (Self::ValueInfo, 2) => Self::Type,
            (Self::Type, 1) => Self::TensorType,
            (Self::TensorType, 2) => Self::Shape,
            (Self::Model, 8) | (Self::Graph | Self::Attribute, 5) | (Self::Shape, 1) => Self::Leaf,
            _ => return None,
        })
    }
}

impl Census {
    fn count(&mut self, mut bytes: &[u8], part: Part, depth: usize) -> Result<()> {
        self.messages += 1;
        limit(self.messages, MAX_MESSAGES, "nodes, attributes and tensors")?;
        limit(depth, MAX_NESTING, "levels of nested messages")?;
        let broken = |_| damaged!("it is cut short, or not in the ONNX format");
        while !bytes.is_empty() {
            let (tag, wire_type) = decode_key(&mut bytes).map_err(broken)?;
            let length = match wire_type {
                WireType::Varint => decode_varint(&mut bytes).map(|_| 0).map_err(broken)?,
                WireType::ThirtyTwoBit => 4,
                WireType::SixtyFourBit => 8,
                WireType::LengthDelimited => decode_varint(&mut bytes).map_err(broken)?,
                WireType::StartGroup | WireType::EndGroup => u64::MAX,
            };
            require!(length <= bytes.len() as u64, "it is cut short, or not in the ONNX format");
            let (field, rest) = bytes.split_at(length as usize);
            bytes = rest;
            match (wire_type, part.child(tag)) {
                (WireType::LengthDelimited, Some(child)) => self.count(field, child, depth + 1)?,
                (WireType::LengthDelimited, None) => self.strings += 1,
                _ => {}
            }
        }
        limit(self.strings, MAX_STRINGS, "strings")
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Model {
    #[prost(message, optional, tag = "7")]
    pub(crate) graph: Option<Graph>,
    #[prost(message, repeated, tag = "8")]
    pub(crate) opsets: Vec<Opset>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Opset {
    #[prost(string, tag = "1")]
    pub(crate) domain: String,
    #[prost(int64, tag = "2")]
    pub(crate) version: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Graph {
    #[prost(message, repeated, tag = "1")]
    pub(crate) nodes: Vec<Node>,
    #[prost(message, repeated, tag = "5")]
    pub(crate) initializers: Vec<Tensor>,
    #[prost(message, repeated, tag = "11")]
    pub(crate) inputs: Vec<ValueInfo>,
    #[prost(message, repeated, tag = "12")]
    pub(crate) outputs: Vec<ValueInfo>,
    #[prost(bytes = "vec", optional, tag = "15")]
    pub(crate) sparse_initializer: Option<Vec<u8>>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Node {
    #[prost(string, repeated, tag = "1")]
    pub(crate) inputs: Vec<String>,
    #[prost(string, repeated, tag = "2")]
    pub(crate) outputs: Vec<String>,
    #[prost(string, tag = "4")]
    pub(crate) operator: String,
    #[prost(message, repeated, tag = "5")]
    pub(crate) attributes: Vec<Attribute>,
    #[prost(string, tag = "7")]
    pub(crate) domain: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Attribute {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(float, tag = "2")]
    pub(crate) float: f32,
    #[prost(int64, tag = "3")]
    pub(crate) integer: i64,
    #[prost(string, tag = "4")]
    pub(crate) text: String,
    #[prost(message, optional, boxed, tag = "5")]
    pub(crate) tensor: Option<Box<Tensor>>,
    #[prost(message, optional, boxed, tag = "6")]
    pub(crate) graph: Option<Box<Graph>>,
    #[prost(float, repeated, tag = "7")]
    pub(crate) floats: Vec<f32>,
    #[prost(int64, repeated, tag = "8")]
    pub(crate) integers: Vec<i64>,
    #[prost(string, repeated, tag = "9")]
    pub(crate) texts: Vec<String>,
    #[prost(int32, tag = "20")]
    pub(crate) kind: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Tensor {
    #[prost(int64, repeated, tag = "1")]
    pub(crate) dims: Vec<i64>,
    #[prost(int32, tag = "2")]
    pub(crate) element: i32,
    #[prost(float, repeated, tag = "4")]
    pub(crate) floats: Vec<f32>,
    #[prost(int32, repeated, tag = "5")]
    pub(crate) small_integers: Vec<i32>,
    #[prost(string, repeated, tag = "6")]
    pub(crate) texts: Vec<String>,
    #[prost(int64, repeated, tag = "7")]
    pub(crate) integers: Vec<i64>,
    #[prost(string, tag = "8")]
    pub(crate) name: String,
    #[prost(bytes = "vec", tag = "9")]
    pub(crate) raw: Vec<u8>,
    #[prost(double, repeated, tag = "10")]
    pub(crate) doubles: Vec<f64>,
    #[prost(int32, tag = "14")]
    pub(crate) location: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ValueInfo {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) kind: Option<Type>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Type {
    #[prost(message, optional, tag = "1")]
    pub(crate) tensor: Option<TensorType>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TensorType {
    #[prost(int32, tag = "1")]
    pub(crate) element: i32,
    #[prost(message, optional, tag = "2")]
    pub(crate) shape: Option<Shape>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Shape {
    #[prost(message, repeated, tag = "1")]
    pub(crate) dims: Vec<Dimension>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Dimension {
    #[prost(int64, optional, tag = "1")]
    pub(crate) size: Option<i64>,
}
