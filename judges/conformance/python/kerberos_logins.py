"""Kerberos for clients and between the brokers of a cluster that is mixed with Apache Kafka.

Usage: kerberos_logins.py WORK OTTLA quick|full KAFKA..., where KAFKA is the command that starts Apache Kafka, without its file.
"""

import os
import subprocess
import sys

from checking import until
from login_servers import REALM, Kdc, serve, stop
from machines import run, tell

OTTLA, JAVA = sys.argv[2], sys.argv[4:-1]
TICKET_SECONDS = 20
CLUSTER = "MkU3OEVBNTcwNTJENDM2Qk"

# Sessions end long before tickets do, so that each connection logs in again with a renewed ticket.
SHARED = """listener.security.protocol.map=SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
controller.listener.names=CONTROLLER
controller.quorum.voters=1@localhost:9093
inter.broker.listener.name=SASL_PLAINTEXT
sasl.kerberos.service.name=kafka
sasl.kerberos.min.time.before.relogin=1000
sasl.kerberos.principal.to.local.rules=RULE:[2:$1-$2](app-.*)s/app-//,DEFAULT
connections.max.reauth.ms=6000
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:kafka;User:admin
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
"""


def module(keytab, principal):
    return f'com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true storeKey=true keyTab="{keytab}" principal="{principal}@{REALM}";'


def story(work):
    run("ip", "link", "set", "lo", "up")
    os.chdir(work)
    kdc = Kdc(work, TICKET_SECONDS)
    keytabs = {name: kdc.keytab(name) for name in ("kafka/localhost", "admin", "ann", "app/billing", "bob")}
    (work / "jaas.conf").write_text(f"KafkaServer {{ {module(keytabs['kafka/localhost'], 'kafka/localhost')} }};")
    options = [f"-Djava.security.krb5.conf={kdc.configuration}", f"-Djava.security.auth.login.config={work}/jaas.conf"]
    java = [JAVA[0], *options, *JAVA[1:]]
    client = "security.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\nsasl.kerberos.min.time.before.relogin=1000\n"
    for name in ("admin", "ann"):
        (work / f"{name}.properties").write_text(f"{client}sasl.jaas.config={module(keytabs[name], name)}\n")

    def ottla(*words, user="admin", **more):
        return run(OTTLA, *words, "--bootstrap-server", "localhost:9092", "--command-config", f"{user}.properties", "--timeout", "60s", **more)

    def kcat(principal, *words, port=9092):
        settings = {"security.protocol": "SASL_PLAINTEXT", "sasl.kerberos.principal": principal, "sasl.kerberos.keytab": keytabs[principal]}
        settings["sasl.kerberos.min.time.before.relogin"] = 5000
        cache = f"KRB5CCNAME={keytabs[principal]}.tickets"
        return ["env", cache, "kcat", "-b", f"localhost:{port}", *(f"-X{key}={value}" for key, value in settings.items()), *words]

    yield "Ottla and Apache Kafka form a cluster with Kafka's JAAS file and Kerberos"
    roles = ["broker,controller\nlisteners=SASL_PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093", "broker\nlisteners=SASL_PLAINTEXT://localhost:9094"]
    for node, own in enumerate(roles, 1):
        (work / f"{node}.properties").write_text(f"node.id={node}\nlog.dirs={work}/data-{node}\nprocess.roles={own}\n{SHARED}")
        run(OTTLA, "storage", "format", "--cluster-id", CLUSTER, "--config", f"{node}.properties")
    # The node finds the realm by Java's option alone.
    environment = {key: value for key, value in os.environ.items() if not key.endswith(("_CONFIG", "_PROFILE"))}
    serve([OTTLA, "server", "1.properties"], work / "ottla.log", 9092, env={**environment, "KAFKA_OPTS": " ".join(options)})
    kafka = serve([*java, "kafka.Kafka", "2.properties"], work / "kafka.log", 9094)
    create = ["topics", "--create", "--topic", "orders", "--replica-assignment", "1:2,2:1", "--config", "min.insync.replicas=2"]
    until(lambda: "id: 2" in ottla("broker-api-versions", status=None).stdout, "Apache Kafka's start", 90)
    ottla(*create)
    ottla("acls", "--add", "--allow-principal", "User:ann", "--allow-principal", "User:billing", "--operation", "All", "--topic", "orders")

    # Apache Kafka's broker replays the ACLs a moment later, and librdkafka does not retry a denial.
    until(lambda: "with 2 partitions" in run(*kcat("app/billing", "-L", "-t", "orders", port=9094), status=None).stdout, "the ACLs at Apache Kafka", 60)

    yield "Java's client, librdkafka and both followers go on over the end of their tickets"
    java_producer = [*java, "org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", "localhost:9092", "--command-config", "ann.properties"]
    commands = {"java": [*java_producer, "--topic", "orders", "--reader-property", "parse.key=true"], "kcat": kcat("app/billing", "-P", "-E", "-t", "orders", "-K", "\t")}
    count = 5 * TICKET_SECONDS * 2
    lines = f"for n in $(seq {count}); do printf '%s\\t%s-%s %04096d\\n' $n $0 $n 0; sleep 0.25; done | \"$@\""
    with (work / "producers.log").open("w") as log:
        producers = [subprocess.Popen(["sh", "-c", lines, name, *command], stdout=log, stderr=log) for name, command in commands.items()]
    assert [producer.wait(300) for producer in producers] == [0, 0], (work / "producers.log").read_text()[-3000:]
    read = [line.split()[0] for line in run(*kcat("ann", "-C", "-t", "orders", "-e")).stdout.splitlines()]
    assert set(read) == {f"{name}-{n}" for name in commands for n in range(1, count + 1)}, f"{len(set(read))} of {2 * count} records are stored"
    assert min(kdc.tickets_of(name) for name in ("ann", "app/billing")) > 2
    assert not ottla("topics", "--describe", "--under-replicated-partitions").stdout

    yield "a tool logs in with the ticket of kinit, and names the cure without one"
    (work / "bob.properties").write_text(f"{client}sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required useTicketCache=true;\n")
    refused = ottla("topics", "--list", user="bob", status=1)
    assert "kinit" in refused.stdout + refused.stderr, refused
    run("kinit", "-kt", keytabs["bob"], "bob")
    assert "orders" not in ottla("topics", "--list", user="bob").stdout
    assert "orders" in ottla("topics", "--list", user="ann").stdout

    yield "a login fails with its cause while the KDC is down"
    stop(kafka)
    stop(kdc.process)
    refused = run(OTTLA, "topics", "--list", "--bootstrap-server", "localhost:9092", "--command-config", "ann.properties", status=1)
    assert "KDC" in refused.stdout + refused.stderr, refused


tell(story)
