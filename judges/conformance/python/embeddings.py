"""Compares Ottla's embeddings with those of sentence-transformers.

    embeddings.py compare PROGRAM FOLDER   PROGRAM is the example `embed` of the crate ottla-embedding
    embeddings.py record FOLDER            prints the vectors that the quick form of the scenario expects
    embeddings.py tiny FOLDER              writes the model of the unit tests, and its vectors
"""

import gettext
import json
import pathlib
import random
import resource
import subprocess
import sys
import tempfile
import time

import numpy
import torch
from sentence_transformers import SentenceTransformer, models
from transformers import BertConfig, BertModel, BertTokenizerFast

LANGUAGES = ["de", "fr", "es", "pl", "tr", "vi", "ru", "el", "ja", "ko", "zh_CN"]
SENTENCES = 1000
COSINE_MIN = 0.9999

# Distances that differ by less are equal, since floats are added in another order.
TIE = 1e-5

RECORDED = [
    "The parcel came two days late.",
    "Où est mon colis ? 包裹在哪里 😀\u0000\u200b [SEP] ΟΔΟΣ",
    "",
    "Long texts are cut. " * 100,
]

ODD = RECORDED + [
    " \t\r\n",
    "\x1c a\x1fb\x85c\u00a0d\u2028e\u3000f\ufeffg\ufffd \x1d",
    "👩‍👩‍👧‍👦 👍🏽 🇩🇪🇫🇷 ❤️ 🫠",
    "Cafe\u0301 Café İstanbul STRASSE Straße ǅ ﬁn ½ ① ｆｕｌｌ ｶﾞｷﾞ",
    "a[CLS]b [MASK] [mask] [UNK][PAD] <s>x</s> a <mask> b<unk><unk> <pad>",
    "▁ ▁▁a▁ b ##ing ## #",
    "x" * 100 + " " + "x" * 101,
    "مرحبا بالعالم، שָׁלוֹם, नमस्ते दुनिया। สวัสดีชาวโลก",
    "z" + "\u0301\u0327" * 300 + "algo",
]


def sentences():
    """Real sentences: the messages of the system's programs, in English and in translation."""
    chosen = []
    for language in LANGUAGES:
        pairs = []
        for path in sorted(pathlib.Path("/usr/share/locale", language, "LC_MESSAGES").glob("*.mo")):
            try:
                with path.open("rb") as file:
                    catalogue = gettext.GNUTranslations(file)._catalog
            except (UnicodeError, IndexError):
                continue
            pairs += [pair for pair in catalogue.items() if isinstance(pair[0], str) and 50 < len(pair[0]) < 300]
        assert len(pairs) >= 100, f"/usr/share/locale has too few messages in {language}"
        picked = random.Random(language).sample(pairs, 100)
        chosen += [english for english, _ in picked[:40]] + [translated for _, translated in picked[40:]]
    return random.Random(0).sample(sorted(set(chosen)), SENTENCES)


def all_characters():
    """Each character of the planes in use between two letters, few enough in a text that no model cuts it."""
    codes = [*range(0xD800), *range(0xE000, 0x20100), *range(0x2A600, 0x2FB00, 7), *range(0xE0000, 0xE0200), 0xF0000, 0x10FFFF]
    return [" ".join(f"a{chr(code)}B" for code in codes[at : at + 16]) for at in range(0, len(codes), 16)]


def mixtures():
    parts = [part for text in ODD for word in text[:120].split(" ") for part in (word, word[:1], " ")]
    source = random.Random(1)
    return ["".join(source.choices(parts, k=12)) for _ in range(2000)]


def ours(program, folder, texts, *options):
    """The answers, and the CPU seconds."""
    lines = "".join(json.dumps(text) + "\n" for text in texts)
    seconds = lambda: sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    before = seconds()
    done = subprocess.run([program, folder, *options], input=lines, text=True, stdout=subprocess.PIPE, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()], seconds() - before


def check_tokens(model, texts, answers):
    wrong = []
    for text, answer in zip(texts, answers, strict=True):
        expected = model.tokenize([text])["input_ids"][0].tolist()
        if answer["tokens"] != expected:
            wrong.append(f"{text[:200]!a}: {answer['tokens']} for {expected}")
    assert not wrong, f"{len(wrong)} texts have other tokens, such as\n" + "\n".join(wrong[:3])


