"""Random JSON Schemas and records, judged by the package jsonschema.

Names and values come from small sets, so that keywords and records often meet. Numbers are exact in binary, since the library rounds, and
strings avoid what Python's patterns treat otherwise than those of ECMA 262. The official suite judges these, and the formats.
"""

import json

import jsonschema
import referencing
from referencing.jsonschema import specification_with

from cases import Case, Sample, damaged

DRAFTS = {
    4: "http://json-schema.org/draft-04/schema#",
    6: "http://json-schema.org/draft-06/schema#",
    7: "http://json-schema.org/draft-07/schema#",
    2019: "https://json-schema.org/draft/2019-09/schema",
    2020: "https://json-schema.org/draft/2020-12/schema",
}
NAMES = ["a", "b", "ab", "x1", "é", "a/b"]
STRINGS = ["", "a", "ab", "abc", "x1", "12", "é", "😀😀", 'q"\\', "a b", "long enough for two words"]
NUMBERS = [0, 1, -1, 2, 3, 6, 10, 100, 1.0, 2.5, -0.5, 0.25, -0.0, 1e3, 2**40]
PATTERNS = ["^a", "b$", "^[a-c]+$", "[0-9]", "^.{2}$", "a|x", "^(?!a)", "^(?=.*b)a", "[^a-z]", "^(ab)*$"]
TYPES = ["object", "array", "string", "number", "integer", "boolean", "null"]


def value(random, depth=0):
    kind = random.randrange(7 if depth < 3 else 4)
    if kind < 4:
        return random.choice([STRINGS, NUMBERS, NUMBERS, [None, True, False]][kind])
    if kind == 4:
        return [value(random, depth + 1) for _ in range(random.randrange(4))]
    return {name: value(random, depth + 1) for name in random.sample(NAMES, random.randrange(4))}


def subschema(random, draft, targets, depth, inner_targets):
    """`targets` may be referenced here; `inner_targets` only within an item or a member, so that no reference leads in a circle."""
    if draft > 4 and depth > 0 and random.random() < 0.1:
        return random.random() < 0.7

    def same():
        return subschema(random, draft, targets, depth + 1, inner_targets)

    def inner():
        return subschema(random, draft, inner_targets, depth + 1, inner_targets)

    def several(make):
        return [make() for _ in range(random.randint(1, 3))]

    def names():
        return random.sample(NAMES, random.randint(1, 2))

    def some(keywords, make):
        return lambda: {random.choice(keywords.split()): make()}

    def exclusive():
        side, limit = random.choice(["Minimum", "Maximum"]), random.choice(NUMBERS)
        return {f"exclusive{side}": limit} if draft > 4 else {side.lower(): limit, f"exclusive{side}": random.random() < 0.7}

    makers = [
        some("type", lambda: random.choice(TYPES)),
        some("type", lambda: random.sample(TYPES, 4)),
        some("enum", lambda: several(lambda: value(random, 2))),
        some("const", lambda: value(random, 2)),
        some("minimum maximum", lambda: random.choice(NUMBERS)),
        exclusive,
        some("multipleOf", lambda: random.choice([2, 3, 0.5, 0.25, 10])),
        some("minLength maxLength minItems maxItems minProperties maxProperties", lambda: random.randrange(4)),
        some("pattern", lambda: random.choice(PATTERNS)),
        some("uniqueItems", lambda: True),
        some("required", names),
        some("dependencies dependentRequired", lambda: {random.choice(NAMES): names()}),
    ]
    if targets:
        makers += [some("$ref", lambda: random.choice(targets))] * 2
    if depth < 3:
        makers += 2 * [
            some("properties", lambda: {name: inner() for name in names()}),
            some("patternProperties", lambda: {random.choice(PATTERNS): inner()}),
            some("additionalProperties", lambda: random.random() < 0.6 and inner()),
            some("items propertyNames", inner),
            lambda: {"prefixItems": several(inner)} if draft == 2020 else {"items": several(inner), "additionalItems": inner()},
            lambda: {"contains": inner(), random.choice(["minContains", "maxContains", "x"]): random.randrange(3)},
            some("allOf anyOf oneOf", lambda: several(same)),
            some("not", same),
            lambda: {"if": same(), **{word: same() for word in random.sample(["then", "else"], random.randint(1, 2))}},
            some("dependencies dependentSchemas", lambda: {random.choice(NAMES): same()}),
        ]
        # For 2019-09 the library departs from the specification in what counts as evaluated; the official suite judges that draft.
        if draft != 2019:
            makers += [some("unevaluatedItems unevaluatedProperties", lambda: random.random() < 0.5 and inner())] * 3
    schema = {}
    for _ in range(random.randint(1, 3 if depth else 4)):
        schema.update(random.choice(makers)())
    # The library fails on this pair, although `additionalItems` only counts beside a list.
    if isinstance(schema.get("items"), bool):
        schema.pop("additionalItems", None)
    return schema


def judged(validator, payload):
    found = []

    def members(pairs):
        if len(dict(pairs)) < len(pairs):
            found.append("key twice in an object")
        return dict(pairs)

    def fraction(text):
        if len(text) > 8 or abs(float(text)) > 1e9 or float(text) == 0 and "e" in text.lower():
            raise OverflowError
        return float(text)

    def whole(text):
        if len(text) > 15:
            raise OverflowError
        return int(text)

    try:
        record = json.loads(payload.decode(), object_pairs_hook=members, parse_float=fraction, parse_int=whole)
    except OverflowError:
        return None
    except ValueError:
        return Sample(payload, False)
    if b"\\n" in payload or b"\\r" in payload:
        return None
    accepts = validator.is_valid(record)
    return Sample(payload, accepts, found[0] if found and accepts else None)


def case(random):
    draft = random.choice(list(DRAFTS))
    references, targets = [], []
    if random.random() < 0.3:
        references.append(("common.json", {**subschema(random, draft, [], 0, []), "definitions": {"c": subschema(random, draft, [], 1, [])}}))
        targets += ["common.json", "common.json#/definitions/c"]
    definitions = {"d": subschema(random, draft, targets, 1, [*targets, "#/definitions/d"])}
    targets = [*targets, "#/definitions/d"]
    schema = {"$schema": DRAFTS[draft], **subschema(random, draft, targets, 0, [*targets, "#"]), "definitions": definitions}
    specification = specification_with(DRAFTS[draft])
    registry = referencing.Registry().with_resources((name, specification.create_resource(each)) for name, each in references)
    validator = jsonschema.validators.validator_for(schema)(schema, registry=registry)
    found = Case("JSON", json.dumps(schema), [(name, json.dumps(each)) for name, each in references])
    for _ in range(25):
        payload = json.dumps(value(random), ensure_ascii=random.random() < 0.3, indent=random.choice([None, None, 1])).encode()
        samples = [judged(validator, data) for data in (payload, damaged(random, payload, b'{}[]",:\\u0123.e-+ ab\t'))]
        found.samples += filter(None, samples)
    return found
