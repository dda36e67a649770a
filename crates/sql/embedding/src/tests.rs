//! Tests on a tiny model with random weights. `judges/conformance/python/embeddings.py tiny` has made it, with the tokens and vectors of
//! `sentence-transformers`.

use std::fs;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value as Json, json};
use tempfile::TempDir;

use super::*;
use crate::folder::{CONFIG, INPUT, MODULES, POOLING, PROMPTS, TOKENIZER, TOKENIZER_CONFIG};

const TINY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/tiny");

/// A copy of the tiny model.
struct Folder(TempDir);

impl Folder {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("1_Pooling")).unwrap();
        for file in FILES {
            fs::copy(Path::new(TINY).join(file), folder.path().join(file)).unwrap();
        }
        Self(folder)
    }

    fn with_bytes(self, file: &str, change: impl FnOnce(&mut Vec<u8>)) -> Self {
        let path = self.0.path().join(file);
        let mut bytes = fs::read(&path).unwrap();
        change(&mut bytes);
        fs::write(path, bytes).unwrap();
        self
    }

    /// Sets the value at a path such as `model/type`.
    fn with(self, file: &str, path: &str, value: Json) -> Self {
        self.with_bytes(file, |bytes| {
            let mut json: Json = serde_json::from_slice(bytes).unwrap();
            let place = path.split('/').fold(&mut json, |json, key| match key.parse::<usize>() {
                Ok(index) => &mut json[index],
                Err(_) => &mut json[key],
            });
            *place = value;
            *bytes = json.to_string().into();
        })
    }

    /// Writes each weight anew, as a number of this type.
    fn with_weights(self, dtype: &str, convert: impl Fn(f32) -> Vec<u8>) -> Self {
        self.with_bytes(WEIGHTS, |bytes| {
            let (length, rest) = bytes.split_first_chunk().unwrap();
            let (header, numbers) = rest.split_at(u64::from_le_bytes(*length) as usize);
            let mut header: serde_json::Map<String, Json> = serde_json::from_slice(header).unwrap();
            header.remove("__metadata__");
            for tensor in header.values_mut() {
                let offset = |side: usize| tensor["data_offsets"][side].as_u64().unwrap() / 4 * convert(0.0).len() as u64;
                *tensor = json!({ "dtype": dtype, "shape": tensor["shape"], "data_offsets": [offset(0), offset(1)] });
            }
            let header = Json::Object(header).to_string().into_bytes();
            let numbers = numbers.as_chunks().0.iter().flat_map(|number| convert(f32::from_le_bytes(*number)));
            *bytes = (header.len() as u64).to_le_bytes().into_iter().chain(header).chain(numbers).collect();
        })
    }

    /// With a tokenizer as that of the multilingual models. Its map turns `ﬁ` into `ab`.
    fn with_unigram(self) -> Self {
        let mut units = vec![0_u32; 2048];
        let mut node = 256;
        units[0] = 256 << 10;
        for (index, byte) in "ﬁ".bytes().enumerate() {
            let (place, next) = (node ^ u32::from(byte), node + 256);
            units[place as usize] = (place ^ next) << 10 | u32::from(index == 2) << 8 | u32::from(byte);
            node = next;
        }
        units[node as usize] = 1 << 31 | 2;
        let map: Vec<u8> =
            [4 * 2048].iter().chain(&units).flat_map(|unit| unit.to_le_bytes()).chain(*b"x\0ab\0").collect();
        let pieces = ["<pad>", "<unk>", "<s>", "</s>", "<mask>", "▁", "a", "b", "▁a", "ab", "bb"];
        let vocabulary: Vec<_> = pieces.iter().zip([0, 0, 0, 0, 0, -1, -3, -3, -3, -4, -1]).collect();
        let words = json!([{ "type": "WhitespaceSplit" }, { "type": "Metaspace", "replacement": "▁" }]);
        self.with(TOKENIZER, "model", json!({ "type": "Unigram", "unk_id": 1, "vocab": vocabulary }))
            .with(
                TOKENIZER,
                "normalizer",
                json!({ "type": "Precompiled", "precompiled_charsmap": BASE64_STANDARD.encode(map) }),
            )
            .with(TOKENIZER, "pre_tokenizer", json!({ "type": "Sequence", "pretokenizers": words }))
            .with(TOKENIZER, "added_tokens", json!([{ "id": 4, "content": "<mask>", "lstrip": true }]))
    }

    fn load(&self) -> Result<Model, LoadError> {
        Outline::read(self.0.path())?.load(self.0.path())
    }

    fn error(&self) -> String {
        self.load().unwrap_err().to_string()
    }
}

