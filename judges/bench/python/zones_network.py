"""The network of three zones. Each host is a network namespace, whose name is its address `10.8.ZONE.NUMBER`.

This program's own namespace has the store. It routes between the hosts, and nftables counts the packets that change their zone.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from zones_processes import run

ZONES = (1, 2, 3)
STORE_ADDRESS = "10.8.0.1"


def address(zone: int, number: int) -> str:
    return f"10.8.{zone}.{number}"


def subnet(zone: int) -> str:
    return f"{address(zone, 0)}/24"


def lay_out(hosts: Iterable[str]) -> None:
    """Packets have 9001 bytes at most, as in AWS, so that their headers count as there."""
    script = f"""mount -t tmpfs tmpfs /run; mkdir /run/netns; ip link set lo up; ip address add {STORE_ADDRESS}/32 dev lo
        echo 1 >/proc/sys/net/ipv4/ip_forward
        nft 'add table ip zones; add counter ip zones crossed'
        nft 'add chain ip zones cut {{ type filter hook forward priority -1; }}'
        nft 'add chain ip zones between {{ type filter hook forward priority 0; }}'
    """
    for zone in ZONES:
        script += f"nft 'add rule ip zones between ip saddr {subnet(zone)} ip daddr != {subnet(zone)} counter name crossed'\n"

    for index, host in enumerate(hosts):
        router = host.rpartition(".")[0] + ".1"
        script += f"""ip netns add {host}
            ip link add port{index} mtu 9001 type veth peer name eth0 mtu 9001 netns {host}
            ip address add {router} peer {host} dev port{index}; ip link set port{index} up
            ip -n {host} address add {host} peer {router} dev eth0; ip -n {host} link set lo up
            ip -n {host} link set eth0 gso_max_segs 1 up; ip -n {host} route add default via {router}
        """
    run("sh", "-e", script=script)


def crossed_bytes() -> int:
    return int(re.findall(r"bytes (\d+)", run("nft", "list counter ip zones crossed"))[0])


@contextmanager
def cut(host: str, others: Iterable[str]) -> Iterator[None]:
    """Drops all packets between a host and the others."""
    group = "{ " + ", ".join(others) + " }"
    run("nft", f"add rule ip zones cut ip saddr {host} ip daddr {group} drop")
    run("nft", f"add rule ip zones cut ip saddr {group} ip daddr {host} drop")
    try:
        yield
    finally:
        run("nft", "flush chain ip zones cut")
