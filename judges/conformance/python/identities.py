"""Three nodes with Active Directory and Keycloak. Usage: identities.py WORK OTTLA quick|full KEYCLOAK_ARCHIVE"""

import json
import os
import random
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from checking import until
from confluent_kafka import KafkaError, TopicCollection
from confluent_kafka.admin import AclBinding, AclBindingFilter, AdminClient
from identity_servers import PASSWORD, Domain, Keycloak
from login_servers import Browser, serve, stop
from machines import run, tell
from secured_cluster import MODULES, NODES, Cluster, basic, client_settings, https

SEED = int(os.environ.get("SEED", random.randrange(1 << 32)))
ROUNDS = 12 if sys.argv[3] == "full" else 2
REFRESH_SECONDS = 3
KERBEROS = "com.sun.security.auth.module.Krb5LoginModule required"
PLAIN = f"{MODULES}.plain.PlainLoginModule required"
RECORD = '{"card": "4111", "amount": 5}\n'
DIRECTORY = {
    "ottla.ldap.urls": Domain.URL,
    "ottla.ldap.starttls": "false",
    "ottla.ldap.bind.dn": Domain.ADMINISTRATOR,
    "ottla.ldap.bind.password": PASSWORD,
    "ottla.ldap.user.base": Domain.BASE,
    "ottla.ldap.group.base": Domain.BASE,
    "ottla.ldap.user.attribute": "sAMAccountName",
    "ottla.ldap.refresh.ms": str(REFRESH_SECONDS * 1000),
}


def settings(domain: Domain) -> dict[str, str]:
    service = "kafka/127.0.0.1"
    return {
        "sasl.enabled.mechanisms": "SCRAM-SHA-512,PLAIN,GSSAPI,OAUTHBEARER",
        "listener.name.sasl_ssl.plain.sasl.jaas.config": f"{PLAIN};",
        "listener.name.sasl_ssl.gssapi.sasl.jaas.config": f'{KERBEROS} useKeyTab=true storeKey=true keyTab="{domain.keytab(service)}" principal="{service}@CORP.TEST";',
        "listener.name.sasl_ssl.oauthbearer.sasl.jaas.config": f"{MODULES}.oauthbearer.OAuthBearerLoginModule required;",
        "sasl.kerberos.service.name": "kafka",
        "sasl.oauthbearer.jwks.endpoint.url": Keycloak.KEYS,
        "org.apache.kafka.sasl.oauthbearer.allowed.urls": Keycloak.KEYS,
        "sasl.oauthbearer.expected.issuer": Keycloak.ISSUER,
        "sasl.oauthbearer.expected.audience": "ottla",
        "sasl.oauthbearer.sub.claim.name": "preferred_username",
        **DIRECTORY,
        "ottla.console.oidc.issuer": Keycloak.ISSUER,
        "ottla.console.oidc.client.id": "ottla",
        "ottla.console.oidc.client.secret": PASSWORD,
        "ottla.console.oidc.user.claim": "preferred_username",
        "ottla.console.roles": "look:*;develop:Group:payments;administer:admin",
        "ottla.groups.claim": "groups",
        "ottla.audit.enable": "true",
        "ottla.audit.reads": "payments.cards",
    }


class Receiver:
    """The target of an HTTP sink."""

    def __init__(self) -> None:
        bodies: list[bytes] = []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
                self.send_response(204)
                self.end_headers()

        server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.bodies = bodies
        self.url = f"http://127.0.0.1:{server.server_port}/"


def reading_nodes(login: str, topic: str = "payments.cards") -> int:
    """At how many nodes a login gets the records of a topic."""
    return sum("4111" in https(login, 8080, f"/api/topics/{topic}/messages?from=beginning&limit=1", node=node)[1] for node in NODES)


def psql(user: str, password: str, *statements: str) -> str:
    commands = [word for statement in statements for word in ("-c", statement)]
    done = run("psql", "-XAt", f"host=localhost port=5533 user={user} password={password} sslmode=require", *commands, status=None)
    return str(done.stdout + done.stderr)


