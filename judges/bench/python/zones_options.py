"""What the command line asks of a part, and the tables that parts print."""

from collections.abc import Iterable
from dataclasses import dataclass

from zones_cluster import Programs


@dataclass(frozen=True)
class Options:
    programs: Programs
    rounds: int
    cases: list[str]
    # How long `producers` measures each case.
    seconds: float

    def select(self, names: Iterable[str]) -> list[str]:
        """A pattern selects the names that have all of its parts: `java/store` selects `paced/java/store` and `many/java/store`."""
        known = list(names)
        selected = set() if self.cases else set(known)
        for pattern in self.cases:
            matching = {name for name in known if set(pattern.split("/")) <= set(name.split("/"))}
            if not matching:
                raise SystemExit(f"no case matches {pattern}; there are {', '.join(known)}")
            selected |= matching

        return [name for name in known if name in selected]


def print_row(*cells: object) -> None:
    print("|", " | ".join(map(str, cells)), "|")


def print_head(*titles: str) -> None:
    print()
    print_row(*titles)
    print_row(*["---"] * len(titles))
