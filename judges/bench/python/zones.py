"""Runs one part of the benchmark of ottla.cross.zone in the current folder. It needs empty namespaces for network, mounts and processes."""

import argparse
import sys
from collections.abc import Callable
from functools import partial

import zones_steady
from zones_clients import clients
from zones_cluster import Programs
from zones_cost import cost
from zones_options import Options
from zones_producers import producers

# Each part prints its figures, and returns the violations that it has found.
PARTS: dict[str, Callable[[Options], list[str]]] = {
    **{name: partial(zones_steady.steady, name) for name in zones_steady.PARTS},
    "producers": producers,
    "clients": clients,
    "cost": cost,
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("part", choices=PARTS)
    parser.add_argument("--ottla", required=True)
    parser.add_argument("--weed", required=True)
    parser.add_argument("--go-client", required=True)
    parser.add_argument("--java", action="append", required=True, help="a word of the command that starts a JVM")
    parser.add_argument("--rounds", type=int, required=True)
    parser.add_argument("--seconds", type=float, required=True)
    parser.add_argument("--cases", default="")
    given = parser.parse_args()

    programs = Programs(given.ottla, given.weed, given.go_client, given.java)
    cases = [case for case in given.cases.split(",") if case]
    violations = PARTS[given.part](Options(programs, given.rounds, cases, given.seconds))

    for violation in violations:
        print("FAILED:", violation)
    sys.exit(1 if violations else 0)


main()