def logins(cluster: Cluster, domain: Domain, keycloak: Keycloak) -> Iterator[str]:
    yield "nested and primary groups count on every node, and a mailing list with the team's name does not"
    until(lambda: reading_nodes(basic("ann", PASSWORD)) == 3, "the permissions of a member", 60)
    assert reading_nodes(basic("nested", PASSWORD)) == 3
    assert [reading_nodes(basic(user, PASSWORD)) for user in ("subscriber", "contractor")] == [0, 0]
    assert "no group APP-Paymnets" in (text := cluster.tool("team create typo --group APP-Paymnets")), text
    cluster.tool("team delete typo")

    yield "a person has one name, with its groups and denials, by password, ticket and token"
    passwords = [basic(name, PASSWORD) for name in ("Mixed.Case", "mixed.case", "CORP\\MIXED.CASE", "mixed.case@corp.test")]
    for login in [*passwords, f"Bearer {keycloak.token('mixed.case')}"]:
        assert (reading_nodes(login, "payments.orders"), reading_nodes(login)) == (3, 0), login
    run("kinit", "MIXED.case", stdin=PASSWORD)
    assert "Name: User:Mixed.Case" in (text := cluster.tool("access show", user="ticket")), text
    assert "4111" in cluster.tool("consume payments.orders", user="ticket")
    cluster.tool("consume payments.cards", user="ticket", status=1)

    yield "no other source takes the name of an application or of a super user"
    cluster.tool("configs --alter --user billing --add-config SCRAM-SHA-512=[password=own-secret]")
    cluster.tool("team change payments --user billing")
    until(lambda: reading_nodes(basic("billing", "own-secret")) == 3, "the application's permissions")
    for login in (basic("billing", PASSWORD), basic("BILLING", PASSWORD), f"Bearer {keycloak.token('billing')}", f"Bearer {keycloak.token('admin')}"):
        assert reading_nodes(login) == 0, login
    run("kinit", "billing", stdin=PASSWORD)
    cluster.tool("consume payments.cards", user="ticket", status=1)

    yield "a client that repeats a wrong password at all nodes does not lock the account"
    for name in ("typist", "TYPIST", "typist@corp.test") * 3:
        assert reading_nodes(basic(name, "mistyped")) == 0
    assert int(domain.read("typist", "badPwdCount")) <= len(NODES)
    assert reading_nodes(basic("typist", PASSWORD)) == 3
    assert [reading_nodes(basic("contractor", typo)) for typo in ("one", "two", "three")] == [0, 0, 0]
    run("kinit", "contractor", stdin=PASSWORD)

    yield "a second group with the same name lifts no denial and gives no permission"
    domain.add_group(f"CN=Contractors,CN=Computers,{Domain.BASE}")
    domain.add_group(f"CN=APP-Payments,CN=Computers,{Domain.BASE}", "subscriber")
    until(lambda: "needs attention" in cluster.tool("team list"), "the report of the second group", 60)
    assert [reading_nodes(basic(user, PASSWORD)) for user in ("ann", "subscriber", "contractor")] == [3, 0, 0]


def changed_names(cluster: Cluster, domain: Domain) -> Iterator[str]:
    yield "a renamed account keeps the denials of its former name"
    domain.add_users("before")
    cluster.tool("acls --add --operation Read --topic payments.cards --deny-principal User:before")
    cluster.tool("team change payments --user after")
    until(lambda: "Source: directory" in cluster.tool("access show --user before"), "the account")
    time.sleep(REFRESH_SECONDS * 2)
    domain.replace("before", "sAMAccountName", "after")
    until(lambda: "before (now after)" in cluster.tool("top", status=None), "the report", 60)
    until(lambda: (reading_nodes(basic("after", PASSWORD), "payments.orders"), reading_nodes(basic("after", PASSWORD))) == (3, 0), "the denial")

    yield "a new account gets a former name and its ACLs only when an administrator allows it"
    domain.replace("before", "sAMAccountName", "last")
    until(lambda: "disabled" in cluster.tool("access show --user after"), "the end of the name")
    time.sleep(REFRESH_SECONDS * 2)
    domain.add_users("after")
    until(lambda: "cannot log in: after" in cluster.tool("top", status=None), "the report", 60)
    assert reading_nodes(basic("after", PASSWORD), "payments.orders") == 0
    cluster.tool("configs --alter --broker-defaults --add-config ottla.identity.reused.names=after")
    until(lambda: reading_nodes(basic("after", PASSWORD)) == 3, "the permissions of the name", 60)


