//! The tables of operators. An operator reads a node's attributes once and gives a kernel that runs for each row.

mod axes;
mod elementwise;
mod encoders;
mod layers;
mod layout;
mod linear;
mod pairwise;
mod preprocessing;
mod scan;
mod scores;
mod selection;
mod svm;
mod trees;

use std::cmp::Ordering;
use std::collections::BTreeSet;

use self::axes::Reduction;
use crate::attributes::Attributes;
use crate::budget::Budget;
use crate::error::{Error, Result, damaged};
use crate::proto;
use crate::tensor::Tensor;

const NEWEST_STANDARD_OPSET: i64 = 27;
const NEWEST_ML_OPSET: i64 = 5;
const ANY: usize = 1 << 16;

/// The domain `ai.onnx`.
const STANDARD: &[Operator] = &[
    operator("Abs", (1, 1), |_| elementwise::signed(f64::abs, i64::wrapping_abs)),
    operator("Add", (2, 2), |_| pairwise::arithmetic(|a, b| a + b, i64::wrapping_add)),
    operator("And", (2, 2), |_| pairwise::logic(|a, b| a & b)),
    operator("ArgMax", (1, 1), |node| axes::best(node, Ordering::Greater)),
    operator("ArgMin", (1, 1), |node| axes::best(node, Ordering::Less)),
    operator("BatchNormalization", (5, 5), layers::batch_normalization),
    operator("Cast", (1, 1), elementwise::cast),
    operator("Ceil", (1, 1), |_| elementwise::real(f64::ceil)),
    operator("Clip", (1, 3), elementwise::clip),
    operator("Concat", (1, ANY), layout::concat),
    operator("Constant", (0, 0), layout::constant),
    operator("ConstantOfShape", (1, 1), layout::constant_of_shape),
    operator("Cos", (1, 1), |_| elementwise::real(f64::cos)),
    operator("CumSum", (2, 2), axes::cumulative_sum),
    operator("Div", (2, 2), pairwise::divide),
    operator("Dropout", (1, 3), layers::dropout),
    operator("Elu", (1, 1), elementwise::elu),
    operator("Equal", (2, 2), |_| pairwise::compare(Ordering::is_eq)),
    operator("Erf", (1, 1), |_| elementwise::real(elementwise::erf)),
    operator("Exp", (1, 1), |_| elementwise::real(f64::exp)),
    operator("Expand", (2, 2), layout::expand),
    operator("Flatten", (1, 1), layout::flatten),
    operator("Floor", (1, 1), |_| elementwise::real(f64::floor)),
    operator("Gather", (2, 2), selection::gather),
    operator("GatherElements", (2, 2), selection::gather_elements),
    operator("Gelu", (1, 1), elementwise::gelu),
    operator("Gemm", (2, 3), layers::gemm),
    operator("Greater", (2, 2), |_| pairwise::compare(Ordering::is_gt)),
    operator("GreaterOrEqual", (2, 2), |_| pairwise::compare(Ordering::is_ge)),
    operator("HardSigmoid", (1, 1), elementwise::hard_sigmoid),
    operator("HardSwish", (1, 1), |_| elementwise::real(|x| x * (x / 6.0 + 0.5).clamp(0.0, 1.0))),
    operator("Identity", (1, 1), layout::identity),
    operator("IsInf", (1, 1), elementwise::is_inf),
    operator("IsNaN", (1, 1), elementwise::is_nan),
    operator("LayerNormalization", (2, 3), layers::layer_normalization),
    operator("LeakyRelu", (1, 1), elementwise::leaky_relu),
    operator("Less", (2, 2), |_| pairwise::compare(Ordering::is_lt)),
    operator("LessOrEqual", (2, 2), |_| pairwise::compare(Ordering::is_le)),
    operator("Log", (1, 1), |_| elementwise::real(f64::ln)),
    operator("LogSoftmax", (1, 1), |node| axes::softmax(node, scores::log_softmax)),
    operator("LpNormalization", (1, 1), axes::normalize),
    operator("MatMul", (2, 2), layers::matmul),
    operator("Max", (1, ANY), |_| pairwise::arithmetic(pairwise::max, i64::max)),
    operator("Min", (1, ANY), |_| pairwise::arithmetic(pairwise::min, i64::min)),
    operator("Mish", (1, 1), |_| elementwise::real(|x| x * elementwise::softplus(x).tanh())),
    operator("Mul", (2, 2), |_| pairwise::arithmetic(|a, b| a * b, i64::wrapping_mul)),
    operator("Neg", (1, 1), |_| elementwise::signed(|x| -x, i64::wrapping_neg)),
    operator("Not", (1, 1), elementwise::not),
    operator("Or", (2, 2), |_| pairwise::logic(|a, b| a | b)),
    operator("PRelu", (2, 2), pairwise::prelu),
    operator("Pow", (2, 2), pairwise::power),
    operator("Reciprocal", (1, 1), |_| elementwise::real(f64::recip)),
    operator("ReduceL1", (1, 2), |node| axes::reduce(node, Reduction::L1)),
    operator("ReduceL2", (1, 2), |node| axes::reduce(node, Reduction::L2)),
    operator("ReduceLogSumExp", (1, 2), |node| axes::reduce(node, Reduction::LogSumExp)),
    operator("ReduceMax", (1, 2), |node| axes::reduce(node, Reduction::Max)),
    operator("ReduceMean", (1, 2), |node| axes::reduce(node, Reduction::Mean)),
    operator("ReduceMin", (1, 2), |node| axes::reduce(node, Reduction::Min)),
    operator("ReduceProd", (1, 2), |node| axes::reduce(node, Reduction::Prod)),
    operator("ReduceSum", (1, 2), |node| axes::reduce(node, Reduction::Sum)),
    operator("ReduceSumSquare", (1, 2), |node| axes::reduce(node, Reduction::SumSquare)),
    operator("Relu", (1, 1), |_| elementwise::real(|x| if x < 0.0 { 0.0 } else { x })),
    operator("Reshape", (2, 2), layout::reshape),
    operator("Round", (1, 1), |_| elementwise::real(f64::round_ties_even)),
    operator("Scan", (1, ANY), scan::scan),
    operator("Selu", (1, 1), elementwise::selu),
    operator("Shape", (1, 1), layout::shape),
    operator("Sigmoid", (1, 1), |_| elementwise::real(scores::logistic)),
    operator("Sign", (1, 1), |_| elementwise::signed(elementwise::sign, i64::signum)),
    operator("Sin", (1, 1), |_| elementwise::real(f64::sin)),
    operator("Slice", (1, 5), selection::slice),
    operator("Softmax", (1, 1), |node| axes::softmax(node, scores::softmax)),
    operator("Softplus", (1, 1), |_| elementwise::real(elementwise::softplus)),
    operator("Softsign", (1, 1), |_| elementwise::real(|x| x / (1.0 + x.abs()))),
    operator("Split", (1, 2), selection::split),
    operator("Sqrt", (1, 1), |_| elementwise::real(f64::sqrt)),
    operator("Squeeze", (1, 2), layout::squeeze),
    operator("Sub", (2, 2), |_| pairwise::arithmetic(|a, b| a - b, i64::wrapping_sub)),
    operator("Sum", (1, ANY), |_| pairwise::arithmetic(|a, b| a + b, i64::wrapping_add)),
    operator("Tanh", (1, 1), |_| elementwise::real(f64::tanh)),
    operator("TopK", (1, 2), axes::top),
    operator("Transpose", (1, 1), layout::transpose),
    operator("Unsqueeze", (1, 2), layout::unsqueeze),
    operator("Where", (3, 3), pairwise::choose),
    operator("Xor", (2, 2), |_| pairwise::logic(|a, b| a ^ b)),
];

