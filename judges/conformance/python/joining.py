"""`ottla join`, `cluster ready-to-stop` and `cluster unregister` on several machines. Usage: PROGRAM WORK OTTLA quick|full"""

import json
import shutil
import sys

from checking import until
from machines import Load, Network, run, tell

OTTLA, IS_QUICK = sys.argv[2], sys.argv[3] == "quick"
CLUSTER = "4L6g3nShT-eMCtK--X86sw"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"


class Host:
    """A machine with a directory in which its commands run."""

    def __init__(self, network, work, name):
        self.machine, self.home, self.name = network.machine(name, "example"), work / name, f"{name}.example"
        self.home.mkdir()
        self.file, self.data = self.home / "server.properties", self.home / "ottla-data"
        self.ottla = ["env", "--chdir", self.home, OTTLA]

    def run(self, *words, status=0):
        done = run(*self.machine.enter, *self.ottla, *words, status=status)
        return done.stdout + done.stderr

    def start(self, *words):
        self.machine.start([*self.ottla, *words], self.home / "node.log")

    def refuses(self, reason, *words):
        """Runs a join that must fail, and must write nothing."""
        before = sorted(self.home.rglob("*"))
        said = self.run("join", *words, status=1)
        assert reason in said, said
        assert sorted(self.home.rglob("*")) == before


def found(hosts, settings, *format_options):
    """Starts a cluster of which each host is a broker and a controller."""
    for id, host in enumerate(hosts, 1):
        host.file.write_text(
            f"process.roles=broker,controller\nnode.id={id}\nlog.dirs={host.data}\ncontroller.listener.names=CONTROLLER\n"
            f"listeners=BROKER://:9092,CONTROLLER://:9093\ninter.broker.listener.name=BROKER\n"
            f"advertised.listeners=BROKER://{host.name}:9092,CONTROLLER://{host.name}:9093\n"
            f"default.replication.factor=3\nmin.insync.replicas=2\noffsets.topic.num.partitions=1\nlog.retention.hours=77\n{settings}"
        )
        host.run("storage", "format", "--cluster-id", CLUSTER, "--config", host.file, *format_options)
    for host in hosts:
        host.start("server", host.file)
    for host in hosts:
        host.machine.says("Kafka Server started")


def static_voters(network, work):
    one, two, three, four, five = (Host(network, work, name) for name in ("one", "two", "three", "four", "five"))
    address = "one.example:9092"

    def tool(*words, status=0):
        return run(OTTLA, *words, "--bootstrap-server", address, status=status)

    yield "a new broker takes the cluster's settings and a free id"
    voters = "1@one.example:9093,2@two.example:9093,3@three.example:9093"
    found([one, two, three], f"controller.quorum.voters={voters}\nlistener.security.protocol.map=BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT\n")
    tool("topics", "--create", "--topic", "orders", "--partitions", "6")
    # Both choose an id before either has started.
    assert "node 4, a broker, at BROKER://five.example:9092" in five.run("join", address, "--no-start")
    four.start("join", address)
    four.machine.says("run `ottla balance` to move some to it")
    assert "log.retention.hours=77" in four.file.read_text()
    until(lambda: "four.example" in tool("cluster", "list-endpoints").stdout, "broker 4")
    assert "Node 4 of server.properties runs already" in four.run("join", address)
    assert "Brokers without partitions: 4" in tool("top", "--interval", "1ms").stdout

    yield "a machine that has chosen the same id takes the next one"
    five.start("join", address)
    five.machine.says("Node 5 is in the cluster")
    five.machine.stop()
    assert tool("cluster", "unregister", "--id", "5").stderr == ""

    yield "live ids, foreign data and a second quorum are refused"
    five.file.unlink()
    shutil.rmtree(five.data)
    five.refuses("node 2 runs at two.example:9092", address, "--id", "2")
    five.refuses("fixed by controller.quorum.voters", address, "--controller")
    five.refuses("connection refused", "one.example:9", "--timeout", "300ms")
    (five.data / "orders-0").mkdir(parents=True)
    five.refuses("contains orders-0", address)
    (five.data / "meta.properties").write_text("version=1\nnode.id=1\ncluster.id=other\n")
    five.refuses("another cluster, other", address)

    yield "a wiped node returns under load, and no other may stop meanwhile"
    with Load({"bootstrap.servers": address}, "orders", 6) as load:
        assert "Node 2 is ready to stop" in tool("cluster", "ready-to-stop", "2", "--wait", "30s").stdout
        three.machine.kill()
        shutil.rmtree(three.data)
        text = three.file.read_text()
        three.file.write_text(text.replace(voters, "3@three.example:9093"))
        three.refuses("the voters of the cluster are {1, 2, 3}", address)
        three.file.unlink()
        until(lambda: " fenced" in tool("cluster", "list-endpoints", "--include-fenced-brokers").stdout, "the fencing of node 3")
        said = tool("cluster", "ready-to-stop", "2", status=1).stdout
        assert "would fall below min.insync.replicas: orders-0" in said and "would lose its majority" in said, said
        three.refuses("join with --id 3", address)
        three.start("join", address, "--id", "3")
        tool("cluster", "ready-to-stop", "2", "--wait", "60s")
        assert "process.roles=broker,controller" in three.file.read_text()
        two.machine.stop()
        load.makes_progress()

    yield "a single replica forbids a stop, and unregister warns of it"
    tool("topics", "--create", "--topic", "lonely", "--replica-assignment", "4")
    assert "would lose their leader: lonely-0" in tool("cluster", "ready-to-stop", "4", "--wait", "1h", status=1).stdout
    tool("cluster", "ready-to-stop", "4", "--ignore-too-few-replicas")
    four.machine.stop()
    done = tool("cluster", "unregister", "--id", "4")
    assert done.stdout == "Broker 4 is no longer registered.\n" and "lonely-0" in done.stderr and "ottla drain 4" in done.stderr, done
    for host in one, three:
        host.machine.kill()


