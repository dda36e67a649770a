"""The protocol's own test suite. Most of its scenarios call tools, prompts or resources that only its example server has."""

import json
import subprocess
from pathlib import Path

from bed import HANDSHAKE, OPEN, SITE, STATELESS, WORK

FIXTURES = "calls a tool of the suite's example server"
NOT_OFFERED = "the server has only tools"
NO_SESSIONS = "a warning that the server has no sessions, which are optional"

# Why a scenario, or one check of it, fails: by the beginning of `SCENARIO` or `SCENARIO/CHECK`.
EXPECTED = {
    "completion-": NOT_OFFERED,
    "logging-": NOT_OFFERED,
    "prompts-": NOT_OFFERED,
    "resources-": NOT_OFFERED,
    "sep-2164-resource-not-found": NOT_OFFERED,
    "caching/sep-2549-prompts-": NOT_OFFERED,
    "caching/sep-2549-resources-": NOT_OFFERED,
    "server-sse-multiple-streams/server-sse-multiple-streams-session": NO_SESSIONS,
    "server-sse-polling/server-sse-polling-session": NO_SESSIONS,
    "http-custom-header-server-validation": "no tool repeats an argument in a header",
    "server-stateless/sep-2575-server-rejects-undeclared-capability": FIXTURES,
    "server-stateless/sep-2575-missing-capability-http-400": FIXTURES,
    "server-stateless/sep-2575-http-server-no-independent-requests-on-stream": FIXTURES,
    "server-stateless/sep-2575-server-no-log-without-loglevel": FIXTURES,
    "elicitation-": FIXTURES,
    "input-required-result-": FIXTURES,
    "json-schema-2020-12": FIXTURES,
    "tools-call-": FIXTURES,
}

# The scenarios that must have checks that pass.
APPLICABLE = {
    HANDSHAKE: ["server-initialize", "ping", "tools-list", "dns-rebinding-protection"],
    STATELESS: ["server-stateless", "tools-list", "dns-rebinding-protection", "caching", "http-header-validation"],
}

PROGRAM = Path(SITE["suite"]) / "dist/index.js"
RUNS = {}


def prepare():
    """Starts the suite, which runs beside the other checks."""
    for revision in APPLICABLE:
        options = ["--url", f"http://{OPEN.ports['console']}/mcp", "--suite", "all", "--spec-version", revision]
        command = ["node", PROGRAM, "server", *options, "--output-dir", WORK / f"suite-{revision}"]
        with open(WORK / f"suite-{revision}.log", "w") as log:
            RUNS[revision] = subprocess.Popen(command, stdout=log, stderr=log)


async def run(revision):
    RUNS[revision].wait()
    results = WORK / f"suite-{revision}"
    passed, failed = set(), []
    for file in results.glob("*/checks.json"):
        # server-SCENARIO-TIME
        scenario = file.parent.name.removeprefix("server-").rsplit("-", 6)[0]
        for check in json.loads(file.read_text()):
            name = f"{scenario}/{check['id']}"
            # Also a refusal must have the form of the protocol's schema.
            is_of_form = check["id"] == "wire-schema-valid"
            if check["status"] == "SUCCESS" and not is_of_form:
                passed.add(scenario)
            elif check["status"] in ("FAILURE", "WARNING") and (is_of_form or not name.startswith(tuple(EXPECTED))):
                failed.append(f"{name}: {check.get('errorMessage')}")
    assert not failed, "\n".join(failed)
    assert passed >= set(APPLICABLE[revision]), f"only {sorted(passed)} have passed, see {results}.log"


CHECKS = [(f"the suite passes in the revision {revision}", lambda revision=revision: run(revision)) for revision in APPLICABLE]
