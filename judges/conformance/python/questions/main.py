"""Runs one part of the scenario `questions`. Usage: main.py MODULE[.FUNCTION]

It prints a line of JSON for each check. `bed.py` lists the variables of its environment.
"""

import importlib
import sys

module, _, function = sys.argv[1].partition(".")
getattr(importlib.import_module(module), function or "run")()