/// Compares the tokens and vectors of a model with those of `sentence-transformers`.
fn check(folder: &Folder, pooling: &str, tolerance: f64) {
    let model = folder.load().unwrap();
    let cases: Vec<Json> =
        serde_json::from_slice(&fs::read(Path::new(TINY).join("expected.json")).unwrap()).unwrap();
    let tokens: Vec<_> = cases.iter().map(|case| model.tokens(case["text"].as_str().unwrap())).collect();
    assert_eq!(tokens.iter().map(Tokens::is_cut).collect::<Vec<_>>(), [false, false, false, true]);
    for ((case, tokens), vector) in cases.iter().zip(&tokens).zip(model.embed(&tokens)) {
        assert_eq!(json!(tokens.ids()), case["tokens"], "{}", case["text"]);
        assert_eq!(model.embed(std::slice::from_ref(tokens))[0], vector, "other texts change nothing");
        let (vector, expected) = (vector.unwrap(), case[pooling].as_array().unwrap());
        assert_eq!(vector.len(), expected.len());
        for (own, expected) in vector.iter().zip(expected) {
            assert!(
                (f64::from(*own) - expected.as_f64().unwrap()).abs() < tolerance,
                "{vector:?} for {case}"
            );
        }
    }
}

#[test]
fn mean_of_unit_length_is_that_of_python() {
    check(&Folder::new(), "mean", 1e-5);
}

#[test]
fn first_token_without_normalizing_is_that_of_python() {
    let folder = Folder::new().with(POOLING, "pooling_mode_mean_tokens", false.into());
    let folder = folder.with(POOLING, "pooling_mode_cls_token", true.into()).with_bytes(MODULES, |bytes| {
        let modules: Vec<Json> = serde_json::from_slice(bytes).unwrap();
        *bytes = json!(modules[..2]).to_string().into();
    });
    check(&folder, "cls", 1e-4);
}

#[test]
fn weights_of_16_bits_give_close_vectors() {
    let half = |number: f32| {
        let size = ((number.to_bits() & 0x7fff_ffff) >> 13).saturating_sub((127 - 15) << 10);
        ((number.to_bits() >> 16 & 0x8000 | size) as u16).to_le_bytes().to_vec()
    };
    check(&Folder::new().with_weights("F16", half), "mean", 5e-3);
    check(&Folder::new().with_weights("BF16", |number| number.to_le_bytes()[2..].to_vec()), "mean", 5e-2);
}

#[test]
fn memory_is_that_of_the_weights_in_use() {
    let shape = Outline::read(Path::new(TINY)).unwrap().settings.shape;
    let file = fs::read(Path::new(TINY).join(WEIGHTS)).unwrap();
    let numbers = (file.len() as u64 - 8 - u64::from_le_bytes(*file.first_chunk().unwrap())) / 4;
    let pooler = 12 * 12 + 12;
    assert_eq!(shape.weights(), numbers - pooler);
}

#[test]
fn prompt_and_case_follow_the_settings() {
    let ids = |folder: Folder| folder.load().unwrap().tokens("Late ").ids().to_vec();
    let cased = || Folder::new().with(TOKENIZER_CONFIG, "do_lower_case", false.into());
    assert_eq!(ids(cased()), [2, 1, 3]);
    assert_eq!(ids(cased().with(INPUT, "do_lower_case", true.into())), [2, 8, 3]);
    let prompted = Folder::new().with(PROMPTS, "prompts/query", "the ".into());
    assert_eq!(ids(prompted.with(PROMPTS, "default_prompt_name", "query".into())), [2, 5, 8, 3]);
}

#[test]
fn marks_after_unicode_8_are_letters() {
    let model = Folder::new().load().unwrap();
    let ids = |text| model.tokens(text).ids().to_vec();
    assert_eq!((ids("a\u{301}b"), ids("a\u{1DF6}b")), (vec![2, 18, 21, 3], vec![2, 1, 3]));
    assert_eq!((ids("a\u{2E42}b"), ids("a\u{2E43}b")), (vec![2, 18, 1, 19, 3], vec![2, 1, 3]));
}

#[test]
fn unigram_takes_the_best_sum() {
    let model = Folder::new().with_unigram().load().unwrap();
    for (text, expected) in [
        ("ab", &[2, 5, 9, 3][..]),
        ("abb", &[2, 8, 10, 3]),
        ("ﬁ  a", &[2, 5, 9, 8, 3]),
        ("a☃☃b ☃", &[2, 8, 1, 7, 5, 1, 3]),
        ("a <mask>b", &[2, 8, 4, 5, 7, 3]),
    ] {
        assert_eq!(model.tokens(text).ids(), expected, "{text}");
    }
}

