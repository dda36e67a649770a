"""A node with logins, ACLs, roles and hidden fields. Texts that a user must not get have marks, which no answer or error may have."""

import json
import random

from bed import SECURED, SITE, http, login, until
from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ConfigResource,
    ResourcePatternType,
    ResourceType,
)

TOPICS = ["orders", "orders_eu", "payments", "customers"]
GROUPS = {"billing": "orders", "stock": "payments"}
RETENTION = "86400123"

OF_TOPICS = [AclOperation.READ, AclOperation.READ, AclOperation.WRITE, AclOperation.DESCRIBE, AclOperation.DESCRIBE_CONFIGS, AclOperation.ALL]
OF_GROUPS = [AclOperation.READ, AclOperation.DESCRIBE, AclOperation.ALL]
LITERAL = ResourcePatternType.LITERAL
RESOURCES = [
    *((ResourceType.TOPIC, name, LITERAL, OF_TOPICS) for name in ["orders", "payments", "customers", "*"]),
    (ResourceType.TOPIC, "orders", ResourcePatternType.PREFIXED, OF_TOPICS),
    *((ResourceType.GROUP, name, LITERAL, OF_GROUPS) for name in ["billing", "*"]),
    (ResourceType.BROKER, "kafka-cluster", LITERAL, [AclOperation.DESCRIBE, AclOperation.ALTER]),
]


def prepare():
    for topic in TOPICS:
        # The second record does not fit the stream, so that errors could quote it.
        records = [("k", {"note": f"<record of {topic}>", "card": f"<card of {topic}>", "n": n}) for n in (1, f"<card of {topic}>")]
        SECURED.fill(topic, records, config={"retention.ms": RETENTION})
        SECURED.register(f"{topic}-value", {"type": "record", "name": "R", "doc": f"<schema of {topic}>", "fields": []})
        SECURED.sql(f"CREATE STREAM {topic} (note VARCHAR, card VARCHAR, n INT) WITH (KAFKA_TOPIC='{topic}', VALUE_FORMAT='JSON');")
    SECURED.fill("inbox", [])
    for group, topic in GROUPS.items():
        SECURED.commit(group, topic, 0)
    SECURED.fill("letters", [("k", {"n": 1})])
    SECURED.start_failing_sink("archive", "letters")


def set_acls(user, rules):
    """Replaces all ACLs."""
    every = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
    SECURED.admin.delete_acls([every])[every].result()
    bindings = [AclBinding(kind, name, pattern, f"User:{user}", "*", operation, effect) for kind, name, pattern, operation, effect in set(rules)]
    for created in SECURED.admin.create_acls(bindings).values():
        created.result()
    until(lambda: set(SECURED.admin.describe_acls(every).result()) == set(bindings), "the ACLs")


def allowed(future):
    try:
        return future.result() or True
    except KafkaException:
        return None


class Sight:
    """What a user's own clients get."""

    def __init__(self, user):
        admin = AdminClient(SECURED.settings(user))
        self.topics = set(admin.list_topics(timeout=30).topics)
        self.groups = {group.group_id for group in admin.list_consumer_groups().result().valid}
        self.described = {group for group in GROUPS if allowed(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])[group])}
        configs = admin.describe_configs([ConfigResource("topic", topic) for topic in TOPICS])
        self.configs = {resource.name for resource, future in configs.items() if allowed(future)}
        self.records = {topic for topic in TOPICS if topic in self.topics and SECURED.may_read(user, topic)}
        get = lambda service, path: http(SECURED.ports[service], path, None, login(user))
        self.schemas = {topic for topic in TOPICS if get("registry", f"/subjects/{topic}-value/versions/1")[0] == 200}
        self.subjects = set(json.loads(get("registry", "/subjects")[1]))
        self.connectors = set(json.loads(get("connect", "/connectors")[1]))


def names(answer, field, key):
    return {row[key] for row in (answer or {}).get(field, [])}


