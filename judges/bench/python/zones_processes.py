"""Runs programs in the current folder, and waits for conditions."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path

SOURCES = Path(__file__).parent

Process = subprocess.Popen[bytes]


def run(*words: str, script: str = "") -> str:
    return subprocess.run(words, input=script, text=True, stdout=subprocess.PIPE, check=True).stdout


def start(name: str, *words: str, host: str | None = None) -> Process:
    """Starts a program in the network namespace of a host, with its output in NAME.out and its errors in NAME.log."""
    inside = ["nsenter", f"--net=/run/netns/{host}"] if host else []
    with open(f"{name}.out", "wb") as output, open(f"{name}.log", "ab") as log:
        return subprocess.Popen([*inside, *words], stdout=output, stderr=log)


def cpu_ticks() -> tuple[int, int]:
    """The idle time and the whole time of the machine's processors."""
    user, nice, system, idle, *others = map(int, Path("/proc/stat").read_text().split()[1:9])
    return idle, user + nice + system + idle + sum(others)


def until(holds: Callable[[], object], what: str, seconds: float = 90) -> None:
    """Repeats a call until it neither fails nor returns False."""
    end = time.time() + seconds
    cause = ""
    while time.time() < end:
        try:
            if holds() is not False:
                return
        except (OSError, subprocess.CalledProcessError) as error:
            cause = f": {error}"
        time.sleep(0.5)

    raise TimeoutError(f"waited {seconds} s for {what}{cause}")
