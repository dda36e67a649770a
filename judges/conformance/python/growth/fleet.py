"""MQTT devices that return after an outage, each to one command."""

import asyncio
from collections.abc import Iterator
from functools import partial
from statistics import median

from .clients import Device
from .node import MIB, PORTS, Bed, Server, Step, produce
from .users import for_each


def command(number: int) -> str:
    return f"{number:100}"


async def come_back(server: Server, count: int) -> tuple[float, float]:
    """The MiB and the CPU seconds until all devices have their command, and their sessions are stored."""
    devices = []

    async def fetch_command(number: int) -> None:
        device = await Device.connect(f"truck-{number}")
        devices.append(device)
        assert await asyncio.wait_for(device.message(), 120) == command(number).encode()

    await asyncio.sleep(2)
    before = server.usage()
    await for_each(range(count), fetch_command, at_once=100)
    await asyncio.sleep(2)
    after = server.usage()

    for device in devices:
        device.close()
    return after.network_mib - before.network_mib, after.cpu_seconds - before.cpu_seconds


async def among_telemetry(bed: Bed, rules: str, subscription: str) -> None:
    """The other records exceed `ottla.mqtt.offline.bytes`, and grow with the fleet."""
    costs = []
    for count in (100, 1000) if bed.is_quick else (1000, 10_000):
        with bed.node(f"ottla.mqtt.offline.bytes={MIB}\nottla.mqtt.topics={rules}") as node:
            bed.create_topic("mqtt", 4)
            await for_each(range(count), lambda number: Device.register(f"truck-{number}", subscription.format(number)))
            kinds = ["gps"] * 30 + ["commands"]
            produce("mqtt", ((f"{kind}/truck-{number}", command(number)) for number in range(count) for kind in kinds))
            costs.append(await come_back(node, count))
        bed.note(f"{count} devices among telemetry", subscription, f"{costs[-1][0]:.1f} MiB", f"{costs[-1][1]:.2f} s")

    (small_mib, small_seconds), (large_mib, large_seconds) = costs
    assert large_mib <= 20 * small_mib and large_seconds <= 15 * small_seconds + 1, costs


async def outage(server: Server, count: int) -> tuple[float, float]:
    await for_each(range(count), lambda number: Device.register(f"truck-{number}", f"commands/truck-{number}"))
    sender = await Device.connect("sender", is_clean=True)
    for number in range(count):
        await sender.publish(f"commands/truck-{number}", command(number))
    await sender.leave()
    return await come_back(server, count)


async def beside_mosquitto(bed: Bed) -> None:
    count = 500 if bed.is_quick else 10_000
    config = bed.work / "mosquitto.conf"
    config.write_text(f"listener {PORTS['mqtt']} 127.0.0.1\nallow_anonymous true\nuser root\n")

    costs: dict[str, list[tuple[float, float]]] = {"Ottla": [], "mosquitto": []}
    for _ in range(1 if bed.is_quick else 3):
        with bed.node() as node:
            costs["Ottla"].append(await outage(node, count))
        rival = Server(["mosquitto", "-c", str(config)], bed.work / "mosquitto.log", [PORTS["mqtt"]])
        costs["mosquitto"].append(await outage(rival, count))
        rival.stop()

    for product, rounds in costs.items():
        seconds = sorted(round(seconds, 2) for _, seconds in rounds)
        bed.note(f"{count} devices", product, f"{median(mib for mib, _ in rounds):.1f} MiB", f"{seconds} s")
    assert all(mib * MIB < count * 10_000 for mib, _ in costs["Ottla"]), costs


def steps(bed: Bed) -> Iterator[Step]:
    yield "the cost of a returning fleet is linear", partial(among_telemetry, bed, "#:mqtt", "commands/truck-{}")
    yield "the same with one filter for all, which a rule narrows", partial(among_telemetry, bed, "+/%c:mqtt", "commands/#")
    yield "each device gets its command from Ottla and from mosquitto", partial(beside_mosquitto, bed)
