"""The image in a pod as Strimzi's operator makes it, beside a mock of the API of Kubernetes."""

import base64
import http.client
import http.server
import json
import ssl
import threading

from machines import OUTSIDE, Load
from pods import Pod, certificates

NAME, DOMAIN, TOKEN = "shop-pool-0", "shop-kafka-brokers.shop.svc", "token-of-the-pod"
HOST = f"{NAME}.{DOMAIN}"


def listener(name):
    prefix = f"listener.name.{name}.ssl"
    return (
        f"{prefix}.keystore.type=PEM\n{prefix}.truststore.type=PEM\n{prefix}.client.auth=required\n"
        f"{prefix}.keystore.certificate.chain=${{strimzisecrets:shop/{NAME}:{NAME}.crt}}\n"
        f"{prefix}.keystore.key=${{strimzisecrets:shop/{NAME}:{NAME}.key}}\n"
        f"{prefix}.truststore.certificates=${{strimzisecrets:shop/shop-trustbundle:cluster-ca.crt}}\n"
    )


def configuration(metadata_volume):
    """The kinds of keys that the operator writes, with authorization, a rack, metrics and Cruise Control."""
    providers = "org.apache.kafka.common.config.provider"
    return f"""node.id=0
process.roles=broker,controller
broker.rack=${{strimzidir:/opt/kafka/init:rack.id}}
controller.listener.names=CONTROLPLANE-9090
controller.quorum.voters=0@{HOST}:9090
log.dirs=/var/lib/kafka/data-0/kafka-log0,/var/lib/kafka/data-1/kafka-log0
metadata.log.dir=/var/lib/kafka/data-{metadata_volume}/kafka-log0
{listener("controlplane-9090")}{listener("replication-9091")}
listener.name.scram-9092.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.scram-9092.sasl.enabled.mechanisms=SCRAM-SHA-512
listener.security.protocol.map=CONTROLPLANE-9090:SSL,REPLICATION-9091:SSL,SCRAM-9092:SASL_PLAINTEXT
listeners=CONTROLPLANE-9090://0.0.0.0:9090,REPLICATION-9091://0.0.0.0:9091,SCRAM-9092://0.0.0.0:9092
advertised.listeners=CONTROLPLANE-9090://{HOST}:9090,REPLICATION-9091://{HOST}:9091,SCRAM-9092://{HOST}:9092
inter.broker.listener.name=REPLICATION-9091
sasl.enabled.mechanisms=
ssl.endpoint.identification.algorithm=HTTPS
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:CN=kafka,O=io.strimzi;User:CN=cluster-operator,O=io.strimzi
config.providers=strimzienv,strimzisecrets,strimzifile,strimzidir
config.providers.strimzienv.class={providers}.EnvVarConfigProvider
config.providers.strimzienv.param.allowlist.pattern=.*
config.providers.strimzisecrets.class=io.strimzi.kafka.KubernetesSecretConfigProvider
config.providers.strimzifile.class={providers}.FileConfigProvider
config.providers.strimzifile.param.allowed.paths=/opt/kafka
config.providers.strimzidir.class={providers}.DirectoryConfigProvider
config.providers.strimzidir.param.allowed.paths=/opt/kafka
metric.reporters=com.linkedin.kafka.cruisecontrol.metricsreporter.CruiseControlMetricsReporter
cruise.control.metrics.topic=strimzi.cruisecontrol.metrics
prometheus.metrics.reporter.listener=http://:9404
min.insync.replicas=1"""


def serve_secrets(secrets, keys):
    """Starts the mock, and returns its port."""

    class Api(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            secret = secrets.get(self.path.removeprefix("/api/v1/namespaces/shop/secrets/"))
            status = 403 if self.headers["Authorization"] != f"Bearer {TOKEN}" else 200 if secret else 404
            data = {key: base64.b64encode(text.encode()).decode() for key, text in secret.items()} if status == 200 else {}
            body = json.dumps({"kind": "Secret", "data": data}).encode()
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    server = http.server.HTTPServer((OUTSIDE, 0), Api)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(keys / "tls.crt", keys / "tls.key")
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port


def story(network, image, work):
    yield "Strimzi: a pod that may not read its secrets says so"
    keys = work / "strimzi-keys"
    files = certificates(keys, f"DNS:{HOST}", f"IP:{OUTSIDE}")
    secrets = {
        NAME: {f"{NAME}.crt": files["tls.crt"], f"{NAME}.key": files["tls.key"]},
        "shop-trustbundle": {"cluster-ca.crt": files["ca.crt"]},
        "shop-cluster-ca-cert": {"ca.crt": files["ca.crt"], "ca.password": "unused"},
    }
    pod = Pod(network.machine(NAME, DOMAIN), image, work / NAME, 1001)
    pod.variables = {"KUBERNETES_SERVICE_HOST": OUTSIDE, "KUBERNETES_SERVICE_PORT": serve_secrets(secrets, keys)}
    for name, path in ("tmp", "/tmp"), ("data-0", "/var/lib/kafka/data-0"), ("data-1", "/var/lib/kafka/data-1"):
        pod.volume(name, path)
    pod.volume("init", "/opt/kafka/init", {"rack.id": "zone-a"})
    agent = f"namespace=shop\nsslKeyStoreSecretName={NAME}\nsslTrustStoreSecretName=shop-cluster-ca-cert\n"
    given = {"server.config": configuration(0), "agent.config": agent, "cluster.id": "-L6g3nShT-eMCtK--X86sw", "metadata.version": "4.2"}
    pod.volume("config", "/opt/kafka/custom-config", given)
    account = "/var/run/secrets/kubernetes.io/serviceaccount"
    pod.volume("account", account, {"token": "another", "namespace": "shop", "ca.crt": files["ca.crt"]})
    assert "service account may not read it" in pod.exec("/opt/kafka/kafka_run.sh", status=1).stderr

    yield "Strimzi: the pod starts with certificates from secrets, and its probes pass"
    pod.volume("account", account, {"token": TOKEN})
    pod.exec("/opt/kafka/kafka_liveness.sh", status=1)
    pod.start(["/opt/kafka/kafka_run.sh"])
    pod.machine.wait(lambda: pod.exec("/opt/kafka/kafka_readiness.sh", status=None).returncode == 0, "readiness")
    pod.exec("/opt/kafka/kafka_liveness.sh")
    assert "kafka_server_kafkaserver_brokerstate" in pod.get(9404, "/metrics")[1]
    stores = {"ssl.ca.location": f"{keys}/ca.crt", "ssl.certificate.location": f"{keys}/tls.crt", "ssl.key.location": f"{keys}/tls.key"}
    with Load({"bootstrap.servers": f"{HOST}:9091", "security.protocol": "SSL", **stores}, "orders", 1):
        pass

    yield "Strimzi: the agent tells the broker's state only with the operator's certificate"

    def state(context):
        connection = http.client.HTTPSConnection(HOST, 8443, context=context, timeout=10)
        try:
            connection.request("GET", "/v1/broker-state/")
            return json.load(connection.getresponse())
        except OSError:
            return None

    context = ssl.create_default_context(cafile=keys / "ca.crt")
    assert state(context) is None
    context.load_cert_chain(keys / "tls.crt", keys / "tls.key")
    assert state(context) == {"brokerState": 3}

    yield "Strimzi: the only copy of the metadata is not deleted when it is assigned to another volume"
    pod.machine.stop()
    pod.volume("config", "/opt/kafka/custom-config", {"server.config": configuration(1)})
    assert "is the only copy" in pod.exec("/opt/kafka/kafka_run.sh", status=1).stderr
