//! `TreeEnsembleClassifier` and `TreeEnsembleRegressor`.

use std::collections::{HashMap, HashSet};

use super::scores::{self, Transform};
use super::{Call, Kernel, kernel};
use crate::attributes::Attributes;
use crate::budget::MAX_TENSOR_VALUES;
use crate::error::{Error, Result, damaged, require};
use crate::tensor::{Element, Tensor};

/// No path through the nodes has a cycle, and all indexes are in range.
struct Forest {
    nodes: Vec<Node>,
    roots: Vec<u32>,
    /// The score and what is added to it, leaf by leaf.
    weights: Vec<(u32, f64)>,
    base: Vec<f64>,
    /// How many features a row must have at least.
    columns: usize,
    /// The steps of the longest way through all trees.
    steps: usize,
}

struct Node {
    threshold: f64,
    feature: u32,
    /// The node after a test that holds, and after one that fails. For a leaf, the range of its weights.
    next: [u32; 2],
    /// The outcomes for which the test holds. None for a leaf.
    holds: u8,
}

const LESS: u8 = 1;
const EQUAL: u8 = 2;
const GREATER: u8 = 4;
const MISSING: u8 = 8;

impl Forest {
    /// The attributes of the weights begin with `prefix`.
    fn read(node: &mut Attributes, prefix: &str, width: usize) -> Result<Self> {
        node.ignore(&["nodes_hitrates", "nodes_hitrates_as_tensor"]);
        let memory = node.memory;
        let (trees, ids) = (node.integers("nodes_treeids")?, node.integers("nodes_nodeids")?);
        require!(
            !ids.is_empty() && trees.len() == ids.len(),
            "the lists of the nodes are empty or differ in length"
        );
        let mut nodes = read_nodes(node, ids.len())?;
        let (mut indexes, mut seen, mut roots) = (HashMap::new(), HashSet::new(), Vec::new());
        for (index, (&tree, &id)) in trees.iter().zip(&ids).enumerate() {
            require!(indexes.insert((tree, id), index as u32).is_none(), "tree {tree} has node {id} twice");
            if seen.insert(tree) {
                roots.push(index as u32);
            }
        }
        let find = |tree, id| {
            indexes.get(&(tree, id)).copied().ok_or_else(|| damaged!("tree {tree} has no node {id}"))
        };
        for (side, name) in ["nodes_truenodeids", "nodes_falsenodeids"].into_iter().enumerate() {
            let children = node.integers(name)?;
            require!(children.len() == ids.len(), "the lists of the nodes differ in length");
            for (index, branch) in nodes.iter_mut().enumerate().filter(|(_, node)| node.holds != 0) {
                branch.next[side] = find(trees[index], children[index])?;
            }
        }
        let weights = read_weights(node, prefix, width, &mut nodes, find)?;
        let steps = longest_ways(&nodes, &roots)?;
        let columns = nodes.iter().map(|node| node.feature as usize + 1).max().unwrap_or(0);
        let base = node.floats("base_values")?;
        node.memory = memory + size_of_val(&nodes[..]) + size_of_val(&weights[..]) + size_of_val(&roots[..]);
        Ok(Self { nodes, roots, weights, base, columns, steps })
    }

    fn input<'a>(&self, call: &mut Call<'a>) -> Result<&'a Tensor> {
        let x = call.input(0)?;
        let (rows, columns) = x.matrix()?;
        require!(columns >= self.columns, "a tree reads feature {} of {columns}", self.columns);
        call.budget.work(rows, self.steps)?;
        Ok(x)
    }

    /// Adds in the precision of the input, as ONNX Runtime does: a tied vote depends on the rounding.
    fn add(&self, row: &[f64], precision: Element, scores: &mut [f64]) {
        for &root in &self.roots {
            let mut node = &self.nodes[root as usize];
            while node.holds != 0 {
                let (value, threshold) = (row[node.feature as usize], node.threshold);
                let outcome = (u8::from(value < threshold) * LESS)
                    | (u8::from(value == threshold) * EQUAL)
                    | (u8::from(value > threshold) * GREATER)
                    | (u8::from(value.is_nan()) * MISSING);
                node = &self.nodes[node.next[usize::from(node.holds & outcome == 0)] as usize];
            }
            for &(index, weight) in &self.weights[node.next[0] as usize..node.next[1] as usize] {
                scores[index as usize] = precision.round(scores[index as usize] + weight);
            }
        }
    }

    fn add_base(&self, precision: Element, scores: &mut [f64]) {
        scores.iter_mut().zip(&self.base).for_each(|(score, base)| *score = precision.round(*score + base));
    }
}

/// The nodes, without their links.
fn read_nodes(node: &mut Attributes, count: usize) -> Result<Vec<Node>> {
    let (modes, features) = (node.texts("nodes_modes")?, node.integers("nodes_featureids")?);
    let (thresholds, missing) =
        (node.floats("nodes_values")?, node.integers("nodes_missing_value_tracks_true")?);
    let even =
        [modes.len(), features.len(), thresholds.len()] == [count; 3] && [0, count].contains(&missing.len());
    require!(even, "the lists of the nodes differ in length");
    let mut nodes = Vec::with_capacity(count);
    for (index, mode) in modes.iter().enumerate() {
        let holds = match mode.as_str() {
            "LEAF" => {
                nodes.push(Node { threshold: 0.0, feature: 0, next: [0; 2], holds: 0 });
                continue;
            }
            "BRANCH_LEQ" => LESS | EQUAL,
            "BRANCH_LT" => LESS,
            "BRANCH_GTE" => GREATER | EQUAL,
            "BRANCH_GT" => GREATER,
            "BRANCH_EQ" => EQUAL,
            "BRANCH_NEQ" => LESS | GREATER | MISSING,
            _ => return Err(Error::unsupported(format!("the mode {mode}"))),
        };
        let holds = if missing.get(index) == Some(&1) { holds | MISSING } else { holds };
        let feature = u32::try_from(features[index])
            .map_err(|_| damaged!("a tree reads feature {}", features[index]))?;
        nodes.push(Node { threshold: thresholds[index], feature, next: [0; 2], holds });
    }
    Ok(nodes)
}

