"""The questions of `analysts.sql`, asked of the node and of PostgreSQL over the same rows."""

import csv
import io
import json
import re
from pathlib import Path

import shop
from bed import QUICK, SEED, WORK, Node, Postgres, check, execute, output, refusal, tool
from compare import Answer, ask, assert_equal, fixes_order


def questions(file):
    """Each question of a file as its title and its statements. Those before the last one change settings."""
    _, *pieces = re.split(r"^-- (.*)\n", Path(__file__).with_name(file).read_text(), flags=re.MULTILINE)
    return [(title, text.strip().removesuffix(";").split(";\n")) for title, text in zip(pieces[::2], pieces[1::2])]


def compare(node, postgres, title, statements):
    *settings, question = statements
    with node.connect() as ours, postgres.connect() as theirs:
        for setting in settings:
            ours.execute(setting)
            theirs.execute(setting)
        if title.startswith("mistake:"):
            given, right = refusal(ours, question), refusal(theirs, question)
            # The class says whether the statement or the data is at fault.
            assert given.sqlstate[:2] == right.sqlstate[:2], f"the error is {given.sqlstate} ({given}) in place of {right.sqlstate} ({right})"
            return
        right = ask(theirs, question)
        assert right.rows or title.startswith("nothing:"), "PostgreSQL has no rows for it, so it tests little"
        assert_equal(ask(ours, question), right, fixes_order(question))


def run():
    node, postgres = Node(), Postgres("analysts")
    for table in shop.tables(SEED, 400 if QUICK else 20_000):
        node.create(table)
        postgres.create(table)
    for title, statements in questions("analysts.sql"):
        with check(title):
            compare(node, postgres, title, statements)
    command_line(postgres)


def command_line(postgres):
    question = "select name, country, count(*) as orders, max(total) as largest from customers c join orders o on o.customer_id = c.id group by 1, 2 order by 1, 2"
    with postgres.connect() as connection:
        right = ask(connection, question)
    query = tool("query", question)
    with check("ottla query prints CSV"):
        names, *rows = csv.reader(io.StringIO(output(*query, "--format", "csv")))
        assert_equal(Answer(names, [(name, country or None, int(orders), float(largest)) for name, country, orders, largest in rows]), right)
    with check("ottla query writes a file of JSON lines"):
        output(*query, "--output", WORK / "answer.jsonl")
        rows = [json.loads(line) for line in (WORK / "answer.jsonl").read_text().splitlines()]
        assert_equal(Answer(list(rows[0]), [tuple(row.values()) for row in rows]), right)
    with check("ottla query fails with the name of a missing topic"):
        said = execute(*tool("query", "select * from odrers"))
        assert said.returncode != 0 and "odrers" in said.stderr, said
