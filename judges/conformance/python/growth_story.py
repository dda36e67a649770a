"""The growth suite. Usage: growth_story.py WORK OTTLA quick|full scale|churn|crowd|fleet [PART OF A STEP'S NAME]"""

import asyncio
import os
import resource
import sys
from collections.abc import Iterator
from pathlib import Path

from growth import churn, crowd, fleet, scale
from growth.node import Bed
from machines import run, tell

PARTS = {"scale": scale.steps, "churn": churn.steps, "crowd": crowd.steps, "fleet": fleet.steps}


def story(work: Path) -> Iterator[str]:
    bed = Bed(work, Path(sys.argv[2]).resolve(), is_quick=sys.argv[3] == "quick")
    os.chdir(work)
    # Packets of the usual size let the small receive buffers of the clients work as on a real network.
    run("ip", "link", "set", "lo", "up", "mtu", "9000")
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))

    for name, step in PARTS[sys.argv[4]](bed):
        if all(part in name for part in sys.argv[5:]):
            yield name
            asyncio.run(step())


tell(story)
