"""What the generators yield: a schema with payloads, each with the verdict that a contract must give."""

from dataclasses import dataclass, field


@dataclass
class Sample:
    """The bytes after the schema's id. `difference` says why a contract refuses them although the format's library reads them."""

    payload: bytes
    library_accepts: bool
    difference: str | None = None

    @property
    def is_valid(self):
        return self.library_accepts and self.difference is None


@dataclass
class Case:
    """`type` is the registry's name of the language; `references` are pairs of name and text, in the order of registration."""

    type: str
    schema: str
    references: list = field(default_factory=list)
    samples: list = field(default_factory=list)


def damaged(random, payload, alphabet=b"\x00\x01\x02\x03\x08\x0a\x0b\x0c\x7f\x80\xc3\xff"):
    data = bytearray(payload)
    for _ in range(random.choice([1, 1, 1, 2, 3])):
        at = random.randint(0, len(data))
        byte = random.choice(alphabet) if random.random() < 0.7 else random.randrange(256)
        match random.randrange(7):
            case 0:
                del data[at:]
            case 1:
                del data[at : at + random.randint(1, 3)]
            case 2:
                data[at:at] = bytes([byte]) * random.choice([1, 1, 1, 4, 9])
            case 3:
                data[at:at] = data[random.randint(0, len(data)) :][:8]
            case 4 if at < len(data):
                data[at] ^= 1 << random.randrange(8)
            case _:
                data[at : at + 1] = bytes([byte])
    return bytes(data)


def varint(number):
    data = bytearray()
    while number >= 0x80:
        data.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes(data + bytes([number]))


def zigzag(number):
    return varint(number << 1 ^ number >> 63)


def text(random):
    return "".join(random.choices("abc xyz019é€😀", k=random.choice([0, 1, 3, 8, 20])))


def integer(random, bits):
    limit = 1 << random.choice([3, 7, 14, bits - 1])
    return random.choice([-limit, limit - 1, random.randrange(-limit, limit)])
