//! A graph: its nodes in an order in which they can run, with names resolved to places.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use crate::attributes::Attributes;
use crate::budget::{Budget, MAX_FEATURES};
use crate::error::{Error, Result, damaged, require};
use crate::operators::{self, Call, Kernel, Opsets};
use crate::proto;
use crate::tensor::Tensor;

/// What running a node costs besides the values that it reads.
const NODE_STEPS: usize = 50;

pub(crate) struct Graph {
    constants: Vec<Tensor>,
    steps: Vec<Step>,
    /// The inputs that a caller gives.
    pub(crate) inputs: Vec<proto::ValueInfo>,
    pub(crate) outputs: Vec<(String, Source)>,
    /// How many tensors a run holds at its end: the inputs, then the outputs of each step.
    computed: usize,
    pub(crate) memory: usize,
}

struct Step {
    operator: &'static str,
    kernel: Kernel,
    /// `None` is an optional input that is left out.
    inputs: Vec<Option<Place>>,
    outputs: usize,
}

#[derive(Clone, Copy)]
enum Place {
    Constant(usize),
    Computed(usize),
}

/// Where a named value is, and what it has to do with classes.
#[derive(Clone)]
pub(crate) struct Source {
    place: Place,
    pub(crate) role: Role,
}

#[derive(Clone)]
pub(crate) enum Role {
    Plain,
    /// One of these class labels.
    Label(Arc<[String]>),
    /// The output of `ZipMap`. It stays a tensor of scores until it leaves the model.
    Map(Arc<[String]>),
}

/// The tensors of one run.
pub(crate) struct Run<'a> {
    graph: &'a Graph,
    computed: Vec<Tensor>,
}

impl Run<'_> {
    pub(crate) fn tensor(&self, source: &Source) -> &Tensor {
        self.at(source.place)
    }

    fn at(&self, place: Place) -> &Tensor {
        match place {
            Place::Constant(index) => &self.graph.constants[index],
            Place::Computed(index) => &self.computed[index],
        }
    }
}

type Names = HashMap<String, Source>;

impl Graph {
    pub(crate) fn new(stored: proto::Graph, opsets: Opsets) -> Result<Self> {
        if stored.sparse_initializer.is_some() {
            return Err(Error::unsupported("a sparse tensor"));
        }
        operators::refuse_unknown(&stored.nodes)?;
        let mut graph = Self {
            constants: vec![],
            steps: vec![],
            inputs: vec![],
            outputs: vec![],
            computed: 0,
            memory: 0,
        };
        let mut names = Names::new();
        for initializer in stored.initializers {
            let name = initializer.name.clone();
            let tensor =
                Tensor::from_proto(initializer).map_err(|error| error.within(&format!("tensor `{name}`")))?;
            let place = Place::Constant(graph.constants.len());
            graph.memory += tensor.memory();
            graph.constants.push(tensor);
            define(&mut names, name, Source { place, role: Role::Plain })?;
        }
        // Old files list their weights among the inputs.
        graph.inputs = stored.inputs.into_iter().filter(|input| !names.contains_key(&input.name)).collect();
        for input in &graph.inputs {
            define(
                &mut names,
                input.name.clone(),
                Source { place: Place::Computed(graph.computed), role: Role::Plain },
            )?;
            graph.computed += 1;
        }
        for node in in_order(stored.nodes)? {
            let place = format!("operator {}", node.operator);
            graph.add(node, opsets, &mut names).map_err(|error| error.within(&place))?;
        }
        for output in stored.outputs {
            let source = find(&names, &output.name)?.clone();
            graph.outputs.push((output.name, source));
        }
        Ok(graph)
    }

    fn add(&mut self, node: proto::Node, opsets: Opsets, names: &mut Names) -> Result<()> {
        let (operator, opset) = operators::find(&node, opsets)?;
        let (least, most) = operator.inputs;
        require!((least..=most).contains(&node.inputs.len()), "there are {} inputs", node.inputs.len());
        require!(!node.outputs.is_empty(), "there is no output");
        let mut sources = Vec::new();
        for name in &node.inputs {
            sources.push(if name.is_empty() { None } else { Some(find(names, name)?.clone()) });
        }
        let mut attributes = Attributes::new(node.attributes, opset, node.outputs.len());
        let kernel = (operator.build)(&mut attributes)?;
        attributes.finish()?;
        let mut role = self.role(operator.name, &sources, attributes.labels)?;
        let inputs: Vec<_> = sources.into_iter().map(|source| Some(source?.place)).collect();
        // Exporters strew `Identity` over a graph. It needs no step.
        if let ("Identity" | "ZipMap", [Some(place)], [name]) =
            (operator.name, &inputs[..], &node.outputs[..])
        {
            return define(names, name.clone(), Source { place: *place, role });
        }
        self.memory += attributes.memory + size_of::<Step>() + size_of_val(&inputs[..]);
        self.steps.push(Step { operator: operator.name, kernel, inputs, outputs: node.outputs.len() });
        for name in node.outputs {
            let role = std::mem::replace(&mut role, Role::Plain);
            if !name.is_empty() {
                define(names, name, Source { place: Place::Computed(self.computed), role })?;
            }
            self.computed += 1;
        }
        Ok(())
    }