async def compare(assistant, sight, has_masks):
    """Returns the number of topics whose records the assistant got."""
    attempt = assistant.attempt
    sql = lambda statement: attempt("run_sql", statement=statement, language="streaming")

    # These calls name nothing, so their answers must not name what the user does not see.
    assert names(await attempt("list_topics", internal=True), "topics", "name") >= sight.topics & set(TOPICS)
    assert names(await attempt("list_groups"), "groups", "id") >= sight.groups & set(GROUPS)
    assert names(await attempt("list_connectors"), "connectors", "name") == sight.connectors
    assert (await attempt("cluster_health"))["topics"] == len(sight.topics & {*TOPICS, "inbox", "letters"})
    for statement in ("SHOW STREAMS", "SHOW STREAMS EXTENDED", "SHOW ALL TOPICS", "SHOW QUERIES", "SHOW CONNECTORS"):
        await sql(statement)
    for what in ("traffic", "node"):
        await attempt("read_history", what=what)
    for group in GROUPS:
        assert bool(await attempt("explain_lag", group=group)) == (group in sight.described), assistant.texts[-1]
        if group not in sight.described:
            assistant.texts[-1] = assistant.texts[-1].replace(group, "")
    said = "\n".join(assistant.texts).lower()
    if "connect-archive" in sight.groups:
        said = said.replace("connect-archive", "")
    unseen = (set(TOPICS) - sight.topics) | (set(GROUPS) - sight.groups) | ({"archive"} - sight.connectors)
    for name in unseen:
        assert name not in said.replace("orders_eu", "" if name == "orders" else "orders_eu"), f"{name} is named in {said}"

    assert set((await attempt("get_schema"))["subjects"]) == sight.subjects
    await attempt("list_connectors", name="archive")
    for group in GROUPS:
        assert bool(await attempt("read_history", what="lag", name=group)) == (group in sight.described)
    for topic in TOPICS:
        is_masked = has_masks and topic == "customers"
        described = await attempt("describe_topic", topic=topic)
        assert bool(described) == (topic in sight.topics) and (RETENTION in assistant.texts[-1]) == (topic in sight.configs & sight.topics)
        assert names(described, "groups", "id") <= sight.described
        assert bool(await attempt("read_history", what="topic", name=topic)) == (topic in sight.topics)
        assert bool(await attempt("get_schema", subject=f"{topic}-value")) == (topic in sight.schemas)
        for tool, arguments in (("find_records", {}), ("find_records", {"find": "record"}), ("read_record", {"partition": 0, "offset": 0})):
            await attempt(tool, topic=topic, **arguments)
            assert (f"<record of {topic}>" in assistant.texts[-1]) == (topic in sight.records), f"{tool} {topic}: {assistant.texts[-1]}"
        await sql(f"SELECT * FROM {topic}")
        assert (f"<record of {topic}>" in assistant.texts[-1]) == (topic in sight.records and not is_masked), assistant.texts[-1]
        await sql(f"DESCRIBE {topic} EXTENDED")
        await attempt("search_similar", table=topic, text="card")

    marks = ["<token>"] + [f"<schema of {topic}>" for topic in set(TOPICS) - sight.schemas]
    marks += [f"<{part} of {topic}>" for topic in set(TOPICS) - sight.records for part in ("record", "card")]
    for text in assistant.texts:
        assert not any(mark in text for mark in marks), text
    return len(sight.records)


async def random_acls():
    chance, read = random.Random(SITE["seed"]), 0
    for round in range(SITE["rounds"]):
        user, way = [("dora", SECURED.by_http), ("ann", SECURED.by_http), ("dora", SECURED.by_stdio)][round % 3]
        effects = [AclPermissionType.ALLOW] * 4 + [AclPermissionType.DENY]
        chosen = chance.choices(RESOURCES, k=chance.randint(2, 7))
        rules = [(kind, name, pattern, chance.choice(operations), chance.choice(effects)) for kind, name, pattern, operations in chosen]
        set_acls(user, rules)
        async with way(user) as assistant:
            try:
                # The SQL server applies the masks itself, so they also count for a user's own process.
                read += await compare(assistant, Sight(user), has_masks=user == "dora")
            except AssertionError as error:
                raise AssertionError(f"{user} {way.__name__} with {rules}: {error}").with_traceback(error.__traceback__)
    assert 0 < read < SITE["rounds"] * len(TOPICS), f"{read} topics were read"


def allow_all(user):
    set_acls(user, [(kind, "*", LITERAL, AclOperation.ALL, AclPermissionType.ALLOW) for kind in (ResourceType.TOPIC, ResourceType.GROUP)])


