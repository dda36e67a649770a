"""The Helm chart, and the image under Strimzi. Usage: PROGRAM WORK OTTLA quick|full HELM IMAGE

No Kubernetes runs here. The rendered objects are checked against its schemas, and their pods are played in namespaces.
"""

import json
import pathlib
import sys

import kubernetes_validate
import strimzi
import yaml
from checking import until
from machines import Load, Network, run, tell
from pods import Pod, certificates

OTTLA, IS_QUICK, HELM, IMAGE = sys.argv[2], sys.argv[3] == "quick", sys.argv[4], sys.argv[5]
CHART = pathlib.Path(__file__).resolve().parents[3] / "packaging/helm/ottla"
ZONE = "topology.kubernetes.io/zone"
SECURE = {"tls": {"secretName": "kafka-tls", "clientAuth": "required"}, "racks": {"label": ZONE}, "config": {"offsets.topic.num.partitions": 1, "broker.heartbeat.interval.ms": 300}}
EVERYTHING = {
    **SECURE,
    "nodes": 6,
    "controllers": 5,
    "clusterId": "1234",
    "image": {"tag": "1", "pullSecrets": [{"name": "registry"}]},
    "config": {"log.retention.bytes": 50_000_000_000, "auto.create.topics.enable": False},
    "env": [{"name": "OTTLA_LOG", "value": "debug"}],
    "storage": {"className": "fast"},
    "nodeSelector": {"disk": "ssd"},
    "tolerations": [{"key": "kafka", "operator": "Exists"}],
    "podAnnotations": {"prometheus.io/port": "9404"},
    "podLabels": {"team": "shop"},
    "serviceAccount": {"create": True, "annotations": {"example.com/role": "archive"}},
    "extraVolumes": [{"name": "bucket", "secret": {"secretName": "bucket"}}],
    "extraVolumeMounts": [{"name": "bucket", "mountPath": "/etc/bucket"}],
    "shareMachines": True,
}


def template(values, status=0):
    return run(HELM, "template", "kafka", CHART, "--namespace", "shop", "--values", "-", stdin=json.dumps(values), status=status)


def render(values):
    return [each for each in yaml.safe_load_all(template(values).stdout) if each]


def only(objects, kind):
    (found,) = [each for each in objects if each["kind"] == kind]
    return found


