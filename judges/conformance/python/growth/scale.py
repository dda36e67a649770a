"""Each service with its usual number of users, and with ten times as many."""

from collections.abc import Iterator
from dataclasses import asdict, astuple
from functools import partial

from .node import Bed, Step, Usage
from .users import KINDS, PushQuery, Stream, User, for_each, prepare, serve

# What ten times the users may take beyond ten times the cost, since small counts are noisy.
SLACK = Usage(memory_mib=20, network_mib=2, kafka_connections=5, descriptors=10, cpu_seconds=1)
# CPU time and shared fetches also depend on the scheduler.
FACTOR = Usage(memory_mib=10, network_mib=12, kafka_connections=10, descriptors=10, cpu_seconds=15)

POOLED_CONNECTIONS_MAX = 16


async def measure(bed: Bed, kind: type[User], count: int) -> Usage:
    """What the users add to a new node, including the start of their service. Memory is the peak."""
    with bed.node(kind.settings) as node:
        await prepare(bed, [kind])
        users = [kind(bed, number) for number in range(count)]
        before = node.usage()
        with node.watched() as memory:
            await serve(users, range(500 if bed.is_quick else 5000))

        after = node.usage()
        after.memory_mib = max(memory)
        await for_each(users, lambda user: user.remove())
    return Usage(*(max(0, end - start) for start, end in zip(astuple(before), astuple(after))))


async def compare(bed: Bed, kind: type[User]) -> None:
    small = await measure(bed, kind, kind.usual)
    large = await measure(bed, kind, 10 * kind.usual)
    cells = (f"{round(one, 1):g}; {round(ten, 1):g}" for one, ten in zip(astuple(small), astuple(large)))
    bed.note(kind.title, f"{kind.usual}; {10 * kind.usual}", *cells)

    for name, value in asdict(large).items():
        assert value <= getattr(FACTOR, name) * getattr(small, name) + getattr(SLACK, name), f"{name}: {small}, then {large}"
    if kind in (Stream, PushQuery):
        assert large.kafka_connections <= POOLED_CONNECTIONS_MAX, large


def steps(bed: Bed) -> Iterator[Step]:
    bed.note("users", "number", *asdict(SLACK))
    for kind in KINDS:
        yield f"{kind.title}: no count grows faster than their number", partial(compare, bed, kind)
