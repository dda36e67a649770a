"""Compares the verdicts of the crate `ottla-contract` with those of the formats' own libraries.

    cargo build --release -p ottla-contract --example verdicts
    python judge.py target/release/examples/verdicts random --seed 1 --schemas 1000
    python judge.py target/release/examples/verdicts suite DIRECTORY    # a checkout of json-schema-org/JSON-Schema-Test-Suite
    python judge.py target/release/examples/verdicts speed

`random_cases` can drive a broker as well: register the references and the schema of a case, then send each payload after its id.
"""

import argparse
import base64
import collections
import json
import pathlib
import random
import subprocess
import sys

import jsonschema_specifications

import avro_cases
import json_cases
import orders
import protobuf_cases
from cases import Case, Sample

GENERATORS = {"AVRO": avro_cases.case, "PROTOBUF": protobuf_cases.case, "JSON": json_cases.case}
SUITES = {"draft4": 4, "draft6": 6, "draft7": 7, "draft2019-09": 2019, "draft2020-12": 2020}


def random_cases(seed, schemas, types=GENERATORS):
    for number in range(schemas):
        for name in types:
            yield GENERATORS[name](random.Random(f"{seed} {number}"))


class Verdicts:
    def __init__(self, *command):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def of(self, case):
        references = [{"name": name, "schema": schema} for name, schema in case.references]
        payloads = [base64.b64encode(sample.payload).decode() for sample in case.samples]
        request = {"type": case.type, "schema": case.schema, "references": references, "payloads": payloads}
        print(json.dumps(request), file=self.process.stdin, flush=True)
        return json.loads(self.process.stdout.readline())


def judge_random(verdicts, arguments):
    counts, wrong = collections.Counter(), 0
    for case in random_cases(arguments.seed, arguments.schemas, arguments.types):
        answers = verdicts.of(case)
        if isinstance(answers, str):
            wrong += 1
            print(f"refused: {answers}\n  {case.schema}")
            continue
        for sample, violation in zip(case.samples, answers, strict=True):
            counts[case.type, sample.difference or ("valid" if sample.is_valid else "invalid")] += 1
            if sample.is_valid != (violation is None):
                wrong += 1
                print(f"differs: {sample}: {violation}\n  {case.schema}\n  {case.references}")
        if case.type == "JSON":
            samples = [sample for sample in case.samples if sample.is_valid]
            if (answers := verdicts.of(Case("JSON", None, [], samples))) != [None] * len(samples):
                wrong += 1
                print(f"the inferred schema fails: {answers}\n  {samples}")
    for (name, verdict), count in sorted(counts.items()):
        print(f"{name:9}{count:9} {verdict}")
    return wrong


class Digits(float):
    """A number that keeps its text, which the suite's large numbers need."""

    def __init__(self, text):
        self.text = text


def dumps(value):
    if isinstance(value, dict):
        return "{" + ",".join(f"{json.dumps(key)}:{dumps(each)}" for key, each in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ",".join(map(dumps, value)) + "]"
    return value.text if isinstance(value, Digits) else json.dumps(value)


def judge_suite(verdicts, arguments):
    """Optional tests and refused schemas are listed; only another verdict on a required test counts as wrong."""
    counts, remotes = collections.Counter(), arguments.directory / "remotes"
    known = {uri.rstrip("#") for uri in json_cases.DRAFTS.values()}
    documents = {f"http://localhost:1234/{path.relative_to(remotes)}": json.loads(path.read_text()) for path in remotes.rglob("*.json")}
    documents.update((uri, resource.contents) for uri, resource in jsonschema_specifications.REGISTRY.items())
    references = [(uri, dumps(each)) for uri, each in documents.items() if each.get("$schema", min(known)).rstrip("#") in known]
    for name, draft in SUITES.items():
        for path in sorted((arguments.directory / "tests" / name).rglob("*.json")):
            # From 2019-09 on a format is only a note.
            if draft > 7 and path.parent.name == "format":
                continue
            part = "optional" if "optional" in path.parts else "required"
            for group in json.loads(path.read_text(), parse_float=Digits):
                schema = group["schema"]
                schema = dumps({"$schema": json_cases.DRAFTS[draft], **schema} if isinstance(schema, dict) else schema)
                samples = [Sample(dumps(test["data"]).encode(), test["valid"]) for test in group["tests"]]
                answers = verdicts.of(Case("JSON", schema, references if "Ref" in schema or "$ref" in schema else [], samples))
                if isinstance(answers, str):
                    counts[part, "refused"] += len(samples)
                    print(f"{part} {name}/{path.name}: refused: {answers}")
                    continue
                for test, violation in zip(group["tests"], answers, strict=True):
                    counts[part, "equal" if test["valid"] == (violation is None) else "differs"] += 1
                    if test["valid"] != (violation is None):
                        print(f"{part} {name}/{path.name}: {group['description']}: {test['description']}: {violation}")
    print(dict(counts))
    return counts["required", "differs"]


def measure(verdicts, _):
    for case in orders.cases():
        size = sum(len(sample.payload) for sample in case.samples) // len(case.samples)
        print(f"{case.type:9}{size:5} bytes {verdicts.of(case):6} MB/s")
    return 0


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    commands = parser.add_subparsers(dest="command", required=True)
    command = commands.add_parser("random")
    command.add_argument("--seed", type=int, default=1)
    command.add_argument("--schemas", type=int, default=200)
    command.add_argument("--types", nargs="+", choices=GENERATORS, default=list(GENERATORS))
    commands.add_parser("suite").add_argument("directory", type=pathlib.Path)
    commands.add_parser("speed")
    arguments = parser.parse_args()
    verdicts = Verdicts(arguments.program, *["--speed"] * (arguments.command == "speed"))
    wrong = {"random": judge_random, "suite": judge_suite, "speed": measure}[arguments.command](verdicts, arguments)
    sys.exit(f"{wrong} verdicts differ" if wrong else 0)


if __name__ == "__main__":
    main()
