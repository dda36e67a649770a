"""Later changes to a folder that is deployed on three secured nodes. Usage: deployment_changes.py WORK OTTLA quick|full"""

import base64
import json
import os
import sys
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

from confluent_kafka import Producer

from checking import until
from machines import run, tell
from secured_cluster import MODULES, Cluster, basic, client_settings, https

BINARY = sys.argv[2]
WEBHOOK_SECRET = "whsec_" + base64.b64encode(b"the first secret of this webhook").decode()


def ottla(words: str, *more: str, status: int = 0, stdin: str = "") -> str:
    """Runs a tool with the current profile, and returns all that it prints."""
    done = run(BINARY, *words.split(), *more, status=status, stdin=stdin)
    return str(done.stdout + done.stderr)


def expect(output: str, *texts: str) -> None:
    assert all(text in output for text in texts), f"{texts} is not in:\n{output}"


def write(project: str, name: str, text: str) -> None:
    folder = Path(project)
    folder.mkdir(exist_ok=True)
    (folder / "ottla.yaml").write_text(f"name: {project}\n")
    (folder / name).write_text(text)


def check_placement() -> Iterator[str]:
    yield "a region that the folder does not name stays"
    write("eu", "topics.yaml", "topics:\n  - name: eu.orders\n")
    ottla("apply eu")
    ottla("configs --alter --entity-type brokers --entity-default --add-config ottla.placement.prefixes=[eu.:eu-1]")
    until(lambda: "ottla.placement=eu-1" in ottla("configs --describe --topic eu.orders"), "the region")
    expect(ottla("apply eu"), "No changes.")

    yield "a region that a rule of the cluster has narrowed is reported, and is no difference"
    write("eu", "topics.yaml", "topics:\n  - name: eu.orders\n    settings:\n      ottla.placement: eu-*\n")
    expect(ottla("diff eu"), "topics.yaml:4", "stays in eu-1")
    expect(ottla("apply eu"), "No changes.")

    yield "a topic is not moved to another region"
    write("eu", "topics.yaml", "topics:\n  - name: eu.orders\n    settings:\n      ottla.placement: us-*\n")
    expect(ottla("apply eu"), "stays in eu-1", "No changes.")


def check_views() -> Iterator[str]:
    source = "CREATE SOURCE prices (amount bigint);\n"
    view = "CREATE MATERIALIZED VIEW price_count AS SELECT count(*) AS total FROM prices WHERE amount > {};\n"

    yield "the rebuild of a view over a compacted topic needs consent"
    write("prices", "topics.yaml", "topics:\n  - name: prices\n    settings:\n      cleanup.policy: compact\n")
    write("prices", "views.sql", source + view.format(0))
    ottla("apply prices")
    write("prices", "views.sql", source + view.format(1))
    expect(ottla("apply prices", status=1), "compaction has removed from prices", "--allow-data-loss")
    ottla("apply prices --allow-data-loss")
    until(lambda: run(BINARY, "diff", "prices", status=None).returncode == 0, "the replacement")

    yield "a setting that is removed from the topic of a source returns to its default"
    write("prices", "topics.yaml", "topics:\n  - name: prices\n    settings:\n      cleanup.policy: compact\n      segment.ms: 1h\n")
    ottla("apply prices")
    write("prices", "topics.yaml", "topics:\n  - name: prices\n    settings:\n      cleanup.policy: compact\n")
    expect(ottla("apply prices"), "segment.ms: 1h -> (not set)")

    yield "the topic of a table must not let its rows expire"
    write("stock", "topics.yaml", "topics:\n  - name: stock\n")
    write("stock", "views.sql", "CREATE TABLE stock (item text, amount bigint);\n")
    expect(ottla("apply stock", status=1), "topics.yaml:2", "would expire")
    assert "stock" not in ottla("topics --list")

    yield "a model needs a fixed revision"
    write("models", "views.sql", "CREATE MODEL words WITH (provider = 'local', model = 'a/b', revision = 'main');\n")
    expect(ottla("apply models", status=1), "views.sql:1", "commit as its revision")


