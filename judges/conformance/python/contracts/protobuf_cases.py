"""Random Protobuf schemas and records, judged by Google's package.

Each schema is built twice, as text and as a descriptor, so that no protoc is needed.
"""

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2
from google.protobuf.message import DecodeError

from cases import Case, Sample, damaged, integer, text, varint, zigzag

Field = descriptor_pb2.FieldDescriptorProto
SCALARS = "double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string string string bytes".split()
WIRE_TYPES = {
    **dict.fromkeys([Field.TYPE_DOUBLE, Field.TYPE_FIXED64, Field.TYPE_SFIXED64], 1),
    **dict.fromkeys([Field.TYPE_STRING, Field.TYPE_BYTES, Field.TYPE_MESSAGE], 2),
    **dict.fromkeys([Field.TYPE_FLOAT, Field.TYPE_FIXED32, Field.TYPE_SFIXED32], 5),
}


class File:
    """A file with its text, and the index of each message by its name."""

    def __init__(self, random, package, imported):
        self.random, self.is_proto3 = random, random.random() < 0.6
        syntax = "proto3" if self.is_proto3 else "proto2"
        imports = ["google/protobuf/timestamp.proto", *(file.proto.name for file in imported)]
        self.proto = descriptor_pb2.FileDescriptorProto(name=f"{package}.proto", package=package, syntax=syntax, dependency=imports)
        self.enum = f".{package}.Kind"
        self.proto.enum_type.add(name="Kind", value=[{"name": f"K{n}", "number": n} for n in (0, 1, 5)])
        self.indexes = {}
        self.declare(self.proto.message_type, f".{package}", [])
        self.types = [*self.indexes, ".google.protobuf.Timestamp", *(name for file in imported for name in file.indexes)]
        self.text = f'syntax = "{syntax}"; package {package};\n' + "".join(f'import "{name}";\n' for name in imports)
        self.text += "enum Kind { K0 = 0; K1 = 1; K5 = 5; }\n"
        self.text += "".join(self.fill(message, f".{package}") for message in self.proto.message_type)

    def declare(self, messages, scope, index):
        for position in range(self.random.randint(0 if index else 1, 2 if len(index) < 3 else 0)):
            message = messages.add(name=f"M{len(index)}{position}")
            self.indexes[f"{scope}.{message.name}"] = [*index, position]
            self.declare(message.nested_type, f"{scope}.{message.name}", [*index, position])

    def fill(self, message, scope):
        random, scope = self.random, f"{scope}.{message.name}"
        lines = [self.fill(nested, scope) for nested in message.nested_type]
        numbers = random.sample([*range(1, 9), 16, 300, 536870911], random.randrange(8))
        chosen = numbers[:2] if random.random() < 0.3 else []
        if chosen:
            message.oneof_decl.add(name="choice")
            fields = [f"{self.field(message, f'f{n}', n, oneof_index=0)} f{n} = {n};" for n in chosen]
            lines.append(f"oneof choice {{ {' '.join(fields)} }}")
        for number in numbers[len(chosen) :]:
            name, form = f"f{number}", random.choice(["optional"] * 3 + ["repeated", "repeated", "map", "required"])
            if form == "map":
                entry = message.nested_type.add(name=f"F{number}Entry", options={"map_entry": True})
                key, value = self.field(entry, "key", 1, random.choice(["string", "int32"])), self.field(entry, "value", 2)
                message.field.add(name=name, number=number, label="LABEL_REPEATED", type="TYPE_MESSAGE", type_name=f"{scope}.{entry.name}")
                lines.append(f"map<{key}, {value}> {name} = {number};")
                continue
            word = "" if self.is_proto3 and form != "repeated" else form
            kind = random.choice([*SCALARS, self.enum]) if word == "required" else None
            lines.append(f"{word} {self.field(message, name, number, kind, word or 'optional')} {name} = {number};")
        return f"message {message.name} {{\n" + "\n".join(lines) + "\n}\n"

    def field(self, message, name, number, kind=None, label="optional", **more):
        kind = kind or self.random.choice(self.random.choice([SCALARS, SCALARS, SCALARS, self.types, self.types, [self.enum]]))
        if kind in SCALARS:
            more["type"] = f"TYPE_{kind.upper()}"
        else:
            more.update(type="TYPE_ENUM" if kind == self.enum else "TYPE_MESSAGE", type_name=kind)
        message.field.add(name=name, number=number, label=f"LABEL_{label.upper()}", **more)
        return kind