def jobs(cluster: Cluster, domain: Domain, keycloak: Keycloak) -> Iterator[str]:
    def view(name: str) -> str:
        return f"CREATE MATERIALIZED VIEW payments.{name} AS SELECT sum(amount) FROM payments.orders"

    def total(name: str) -> str:
        return psql("ann", PASSWORD, f"SELECT * FROM payments.{name}")

    yield "a view goes to a team by SET ROLE, by OWNER TO, and for a member by token"
    handover = "ALTER MATERIALIZED VIEW payments.handed OWNER TO payments"
    assert "ERROR" not in (text := psql("leaver", PASSWORD, view("own"), view("handed"), handover, "SET ROLE payments", view("shared"))), text
    assert "belongs to the team payments" in (text := psql("partner", keycloak.token("partner"), view("by_token"))), text
    assert (text := psql("ann", PASSWORD, "SET ROLE payments", "SET SESSION AUTHORIZATION DEFAULT", "SELECT current_role")).endswith("ann\n"), text
    assert "ERROR" in (text := psql("subscriber", PASSWORD, "SET ROLE payments")), text

    assert "needs a transaction" in (text := psql("ann", PASSWORD, f"SET LOCAL ROLE payments; {view('lost')}")), text

    cluster.add_login("leaver", "PLAIN", f'{PLAIN} username="leaver" password="{PASSWORD}"')
    cluster.add_login("ann", "PLAIN", f'{PLAIN} username="ann" password="{PASSWORD}"')
    receiver = Receiver()
    sink = [f"http.url={receiver.url}", "http.authorization.type=none", "topics=payments.orders", "errors.tolerance=none"]
    cluster.tool("connector create feed HttpSink", *sink, user="leaver")
    until(lambda: len(receiver.bodies) == 1, "the record at the sink's target", 90)

    yield "a disabled account loses its connections, tokens and jobs, and those of its team continue"
    token = f"Bearer {keycloak.token('leaver')}"
    client = AdminClient(client_settings("PLAIN", "leaver", PASSWORD))

    def is_connected() -> bool:
        return all(future.exception() is None for future in client.describe_topics(TopicCollection(["payments.cards"]), request_timeout=10).values())

    assert is_connected() and reading_nodes(token) == 3
    domain.replace("leaver", "userAccountControl", Domain.DISABLED)
    until(lambda: not is_connected() and all(https(token, 8081, "/subjects", node=node)[0] == 401 for node in NODES), "the end of its logins", 60)
    cluster.tool("produce payments.orders", stdin=RECORD)
    until(lambda: all(total(name) == "10\n" for name in ("handed", "shared", "by_token")), "the results of the team's views", 90)
    assert "10" not in cluster.tool("consume payments.own")

    yield "an administrator gives the stopped view and connector to the team, and they catch up"
    assert len(receiver.bodies) == 1, receiver.bodies
    cluster.tool("connector transfer feed payments", user="ann", status=1)
    cluster.tool("connector transfer feed payments")
    until(lambda: len(receiver.bodies) >= 2, "the next record at the sink's target", 90)
    cluster.tool("connector delete feed", user="ann")
    cluster.tool("query", "ALTER MATERIALIZED VIEW payments.own OWNER TO payments")
    until(lambda: total("own") == "10\n", "the result", 90)
    assert "ERROR" not in (text := psql("ann", PASSWORD, "DROP MATERIALIZED VIEW payments.own, payments.handed, payments.shared, payments.by_token")), text


