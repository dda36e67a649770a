"""Two teams with the logins and groups of a directory, as on the manual's page. Usage: teams.py WORK OTTLA quick|full"""

import base64
import json
import os
import ssl
import sys
import urllib.request

import paho.mqtt.client as mqtt
from checking import until
from confluent_kafka import KafkaError, KafkaException, Producer
from login_servers import BASE, GROUPS, PEOPLE, Browser, Directory, Provider, call, opener, serve, stop
from machines import run, tell

OTTLA = sys.argv[2]
CA = "certificates/ca.pem"
ADMIN = "ottla-data-1/admin.properties"
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
TOPIC = "payments.orders"
SECRET = "a-secret-of-the-sink"
SINK = {"connector.class": "HttpSink", "http.url": "http://localhost:9/", "http.authorization.type": "static", "http.headers.authorization": SECRET}

SETTINGS = {
    "sasl.enabled.mechanisms": "SCRAM-SHA-512,PLAIN",
    "listener.name.sasl_ssl.plain.sasl.jaas.config": f"{PLAIN};",
    "ottla.ldap.urls": Directory.URL,
    "ottla.ldap.ca.file": CA,
    "ottla.ldap.bind.dn": f"cn=admin,{BASE}",
    "ottla.ldap.bind.password": "secret",
    "ottla.ldap.user.base": PEOPLE,
    "ottla.ldap.group.base": GROUPS,
    "ottla.console.oidc.issuer": Provider.ISSUER,
    "ottla.console.oidc.client.id": "ottla",
    "ottla.console.oidc.client.secret": "client-secret",
    "ottla.console.oidc.user.claim": "login",
    "ottla.groups.claim": "groups",
    "ottla.audit.enable": "true",
    "ottla.secrets.key.file": "ottla.keys",
    "ottla.mqtt.topics": f"#:{TOPIC}",
}


def ottla(*words, user=None, **more):
    done = run(OTTLA, *words, "--command-config", f"{user}.properties" if user else ADMIN, **more)
    return done.stdout + done.stderr


def https(user, port, path, body=None, method=None, **headers):
    login = {"Authorization": "Basic " + base64.b64encode(f"{user}:{user}-secret".encode()).decode()}
    secure = opener(urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=CA)))
    return call(secure, f"https://localhost:{port}{path}", body, method, {**login, **{key.replace("_", "-"): value for key, value in headers.items()}})


class Connections:
    """A user's connections to Kafka's port and MQTT's, which stay open."""

    def __init__(self, user):
        self.user = user
        login = {"security.protocol": "SASL_SSL", "ssl.ca.location": CA, "sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": f"{user}-secret"}
        self.producer = Producer({"bootstrap.servers": "localhost:9092", "log_level": 0, "linger.ms": 0, **login})
        self.device, self.codes = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, user, protocol=mqtt.MQTTv5), []
        self.device.tls_set(CA)
        self.device.username_pw_set(user, f"{user}-secret")
        self.device.on_publish = lambda _client, _data, _id, code, _properties: self.codes.append(code)
        self.device.connect("localhost", 1883)
        self.device.loop_start()
        until(self.device.is_connected, "the login at MQTT's port")

    def produce(self, topic, value):
        """The error, if any."""
        errors = []
        try:
            self.producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
        except KafkaException as refusal:
            return refusal.args[0]
        assert self.producer.flush(60) == 0
        return errors[0]

    def ports(self):
        """The ports at which the user can use the topic of payments."""
        self.device.publish("till", '{"amount": 1}', qos=1)
        until(lambda: self.codes, "MQTT's answer")
        rest = https(self.user, 8082, f"/topics/{TOPIC}", {"records": [{"value": {"amount": 1}}]}, Content_Type="application/vnd.kafka.json.v2+json")
        sink = {**SINK, "topics": TOPIC}
        session = f"host=localhost port=5433 user={self.user} password={self.user}-secret sslmode=require"
        allowed = {
            "kafka": self.produce(TOPIC, '{"amount": 1}') is None,
            "mqtt": not self.codes.pop().is_failure,
            "console": https(self.user, 8080, f"/api/topics/{TOPIC}/messages?from=beginning&limit=1")[0] == 200,
            "registry": https(self.user, 8081, f"/subjects/{TOPIC}-key/versions")[0] == 200,
            "rest": rest[0] == 200 and '"offset":null' not in rest[1],
            "connect": https(self.user, 8083, "/connectors", {"name": f"of-{self.user}", "config": sink, "initial_state": "STOPPED"})[0] == 201,
            "sql": "AMOUNT" in https(self.user, 8088, "/query", {"ksql": "SELECT * FROM orders LIMIT 1;"})[1],
            "postgres": run("psql", session, "-c", f'select count(*) from "{TOPIC}"', status=None).returncode == 0,
        }
        https(self.user, 8083, f"/connectors/of-{self.user}", method="DELETE")
        return {port for port, is_allowed in allowed.items() if is_allowed}