    /// The role of a node's first output.
    fn role(
        &mut self,
        operator: &str,
        sources: &[Option<Source>],
        labels: Option<Arc<[String]>>,
    ) -> Result<Role> {
        if operator != "Identity"
            && sources.iter().flatten().any(|source| matches!(source.role, Role::Map(_)))
        {
            return Err(Error::unsupported("an input that comes from ZipMap"));
        }
        Ok(match (operator, labels, sources.first()) {
            ("ZipMap", Some(labels), _) => Role::Map(labels),
            (_, Some(labels), _) => Role::Label(labels),
            ("Identity" | "Cast" | "Reshape" | "Flatten" | "Squeeze", _, Some(Some(source))) => {
                source.role.clone()
            }
            // A classifier of plain operators ends by looking its best column up in a list of labels.
            ("ArrayFeatureExtractor", _, Some(Some(Source { place: Place::Constant(index), .. }))) => {
                let list = &self.constants[*index];
                // Many nodes may look up in one list, and each would copy it.
                if list.dims.len() != 1
                    || list.dims.count() > MAX_FEATURES
                    || self.memory > crate::MAX_FILE_BYTES * 2
                {
                    return Ok(Role::Plain);
                }
                self.memory += list.dims.count() * 48 + list.text_bytes();
                Role::Label(list.labels().into())
            }
            _ => Role::Plain,
        })
    }

    /// Takes one tensor for each of [`Self::inputs`].
    pub(crate) fn run(&self, mut inputs: Vec<Tensor>, budget: &mut Budget) -> Result<Run<'_>> {
        inputs.reserve(self.computed - inputs.len());
        let mut run = Run { graph: self, computed: inputs };
        for step in &self.steps {
            let outputs = step
                .run(&run, budget)
                .map_err(|error| error.within(&format!("operator {}", step.operator)))?;
            run.computed.extend(outputs.into_iter().take(step.outputs));
        }
        Ok(run)
    }
}

impl Step {
    /// Pays for one pass over the inputs and outputs. A kernel that does more pays for that itself.
    fn run(&self, run: &Run<'_>, budget: &mut Budget) -> Result<Vec<Tensor>> {
        let inputs: Vec<_> = self.inputs.iter().map(|place| place.map(|place| run.at(place))).collect();
        budget.work(1, NODE_STEPS + inputs.len())?;
        for input in inputs.iter().flatten() {
            budget.work(1, input.dims.extent())?;
            budget.work(1, input.text_bytes())?;
        }
        let outputs = (self.kernel)(&mut Call { inputs: &inputs, budget })?;
        if outputs.len() < self.outputs {
            return Err(Error::unsupported(format!("output number {}", outputs.len() + 1)));
        }
        budget.store(outputs.iter().map(|output| output.dims.extent() + size_of::<Tensor>() / 8).sum())?;
        Ok(outputs)
    }
}

fn define(names: &mut Names, name: String, source: Source) -> Result<()> {
    require!(!names.contains_key(&name), "`{name}` is defined twice");
    names.insert(name, source);
    Ok(())
}

fn find<'a>(names: &'a Names, name: &str) -> Result<&'a Source> {
    names.get(name).ok_or_else(|| damaged!("nothing defines `{name}`"))
}

/// Puts each node after those that compute its inputs. ONNX asks that of a file, but not all exporters obey.
fn in_order(nodes: Vec<proto::Node>) -> Result<Vec<proto::Node>> {
    let mut producers = HashMap::new();
    for (index, node) in nodes.iter().enumerate() {
        producers.extend(node.outputs.iter().filter(|name| !name.is_empty()).map(|name| (name, index)));
    }
    let mut readers = vec![Vec::new(); nodes.len()];
    let mut missing = vec![0_usize; nodes.len()];
    for (index, node) in nodes.iter().enumerate() {
        for &producer in node.inputs.iter().filter_map(|name| producers.get(name)) {
            readers[producer].push(index);
            missing[index] += 1;
        }
    }
    let mut ready: VecDeque<_> = (0..nodes.len()).filter(|&index| missing[index] == 0).collect();
    let mut nodes: Vec<_> = nodes.into_iter().map(Some).collect();
    let mut ordered = Vec::new();
    while let Some(index) = ready.pop_front() {
        ordered.extend(nodes[index].take());
        for &reader in &readers[index] {
            missing[reader] -= 1;
            if missing[reader] == 0 {
                ready.push_back(reader);
            }
        }
    }
    require!(ordered.len() == nodes.len(), "the graph has a cycle");
    Ok(ordered)
}