/// The weights in the order of their leaves, which learn their ranges.
fn read_weights(
    node: &mut Attributes,
    prefix: &str,
    width: usize,
    nodes: &mut [Node],
    find: impl Fn(i64, i64) -> Result<u32>,
) -> Result<Vec<(u32, f64)>> {
    let (trees, ids) =
        (node.integers(&format!("{prefix}_treeids"))?, node.integers(&format!("{prefix}_nodeids"))?);
    let (targets, values) =
        (node.integers(&format!("{prefix}_ids"))?, node.floats(&format!("{prefix}_weights"))?);
    require!(
        [trees.len(), ids.len(), targets.len()] == [values.len(); 3],
        "the lists of the weights differ in length"
    );
    let mut weights = Vec::with_capacity(values.len());
    for (index, (&target, value)) in targets.iter().zip(values).enumerate() {
        require!((0..width as i64).contains(&target), "a leaf adds to score {target} of {width}");
        weights.push((find(trees[index], ids[index])? as usize, target as u32, value));
    }
    // Old exporters gave weights to branches too, where they count for nothing.
    weights.retain(|weight| nodes[weight.0].holds == 0);
    weights.sort_by_key(|weight| weight.0);
    let mut start = 0;
    for leaf in weights.chunk_by(|first, second| first.0 == second.0) {
        let end = start + leaf.len() as u32;
        nodes[leaf[0].0].next = [start, end];
        start = end;
    }
    Ok(weights.iter().map(|&(_, target, value)| (target, value)).collect())
}

/// Sums the most steps from each root to a leaf, and refuses a cycle. Branches may share a child, as LightGBM's categories do.
fn longest_ways(nodes: &[Node], roots: &[u32]) -> Result<usize> {
    const NEW: usize = 0;
    const OPEN: usize = usize::MAX;
    let mut steps = vec![NEW; nodes.len()];
    let mut path = Vec::new();
    for &root in roots {
        path.push(root as usize);
        while let Some(&index) = path.last() {
            let [yes, no] = nodes[index].next.map(|next| next as usize);
            steps[index] = OPEN;
            if nodes[index].holds == 0 {
                steps[index] = 1 + no - yes;
            } else if let Some(child) = [yes, no].into_iter().find(|&child| steps[child] == NEW) {
                path.push(child);
                continue;
            } else {
                require!(steps[yes] != OPEN && steps[no] != OPEN, "a tree has a cycle");
                steps[index] = 1 + steps[yes].max(steps[no]);
            }
            path.pop();
        }
    }
    Ok(roots.iter().map(|&root| steps[root as usize]).sum())
}

pub(super) fn regressor(node: &mut Attributes) -> Result<Kernel> {
    let width = node.integer("n_targets")?.unwrap_or(0) as usize;
    require!((1..=MAX_TENSOR_VALUES).contains(&width), "`n_targets` is {width}");
    let average = node.choice("aggregate_function", &[("SUM", false), ("AVERAGE", true)])?;
    let transform = if width == 1 { Transform::refuse(node)? } else { Transform::read(node)? };
    let forest = Forest::read(node, "target", width)?;
    require!([0, width].contains(&forest.base.len()), "the base values do not match {width} targets");
    kernel(move |call| {
        let x = forest.input(call)?;
        scores::score(x, width, |row, scores| {
            forest.add(row, x.element, scores);
            if average {
                scores.iter_mut().for_each(|score| *score /= forest.roots.len() as f64);
            }
            forest.add_base(x.element, scores);
            transform.apply(scores);
        })
    })
}

/// What the sum of the leaves means.
#[derive(Clone, Copy)]
enum Sum {
    /// Each class has its own score.
    PerClass,
    /// Of two classes, the probability of the second, though the file says that it is the first's.
    Probability,
    /// Of two classes, a score that is positive for the second.
    Margin,
}

pub(super) fn classifier(node: &mut Attributes) -> Result<Kernel> {
    let (classes, transform) = (node.classes()?, Transform::read(node)?);
    let width = classes.dims.count();
    let forest = Forest::read(node, "class", width)?;
    let single = width == 2 && forest.weights.iter().all(|weight| weight.0 == 0);
    if width == 2 && !single && forest.weights.iter().all(|weight| weight.0 == 1) {
        return Err(Error::unsupported("a pair of classes with weights for the second only"));
    }
    let fits = [0, width].contains(&forest.base.len()) || single && forest.base.len() == 1;
    require!(fits, "the base values do not match {width} classes");
    let sum = match (single, transform) {
        (false, _) => Sum::PerClass,
        (true, Transform::Softmax) => return Err(Error::unsupported("SOFTMAX of a single score")),
        (true, Transform::None) if forest.weights.iter().all(|weight| weight.1 >= 0.0) => Sum::Probability,
        (true, _) => Sum::Margin,
    };
    Ok(Box::new(move |call| {
        let x = forest.input(call)?;
        scores::classify(x, &classes, width, |row, scores| {
            forest.add(row, x.element, scores);
            forest.add_base(x.element, scores);
            match sum {
                Sum::PerClass => {}
                Sum::Probability => (scores[0], scores[1]) = (1.0 - scores[0], scores[0]),
                Sum::Margin => (scores[0], scores[1]) = (-scores[0], scores[0]),
            }
            let winner = scores::winner(scores);
            transform.apply(scores);
            winner
        })
    }))
}
