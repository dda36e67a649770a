"""Runs the checks of the MCP server, and prints a line of JSON for each. Usage: main.py SITE_AS_JSON"""

import asyncio
import json
import time
import traceback

import rights
import suite
import tools
from bed import SITE


def cause(error):
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    place = [frame for frame in traceback.extract_tb(error.__traceback__) if "site-packages" not in frame.filename][-1:]
    return f"{error!r} at {''.join(traceback.format_list(place))}"


for module in (suite, tools, rights):
    checks = [(name, check) for name, check in module.CHECKS if (SITE["only"] or "") in name]
    if checks:
        module.prepare()
    for name, check in checks:
        began, failure = time.monotonic(), None
        try:
            asyncio.run(check())
        except Exception as error:
            traceback.print_exc()
            failure = cause(error)
        print(json.dumps({"check": name, "seconds": time.monotonic() - began, "failure": failure}), flush=True)