/// With quadratic time, this would take hours.
#[test]
fn long_texts_and_words_end() {
    for folder in [Folder::new(), Folder::new().with_unigram()] {
        let model = folder.load().unwrap();
        for unit in ["b", "\u{301}", "🇩", "[", "<mas", " "] {
            assert!(
                model.tokens(&format!("a{}a", unit.repeat((1 << 20) / unit.len()))).ids().len() <= 12,
                "{unit}"
            );
        }
        assert!(model.tokens(&"a b ".repeat(1 << 20)).is_cut());
        assert_eq!([10, 11].map(|words| model.tokens(&"a ".repeat(words)).is_cut()), [false, true]);
    }
}

#[test]
fn other_parts_are_refused_by_name() {
    for (file, path, value, name) in [
        (CONFIG, "model_type", "mpnet", "the architecture mpnet"),
        (CONFIG, "hidden_act", "relu", "the activation relu"),
        (CONFIG, "position_embedding_type", "alibi", "alibi"),
        (
            MODULES,
            "2/type",
            "sentence_transformers.models.Dense",
            "the module sentence_transformers.models.Dense",
        ),
        (POOLING, "pooling_mode", "max", "the pooling max"),
        (TOKENIZER, "model/type", "BPE", "the tokenizer BPE"),
        (TOKENIZER, "normalizer/type", "NFKC", "the normalizer NFKC"),
        (TOKENIZER, "pre_tokenizer/type", "ByteLevel", "the pre-tokenizer ByteLevel"),
    ] {
        let error = Folder::new().with(file, path, value.into()).error();
        assert!(error.contains(name) && error.ends_with(WORKING_MODELS), "{error}");
    }
    assert!(Folder::new().with_weights("I8", |_| vec![0]).error().contains("the type of weights I8"));
}

#[test]
fn damaged_files_are_named_with_the_remedy() {
    let check = |folder: Folder, file: &str, cause: &str| {
        let error = folder.error();
        assert!(
            error.starts_with(file) && error.contains(cause) && error.contains("ottla model fetch"),
            "{error}"
        );
    };
    for file in FILES {
        let replaced = |text: &str| Folder::new().with_bytes(file, |bytes| *bytes = text.into());
        check(replaced("version https://git-lfs.github.com/spec/v1\noid sha256:0"), file, "Git LFS");
        check(replaced("\n<!DOCTYPE html><title>Log in</title>"), file, "an HTML page");
        check(replaced(""), file, "cut off");
        check(Folder::new().with_bytes(file, |bytes| bytes.truncate(bytes.len() - 3)), file, "cut off");
    }
    check(Folder::new().with(CONFIG, "intermediate_size", 21.into()), WEIGHTS, "the shape [21, 12]");
    check(Folder::new().with(CONFIG, "num_hidden_layers", 3.into()), WEIGHTS, "no tensor encoder.layer.2");
    check(Folder::new().with(CONFIG, "num_attention_heads", 0.into()), CONFIG, "not a number from 1");
    check(Folder::new().with(CONFIG, "num_attention_heads", 5.into()), CONFIG, "does not divide");
    check(Folder::new().with(TOKENIZER, "model/vocab/late", 99.into()), TOKENIZER, "more tokens than");
    check(Folder::new().with(INPUT, "max_seq_length", 2.into()), TOKENIZER, "max_seq_length is too small");
    check(Folder::new().with_weights("F32", |_| f32::NAN.to_le_bytes().into()), WEIGHTS, "NaN");
    check(Folder::new().with_weights("F32", |_| vec![0; 2]), WEIGHTS, "wrong number of bytes");
    let folder = Folder::new();
    fs::remove_file(folder.0.path().join(MODULES)).unwrap();
    check(folder, MODULES, "is missing");
}

#[test]
fn overflow_gives_no_vector() {
    let model =
        Folder::new().with_weights("F32", |number| (number * 1e30).to_le_bytes().into()).load().unwrap();
    assert_eq!(model.embed(&[model.tokens("late")]), [None]);
}

#[test]
fn changed_digits_cause_no_panic() {
    let mut folder = Folder::new();
    let mut refused = 0;
    for file in [CONFIG, INPUT, TOKENIZER, WEIGHTS] {
        let original = fs::read(Path::new(TINY).join(file)).unwrap();
        let places = (0..original.len().min(4000)).filter(|at| *at < 8 || original[*at].is_ascii_digit());
        for (at, digit) in places.zip(b"09".iter().cycle()) {
            folder = folder.with_bytes(file, |bytes| bytes[at] = *digit);
            match folder.load() {
                Ok(model) => drop(model.embed(&[model.tokens(&"the parcel [MASK] x ".repeat(9))])),
                Err(_) => refused += 1,
            }
            folder = folder.with_bytes(file, |bytes| bytes.clone_from(&original));
        }
    }
    assert!(refused > 100, "{refused}");
}