def check_unfinished_replacement() -> Iterator[str]:
    script = """CREATE SOURCE visits (page text);
CREATE MATERIALIZED VIEW pages AS SELECT page, count(*) AS total FROM visits GROUP BY page;
CREATE MATERIALIZED VIEW busy AS SELECT page FROM pages WHERE total > 1;
"""

    yield "a rollback during the replacement of a view is a difference, and wins"
    write("visits", "views.sql", script)
    ottla("apply visits")
    ottla("produce visits", stdin='{"page": "a"}\n' * 3)
    until(lambda: "a" in ottla("query --format csv", "SELECT page FROM busy").split(), "the row")

    # A replacement cannot catch up while a view that it reads is paused.
    query_id = ottla("query --format csv", "SELECT query_id FROM pg_stat_views WHERE name = 'pages'").split()[1]
    ottla("sql --execute", f"PAUSE `{query_id}`;")
    ottla("query", "CREATE OR REPLACE MATERIALIZED VIEW busy AS SELECT page FROM pages WHERE total > 100")
    expect(ottla("diff visits", status=2), "materialized view busy")

    ottla("apply visits")
    ottla("sql --execute", f"RESUME `{query_id}`;")
    until(lambda: run(BINARY, "diff", "visits", status=None).returncode == 0, "the rollback", 60)
    assert "a" in ottla("query --format csv", "SELECT page FROM busy").split()


def check_open_transaction(cluster: Cluster) -> Iterator[str]:
    script = "CREATE SOURCE taps (page text);\nCREATE MATERIALIZED VIEW tap_count AS SELECT count(*) + {} AS total FROM taps;\n"

    yield "the replacement of a view aborts the transaction that its former query has left open"
    write("taps", "views.sql", script.format(0))
    ottla("apply taps")
    query_id = ottla("query --format csv", "SELECT query_id FROM pg_stat_views WHERE name = 'tap_count'").split()[1]
    ottla("topics --create --topic held")

    # This producer stands for a server that has died. The idle view does not notice it.
    transactional_id = f"_confluent-ksql-default_query_{query_id}-epochs-0"
    settings = {"transactional.id": transactional_id, "transaction.timeout.ms": "600000"}
    producer = Producer(client_settings("SCRAM-SHA-512", "admin", cluster.password) | settings)
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("held", "uncommitted")
    assert producer.flush(60) == 0
    expect(ottla("transactions describe --transactional-id", transactional_id), "Ongoing")

    write("taps", "views.sql", script.format(1))
    ottla("apply taps")
    until(lambda: "Ongoing" not in ottla("transactions describe --transactional-id", transactional_id), "the abort", 30)


def check_expired_records() -> Iterator[str]:
    script = """CREATE SOURCE events (amount bigint);
CREATE VIEW valid AS SELECT amount FROM events WHERE amount > {};
CREATE MATERIALIZED VIEW event_sum {} AS SELECT sum(amount) AS total FROM valid;
"""

    yield "a rebuild that lacks expired records is refused before any change"
    write("events", "views.sql", script.format(0, ""))
    ottla("apply events")
    ottla("produce events", stdin='{"amount": 5}\n' * 3)
    until(lambda: "15" in ottla("query", "SELECT * FROM event_sum"), "the sum")
    Path("offsets.json").write_text(json.dumps({"version": 1, "partitions": [{"topic": "events", "partition": 0, "offset": 3}]}))
    ottla("delete-records --offset-json-file offsets.json")

    expect(ottla("apply events"), "No changes.")
    write("events", "views.sql", script.format(1, ""))
    expect(ottla("apply events", status=1), "views.sql:3", "discard_history", "nothing was changed")

    yield "a view that was rebuilt without its history still belongs to the project"
    write("events", "views.sql", script.format(1, "WITH (discard_history = true)"))
    ottla("apply events --allow-data-loss")
    write("events", "views.sql", "")
    expect(ottla("apply events --prune --allow-data-loss"), "- materialized view event_sum")