def written(random, descriptor, depth=0):
    """Writes by hand, to get fields in any order, and lists both packed and not."""
    parts = []
    for field in descriptor.fields:
        is_wanted = field.is_required or descriptor.GetOptions().map_entry or depth < 3 and random.random() < 0.7
        values = [value(random, field, depth) for _ in range(is_wanted * (random.randrange(4) if field.is_repeated else 1))]
        wire_type = WIRE_TYPES.get(field.type, 0)
        if field.is_repeated and wire_type != 2 and random.random() < 0.5:
            values, wire_type = [b"".join(values)], 2
        parts += [varint(field.number << 3 | wire_type) + (varint(len(data)) if wire_type == 2 else b"") + data for data in values]
    if random.random() < 0.1 and not descriptor.GetOptions().map_entry:
        parts.append(random.choice([b"\x60\x07", b"\x62\x02\xff\xff", b"\x63\x08\x01\x6b\x6c\x64"]))
    random.shuffle(parts)
    return b"".join(parts)


def value(random, field, depth):
    match field.type:
        case Field.TYPE_MESSAGE:
            return written(random, field.message_type, depth + 1)
        case Field.TYPE_STRING:
            return text(random).encode()
        case Field.TYPE_ENUM:
            return varint(random.choice([0, 1, 5]))
    size = {1: 8, 2: random.randrange(5), 5: 4}.get(WIRE_TYPES.get(field.type))
    return varint(integer(random, 64) % (1 << 64)) if size is None else random.randbytes(size)


def fields_of(data, at=0):
    """The number, wire type and content of each field in bytes that the library has read, and the place of their end."""

    def number():
        nonlocal at
        start = at
        while data[at] & 0x80:
            at += 1
        at += 1
        return sum((byte & 0x7F) << 7 * n for n, byte in enumerate(data[start:at]))

    found = []
    while at < len(data) and (tag := number()) & 7 != 4:
        if tag & 7 == 0:
            content = number()
        elif tag & 7 == 3:
            content, at = fields_of(data, at)
        else:
            size = number() if tag & 7 == 2 else 8 if tag & 7 == 1 else 4
            content, at = data[at : at + size], at + size
        found.append((tag >> 3, tag & 7, content))
    return found, at


def differences(descriptor, data):
    present = set()
    for number, wire_type, content in fields_of(data)[0]:
        if not (field := descriptor.fields_by_number.get(number)):
            continue
        present.add(number)
        if wire_type != WIRE_TYPES.get(field.type, 0):
            if wire_type != 2 or not field.is_repeated:
                yield "known field with another wire type"
        elif field.type == Field.TYPE_MESSAGE:
            yield from differences(field.message_type, content)
        elif field.type == Field.TYPE_STRING and content.decode(errors="ignore").encode() != content:
            yield "text of proto2 that is not UTF-8"
        elif field.type == Field.TYPE_ENUM and field.is_required and content % (1 << 32) not in field.enum_type.values_by_number:
            yield "part of a message without a required field"
    if any(field.is_required and field.number not in present for field in descriptor.fields):
        yield "part of a message without a required field"


def judged(descriptor, index, data):
    try:
        # Java's parser asks for the required fields itself; Python's leaves that to the caller.
        accepts = message_factory.GetMessageClass(descriptor).FromString(data).IsInitialized()
    except DecodeError:
        accepts = False
    return Sample(index + data, accepts, next(differences(descriptor, data), None) if accepts else None)


def case(random):
    imported = [File(random, "common", [])] if random.random() < 0.4 else []
    file = File(random, "shop", imported)
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(timestamp_pb2.DESCRIPTOR.serialized_pb)
    for each in [*imported, file]:
        pool.Add(each.proto)
    found = Case("PROTOBUF", file.text, [(each.proto.name, each.text) for each in imported])
    for _ in range(8):
        name, positions = random.choice(list(file.indexes.items()))
        index = b"\0" if positions == [0] and random.random() < 0.8 else b"".join(map(zigzag, [len(positions), *positions]))
        descriptor = pool.FindMessageTypeByName(name[1:])
        valid = written(random, descriptor)
        samples = [judged(descriptor, index, data) for data in [valid, *(damaged(random, valid) for _ in range(4))]]
        assert samples[0].is_valid, (file.text, name, valid)
        found.samples += samples
    return found