def second_cluster(cluster: Cluster, domain: Domain) -> Iterator[str]:
    def on_target(*words: str, status: int | None = 0) -> str:
        return str(run(cluster.binary, *words, "--bootstrap-server", "localhost:19092", status=status).stdout)

    def has_limits() -> bool:
        return "payments.:77" in on_target("configs", "--describe", "--broker-defaults") and "producer_byte_rate" in on_target("configs", "--describe", "--user", "Group:payments")

    def readers() -> list[str]:
        checks = {user: on_target("access", "check", "notices", "--user", user, "--json", status=None) for user in ("ann", "married", "intern", "departed")}
        return [user for user, check in checks.items() if json.loads(check)["isAllowed"]]

    yield "an account and a group with denials are renamed, and a new account gets the name of a deleted one"
    domain.add_users("maiden", "intern", "departed", has_password=False)
    domain.add_group("interns", "intern")
    cluster.tool("acls --add --operation Read --topic notices --allow-principal User:* --allow-principal User:departed --deny-principal User:maiden --deny-principal Group:interns")
    time.sleep(REFRESH_SECONDS * 3)
    domain.replace("maiden", "sAMAccountName", "married")
    domain.ldap("ldapmodrdn", "-r", domain.dn("interns"), "CN=students")
    domain.replace("students", "sAMAccountName", "students")
    domain.ldap("ldapdelete", domain.dn("departed"))
    until(lambda: "maiden (now married)" in cluster.tool("top", status=None) and "disabled" in cluster.tool("access show --user departed"), "the report", 60)
    time.sleep(REFRESH_SECONDS * 2)
    domain.add_users("departed", has_password=False)

    cluster.tool("backup backup")
    overrides = DIRECTORY | {f"ottla.{name}.listener": "" for name in ("console", "registry", "connect", "sql", "query", "rest", "webhook", "mqtt")}
    overrides |= {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS"}
    copies = {"mirror": ["mirror", "start", "old", "--from", "localhost:9092", "--from-config", "admin.properties"], "backup": ["restore", "backup"]}
    for kind, command in copies.items():
        yield f"a {kind} carries the limits and rates of a team to a second cluster"
        options = [f"--override={key}={value}" for key, value in overrides.items()]
        target = serve([cluster.binary, "start", "--port", "19092", "--dir", f"from-{kind}", *options], Path("target.log"), 19092)
        on_target(*command, "--yes", "--timeout", "30s")
        until(has_limits, "the limits", 90)

        yield f"after a {kind}, the names in ACLs mean the same people on the second cluster"
        until(lambda: readers() == ["ann"], "the denials of the former names", 60)
        time.sleep(REFRESH_SECONDS * 3)
        assert (found := readers()) == ["ann"], found
        stop(target)


def console(cluster: Cluster, work: Path) -> Iterator[str]:
    yield "Chromium signs in at Keycloak, has the groups of UserInfo, reviews them, acts as the team, and signs out there"
    cluster.tool("acls --add --allow-principal User:auditor --operation Read --topic _ottla_audit")
    browser = Browser(work)
    browser.ask("/window/rect", {"width": 1400, "height": 1000})
    browser.ask("/url", {"url": "https://localhost:8080/"})
    browser.click("SSO")
    browser.write("username", "auditor")
    browser.write("password", f"{PASSWORD}\n")
    browser.see("Sign out")
    browser.see("graphs require Describe permission on the cluster")
    for page, text in [("topics", "payments.orders"), ("topics/payments.orders", "4111"), ("topics/payments.orders/use", "Consumer groups"), ("access", "Group:payments"), ("teams", "payments (yours)"), ("audit", "CreateAcls")]:
        browser.ask("/url", {"url": f"https://localhost:8080/#/{page}"})
        browser.see(text)

    browser.ask("/url", {"url": "https://localhost:8080/#/sql/query"})
    browser.ask(browser.element('//option[@value="payments"]') + "/click", {})
    browser.ask("/execute/sync", {"script": "document.querySelector('textarea').value = arguments[0]", "args": ["CREATE VIEW payments.all_orders AS SELECT * FROM payments.orders"]})
    browser.click("Run")
    browser.see("Done.")
    assert (text := psql("ann", PASSWORD, "SELECT viewowner FROM pg_views")) == "payments\n", text

    browser.click("Sign out")
    browser.see("You are logged out")
    browser.ask("/url", {"url": "https://localhost:8080/"})
    browser.click("SSO")
    browser.element('//input[@id="kc-login"] | //button[@id="kc-login"]')
    browser.ask("/url", {"url": "about:blank"})

    yield "the audit log has the reads of a chosen topic, and no denial for the console's own requests"
    events = cluster.events()
    reads = {(event["actor"]["user"]["name"], event["resources"][0]["name"]) for event in events if event["message"] == "read"}
    assert ("User:ann", "payments.cards") in reads and {topic for _, topic in reads} == {"payments.cards"}, reads
    denials = [(event["api"], event["resources"]) for event in events if event["message"] == "denied" and event["actor"]["user"]["name"] == "User:auditor"]
    assert not denials, denials


def reviews(cluster: Cluster, domain: Domain) -> Iterator[str]:
    yield f"in {ROUNDS} rounds of random ACLs and groups, the review agrees with the brokers and with a model (SEED={SEED})"
    choices = random.Random(SEED)
    users = ["ann", "nested", "subscriber", "typist", "Mixed.Case"]
    groups = [f"random{number}" for number in range(4)]
    topics = ["random.a", "random.ab", "random.b"]
    operations = ["READ", "WRITE", "DELETE"]
    admin = AdminClient(client_settings("SCRAM-SHA-512", "admin", cluster.password))
    clients = {user: AdminClient(client_settings("PLAIN", user.upper(), PASSWORD)) for user in users}
    for group in groups:
        domain.add_group(group)
    for topic in topics:
        cluster.tool("topics --create --topic", topic)

    def by_brokers() -> set[tuple[str, str, str]]:
        allowed = set()
        for user, client in clients.items():
            for topic, future in client.describe_topics(TopicCollection(topics), include_authorized_operations=True).items():
                if error := future.exception():
                    assert error.args[0].code() == KafkaError.TOPIC_AUTHORIZATION_FAILED, error
                else:
                    allowed |= {(user, topic, each.name) for each in future.result().authorized_operations if each.name in operations}
        return allowed

    def ask(path: str) -> Any:
        status, text = https(cluster.admin, 8080, f"/api/access/{path}", node=random.choice(NODES))
        assert status == 200, text
        return json.loads(text)

    def by_review() -> set[tuple[str, str, str]]:
        allowed = set()
        for topic in topics:
            for operation in operations:
                rows = {row["principal"]: row["isAllowed"] for row in ask(f"resource?resource=TOPIC&name={topic}&operation={operation}")["rows"]}
                allowed |= {(user, topic, operation) for user in users if rows.get(f"User:{user}", rows.get("User:*"))}
        return allowed

    cases = [(user, topic, operation) for user in users for topic in topics for operation in operations]
    outcomes: Counter[bool] = Counter()
    for _ in range(ROUNDS):
        members = {group: choices.sample([name for name in users + groups if name != group], choices.randrange(4)) for group in groups}
        for group, names in members.items():
            domain.replace(group, "member", *map(domain.dn, names))
        principals = ["User:*", *(f"User:{user}" for user in users), *(f"Group:{group}" for group in groups * 2)]
        parts = [["TOPIC"], [*topics, "random."], ["LITERAL", "PREFIXED"], principals, ["*"], [*operations, "ALL"], ["ALLOW", "ALLOW", "DENY"]]
        acls = {tuple(choices.choice(part) for part in parts) for _ in range(14)}
        for future in admin.create_acls([AclBinding(*acl) for acl in acls]).values():
            future.result()

        expected = {case for case in cases if is_allowed(acls, members, *case)}
        outcomes.update(case in expected for case in cases)
        deadline = time.monotonic() + 60
        while True:
            checked = {case for case in cases if ask("explanation?resource=TOPIC&principal=User:{}&name={}&operation={}".format(*case))["isAllowed"]}
            differences = [found ^ expected for found in (by_brokers(), by_review(), checked)]
            if not any(differences):
                break
            assert time.monotonic() < deadline, f"brokers, who and check differ in {differences}, with {acls} and {members}"
            time.sleep(2)

        for future in admin.delete_acls([AclBindingFilter(*acl) for acl in acls]).values():
            future.result()
    assert len(outcomes) == 2, outcomes


def is_allowed(acls: set[tuple[str, ...]], members: dict[str, list[str]], user: str, topic: str, operation: str) -> bool:
    """Kafka's rule, for a user and all groups that contain it."""
    names = {user}
    for _ in members:
        names |= {group for group, listed in members.items() if names.intersection(listed)}

    return {"ALLOW"} == {
        permission
        for _, name, pattern, principal, _, granted, permission in acls
        if (topic.startswith(name) if pattern == "PREFIXED" else topic == name) and principal.split(":")[1] in {*names, "*"} and granted in (operation, "ALL")
    }


def story(work: Path) -> Iterator[str]:
    run("ip", "link", "set", "lo", "up")
    os.chdir(work)
    keycloak = Keycloak(work, sys.argv[4], {"admin": [], "partner": ["partners"], "auditor": ["partners"]})

    domain = Domain(work)
    # Active Directory returns at most 1,000 entries without paging.
    crowd = [f"clerk{number}" for number in range(1100)]
    domain.add_users(*crowd, has_password=False)
    domain.add_users("ann", "nested", "subscriber", "contractor", "Mixed.Case", "typist", "leaver", "billing")
    domain.add_group("inner", "nested")
    domain.add_group("APP-Payments", *crowd, "ann", "inner", "contractor", "Mixed.Case", "typist", "leaver")
    domain.add_group("payments", "subscriber", kind=Domain.MAILING_LIST)
    domain.add_group("contractors", "contractor")
    domain.replace("contractor", "primaryGroupID", domain.read("contractors", "primaryGroupToken"))
    domain.replace(Domain.BASE, "lockoutThreshold", 5)
    keycloak.wait()

    run(sys.argv[2], "tls", "certificates")
    cluster = Cluster(sys.argv[2], settings(domain))
    cluster.add_login("ticket", "GSSAPI", f"{KERBEROS} useTicketCache=true")
    cluster.tool("acls --add --operation Read --topic payments.cards --deny-principal Group:contractors --deny-principal User:Mixed.Case")
    cluster.tool("team create payments --prefix payments. --group APP-Payments --group /partners --partitions 77 --produce-rate 10M")
    for topic in ("payments.cards", "payments.orders"):
        cluster.tool("produce --create", topic, stdin=RECORD)

    yield from logins(cluster, domain, keycloak)

    yield "a group of more than 1,000 users is read whole"
    assert cluster.tool("access who payments.cards").count("User:clerk") == len(crowd)
    domain.replace("APP-Payments", "member", *map(domain.dn, ["ann", "contractor", "Mixed.Case", "leaver"]))

    yield from changed_names(cluster, domain)
    yield from jobs(cluster, domain, keycloak)
    yield from second_cluster(cluster, domain)
    yield from console(cluster, work)
    yield from reviews(cluster, domain)

    yield "after a kill of all nodes without the directory, members and denials are as before, and the outage is reported"
    tokens = [f"Bearer {keycloak.token(user)}" for user in ("ann", "contractor", "mixed.case")]
    stop(domain.process)
    cluster.kill(*NODES)
    cluster.start(*NODES)
    until(lambda: reading_nodes(tokens[0]) == 3, "the permissions of a member", 60)
    assert [reading_nodes(token) for token in tokens[1:]] == [0, 0]
    assert "disabled" in (text := cluster.tool("access show --user leaver")), text
    until(lambda: "directory" in cluster.tool("top", status=None), "the report", 90)


tell(story)