def check_recreated_view() -> Iterator[str]:
    yield "a view that somebody has created again is not pruned"
    write("counts", "views.sql", "CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS total FROM visits;")
    ottla("apply counts")
    ottla("query", "DROP MATERIALIZED VIEW counted; CREATE MATERIALIZED VIEW counted AS SELECT page FROM visits")
    write("counts", "views.sql", "")
    expect(ottla("apply counts --prune --allow-data-loss"), "No changes.")


def check_shared_objects() -> Iterator[str]:
    shared = "topics:\n  - name: shared\nacls:\n  - principal: User:billing\n    allow: [Read]\n    topic: shared\n"

    yield "a topic that another project declares is not pruned, but no project can keep an ACL alive"
    for project in ["first", "second"]:
        write(project, "all.yaml", shared)
        ottla("apply", project)
    write("first", "all.yaml", "")
    expect(ottla("apply first --prune --allow-data-loss"), "topic shared is not deleted", "- ACL", "1 deleted")
    expect(ottla("apply second"), "+ ACL")

    yield "a topic that another sink reads is not pruned"
    write("second", "all.yaml", "")
    ottla("apply second")
    ottla("webhook send reader --topic shared --to http://localhost:9/?token=SESAME")
    expect(ottla("apply first --prune --allow-data-loss", status=1), "connector reader reads it")
    assert "SESAME" not in ottla("webhook list") + ottla("webhook list --json") + ottla("webhook show reader")
    assert "SESAME" not in ottla("webhook test reader", status=1)

    ottla("webhook delete reader")
    expect(ottla("apply first --prune --allow-data-loss"), "- topic shared", "1 deleted")


def check_team_jobs() -> Iterator[str]:
    yield "an administrator deploys a team's webhook, and a pattern does not read the inventory"
    os.environ["OTTLA_SECRET_SHIPPING"] = WEBHOOK_SECRET
    objects = {
        "teams": [{"name": "bank", "prefixes": ["bank."]}],
        "topics": [{"name": "bank.payments"}],
        "webhooks": [{"name": "bank.out", "team": "bank", "topic": "bank.payments", "to": "http://localhost:9/", "secret": "${secret.SHIPPING}"}],
        "connectors": [{"name": "all", "settings": {"connector.class": "FileStreamSink", "topics.regex": r"bank\.(app.*|payments)", "file": str(Path("all.txt").resolve())}}],
    }
    write("bank.app", "all.yaml", json.dumps(objects))
    ottla("apply bank.app")
    ottla("produce bank.payments", stdin='"paid"')
    until(lambda: Path("all.txt").exists() and "paid" in Path("all.txt").read_text(), "the record", 60)
    assert "created" not in Path("all.txt").read_text()


def check_secrets() -> Iterator[str]:
    webhook = "topics:\n  - name: sent\n  - name: other\nwebhooks:\n  - name: shipping\n    topic: {}\n    to: http://localhost:9/\n"
    webhook += "    secret: ${{secret.SHIPPING}}\n"

    yield "an outgoing webhook does not move to another topic"
    os.environ["OTTLA_SECRET_SHIPPING"] = WEBHOOK_SECRET
    write("hooks", "all.yaml", webhook.format("sent"))
    ottla("apply hooks")
    write("hooks", "all.yaml", webhook.format("other"))
    expect(ottla("apply hooks", status=1), "all.yaml:5", "from-beginning")

    yield "the former value of a secret is not shown"
    connector = "connectors:\n  - name: archive\n    settings:\n      connector.class: FileStreamSink\n      topics: sent\n      file: {}\n"
    write("files", "all.yaml", connector.format(Path.cwd() / "former-name"))
    ottla("apply files")
    os.environ["OTTLA_SECRET_FILE"] = str(Path.cwd() / "later-name")
    write("files", "all.yaml", connector.format("${secret.FILE}"))
    difference = ottla("diff files", status=2)
    assert "former-name" not in difference and "later-name" not in difference, difference

    yield "the login of the current profile does not go to a service that the command names"
    expect(ottla("schema list --registry http://localhost:9", status=1), "must not be sent to another cluster")