def in_trail(*texts):
    def is_there():
        return any(all(text in line for text in texts) for line in ottla("consume", "_ottla_audit").splitlines())

    until(is_there, f"an event with {texts}", 90)


def files_with(text, *folders):
    return run("grep", "-rlaF", text, *folders, status=None).stdout.split()


def start(work):
    log = work / "start.log"
    log.write_text("")
    node = serve([OTTLA, "--secure", "certificates", *(word for pair in SETTINGS.items() for word in ("--override", "=".join(pair)))], log, 9092)
    until(lambda: "ready in" in log.read_text(), "the start page", 90)
    return node


def story(work):
    run("ip", "link", "set", "lo", "up")
    os.chdir(work)
    run(OTTLA, "tls", "certificates")
    run(OTTLA, "secrets", "add-key", "ottla.keys")
    directory = Directory(work, {"payments": ["ann", "cat"], "shop": ["bob", "dan"]})
    node = start(work)
    for user in ("ann", "bob", "cat", "dan"):
        login = f'sasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username="{user}" password="{user}-secret";\n'
        shared = [line for line in (work / ADMIN).read_text().splitlines(True) if not line.startswith("sasl.")]
        (work / f"{user}.properties").write_text("".join(shared) + login)

    yield "members of the directory's groups use their team's topics at every port, and others at none"
    ottla("team", "create", "payments", "--prefix", "payments.", "--partitions", "4")
    ottla("team", "create", "shop", "--prefix", "shop.", "--bytes", "1M")
    until(lambda: "Created" in ottla("topics", "--create", "--topic", TOPIC, user="ann", status=None), "the team's rights")
    assert https("ann", 8081, f"/subjects/{TOPIC}-key/versions", {"schema": '"string"'})[0] == 200
    ottla("produce", TOPIC, user="ann", stdin='{"amount": 1}\n')
    ottla("sql", "-e", f"CREATE STREAM orders (amount INT) WITH (KAFKA_TOPIC='{TOPIC}', VALUE_FORMAT='JSON');", user="ann")
    ann, bob = Connections("ann"), Connections("bob")
    assert len(ports := ann.ports()) == 8, ports
    assert not (ports := bob.ports()), ports

    yield "a team stays within its partitions and bytes"
    assert "ottla.limit.partitions" in ottla("topics", "--create", "--topic", "payments.wide", "--partitions", "4", user="ann", status=1)
    assert "ottla.limit.partitions" in ottla("topics", "--alter", "--topic", TOPIC, "--partitions", "5", user="ann", status=1)
    ottla("topics", "--create", "--topic", "shop.clicks", user="bob")
    until(lambda: bob.produce("shop.clicks", os.urandom(100_000)), "the limit of bytes", 60)
    assert bob.produce("shop.clicks", "more").code() == KafkaError.POLICY_VIOLATION
    ottla("team", "change", "shop", "--bytes", "none")
    until(lambda: not bob.produce("shop.clicks", "more"), "the end of the limit", 60)

    yield "a denial on a topic counts for its subjects, and for a member who acts as the team"
    denial = ["--force", "--deny-principal", "User:cat", "--operation", "All", "--topic", TOPIC]
    ottla("acls", "--add", *denial)
    until(lambda: https("cat", 8081, f"/subjects/{TOPIC}-key/versions")[0] == 403, "the denial")
    assert https("cat", 8083, "/connectors", Ottla_Team="payments")[0] == 403
    ottla("acls", "--remove", *denial)

    yield "members make a query, a connector, a webhook and a board for their team, and others cannot"
    large = "CREATE STREAM large WITH (KAFKA_TOPIC='payments.large') AS SELECT * FROM orders WHERE amount > 100;"
    assert "payments" in ottla("sql", "--team", "payments", "-e", large, user="bob", status=1)
    ottla("sql", "--team", "payments", "-e", large, user="ann")
    sink = {**SINK, "topics": "payments.large"}
    assert (answer := https("ann", 8083, "/connectors", {"name": "alerts", "config": sink, "initial_state": "STOPPED"}, Ottla_Team="payments"))[0] == 201, answer
    ottla("webhook", "create", "tills", "--topic", TOPIC, "--bearer", "--team", "payments", user="ann", stdin=SECRET)
    board = https("ann", 8080, "/api/boards", {"title": "Sales", "team": "payments"}, Origin="https://localhost:8080")
    assert board[0] < 300, board
    assert "tills" not in ottla("webhook", "list", user="bob") and https("bob", 8083, "/connectors/alerts")[0] in (403, 404)
    ottla("webhook", "delete", "tills", user="bob", status=1)

    yield "a user who leaves the group loses its rights at every port within a minute"
    directory.remove_member("payments", "ann")
    until(lambda: not ann.ports(), "the loss of all rights", 60)

    yield "what the user has made for the team goes on, and another member controls it"
    until(lambda: https("till", 8084, "/tills", {"amount": 777}, Authorization=f"Bearer {SECRET}")[0] == 200, "the webhook")
    until(lambda: "777" in ottla("consume", "payments.large", user="cat"), "the query's result", 90)
    assert https("cat", 8083, "/connectors/alerts")[0] == 200 and https("ann", 8083, "/connectors/alerts")[0] in (403, 404)
    assert "tills" in ottla("webhook", "list", user="cat")
    assert https("cat", 8080, "/api/boards/" + json.loads(board[1])["id"], {}, "DELETE", Origin="https://localhost:8080")[0] < 300

    yield "a forged owner gives a webhook no right"
    tills = json.loads(json.loads(https("cat", 8083, "/ottla/webhooks")[1])["records"][0][1])
    forged = json.dumps({**tills, "topic": "shop.clicks", "owner": "User:admin@127.0.0.1"})
    ottla("console-producer", "--topic", "_ottla_webhooks", "--reader-property", "parse.key=true", stdin=f"forged\t{forged.replace(SECRET, 'forged')}\n")
    until(lambda: https("till", 8084, "/forged", {}, Authorization="Bearer forged")[0] == 503, "the refusal")
    ottla("webhook", "delete", "forged")

    yield "a directory that is down admits no new user, and says why"
    stop(directory.process)
    assert "directory" in (text := ottla("topics", "--list", user="dan", status=1)), text
    assert "directory" in (answer := https("dan", 8081, "/subjects"))[1] and answer[0] >= 400, answer
    assert bob.produce("shop.clicks", "still") is None and "shop.clicks" in ottla("topics", "--list")
    directory.start()
    until(lambda: https("dan", 8081, "/subjects")[0] == 200, "a login")

    yield "Chromium signs in at the provider, and gets the rights of the token's groups"
    Provider(work, "https://localhost:8080/oidc/callback", {"eve": ["shop"]})
    browser = Browser(work)
    browser.ask("/url", {"url": "https://localhost:8080/#/topics"})
    browser.click("SSO")
    browser.write("username", "eve")
    browser.write("password", "eve-secret\n")
    browser.click("Continue")
    browser.click("Topics")
    browser.see("shop.clicks")
    assert TOPIC not in browser.text()

    yield "the trail has logins, denials and changes, and no user can change it"
    for texts in [
        ("failed login", "dan", "directory"),
        ('"login"', "User:eve", "console"),
        *(("denied", "User:bob", f'"svc_name":"{port}"') for port in ("SASL_SSL", "registry", "rest", "mqtt", "console")),
        ("changed", "User:admin", "CreateAcls", "Group:payments"),
        ("changed", "User:ann", "CreateTopics", TOPIC),
        ("changed", "User:ann", "registry", f"{TOPIC}-key"),
        *(("changed", "User:ann", '"groups":[{"name":"payments"}]', name) for name in ("alerts", "tills", "LARGE")),
    ]:
        in_trail(*texts)
    ottla("produce", "_ottla_audit", stdin="forged\n", status=1)
    ottla("topics", "--delete", "--topic", "_ottla_audit", status=1)
    ottla("configs", "--alter", "--topic", "_ottla_audit", "--add-config", "retention.ms=1", status=1)
    ottla("consume", "_ottla_audit", user="bob", status=1)

    yield "no file and no backup has a secret, also after the key has changed"
    ottla("backup", "backup", "--key-file", "ottla.keys")
    assert not files_with("amount", "backup") and not (found := files_with(SECRET, "ottla-data-1")), found
    assert os.stat("ottla-data-1/node-1").st_mode & 0o007 == 0
    run(OTTLA, "secrets", "add-key", "ottla.keys")
    assert "1 connector and 1 webhook" in (text := ottla("secrets", "rewrite")), text
    assert "_ottla_audit is left out" in (text := ottla("restore", "backup", "--missing", "--yes", "--key-file", "ottla.keys")), text
    assert "--key-file" in (text := ottla("restore", "backup", "--missing", "--yes", status=1)), text
    ottla("restore", "backup", "--topics", TOPIC, "--rename", f"{TOPIC}=restored", "--yes", "--key-file", "ottla.keys")
    assert "777" in ottla("consume", "restored")
    stop(node)
    start(work)
    until(lambda: SECRET in https("cat", 8083, "/connectors/alerts/config")[1], "the connector's settings", 60)


tell(story)