def dynamic_voters(network, work):
    hosts = first, second, third, fourth = [Host(network, work, name) for name in ("first", "second", "third", "fourth")]
    address, certificates, client = "first.example:9092", work / "certificates", work / "admin.properties"
    stores = f"ssl.truststore.type=PEM\nssl.truststore.location={certificates}/ca.pem\n"
    client.write_text(f'{stores}security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={SCRAM} username="node" password="secret";\n')

    def tool(name, *words):
        return run(OTTLA, name, "--bootstrap-server", address, "--command-config", client, *words).stdout

    def voters():
        line = next(line for line in tool("metadata-quorum", "describe", "--status").splitlines() if line.startswith("CurrentVoters:"))
        return {voter["id"]: voter["directoryId"] for voter in json.loads(line.removeprefix("CurrentVoters:"))}

    def directory(host):
        return (host.data / "meta.properties").read_text().split("directory.id=")[1].split()[0]

    yield "with TLS and logins, a join names the secrets that it needs"
    for host in hosts:
        run(OTTLA, "tls", certificates, host.name)
        shutil.copy(certificates / f"{host.name}.pem", host.home / "node.pem")
    settings = (
        f"controller.quorum.bootstrap.servers=first.example:9093,second.example:9093\n{stores}"
        "listener.security.protocol.map=BROKER:SASL_SSL,CONTROLLER:SASL_SSL\nssl.keystore.type=PEM\nssl.keystore.location=node.pem\n"
        "sasl.enabled.mechanisms=SCRAM-SHA-512\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-512\n"
        f'listener.name.broker.scram-sha-512.sasl.jaas.config={SCRAM} username="node" password="secret";\n'
        "sasl.mechanism.controller.protocol=PLAIN\nlistener.name.controller.sasl.enabled.mechanisms=PLAIN\n"
        f'listener.name.controller.plain.sasl.jaas.config={PLAIN} username="node" password="secret" user_node="secret";\n'
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:node\n"
    )
    found([first], settings, "--standalone", "--add-scram", "SCRAM-SHA-512=[name=node,password=secret]")
    second.refuses("--secrets", address, "--timeout", "1s")
    assert "rename the copy" in second.run("join", address, "--secrets", first.file, "--config", first.file, status=None)
    second.refuses("sasl.jaas.config\n  super.users\n", address, "--command-config", client)

    yield "two controllers join a dynamic quorum, one of them under a service manager"
    second.start("join", address, "--secrets", first.file, "--controller")
    second.machine.says("Node 2 is a voter")
    assert second.file.stat().st_mode & 0o077 == 0
    joining = "join", address, "--secrets", first.file, "--controller"
    assert "Then run this command again" in third.run(*joining, "--no-start")
    third.start("server", third.file)
    third.machine.says("Kafka Server started")
    assert "Node 3 is a voter" in third.run(*joining)
    assert voters() == {1: directory(first), 2: directory(second), 3: directory(third)}

    yield "a controller with a new disk replaces its old voter"
    tool("topics", "--create", "--topic", "before")
    second.machine.kill()
    shutil.rmtree(second.data)
    assert "ottla join HOST:PORT --config FILE" in second.run("server", second.file, status=1)
    second.start("join", address)
    second.machine.says("Node 2 is a voter")
    assert voters() == {1: directory(first), 2: directory(second), 3: directory(third)}
    run(OTTLA, "cluster", "ready-to-stop", "3", "--wait", "60s", "--bootstrap-server", address, "--command-config", client)
    third.machine.kill()
    tool("topics", "--create", "--topic", "after", "--replication-factor", "2")
    if IS_QUICK:
        return

    yield "another machine takes the place of a lost one"
    fourth.start("join", address, "--secrets", first.file, "--id", "3", "--host", fourth.name)
    fourth.machine.says("Node 3 is a voter")
    assert voters()[3] == directory(fourth)
    until(lambda: tool("topics", "--describe", "--under-replicated-partitions") == "", "replicas in sync")

    yield "a node that joins a cluster with ottla.balance=auto is not told to balance"
    tool("configs", "--alter", "--entity-type", "brokers", "--entity-default", "--add-config", "ottla.balance=auto")
    third.file.unlink()
    shutil.rmtree(third.data)
    third.start("join", address, "--secrets", first.file)
    third.machine.says("because ottla.balance=auto is set")

    yield "top tells a controller that was formatted by hand how to get its vote"
    fourth.machine.kill()
    shutil.rmtree(fourth.data)
    fourth.run("storage", "format", "--no-initial-controllers", "--cluster-id", CLUSTER, "--config", fourth.file)
    fourth.start("server", fourth.file)
    fourth.machine.says("Kafka Server started")
    assert "Controller 3 runs with a new disk, and has no vote" in tool("top", "--interval", "1ms")
    assert "Node 3 is a voter" in fourth.run("join", address)


def story(work):
    network = Network(work)
    yield from static_voters(network, work)
    yield from dynamic_voters(network, work)


tell(story)
