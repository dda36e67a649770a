//! What the small JSON files say about a model.

use std::path::Path;

use serde_json::Value as Json;

use crate::LoadError;
use crate::folder::{
    CONFIG, INPUT, MODULES, POOLING, PROMPTS, TOKENIZER_CONFIG, read_json, read_optional_json,
};

/// Far above all real models, and low enough that no sum of products of sizes overflows.
const SIZE_MAX: u64 = 1 << 22;
const LAYERS_MAX: u64 = 1 << 10;

/// Attention needs memory for the square of this.
const TOKENS_MAX: usize = 8192;

#[derive(Debug)]
pub(crate) struct Settings {
    pub(crate) shape: Shape,
    pub(crate) pooling: Pooling,
    /// Whether vectors get the length 1.
    pub(crate) normalizes: bool,
    /// At most [`Shape::positions`].
    pub(crate) tokens_max: usize,
    pub(crate) lowers_case: bool,
    /// Stands before each text.
    pub(crate) prompt: String,
}

/// The sizes of the network. None is zero, and `heads` divides `hidden`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Shape {
    pub(crate) vocabulary: usize,
    pub(crate) positions: usize,
    pub(crate) token_types: usize,
    pub(crate) hidden: usize,
    pub(crate) intermediate: usize,
    pub(crate) heads: usize,
    pub(crate) layers: usize,
    pub(crate) epsilon: f32,
}

/// How the states of all tokens become one vector.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Pooling {
    Mean,
    /// That of `[CLS]`.
    First,
}

impl Settings {
    pub(crate) fn read(folder: &Path) -> Result<Self, LoadError> {
        let shape = Shape::read(&read_json(folder, CONFIG)?)?;
        let normalizes = read_modules(&read_json(folder, MODULES)?)?;
        let pooling = read_json(folder, POOLING)?;
        let input = read_json(folder, INPUT)?;
        let prompt = read_prompt(&read_optional_json(folder, PROMPTS)?)?;
        if !prompt.is_empty() && pooling["include_prompt"] == false {
            return Err(LoadError::Unsupported("pooling without the prompt".to_owned()));
        }
        let tokens_max = match &input["max_seq_length"] {
            Json::Null => read_optional_json(folder, TOKENIZER_CONFIG)?["model_max_length"].as_u64(),
            _ => Some(size(INPUT, &input, "max_seq_length", SIZE_MAX)? as u64),
        };
        let tokens_max = tokens_max.unwrap_or(u64::MAX).min(shape.positions as u64) as usize;
        if tokens_max > TOKENS_MAX {
            return Err(LoadError::Unsupported(format!("a max_seq_length above {TOKENS_MAX}")));
        }
        let lowers_case = input["do_lower_case"] == true;
        Ok(Self { shape, pooling: Pooling::read(&pooling)?, normalizes, tokens_max, lowers_case, prompt })
    }
}

impl Shape {
    fn read(config: &Json) -> Result<Self, LoadError> {
        for (key, kind, supported) in [
            ("model_type", "architecture", Json::from("bert")),
            ("hidden_act", "activation", "gelu".into()),
            ("position_embedding_type", "position embedding", "absolute".into()),
            ("is_decoder", "setting is_decoder =", false.into()),
        ] {
            if !config[key].is_null() && config[key] != supported {
                return Err(LoadError::unsupported(kind, &config[key]));
            }
        }
        if !config["auto_map"].is_null() {
            return Err(LoadError::Unsupported("a model with custom Python code".to_owned()));
        }
        let of = |key| size(CONFIG, config, key, SIZE_MAX);
        let shape = Self {
            vocabulary: of("vocab_size")?,
            positions: of("max_position_embeddings")?,
            token_types: of("type_vocab_size")?,
            hidden: of("hidden_size")?,
            intermediate: of("intermediate_size")?,
            heads: of("num_attention_heads")?,
            layers: size(CONFIG, config, "num_hidden_layers", LAYERS_MAX)?,
            epsilon: config["layer_norm_eps"].as_f64().unwrap_or(1e-12) as f32,
        };
        if !shape.hidden.is_multiple_of(shape.heads) {
            return Err(LoadError::damaged(CONFIG, "num_attention_heads does not divide hidden_size"));
        }
        if !(0.0..1.0).contains(&shape.epsilon) {
            return Err(LoadError::damaged(CONFIG, "layer_norm_eps is not between 0 and 1"));
        }
        Ok(shape)
    }

    /// The number of weights.
    pub(crate) const fn weights(&self) -> u64 {
        let (hidden, intermediate) = (self.hidden as u64, self.intermediate as u64);
        let layer = hidden * (4 * hidden + 2 * intermediate + 9) + intermediate;
        (self.vocabulary + self.positions + self.token_types + 2) as u64 * hidden + self.layers as u64 * layer
    }
}

impl Pooling {
    /// Older files have a flag for each mode, newer ones its name.
    fn read(config: &Json) -> Result<Self, LoadError> {
        let flags = config.as_object().into_iter().flatten().filter(|(_, value)| **value == true);
        let mut modes: Vec<&str> = flags.filter_map(|(key, _)| key.strip_prefix("pooling_mode_")).collect();
        match &config["pooling_mode"] {
            Json::String(mode) => modes = vec![mode],
            Json::Array(named) => modes = named.iter().filter_map(Json::as_str).collect(),
            _ => {}
        }
        match modes[..] {
            ["mean_tokens" | "mean"] => Ok(Self::Mean),
            ["cls_token" | "cls"] => Ok(Self::First),
            [] => Err(LoadError::damaged(POOLING, "it specifies no pooling mode")),
            _ => Err(LoadError::unsupported("pooling", &modes.join(" with ").into())),
        }
    }
}

fn size(file: &'static str, json: &Json, key: &str, max: u64) -> Result<usize, LoadError> {
    let size = json[key].as_u64().filter(|size| (1..=max).contains(size)).map(|size| size as usize);
    size.ok_or_else(|| LoadError::damaged(file, format!("{key} is not a number from 1 to {max}")))
}

/// Checks the modules. Returns whether the last one normalizes.
fn read_modules(modules: &Json) -> Result<bool, LoadError> {
    let modules = modules.as_array().map(Vec::as_slice).unwrap_or_default();
    let expected = [("Transformer", Some("")), ("Pooling", Some("1_Pooling")), ("Normalize", None)];
    for (index, module) in modules.iter().enumerate() {
        let class = module["type"].as_str().filter(|class| class.starts_with("sentence_transformers."));
        let class = class.and_then(|class| class.rsplit('.').next());
        let Some((_, path)) = expected.get(index).filter(|(name, _)| class == Some(*name)) else {
            return Err(LoadError::unsupported("module", &module["type"]));
        };
        if path.is_some_and(|path| module["path"] != path) {
            return Err(LoadError::unsupported("module folder", &module["path"]));
        }
    }
    if modules.len() < 2 {
        return Err(LoadError::Unsupported("a model without a Pooling module".to_owned()));
    }
    Ok(modules.len() == expected.len())
}

fn read_prompt(config: &Json) -> Result<String, LoadError> {
    if !config["truncate_dim"].is_null() {
        return Err(LoadError::Unsupported("the setting truncate_dim".to_owned()));
    }
    let Some(name) = config["default_prompt_name"].as_str() else { return Ok(String::new()) };
    let prompt = config["prompts"][name].as_str().map(str::to_owned);
    prompt.ok_or_else(|| LoadError::damaged(PROMPTS, "its default prompt is not among its prompts"))
}
