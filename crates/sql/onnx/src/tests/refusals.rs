//! Files that are foreign, damaged, too large or beyond this crate.

use prost::Message;

use super::fixture;
use crate::attributes::kind;
use crate::{MAX_FILE_BYTES, Model, proto};

#[track_caller]
fn refused(bytes: &[u8], cause: &str) {
    let error = Model::parse(bytes).unwrap_err().to_string();
    assert!(error.contains(cause), "{error}");
}

#[track_caller]
fn changed(name: &str, cause: &str, change: impl FnOnce(&mut proto::Graph)) {
    let mut model = proto::decode(&fixture(name)).unwrap();
    change(model.graph.as_mut().unwrap());
    refused(&model.encode_to_vec(), cause);
}

fn attribute<'a>(graph: &'a mut proto::Graph, name: &str) -> &'a mut proto::Attribute {
    graph
        .nodes
        .iter_mut()
        .flat_map(|node| &mut node.attributes)
        .find(|attribute| attribute.name == name)
        .unwrap()
}

fn input(graph: &mut proto::Graph) -> &mut proto::TensorType {
    graph.inputs[0].kind.as_mut().unwrap().tensor.as_mut().unwrap()
}

fn add(graph: &mut proto::Graph, operator: &str, inputs: &[&str], output: &str) {
    let inputs = inputs.iter().map(|&name| name.into()).collect();
    graph.nodes.push(proto::Node {
        operator: operator.into(),
        inputs,
        outputs: vec![output.into()],
        ..Default::default()
    });
}

/// Adds a tensor of zeros, named `zeros`.
fn add_zeros(graph: &mut proto::Graph, shape: [i64; 2]) {
    let name = "sizes".into();
    graph.initializers.push(proto::Tensor {
        name,
        element: 7,
        dims: vec![2],
        integers: shape.into(),
        ..Default::default()
    });
    add(graph, "ConstantOfShape", &["sizes"], "zeros");
}

const TREE: &str = "tree-number-float";
const NETWORK: &str = "network-keras";

#[test]
fn other_format_is_named() {
    refused(b"", "empty");
    refused(b"\x80\x04\x95\x10", "a Python pickle");
    refused(b"PK\x03\x04", "a ZIP archive");
    refused(b"version https://git-lfs.github.com/spec/v1\noid sha256:00\n", "git lfs pull");
    refused(b"hello, world", "not in the ONNX format");
}

#[test]
fn file_cut_anywhere_is_refused() {
    let bytes = fixture("linear-number-float");
    // The last twelve bytes import, twice, a domain that this model does not need.
    for length in 0..bytes.len() - 12 {
        assert!(Model::parse(&bytes[..length]).is_err(), "{length} of {}", bytes.len());
    }
}

#[test]
fn unknown_operators_are_named_together() {
    changed(NETWORK, "each of the operators Conv, LSTM is not supported", |graph| {
        add(graph, "LSTM", &["X"], "a");
        add(graph, "Conv", &["X"], "b");
    });
    changed(NETWORK, "the operator com.microsoft.MatMul is", |graph| {
        graph.nodes[0].domain = "com.microsoft".into()
    });
}

#[test]
fn unknown_attribute_or_value_is_named() {
    changed(TREE, "`post_transform` = PROBIT in operator TreeEnsembleRegressor", |graph| {
        attribute(graph, "post_transform").text = "PROBIT".into();
    });
    changed(NETWORK, "the attribute `broadcast` in operator MatMul", |graph| {
        graph.nodes[0].attributes.push(proto::Attribute {
            name: "broadcast".into(),
            kind: kind::INTEGER,
            ..Default::default()
        });
    });
}

#[test]
fn future_opset_is_refused() {
    let mut model = proto::decode(&fixture(NETWORK)).unwrap();
    model.opsets[0].version = 99;
    refused(&model.encode_to_vec(), "opset 99 of ai.onnx");
}

#[test]
fn input_that_no_row_can_fill_is_refused() {
    let size = |axis: usize, size| {
        move |graph: &mut proto::Graph| input(graph).shape.as_mut().unwrap().dims[axis].size = size
    };
    changed(NETWORK, "the type float16 in input `X`", |graph| input(graph).element = 10);
    changed(NETWORK, "a fixed batch of 32 rows", size(0, Some(32)));
    changed(NETWORK, "a variable number of features", size(1, None));
    changed(NETWORK, "16384 features", size(1, Some(20_000)));
    changed(NETWORK, "[1, 3] and [4, 5] are incompatible in operator MatMul", size(1, Some(3)));
}

#[test]
fn external_data_is_refused() {
    changed(NETWORK, "an external data file in tensor `w0`", |graph| graph.initializers[0].location = 1);
}

#[test]
fn cycle_is_refused() {
    changed(NETWORK, "the graph has a cycle", |graph| graph.nodes[0].inputs[0] = "v3".into());
    changed(TREE, "a tree has a cycle", |graph| attribute(graph, "nodes_falsenodeids").integers[0] = 0);
    changed(TREE, "a tree has a cycle", |graph| attribute(graph, "nodes_truenodeids").integers[1] = 0);
}

#[test]
fn index_out_of_range_is_refused() {
    changed(TREE, "tree 0 has no node 999", |graph| attribute(graph, "nodes_truenodeids").integers[0] = 999);
    changed(TREE, "a tree reads feature", |graph| attribute(graph, "nodes_featureids").integers[0] = 4);
    changed(TREE, "adds to score 1 of 1", |graph| attribute(graph, "target_ids").integers[0] = 1);
}

#[test]
fn huge_shape_is_refused_before_it_is_allocated() {
    changed(NETWORK, "values in a tensor", |graph| graph.initializers[0].dims = vec![1 << 40, 1 << 40]);
    changed(NETWORK, "the data size does not match", |graph| graph.initializers[0].dims = vec![1000, 1000]);
    changed(NETWORK, "values in a tensor", |graph| add_zeros(graph, [0, i64::MAX]));
}

#[test]
fn work_of_a_row_is_limited() {
    changed(NETWORK, "steps per row", |graph| {
        add_zeros(graph, [400, 400]);
        add(graph, "MatMul", &["zeros", "zeros"], "product");
    });
    changed(NETWORK, "computed values per row", |graph| {
        add_zeros(graph, [500, 500]);
        (0..40).for_each(|copy| add(graph, "Flatten", &["zeros"], &format!("copy{copy}")));
    });
}

#[test]
fn file_is_limited_in_bytes_and_messages() {
    refused(&vec![0; MAX_FILE_BYTES + 1], "bytes in its file");
    // Each pair is an empty import of an opset.
    refused(&[0x42, 0].repeat(200_001), "nodes, attributes and tensors");
}