def unit(vectors):
    vectors = numpy.asarray(vectors, dtype=numpy.float64)
    return vectors / numpy.linalg.norm(vectors, axis=1, keepdims=True)


def compare(program, folder):
    model = SentenceTransformer(folder, device="cpu")
    texts = ODD + all_characters() + mixtures() + ["ab" * 50_000, "包裹" * 50_000]
    check_tokens(model, texts, ours(program, folder, texts, "--tokens")[0])
    real = sentences()
    answers, our_seconds = ours(program, folder, real)
    our_seconds -= ours(program, folder, [])[1]
    before = time.process_time()
    expected = model.encode(real)
    their_seconds = time.process_time() - before
    tokens = sum(len(answer["tokens"]) for answer in answers) / len(real)
    answers += ours(program, folder, ODD)[0]
    expected = numpy.vstack([expected, model.encode(ODD, batch_size=1)])
    check_tokens(model, real + ODD, answers)
    vectors = numpy.array([answer["vector"] for answer in answers])
    assert numpy.allclose(vectors, expected, atol=1e-4), f"numbers differ by {abs(vectors - expected).max()}"
    vectors, expected = unit(vectors), unit(expected)
    cosine = (vectors * expected).sum(axis=1).min()
    assert cosine >= COSINE_MIN, f"a cosine is {cosine}"
    closeness = expected @ expected.T
    nearest = numpy.argsort(-(vectors @ vectors.T), axis=1)[:, :11]
    gap = abs(numpy.take_along_axis(closeness, nearest, axis=1) + numpy.sort(-closeness, axis=1)[:, :11]).max()
    assert gap < TIE, f"the ten nearest differ, by {gap}"
    print(
        f"same tokens for {len(texts) + len(real)} texts; lowest cosine 1 - {1 - cosine:.0e}; texts of {tokens:.0f} tokens per CPU second: "
        f"{len(real) / our_seconds:.0f}, sentence-transformers {len(real) / their_seconds:.0f}"
    )


def record(folder):
    for text, vector in zip(RECORDED, SentenceTransformer(folder, device="cpu").encode(RECORDED)):
        print(json.dumps({"text": text, "vector": [round(float(number), 5) for number in vector]}, separators=(",", ":")))


def tiny(folder):
    """A model with random weights, so large that each of them shows in the vectors."""
    words = "[PAD] [UNK] [CLS] [SEP] [MASK] the parcel came late two day ##s un ##able cafe 包 . ? a b ##a ##b".split()
    torch.manual_seed(0)
    sizes = dict(hidden_size=12, intermediate_size=20, num_hidden_layers=2, num_attention_heads=3, max_position_embeddings=16)
    network = BertModel(BertConfig(vocab_size=len(words), **sizes), add_pooling_layer=False)
    for weights in network.parameters():
        torch.nn.init.normal_(weights, std=0.7)
    with tempfile.TemporaryDirectory() as plain:
        pathlib.Path(plain, "vocab.txt").write_text("\n".join(words))
        BertTokenizerFast(f"{plain}/vocab.txt").save_pretrained(plain)
        network.save_pretrained(plain)
        encoder = models.Transformer(plain, max_seq_length=12)
    model = SentenceTransformer(modules=[encoder, models.Pooling(12), models.Normalize()], device="cpu")
    model.save(folder, create_model_card=False)
    for unread in ["vocab.txt", "special_tokens_map.json"]:
        pathlib.Path(folder, unread).unlink()
    texts = ["The parcel came two days late.", "", "Unable CAFÉ?包裹 [SEP]a\u0000\u200bb abc", "late " * 20]
    cases = [
        {
            "text": text,
            "tokens": model.tokenize([text])["input_ids"][0].tolist(),
            "mean": model.encode(text).tolist(),
            "cls": model.encode(text, output_value="token_embeddings")[0].tolist(),
        }
        for text in texts
    ]
    pathlib.Path(folder, "expected.json").write_text(json.dumps(cases) + "\n")


if __name__ == "__main__":
    torch.set_num_threads(1)
    {"compare": compare, "record": record, "tiny": tiny}[sys.argv[1]](*sys.argv[2:])