async def hidden_fields():
    allow_all("dora")
    SECURED.sql("SET 'auto.offset.reset' = 'earliest'; CREATE STREAM counts AS SELECT n FROM customers;")
    until(lambda: SECURED.sql("SHOW QUERIES;")[0]["queries"][0]["skippedRecords"], "the record that does not fit")
    SECURED.commit("support", "customers", 0)
    async with SECURED.by_http("dora") as dora, SECURED.by_http("root") as root:
        for tool, arguments in (("read_record", {"topic": "customers", "partition": 0, "offset": 0}), ("explain_lag", {"group": "support"})):
            assert "[hidden]" in json.dumps(await dora.call(tool, **arguments))
            assert "<card of" in json.dumps(await root.call(tool, **arguments))
        assert not (await dora.call("find_records", topic="customers", find='$.card = "<card of customers>"', kind="path"))["records"]
        for source in ("customers", "`CUSTOMERS`", "/**/customers c", "orders o JOIN customers c WITHIN 1 DAY ON o.n = c.n EMIT CHANGES"):
            await dora.refused("hidden fields", "run_sql", statement=f"SELECT * FROM {source}")
        await dora.refused("hidden fields", "search_similar", table="customers", text="card")
        await dora.refused("role administer", "run_sql", statement="select * from customers", language="postgres")
        await dora.refused("role administer", "run_sql", statement="SHOW QUERIES")
        for source in ("customers", "counts"):
            await dora.call("run_sql", statement=f"DESCRIBE {source} EXTENDED")
        assert not any("<card of" in text for text in dora.texts), dora.texts


async def logins():
    ping = {"jsonrpc": "2.0", "id": 1, "method": "ping"}
    statuses = [http(SECURED.ports["console"], "/mcp", ping, login(user))[0] for user in (None, "nobody", "eve", "dora")]
    assert statuses == [401, 401, 403, 200], statuses


async def changes():
    allow_all("bob")
    async with SECURED.by_http("bob") as bob, SECURED.by_http("root") as root, SECURED.by_stdio("bob", options=["--allow-changes"]) as other:
        assert len(await bob.tools()) == len(await other.tools()) == 15
        write = {"topic": "inbox", "key": "k", "value": "<private>", "headers": {"a": "b"}}
        confirmation = (await bob.call("write_record", **write))["next"]["confirmation"]
        await root.refused("nothing was changed", "write_record", **write, confirmation=confirmation)
        await other.refused("only on the node that issued it", "write_record", **write, confirmation=confirmation)
        await bob.refused("other arguments", "write_record", **{**write, "value": "else"}, confirmation=confirmation)
        assert SECURED.values("inbox") == []
        assert (await bob.call("write_record", **write, confirmation=confirmation))["offset"] == 0
        await bob.refused("is valid once", "write_record", **write, confirmation=confirmation)
        assert SECURED.values("inbox") == [b"<private>"]
        assert (await bob.call("read_record", topic="inbox", partition=0, offset=0))["headers"] == [["a", "b"]]

        SECURED.commit("mail", "inbox", 0)
        plan = await other.call("reset_offsets", group="mail", to="latest")
        # It came after the plan, and so must not be skipped.
        SECURED.producer.produce("inbox", "later")
        assert SECURED.producer.flush(30) == 0 and SECURED.committed("mail", "inbox") == 0
        await other.call("reset_offsets", group="mail", to="latest", confirmation=plan["next"]["confirmation"])
        assert SECURED.committed("mail", "inbox") == plan["partitions"][0]["offset"] == 1

        await bob.refused("no connector", "restart_connector", name="archive")
        (deleted,) = SECURED.admin.delete_records([TopicPartition("letters", 0, 1)]).values()
        deleted.result()
        plan = await root.call("restart_connector", name="archive")
        assert SECURED.connector_state("archive") == ["FAILED"]
        await root.call("restart_connector", name="archive", confirmation=plan["next"]["confirmation"])
        until(lambda: SECURED.connector_state("archive") == ["RUNNING"], "the restart")

    async with SECURED.by_http("dora") as dora, SECURED.by_http("ann") as ann:
        await dora.refused("role produce", "write_record", **write)
        assert await ann.attempt("write_record", **write) is None

    def calls():
        records = [json.loads(value) for value in SECURED.values("_ottla_mcp_calls")]
        return [record for record in records if record["tool"] == "write_record"]

    audit = until(lambda: len(found := calls()) == 7 and found, "the audit records")
    outcomes = [(record["principal"].removeprefix("User:"), record["outcome"] == "answered") for record in audit]
    assert outcomes == [("bob", True), ("root", False), ("bob", False), ("bob", True), ("bob", False), ("dora", False), ("ann", False)], outcomes
    assert audit[0]["arguments"]["topic"] == "inbox" and audit[0]["characters"] > 100 and "<private>" not in json.dumps(audit), audit
    assert json.loads(SECURED.values("_ottla_console_changes")[0])["path"] == "topics/inbox/messages"


CHECKS = [
    (f"under {SITE['rounds']} random sets of ACLs the tools show what the user's clients see", random_acls),
    ("hidden fields stay hidden", hidden_fields),
    ("a caller needs a login and a role", logins),
    ("a change needs its own confirmation, and is audited", changes),
]