class Release:
    """The pods of the rendered StatefulSet. All that they know comes from the rendered objects."""

    def __init__(self, network, image, work, secrets):
        self.network, self.image, self.work, self.secrets, self.pods = network, image, work, secrets, {}

    def apply(self, values):
        objects = render(values)
        self.set, self.config = only(objects, "StatefulSet")["spec"], only(objects, "ConfigMap")
        self.spec = self.set["template"]["spec"]
        (self.container,) = self.spec["containers"]
        (names,) = [each for each in objects if each["kind"] == "Service" and each["metadata"]["name"] == self.set["serviceName"]]
        # The pods below start together, and find each other before they are ready.
        assert self.set["podManagementPolicy"] == "Parallel" and names["spec"]["publishNotReadyAddresses"]

    def prepare(self, index, has_zone=True):
        name = f"kafka-{index}"
        if index not in self.pods:
            machine = self.network.machine(name, f"{self.set['serviceName']}.shop.svc", "kafka.shop.svc")
            self.pods[index] = Pod(machine, self.image, self.work / name, self.spec["securityContext"]["runAsUser"])
        pod = self.pods[index]
        fields = {"metadata.name": name, f"metadata.labels['{ZONE}']": f"zone-{index % 3}" if has_zone else ""}
        for variable in self.container["env"]:
            pod.variables[variable["name"]] = variable.get("value") or fields[variable["valueFrom"]["fieldRef"]["fieldPath"]]
        files = {claim["metadata"]["name"]: None for claim in self.set["volumeClaimTemplates"]}
        for volume in self.spec["volumes"]:
            if "configMap" in volume:
                assert volume["configMap"]["name"] == self.config["metadata"]["name"]
                files[volume["name"]] = self.config["data"]
            else:
                files[volume["name"]] = self.secrets[volume["secret"]["secretName"]] if "secret" in volume else None
        for mount in self.container["volumeMounts"]:
            pod.volume(mount["name"], mount["mountPath"], files[mount["name"]])
        return pod

    def start(self, *indexes):
        for index in indexes:
            self.prepare(index).start(self.container["command"])

    def probe(self, index, kind):
        request = self.container[f"{kind}Probe"]["httpGet"]
        (port,) = [port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"]]
        return self.pods[index].get(port, request["path"])

    def wait_until_ready(self, *indexes):
        for index in indexes:
            self.pods[index].machine.wait(lambda: self.probe(index, "readiness")[0] == 200, "readiness")

    def waits_for(self, index, reason):
        self.pods[index].machine.wait(lambda: reason in self.probe(index, "readiness")[1], reason)
        assert (self.probe(index, "readiness")[0], self.probe(index, "liveness")[0]) == (503, 200)

    def tool(self, *words, status=0):
        return self.pods[0].exec("ottla", *words, "--command-config", "/mnt/shared/config/client.properties", status=status).stdout


def chart():
    yield "helm lint, and the schemas of Kubernetes 1.28 and 1.37"
    run(HELM, "lint", "--strict", CHART)
    for values, version in ({}, "1.37"), (EVERYTHING, "1.28"):
        objects = render(values)
        for each in objects:
            kubernetes_validate.validate(each, version, strict=True)
        labels = only(objects, "StatefulSet")["spec"]["template"]["metadata"]["labels"]
        for selector in [each["spec"]["selector"] for each in objects if "spec" in each]:
            assert selector.get("matchLabels", selector).items() <= labels.items()
    pod = only(objects, "StatefulSet")["spec"]["template"]["spec"]
    assert labels["team"] == "shop" and pod["serviceAccountName"] == only(objects, "ServiceAccount")["metadata"]["name"]
    assert pod["volumes"][-1]["name"] == pod["containers"][0]["volumeMounts"][-1]["name"] == "bucket"
    assert "log.retention.bytes=50000000000\n" in only(objects, "ConfigMap")["data"]["server.properties"]
    assert "quorum.voters" not in str(only(objects, "ConfigMap")), "a refused upgrade would still change the voters"

    yield "wrong values are refused, and scaling changes no pod"
    for values, reason in ({"nodes": 2}, "raise nodes"), ({"node": 4}, "node"), ({"config": {"log.dirs": "/a"}}, "sets this key itself"):
        assert reason in template(values, status=1).stderr
    for values in {"podLabels": {"app.kubernetes.io/name": "a"}}, {"extraVolumes": [{"name": "data"}]}:
        assert "itself" in template(values, status=1).stderr
    assert len({json.dumps(only(render({"nodes": nodes}), "StatefulSet")["spec"]["template"]) for nodes in (3, 4)}) == 1


def story(work):
    yield from chart()

    yield "a pod without its zone says so"
    keys, network = work / "keys", Network(work)
    release = Release(network, IMAGE, work, {"kafka-tls": certificates(keys, "DNS:*.kafka-nodes.shop.svc", "DNS:kafka.shop.svc")})
    release.apply(SECURE)
    assert f"no label {ZONE}" in release.prepare(0, has_zone=False).exec(*release.container["command"], status=1).stderr
    stores = {"ssl.ca.location": f"{keys}/ca.crt", "ssl.certificate.location": f"{keys}/tls.crt", "ssl.key.location": f"{keys}/tls.key"}
    client = {"bootstrap.servers": "kafka.shop.svc:9092", "security.protocol": "SSL", **stores}

    yield "the first pod is live but not ready; three become ready, with TLS and racks"
    release.prepare(1), release.prepare(2)
    release.start(0)
    release.waits_for(0, "majority of the controllers")
    release.start(1, 2)
    release.wait_until_ready(0, 1, 2)
    assert "zone-2" in release.tool("cluster", "list-endpoints")
    release.tool("topics", "--create", "--topic", "orders", "--partitions", "6")

    yield "a rolling upgrade under load, which waits only for readiness"
    with Load(client, "orders", 6) as load:
        before = release.set["template"]
        release.apply({**SECURE, "config": {**SECURE["config"], "log.retention.hours": 48}})
        assert release.set["template"] != before, "Kubernetes would restart no pod"
        for index in 2, 1, 0:
            release.pods[index].machine.stop()
            release.start(index)
            release.wait_until_ready(index)
        load.makes_progress()

    yield "a pod with a wiped volume is ready only once it has copied its replicas"
    throttled = "follower.replication.throttled.replicas=*"
    release.tool("topics", "--create", "--topic", "large", "--partitions", "1", "--config", throttled)
    release.tool("producer-perf-test", "--topic", "large", "--num-records", "40", "--record-size", "100000", "--throughput", "-1")
    throttle = "configs", "--alter", "--entity-type", "brokers", "--entity-name", "2"
    release.tool(*throttle, "--add-config", "follower.replication.throttled.rate=1")
    release.pods[2].machine.kill()
    release.pods[2].wipe("data")
    assert [release.probe(index, "readiness")[0] for index in (0, 1)] == [200, 200]
    release.start(2)
    release.waits_for(2, "not in sync yet: 1")
    assert "large-0" in release.tool("cluster", "ready-to-stop", "1", status=1)
    release.tool(*throttle, "--delete-config", "follower.replication.throttled.rate")
    release.wait_until_ready(2)
    load.verify()

    yield "the last pod stays ready when the others fail"
    for index in 0, 1:
        release.pods[index].machine.kill()
    assert release.probe(2, "readiness")[0] == 200

    if not IS_QUICK:
        yield "all pods start again after a crash"
        release.pods[2].machine.kill()
        release.start(0, 1, 2)
        release.wait_until_ready(0, 1, 2)
        load.verify()

        yield "a fourth pod gets partitions, and leaves again"
        release.tool("topics", "--create", "--topic", "scaled", "--partitions", "12")
        with Load(client, "scaled", 12):
            release.apply({**SECURE, "nodes": 4})
            release.start(3)
            release.wait_until_ready(3)
            release.tool("balance", "--yes")
            until(lambda: "Brokers without partitions" not in release.tool("top", "--interval", "1ms"), "partitions on broker 3")
            release.tool("drain", "3", "--unregister", "--yes")
            release.pods[3].machine.stop()
        assert "kafka-3" not in release.tool("cluster", "list-endpoints", "--include-fenced-brokers")
        assert release.tool("topics", "--describe", "--under-replicated-partitions") == ""
    for pod in release.pods.values():
        pod.machine.kill()

    if not IS_QUICK:
        yield "a single pod without TLS"
        network.forget_names()
        single = Release(network, IMAGE, work / "single", {})
        single.apply({"nodes": 1, "controllers": 1})
        single.start(0)
        single.wait_until_ready(0)
        with Load({"bootstrap.servers": "kafka.shop.svc:9092"}, "orders", 1):
            pass
        single.pods[0].machine.stop()

    yield from strimzi.story(network, IMAGE, work)


tell(story)
