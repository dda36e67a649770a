"""The clients of the soak test. Each writer records what was acknowledged, and each reader what it has received."""

import contextlib
import itertools
import json
import random
import ssl
import subprocess
import threading
import time
import traceback
import urllib.request
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from datetime import datetime
from http.client import HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import paho.mqtt.client as mqtt
from confluent_kafka import Consumer, KafkaException, Producer
from paho.mqtt.enums import CallbackAPIVersion

from login_servers import call, opener
from postgres_server import psql
from secured_cluster import CA, NODES, Cluster, client_settings, https

from .folder import LARGE_AMOUNT, RECEIVER_PORT, SECRET, WINDOW_SECONDS

CUSTOMERS = 200
ACCOUNTS = 500
ORDERS_PER_TRANSACTION = 100

# The topics that are written at least once, and read by the same consumer as the orders.
GATEWAYS = ["shop.readings", "shop.events", "shop.clicks"]


def retried(call_of_producer: Callable[[int], None]) -> bool:
    """Repeats a transactional call until its outcome is known. Returns false if the transaction must be aborted."""
    while True:
        try:
            call_of_producer(30)
            return True
        except KafkaException as failure:
            if failure.args[0].txn_requires_abort():
                return False
            if not failure.args[0].retriable():
                raise


class Traffic:
    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster = cluster
        self.seed = seed
        self.settings = client_settings("SCRAM-SHA-512", "admin", cluster.password)
        self.is_writing = True
        self.writers: list[threading.Thread] = []
        self.failures: list[str] = []

        self.acknowledged: dict[str, set[int]] = defaultdict(set)
        self.received: dict[str, Counter[int]] = defaultdict(Counter)
        self.orders: Counter[str] = Counter()
        self.amounts: Counter[str] = Counter()
        self.windows: list[tuple[int, int]] = []
        self.recent_successes: set[tuple[int, int]] = set()
        self.recent_refusals: dict[tuple[int, int], str] = {}
        self.amounts_by_window: Counter[int] = Counter()

    def start(self) -> None:
        writers = [self.write_orders, self.write_readings, self.write_events, self.write_clicks, self.update_accounts, self.browse]
        self.writers = [self.in_thread(writer) for writer in writers]
        for reader in [self.consume, self.work_on_jobs, self.receive_webhooks]:
            self.in_thread(reader)

    def stop_writers(self) -> None:
        self.is_writing = False
        for writer in self.writers:
            writer.join(120)
            assert not writer.is_alive(), f"{writer.name} hangs"
        self.check_threads()

    def check_threads(self) -> None:
        assert not self.failures, self.failures[0]

    def in_thread(self, work: Callable[[], None]) -> threading.Thread:
        def guarded() -> None:
            try:
                work()
            except Exception:
                self.failures.append(traceback.format_exc())

        thread = threading.Thread(target=guarded, name=work.__name__, daemon=True)
        thread.start()
        return thread

    def each_second(self) -> Iterator[int]:
        for number in itertools.count():
            time.sleep(1 - time.monotonic() % 1)
            if not self.is_writing:
                return
            yield number

    def write_orders(self) -> None:
        """Each transaction has orders and one job. Every tenth is aborted."""
        choices = random.Random(self.seed)
        producer = Producer({**self.settings, "transactional.id": "shop.checkout"})
        retried(producer.init_transactions)

        for number in self.each_second():
            ids = range(number * ORDERS_PER_TRANSACTION, (number + 1) * ORDERS_PER_TRANSACTION)
            orders = [(order, f"c{choices.randrange(CUSTOMERS)}", choices.randint(1, 100)) for order in ids]
            if self.send_transaction(producer, number, orders, is_committed=number % 10 != 9):
                self.record(number, orders)

    def send_transaction(self, producer: Any, number: int, orders: list[tuple[int, str, int]], is_committed: bool) -> bool:
        producer.begin_transaction()
        with contextlib.suppress(KafkaException):
            for order, customer, amount in orders:
                value = {"id": order, "customer": customer, "amount": amount, "note": random.randbytes(100).hex()}
                producer.produce("shop.orders", json.dumps(value), customer)
            producer.produce("shop.jobs", str(number))
            producer.flush(30)

        if is_committed and retried(producer.commit_transaction):
            return True
        retried(producer.abort_transaction)
        return False

    def record(self, job: int, orders: list[tuple[int, str, int]]) -> None:
        self.acknowledged["shop.jobs"].add(job)
        for order, customer, amount in orders:
            self.acknowledged["shop.orders"].add(order)
            self.orders[customer] += 1
            self.amounts[customer] += amount
            if amount > LARGE_AMOUNT:
                self.acknowledged["webhook"].add(order)

    def write_readings(self) -> None:
        """The device connects to another node every ten seconds."""
        for turn in itertools.takewhile(lambda _: self.is_writing, itertools.count()):
            device = mqtt.Client(CallbackAPIVersion.VERSION2, "sensor", protocol=mqtt.MQTTv5)
            device.username_pw_set("admin", self.cluster.password)
            device.tls_set(CA)
            with contextlib.suppress(OSError, RuntimeError):
                device.connect("localhost", 1883 + 100 * (turn % 3))
                device.loop_start()
                for second in itertools.islice(self.each_second(), 10):
                    sent = device.publish("sensors/1", json.dumps({"id": turn * 10 + second}), qos=1)
                    sent.wait_for_publish(20)
                    if sent.is_published():
                        self.acknowledged["shop.readings"].add(turn * 10 + second)
                        self.recent_successes.add((1883, NODES[turn % 3]))
            device.disconnect()
            device.loop_stop()
            time.sleep(0.5)

    def write_events(self) -> None:
        for number in self.each_second():
            with contextlib.suppress(OSError, HTTPException):
                if self.post(8084, NODES[number % 3], "/events", {"id": number}, "application/json"):
                    self.acknowledged["shop.events"].add(number)

    def write_clicks(self) -> None:
        for number in self.each_second():
            records = {"records": [{"value": {"id": number}}]}
            with contextlib.suppress(OSError, HTTPException):
                if self.post(8082, NODES[number % 3], "/topics/shop.clicks", records, "application/vnd.kafka.json.v2+json"):
                    self.acknowledged["shop.clicks"].add(number)

    def post(self, port: int, node: int, path: str, body: object, media_type: str) -> bool:
        """Whether the service that has `port` on the first node has accepted the request."""
        origin = f"https://localhost:{port + 100 * (node - 1)}"
        headers = {"Authorization": self.cluster.admin, "Content-Type": media_type} | ({"Origin": origin} if port == 8080 else {})
        secure = opener(urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=CA)))
        if port == 8084:
            headers["Authorization"] = f"Bearer {SECRET}"

        # A request that has begun during an event counts for the period before it.
        refusals = self.recent_refusals
        try:
            status, text = call(secure, origin + path, body, None, headers)
        except (OSError, HTTPException) as error:
            refusals[port, node] = repr(error)
            raise

        is_accepted = bool(status == 200 and '"error":"' not in text)
        if is_accepted:
            self.recent_successes.add((port, node))
        else:
            refusals[port, node] = f"{status}: {text[-300:]}"
        return is_accepted

    def update_accounts(self) -> None:
        for number in self.each_second():
            psql("bank", f"UPDATE accounts SET balance = balance + {number % 7 + 1} WHERE id % 50 = {number % 50}")

    def browse(self) -> None:
        """People open pages and run queries, which may fail while a node is down."""
        pages = [(8080, "/api/topics"), (8080, "/api/groups"), (8080, "/api/views"), (8080, "/metrics"), (8081, "/subjects")]
        for number in self.each_second():
            port, path = pages[number % len(pages)]
            with contextlib.suppress(OSError, HTTPException):
                https(self.cluster.admin, port, path, node=NODES[number % 3])
                if number % 10 == 0:
                    query = {"sql": "SELECT customer, count(*) FROM shop.orders GROUP BY 1"}
                    self.post(8080, NODES[number % 3], "/api/questions", query, "application/json")

    def consume(self) -> None:
        consumer = Consumer({**self.settings, "group.id": "shop.billing", "group.protocol": "consumer", "auto.offset.reset": "earliest"})
        consumer.subscribe(["shop.orders", "shop.windows", *GATEWAYS])
        while True:
            for message in consumer.consume(1000, 0.5):
                if message.error():
                    continue

                value = json.loads(message.value() or "")
                if message.topic() == "shop.windows":
                    self.windows.append((int(datetime.fromisoformat(value["window_start"]).timestamp()), value["amount"]))
                    continue

                self.received[str(message.topic())][value["id"]] += 1
                if message.topic() == "shop.orders":
                    self.amounts_by_window[message.timestamp()[1] // 1000 // WINDOW_SECONDS * WINDOW_SECONDS] += value["amount"]

    def work_on_jobs(self) -> None:
        words = [self.cluster.binary, "console-share-consumer", "--topic", "shop.jobs", "--group", "shop.workers", "--command-config", "admin.properties"]
        with open("workers.log", "w") as log:
            worker = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=log, text=True)
        for line in worker.stdout or []:
            self.received["shop.jobs"][int(line)] += 1
        raise AssertionError("the share consumer has ended; see workers.log")

    def receive_webhooks(self) -> None:
        received = self.received["webhook"]
        lock = threading.Lock()

        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["content-length"])))
                with lock:
                    received[body["id"]] += 1
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_: Any) -> None:
                pass

        ThreadingHTTPServer.request_queue_size = 100
        ThreadingHTTPServer(("127.0.0.1", RECEIVER_PORT), Receiver).serve_forever()