/// The domain `ai.onnx.ml`.
const ML: &[Operator] = &[
    operator("ArrayFeatureExtractor", (2, 2), selection::extract),
    operator("Binarizer", (1, 1), preprocessing::binarizer),
    operator("FeatureVectorizer", (1, ANY), preprocessing::vectorizer),
    operator("Imputer", (1, 1), preprocessing::imputer),
    operator("LabelEncoder", (1, 1), encoders::label_encoder),
    operator("LinearClassifier", (1, 1), linear::classifier),
    operator("LinearRegressor", (1, 1), linear::regressor),
    operator("Normalizer", (1, 1), preprocessing::normalizer),
    operator("OneHotEncoder", (1, 1), encoders::one_hot_encoder),
    operator("SVMClassifier", (1, 1), svm::classifier),
    operator("SVMRegressor", (1, 1), svm::regressor),
    operator("Scaler", (1, 1), preprocessing::scaler),
    operator("TreeEnsembleClassifier", (1, 1), trees::classifier),
    operator("TreeEnsembleRegressor", (1, 1), trees::regressor),
    operator("ZipMap", (1, 1), scores::zip_map),
];

pub(crate) struct Operator {
    pub(crate) name: &'static str,
    /// The fewest and the most inputs.
    pub(crate) inputs: (usize, usize),
    pub(crate) build: Build,
}

