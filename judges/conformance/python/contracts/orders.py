"""A shop's orders in all three formats, small and large, to measure the speed with."""

import io
import json
import random
import uuid

import fastavro

from cases import Case, Sample, varint

STATUSES = ["NEW", "PAID", "SHIPPED"]


def avro_record(name, /, **fields):
    return {"type": "record", "name": name, "fields": [{"name": name, "type": kind} for name, kind in fields.items()]}


def json_object(**fields):
    return {"type": "object", "properties": fields, "required": list(fields), "additionalProperties": False}


AVRO = avro_record(
    "Order",
    id="string",
    created="string",
    status={"type": "enum", "name": "Status", "symbols": STATUSES},
    customer=avro_record("Customer", id="long", name="string", email="string"),
    note=["null", "string"],
    items={"type": "array", "items": avro_record("Item", sku="string", title="string", quantity="int", cents="long", gift="boolean")},
)
PROTOBUF = """syntax = "proto3";
message Order { string id = 1; string created = 2; Status status = 3; Customer customer = 4; string note = 5; repeated Item items = 6; }
message Customer { int64 id = 1; string name = 2; string email = 3; }
message Item { string sku = 1; string title = 2; int32 quantity = 3; int64 cents = 4; bool gift = 5; }
enum Status { NEW = 0; PAID = 1; SHIPPED = 2; }
"""
JSON = json_object(
    id={"type": "string", "pattern": "^[0-9a-f-]{36}$"},
    created={"type": "string", "format": "date-time"},
    status={"enum": STATUSES},
    customer=json_object(id={"type": "integer"}, name={"type": "string", "maxLength": 100}, email={"type": "string", "format": "email"}),
    note={"oneOf": [{"type": "null"}, {"type": "string"}]},
    items={
        "type": "array",
        "items": json_object(
            sku={"type": "string", "pattern": "^[A-Z]{2}-\\d+$"},
            title={"type": "string", "minLength": 1},
            quantity={"type": "integer", "minimum": 1, "maximum": 1000},
            cents={"type": "integer", "minimum": 0},
            gift={"type": "boolean"},
        ),
    },
)


def order(chance, items):
    def item():
        title = " ".join(chance.choices(["blue", "cotton", "shirt", "large", "kettle", "steel", "lamp", "oak", "café"], k=chance.randint(1, 4)))
        sku = f"AB-{chance.randrange(10**6)}"
        return {"sku": sku, "title": title, "quantity": chance.randint(1, 12), "cents": chance.randrange(50000), "gift": chance.random() < 0.2}

    name = chance.choice(["Ada Byron", "Jürgen Groß", "Li Wei", "Olivia Fernandez"])
    return {
        "id": str(uuid.UUID(int=chance.getrandbits(128))),
        "created": f"2026-03-{chance.randint(10, 28)}T10:{chance.randint(10, 59)}:07.123Z",
        "status": chance.choice(STATUSES),
        "customer": {"id": chance.randrange(10**9), "name": name, "email": f"user{chance.randrange(10**5)}@example.com"},
        "note": chance.choice([None, 'Ring twice, "Smith"']),
        "items": [item() for _ in range(items)],
    }


def as_avro(record):
    out = io.BytesIO()
    fastavro.schemaless_writer(out, AVRO, record)
    return out.getvalue()


def as_protobuf(record):
    data = b""
    for number, (name, values) in enumerate(record.items(), 1):
        values = STATUSES.index(values) if name == "status" else values
        for value in filter(None, values if isinstance(values, list) else [values]):
            if isinstance(value, int):
                data += varint(number << 3) + varint(value)
            else:
                content = value.encode() if isinstance(value, str) else as_protobuf(value)
                data += varint(number << 3 | 2) + varint(len(content)) + content
    return data


def cases():
    chance = random.Random(1)
    formats = [
        ("AVRO", json.dumps(AVRO), as_avro, [3, 55]),
        ("PROTOBUF", PROTOBUF, lambda record: b"\0" + as_protobuf(record), [2, 50]),
        ("JSON", json.dumps(JSON), lambda record: json.dumps(record, separators=(",", ":"), ensure_ascii=False).encode(), [0, 3, 20]),
    ]
    for name, schema, write, sizes in formats:
        for items in sizes:
            yield Case(name, schema, [], [Sample(write(order(chance, items)), True) for _ in range(500)])
