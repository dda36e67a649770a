"""Random Avro schemas and records, judged by fastavro."""

import io
import json

import fastavro
from fastavro._read_py import read_data
from fastavro.io.binary_decoder import BinaryDecoder

from cases import Case, Sample, damaged, integer, text, zigzag

PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"]


class Types:
    def __init__(self, random):
        self.random, self.named, self.complete = random, {}, []

    def any(self, depth, may_be_union=True):
        random = self.random
        kind = random.choice(["primitive"] * 3 + ["enum", "fixed", "known"] + ["record", "array", "map", "union"] * (depth < 4))
        if kind == "known" and self.complete:
            return random.choice(self.complete)
        if kind in ("record", "enum", "fixed"):
            return self.declare(kind, depth)
        if kind in ("array", "map"):
            return {"type": kind, "items" if kind == "array" else "values": self.any(depth + 1)}
        if kind == "union" and may_be_union:
            # Any record may be named here, also one around this union: null ends the recursion.
            extra = random.choice(list(self.named)) if self.named and random.random() < 0.4 else self.declare("record", depth)
            return ["null", *random.sample(PRIMITIVES[1:], random.randrange(3)), extra]
        return random.choice(PRIMITIVES)

    def declare(self, kind, depth):
        name = f"shop.T{len(self.named)}"
        schema = self.named[name] = {"type": kind, "name": name}
        if kind == "record":
            schema["fields"] = [{"name": f"f{n}", "type": self.any(depth + 1)} for n in range(self.random.randrange(5))]
        elif kind == "enum":
            schema["symbols"] = [f"S{n}" for n in range(self.random.choice([1, 3, 70]))]
        else:
            schema["size"] = self.random.choice([0, 1, 6])
        self.complete.append(name)
        return schema

    def write(self, schema, depth=0):
        """Writes by hand, because fastavro never writes several blocks, or blocks with their size."""
        random = self.random
        if isinstance(schema, list):
            index = random.randrange(len(schema)) if depth < 6 else 0
            return zigzag(index) + self.write(schema[index], depth + 1)
        schema = self.named.get(schema, {"type": schema}) if isinstance(schema, str) else schema
        match schema["type"]:
            case "record":
                return b"".join(self.write(field["type"], depth + 1) for field in schema["fields"])
            case "array" | "map":
                return b"".join(self.block(schema, depth) for _ in range(random.randrange(3) * (depth < 6))) + b"\0"
            case "enum":
                return zigzag(random.randrange(len(schema["symbols"])))
            case "boolean":
                return bytes([random.randrange(2)])
            case "int" | "long":
                return zigzag(integer(random, 32 if schema["type"] == "int" else 64))
            case "string" | "bytes":
                data = text(random).encode() if schema["type"] == "string" else random.randbytes(random.randrange(6))
                return zigzag(len(data)) + data
        return random.randbytes(schema.get("size", {"float": 4, "double": 8}.get(schema["type"], 0)))

    def block(self, schema, depth):
        count = self.random.randint(1, 3)
        parts = [schema["items"]] if schema["type"] == "array" else ["string", schema["values"]]
        data = b"".join(self.write(part, depth + 1) for part in parts * count)
        return (zigzag(count) if self.random.random() < 0.7 else zigzag(-count) + zigzag(len(data))) + data


class TooLong(Exception):
    """The library would build too many empty items to wait for."""


class Observer(BinaryDecoder):
    """Notes what fastavro lets pass although Avro's specification forbids it."""

    difference = None

    def note(self, is_wrong, difference):
        if is_wrong:
            self.difference = self.difference or difference

    def number(self, bits, length, difference):
        start = self.fo.tell()
        value = BinaryDecoder.read_long(self)
        self.note(not -(1 << bits - 1) <= value < 1 << bits - 1 or self.fo.tell() - start > length, difference)
        return value

    def read_long(self):
        return self.number(64, 10, "long beyond 64 bits")

    def read_int(self):
        return self.number(32, 5, "int beyond 32 bits")

    def read_boolean(self):
        value = super().read_boolean()
        self.note(self.fo.getbuffer()[self.fo.tell() - 1] > 1, "boolean above 1")
        return value

    def read_index(self):
        index = self.read_long()
        self.note(index < 0, "negative index")
        return index

    read_enum = read_index

    def read_array_start(self):
        pass

    read_map_start = read_array_start

    def iter_array(self):
        while count := self.read_long():
            # The compiled reader cannot negate this count, and takes the block for empty.
            self.note(count == -(1 << 63), "block of 2^63 items")
            size = self.read_long() if count < 0 else None
            start = self.fo.tell()
            for position in range(abs(count)):
                if position > 5000:
                    raise TooLong
                yield
            self.note(size not in (None, self.fo.tell() - start), "wrong size of a block")

    iter_map = iter_array


def judged(schema, named, payload):
    observer = Observer(io.BytesIO(payload))
    try:
        read_data(observer, schema, {"writer": named, "reader": {}}, None, {})
    except TooLong:
        return None
    except Exception:
        # The compiled reader wraps a number beyond 64 bits around, and may then loop for hours.
        if observer.difference == "long beyond 64 bits":
            return Sample(payload, False)
    observer.note(observer.fo.tell() < len(payload), "bytes after the value")
    try:
        fastavro.schemaless_reader(io.BytesIO(payload), schema)
    except Exception:
        return Sample(payload, False)
    return Sample(payload, True, observer.difference)


def case(random):
    types = Types(random)
    referenced = [types.declare("record", 2) for _ in range(random.choice([0, 0, 1, 2]))]
    root = types.declare("record", 0) if random.random() < 0.8 else types.any(0)
    # The library gets one schema, with each reference as the type of an empty array before the value.
    parts = [*({"type": "array", "items": schema} for schema in referenced), root]
    fields = [{"name": f"p{n}", "type": part} for n, part in enumerate(parts)]
    named = {}
    whole = fastavro.parse_schema({"type": "record", "name": "Whole", "fields": fields}, named)
    prefix = bytes(len(referenced))
    found = Case("AVRO", json.dumps(root), [(schema["name"], json.dumps(schema)) for schema in referenced])
    for _ in range(8):
        valid = types.write(root)
        for payload in [valid, *(damaged(random, valid) for _ in range(4))]:
            if root == "bytes":
                # Confluent's serializers do not call the library for this schema, and write the value as it is.
                found.samples.append(Sample(payload, True))
            elif sample := judged(whole, named, prefix + payload):
                assert sample.is_valid or payload is not valid, (root, valid)
                found.samples.append(Sample(payload, sample.library_accepts, sample.difference))
    return found