type Build = fn(&mut Attributes) -> Result<Kernel>;

const fn operator(name: &'static str, inputs: (usize, usize), build: Build) -> Operator {
    Operator { name, inputs, build }
}

/// Computes the outputs of a node.
pub(crate) type Kernel = Box<dyn Fn(&mut Call<'_>) -> Result<Vec<Tensor>> + Send + Sync>;

/// A kernel with one output.
fn kernel(compute: impl Fn(&mut Call<'_>) -> Result<Tensor> + Send + Sync + 'static) -> Result<Kernel> {
    Ok(Box::new(move |call| Ok(vec![compute(call)?])))
}

/// What a kernel gets.
pub(crate) struct Call<'a> {
    pub(crate) inputs: &'a [Option<&'a Tensor>],
    pub(crate) budget: &'a mut Budget,
}

impl<'a> Call<'a> {
    fn optional(&self, index: usize) -> Option<&'a Tensor> {
        self.inputs.get(index).copied().flatten()
    }

    fn input(&self, index: usize) -> Result<&'a Tensor> {
        self.optional(index).ok_or_else(|| damaged!("input number {} is missing", index + 1))
    }

    fn all(&self) -> Result<Vec<&'a Tensor>> {
        (0..self.inputs.len()).map(|index| self.input(index)).collect()
    }

    /// Integers that newer opsets give as an input and older ones as an attribute.
    fn integers_or<'b>(&self, index: usize, attribute: &'b [i64]) -> Result<&'b [i64]>
    where
        'a: 'b,
    {
        self.optional(index).map_or(Ok(attribute), Tensor::integers)
    }
}

/// The versions of the two domains that a file imports.
#[derive(Clone, Copy)]
pub(crate) struct Opsets {
    standard: Option<i64>,
    ml: Option<i64>,
}

impl Opsets {
    pub(crate) fn new(imports: &[proto::Opset]) -> Self {
        let version = |domains: &[&str]| {
            imports
                .iter()
                .filter(|import| domains.contains(&import.domain.as_str()))
                .map(|import| import.version)
                .max()
        };
        Self { standard: version(&["", "ai.onnx"]), ml: version(&["ai.onnx.ml"]) }
    }
}

fn look_up(node: &proto::Node) -> Option<&'static Operator> {
    let table = match node.domain.as_str() {
        "" | "ai.onnx" => STANDARD,
        "ai.onnx.ml" => ML,
        _ => return None,
    };
    table.iter().find(|operator| operator.name == node.operator)
}

/// Names the missing operators together, so that the user does not mend one only to meet the next.
pub(crate) fn refuse_unknown(nodes: &[proto::Node]) -> Result<()> {
    let name =
        |node: &proto::Node| format!("{}.{}", node.domain, node.operator).trim_start_matches('.').to_owned();
    let unknown: BTreeSet<_> = nodes.iter().filter(|node| look_up(node).is_none()).map(name).collect();
    let names: Vec<_> = unknown.into_iter().take(10).collect();
    match &names[..] {
        [] => Ok(()),
        [name] => Err(Error::unsupported(format!("the operator {name}"))),
        _ => Err(Error::unsupported(format!("each of the operators {}", names.join(", ")))),
    }
}

/// The operator of a node, and the version of its domain.
pub(crate) fn find(node: &proto::Node, opsets: Opsets) -> Result<(&'static Operator, i64)> {
    let operator = look_up(node).ok_or_else(|| Error::unsupported("the operator"))?;
    let (domain, version, newest) = match node.domain.as_str() {
        "ai.onnx.ml" => ("ai.onnx.ml", opsets.ml, NEWEST_ML_OPSET),
        _ => ("ai.onnx", opsets.standard, NEWEST_STANDARD_OPSET),
    };
    let version = version.ok_or_else(|| damaged!("no opset of {domain} is imported"))?;
    if !(1..=newest).contains(&version) {
        let remedy = "export the model with `target_opset={'': 21, 'ai.onnx.ml': 3}` or `opset_version=21`";
        return Err(Error::Unsupported { what: format!("opset {version} of {domain}"), remedy });
    }
    Ok((operator, version))
}
