"""Many readers that are behind, on a node with `ottla.memory` at 512 MiB."""

import asyncio
import shutil
import time
from collections.abc import Iterator, Sequence
from functools import partial

from . import lagging
from .node import MEMORY_MIB, MIB, Bed, Server, Step, until
from .users import (
    ExplodingQuery,
    MqttSubscriber,
    PushQuery,
    RestConsumer,
    Sink,
    Snapshot,
    Stream,
    Subscription,
    User,
    fill,
    for_each,
    metric,
    prepare,
)


# The REST proxy closes a connection that takes nothing for 90 s, so its clients come last.
CROWD: dict[type[User], int] = {Sink: 20, Subscription: 60, MqttSubscriber: 200, PushQuery: 240, Stream: 240, RestConsumer: 240}

# These can begin a backlog at any time.
PROBES: list[type[User]] = [RestConsumer, Stream, PushQuery, MqttSubscriber]

# A kind of reader, with the number and the size of its records.
STALLED_ROWS: list[tuple[type[User], int, int]] = [
    (Subscription, 10, 900_000),
    (Snapshot, 10, 900_000),
    (Snapshot, 2000, 5000),
    (ExplodingQuery, 3, 900_000),
]


def resident(bed: Bed) -> str:
    """The code of an unoptimised binary is several times larger than that of a release, so it is left out."""
    return "RssAnon" if bed.is_quick else "VmRSS"


async def until_quiet(node: Server) -> None:
    async def is_quiet() -> bool:
        before = node.usage().network_mib
        await asyncio.sleep(2)
        return node.usage().network_mib - before < 1

    await until(is_quiet, "the stall of all readers", 300)


async def read_times(probes: Sequence[User], numbers: range) -> list[float]:
    times = []
    for probe in probes:
        start = time.monotonic()
        await probe.open()
        await probe.finish(numbers)
        times.append(round(time.monotonic() - start, 2))
        await probe.remove()
    return times


async def stalled_crowd(bed: Bed) -> None:
    numbers = range(1000 if bed.is_quick else 10_000)
    with bed.node() as node, node.watched(resident(bed)) as memory:
        await prepare(bed, CROWD)
        crowd = [kind(bed, number) for kind, count in CROWD.items() for number in range(count)]
        early = [kind(bed, 1000) for kind in PROBES]
        late = [kind(bed, 1001) for kind in PROBES]
        await for_each(crowd + early + late, lambda user: user.register())
        fill(numbers)
        await until_quiet(node)
        alone = await read_times(early, numbers)

        await for_each(crowd, lambda user: user.open())
        await until_quiet(node)
        # The crowd reads nothing until these have finished, so one that waited for it would never end.
        beside = await read_times(late, numbers)
        bed.note("seconds of one reader of each kind", f"alone {alone}", f"beside the stalled crowd {beside}")
        assert max(memory) < MEMORY_MIB, f"the stalled crowd takes {max(memory):.0f} MiB"
        [line] = [line for line in bed.ottla("top", "--interval", "100ms").splitlines() if line.startswith("Memory")]
        assert all(f" {service} " in line for service in ("rest", "sql", "mqtt", "connect", "query")), line

        start = time.monotonic()
        await asyncio.gather(*(user.finish(numbers) for user in crowd))
        bed.note(f"{len(crowd)} readers", f"peak {max(memory):.0f} MiB", f"{time.monotonic() - start:.0f} s", line)
        await for_each(crowd, lambda user: user.remove())
    assert max(memory) < MEMORY_MIB, f"the crowd takes {max(memory):.0f} MiB"


async def large_records(bed: Bed) -> None:
    numbers = range(2 if bed.is_quick else 5)
    with bed.node() as node, node.watched(resident(bed)) as memory:
        await prepare(bed, PROBES)
        crowd = [kind(bed, number) for number in range(50 if bed.is_quick else 250) for kind in PROBES]
        await for_each(crowd, lambda user: user.register())
        fill(numbers, 900_000)

        async def read(user: User) -> None:
            await asyncio.sleep(user.number / 100)
            await user.open()
            await user.finish(numbers)
            await user.remove()

        await asyncio.gather(*map(read, crowd))
    bed.note(f"{len(crowd)} readers of 900 kB records", f"peak {max(memory):.0f} MiB")
    assert max(memory) < MEMORY_MIB, f"the crowd takes {max(memory):.0f} MiB"


async def stalled_on_large_records(bed: Bed) -> None:
    """Each kind alone has more readers than the memory for large records admits."""
    assert bed.is_quick or shutil.disk_usage(bed.work).free > 12 << 30, "the temporary files need 12 GiB of free disk, of which they take a tenth"
    numbers = range(3)
    with bed.node() as node, node.watched(resident(bed)) as memory:
        await prepare(bed, PROBES)
        crowd = [kind(bed, number) for kind in reversed(PROBES) for number in range(25 if bed.is_quick else 250)]
        probes = [kind(bed, 1000) for kind in PROBES]
        await for_each(crowd + probes, lambda user: user.register())
        fill(numbers, 900_000)
        await for_each(crowd, lambda user: user.open())
        await until_quiet(node)

        beside = await read_times(probes, numbers)
        # A reader that was disconnected for the sake of the probes fails here.
        await asyncio.gather(*(user.finish(numbers) for user in crowd))
        await for_each(crowd, lambda user: user.remove())

        async def has_no_files() -> bool:
            return await metric("ottla_service_spilled_bytes") == 0

        await until(has_no_files, "the end of the temporary files")
    bed.note(f"{len(crowd)} stalled readers of 900 kB records", f"peak {max(memory):.0f} MiB", f"seconds of others {beside}")
    assert max(memory) < MEMORY_MIB, f"the crowd takes {max(memory):.0f} MiB"


async def stalled_on_rows(bed: Bed, kind: type[User], count: int, record_bytes: int) -> None:
    """The records exceed what the sockets of a stalled reader can buffer."""
    numbers = range(count)
    # The smallest process for queries refuses even a single query of a view with such rows.
    is_too_wide = kind is Snapshot and record_bytes > 500_000
    with bed.node(f"ottla.query.process.memory={256 * MIB}" if is_too_wide else "") as node, node.watched(resident(bed)) as memory:
        await prepare(bed, [kind])
        probe, *crowd = [kind(bed, number) for number in range(31 if bed.is_quick else 101)]
        await for_each([probe, *crowd], lambda user: user.register())
        fill(numbers, record_bytes)
        await until_quiet(node)
        await for_each(crowd, lambda user: user.open())
        await until_quiet(node)

        beside = await read_times([probe], numbers)
        await asyncio.gather(*(user.finish(numbers) for user in crowd))
        await for_each(crowd, lambda user: user.remove())
    bed.note(f"{len(crowd)} stalled {kind.title}", record_bytes, f"peak {max(memory):.0f} MiB", f"seconds of another {beside}")
    assert max(memory) < MEMORY_MIB, f"the crowd takes {max(memory):.0f} MiB"


def steps(bed: Bed) -> Iterator[Step]:
    yield "1,000 stalled readers of six kinds stay within the memory, block no other, and finish", partial(stalled_crowd, bed)
    yield "readers of large records take turns within the memory", partial(large_records, bed)
    yield "readers that stall on large records block no other, and finish", partial(stalled_on_large_records, bed)
    for kind, count, size in STALLED_ROWS:
        yield f"stalled {kind.title} block no other, with {size} bytes", partial(stalled_on_rows, bed, kind, count, size)
    yield from lagging.steps(bed)