def check_concurrent_deletions() -> Iterator[str]:
    names = [f"passing{number}" for number in range(40)]
    tile = {"title": "one", "sql": "SELECT 1"}
    model = "CREATE MODEL {} WITH (provider = 'openai', model = 'm', url = 'http://127.0.0.1:9/v1');\n"
    view = "CREATE MATERIALIZED VIEW {} AS SELECT count(*) AS total FROM arrivals;\n"
    files = {
        "views": ("a.sql", "CREATE SOURCE arrivals (amount bigint);\n" + "".join(map(view.format, names))),
        "models": ("a.sql", "".join(map(model.format, names))),
        "topics": ("a.yaml", json.dumps({"topics": [{"name": name} for name in names]})),
        "schemas": ("a.yaml", json.dumps({"schemas": [{"subject": name, "file": "a.avsc"} for name in names]})),
        "boards": ("a.yaml", json.dumps({"boards": [{"name": name, "tiles": [tile]} for name in names]})),
    }
    write("passing", "a.avsc", '"string"')

    for kind, (file, text) in files.items():
        yield f"export succeeds while another user deletes {kind}"
        write("passing", file, text)
        ottla("apply passing")
        Path("passing", file).unlink()

        with ThreadPoolExecutor() as pool:
            pruning = pool.submit(ottla, "apply passing --prune --allow-data-loss")
            for export in [pool.submit(export_until, pruning, f"snapshot{number}") for number in range(3)]:
                export.result()
            pruning.result()
        expect(ottla("export snapshot0 --prefix passing --force"), "Exported no objects")


def export_until(work: Future[str], folder: str) -> None:
    while not work.done():
        ottla(f"export {folder} --prefix passing --force")


def check_member(cluster: Cluster) -> Iterator[str]:
    yield "a member's export keeps the files that it cannot see in full"
    ottla("configs --alter --entity-type users --entity-name ann --add-config SCRAM-SHA-512=[password=ann-secret]")
    ottla("team create shop --prefix shop. --user ann")
    ottla("topics --create --topic shop.orders")
    ottla("acls --add --allow-principal User:billing --operation Read --topic shop.orders")
    cluster.add_login("ann", "SCRAM-SHA-512", f'{MODULES}.scram.ScramLoginModule required username="ann" password="ann-secret"')
    ottla("profile create ann --command-config ann.properties")

    ottla("export shop --prefix shop --profile production")
    acls = Path("shop/acls.yaml").read_text()
    expect(ottla("export shop --prefix shop --force --profile ann"), "acls.yaml was not overwritten")
    assert Path("shop/acls.yaml").read_text() == acls

    yield "completion offers profiles, and the topics of the profile's user"
    assert ottla("__complete ottla lag --profile", "").split() == ["ann", "production"]
    until(lambda: ottla("__complete ottla consume --profile ann", "").split() == ["shop.orders"], "the topics of ann")
    until(lambda: "visits" in ottla("__complete ottla consume", "").split(), "the topics of the current profile")

    yield "the console hides the definition of a view from the role look"
    ottla("query --team shop --profile ann", "CREATE MATERIALIZED VIEW shop.total AS SELECT count(*) AS hidden_name FROM shop.orders")
    member = basic("ann", "ann-secret")
    until(lambda: "shop.total" in https(member, 8080, "/api/views")[1], "the view")
    assert "hidden_name" not in https(member, 8080, "/api/views")[1]
    assert "hidden_name" in json.dumps(https(cluster.admin, 8080, "/api/views"))


def story(work: Path) -> Iterator[str]:
    os.chdir(work)
    os.environ["XDG_CONFIG_HOME"] = str(work / "config")
    run("ip", "link", "set", "lo", "up")
    run(BINARY, "tls", "certificates", "localhost")

    cluster = Cluster(BINARY, {"ottla.console.roles": "look:*;administer:admin"})
    ottla("profile create production --command-config admin.properties")
    ottla("profile use production")

    yield from check_views()
    yield from check_unfinished_replacement()
    yield from check_open_transaction(cluster)
    yield from check_expired_records()
    yield from check_recreated_view()
    yield from check_shared_objects()
    yield from check_team_jobs()
    yield from check_secrets()
    yield from check_placement()
    yield from check_concurrent_deletions()
    yield from check_member(cluster)


tell(story)
