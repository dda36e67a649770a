"""Generated queries, asked of the node and of PostgreSQL over the same rows. Those that differ or are refused are shrunk.

QUERIES in the environment sets how many that PostgreSQL answers are compared. A seed always gives the same ones.
"""

import os
import re
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from random import Random

import psycopg

import grammar
from bed import QUICK, SEED, Node, Postgres, check
from compare import Answer, assert_equal

QUERIES = int(os.environ.get("QUERIES", 1000 if QUICK else 100_000))

# The queries of a round have tables of their own, and one time zone.
ROUND = 250

# One in twenty longer queries is asked. Each takes as long as many short ones.
USUAL_LENGTH = 500

REFUSED_MAX = 0.05

# Shrinking takes many queries, and one fault is often found many times.
SHRUNK_IN_ROUND = 2

TIMEOUT = "20s"


def answer(connection, query):
    cursor = connection.execute(str(query))
    # PostgreSQL has numeric for some rounded results that are doubles here, and varchar is text here.
    names = [column.name if column.name == "rounded" else f"{column.name} {column.type_display.replace('varchar', 'text')}" for column in cursor.description]
    return Answer([re.sub(r"\(.*\)", "", name) for name in names], cursor.fetchall())


def judge(ours, theirs, query, is_ordered):
    """Returns "equal", "invalid", "refused" or "differs", and what was seen."""
    try:
        right = answer(theirs, query)
    except psycopg.Error as error:
        return "invalid", str(error)
    try:
        assert_equal(answer(ours, query), right, is_ordered)
    except psycopg.Error as error:
        assert not ours.broken, f"{query} ends the connection: {error}"
        return "refused", f"{error.sqlstate} {error}"
    except AssertionError as difference:
        return "differs", str(difference)
    return "equal", ""


def shrink(query, is_still_wrong):
    """Puts simpler nodes into the tree as long as the query stays wrong."""
    has_shrunk = True
    while has_shrunk:
        has_shrunk = False
        for node in query.nodes():
            parts, simpler = node.parts, node.simpler
            for candidate in simpler:
                node.parts, node.simpler = [candidate], []
                if is_still_wrong():
                    has_shrunk = True
                    break
                node.parts, node.simpler = parts, simpler


def play(number):
    """The count of each verdict in a round, and the queries that differ or are refused."""
    random, name = Random(f"{SEED} {number}"), f"s{SEED}r{number}"
    servers, tables, zone = (Node(), Postgres(name)), grammar.tables(random, name), random.choice(grammar.ZONES)
    verdicts, findings = Counter(), []
    for table in tables:
        for server in servers:
            server.create(table)
    with servers[0].connect() as ours, servers[1].connect() as theirs:
        for connection in (ours, theirs):
            connection.execute(f"set timezone = '{zone}'; set statement_timeout = '{TIMEOUT}'")
        # Small tables get the plans of large ones.
        ours.execute(f"set debug_parallel_query = {'on' if number % 4 == 1 else 'off'}")
        while verdicts.total() - verdicts["invalid"] < min(ROUND, QUERIES - number * ROUND):
            query, is_ordered = grammar.Generator(random, tables).statement()
            if len(str(query)) > USUAL_LENGTH and random.random() < 0.95:
                continue
            verdict, seen = judge(ours, theirs, query, is_ordered)
            verdicts[verdict] += 1
            if verdict in ("differs", "refused") and verdicts[verdict] <= SHRUNK_IN_ROUND:
                shrink(query, lambda: judge(ours, theirs, query, is_ordered)[0] == verdict)
                seen = judge(ours, theirs, query, is_ordered)[1]
            if verdict in ("differs", "refused"):
                findings.append((verdict, seen, f"in round {number}, in {zone}: {query}"))
                print(*findings[-1], sep="\n", end="\n\n", file=sys.stderr, flush=True)
    for table in tables:
        servers[0].drop(table.name)
    servers[1].remove()
    return verdicts, findings


def run():
    verdicts, findings = Counter(), []
    with check(f"of {QUERIES} generated queries, none differs from PostgreSQL in silence"):
        with ProcessPoolExecutor(2, get_context("fork")) as pool:
            for counts, found in pool.map(play, range(-(-QUERIES // ROUND))):
                verdicts, findings = verdicts + counts, findings + found
        print(dict(verdicts), file=sys.stderr)
        shortest = sorted((f"{query}\n{seen}" for verdict, seen, query in findings if verdict == "differs"), key=len)
        assert not shortest, f"{len(shortest)} differ, such as\n" + "\n".join(shortest[:3])
    with check(f"at most {REFUSED_MAX:.0%} of them are refused"):
        reasons = Counter(seen[:80] for verdict, seen, _ in findings if verdict == "refused")
        assert verdicts["equal"] >= QUERIES * (1 - REFUSED_MAX), f"{dict(verdicts)}; {reasons.most_common(5)}"
