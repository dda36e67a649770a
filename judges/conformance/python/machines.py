"""Machines with their own names and addresses, as namespaces of Linux, for scenarios that run as a story of steps.

A story runs in namespaces of its own. Its network reaches nothing else, and its processes end with it.
"""

import os
import pathlib
import shutil
import signal
import subprocess
import sys
import threading
import traceback

from checking import until
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

# The address of the story itself in its network.
OUTSIDE = "10.77.0.1"
INSIDE = "OTTLA_STORY"


def run(*words, status=0, stdin=""):
    """Runs a command and returns its result. `status` is the exit status that it must have; None for any."""
    done = subprocess.run([str(word) for word in words], input=stdin, capture_output=True, text=True, timeout=120)
    assert status in (None, done.returncode), f"{words} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done


def is_root():
    """Whether the story can change its user, which the superuser of a user namespace cannot."""
    return os.environ[INSIDE] == "0"


def tell(story):
    """Runs `story(work)`, a generator that yields the name of each step before it takes it.

    Prints that name, and then `ok` or the error. The first argument of the program is the work directory.
    """
    if INSIDE not in os.environ:
        user = [] if os.geteuid() == 0 else ["--map-root-user"]
        words = ["unshare", *user, "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable, "-u"]
        path = os.environ["PATH"] + ":/usr/sbin:/sbin"
        os.execvpe("unshare", words + sys.argv, {**os.environ, INSIDE: str(os.geteuid()), "PATH": path})
    # The first process of a namespace gets only the signals that it handles.
    signal.signal(signal.SIGTERM, lambda *_: os._exit(1))
    work = pathlib.Path(sys.argv[1]).resolve()
    shutil.rmtree(work, ignore_errors=True)
    work.mkdir(parents=True)
    has_begun = False
    try:
        for step in story(work):
            print(f"ok\n{step}" if has_begun else step)
            has_begun = True
        print("ok")
    except Exception:
        print(f"{'' if has_begun else 'preparation' + os.linesep}failed; see {work}\n{traceback.format_exc()}")
        sys.stdout.flush()
        os._exit(1)


class Network:
    """A switch, and the names of the machines on it."""

    def __init__(self, work):
        self.hosts = work / "hosts"
        self.forget_names()
        self.count = 1
        run("mount", "--bind", self.hosts, "/etc/hosts")
        run("ip", "-batch", "-", stdin=f"link set lo up\nlink add switch type bridge\naddr add {OUTSIDE}/24 dev switch\nlink set switch up\n")

    def forget_names(self):
        self.hosts.write_text("127.0.0.1 localhost\n")

    def machine(self, name, domain, *aliases):
        self.count += 1
        machine = Machine(name, f"10.77.0.{self.count}", f"port{self.count}")
        with self.hosts.open("a") as hosts:
            hosts.writelines(f"{machine.address} {each}\n" for each in (f"{name}.{domain}", *aliases))
        return machine


class Machine:
    """Has its own network and host name, and runs one node at a time."""

    def __init__(self, name, address, port):
        self.name, self.address, self.process, self.log = name, address, None, None
        self.holder = subprocess.Popen(["unshare", "--net", "--uts", "sh", "-c", f"hostname {name}; echo; exec sleep infinity"], stdout=subprocess.PIPE)
        self.holder.stdout.readline()
        self.enter = ["nsenter", "--target", str(self.holder.pid), "--net", "--uts"]
        run("ip", "-batch", "-", stdin=f"link add {port} type veth peer name eth0 netns {self.holder.pid}\nlink set {port} master switch up\n")
        run(*self.enter, "ip", "-batch", "-", stdin=f"link set lo up\naddr add {address}/24 dev eth0\nlink set eth0 up\n")

    def start(self, words, log):
        self.log = log
        with log.open("w") as out:
            self.process = subprocess.Popen([str(word) for word in self.enter + words], stdout=out, stderr=out, stdin=subprocess.DEVNULL)

    def wait(self, condition, what):
        """Waits for something that needs the node to run."""

        def holds():
            assert self.process.poll() is None, f"{self.name} has ended before {what}:\n{self.log.read_text()[-3000:]}"
            return condition()

        until(holds, f"{what} on {self.name}", 90)

    def says(self, text):
        self.wait(lambda: text in self.log.read_text(), repr(text))

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(90) == 0, self.log.read_text()[-3000:]

    def kill(self):
        self.process.kill()
        self.process.wait()


class Load:
    """An idempotent producer that writes numbers to the partitions of a topic until the end of its block, and then reads them."""

    def __init__(self, settings, topic, partitions):
        self.settings, self.topic, self.partitions = {**settings, "log_level": 0}, topic, partitions
        self.sent, self.acknowledged, self.errors, self.stopped = 0, 0, [], threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)

    def write(self):
        def delivered(error, _):
            self.errors += [error] if error else []
            self.acknowledged += not error

        producer = Producer({**self.settings, "enable.idempotence": True, "reconnect.backoff.max.ms": 500})
        while not self.stopped.wait(0.01):
            producer.produce(self.topic, str(self.sent), partition=self.sent % self.partitions, on_delivery=delivered)
            self.sent += 1
            producer.poll(0)
        producer.flush(60)

    def makes_progress(self):
        before = self.sent
        until(lambda: self.acknowledged > before + self.partitions, "an acknowledgement", 60)

    def __enter__(self):
        self.thread.start()
        self.makes_progress()
        return self

    def __exit__(self, failure, *_):
        self.stopped.set()
        if not failure:
            self.thread.join()
            assert (self.errors, self.acknowledged) == ([], self.sent), f"{self.acknowledged} of {self.sent} are written: {self.errors[:3]}"
            self.verify()

    def verify(self):
        consumer = Consumer({**self.settings, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10})
        consumer.assign([TopicPartition(self.topic, index, 0) for index in range(self.partitions)])
        read, ended = [[] for _ in range(self.partitions)], set()
        # After a crash, a high watermark may be behind until enough replicas are in sync again.
        while len(ended) < self.partitions or sum(map(len, read)) < self.sent:
            record = consumer.poll(60)
            assert record is not None, f"only {sum(map(len, read))} of {self.sent} records can be read"
            if record.error():
                assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
                ended.add(record.partition())
            else:
                ended.discard(record.partition())
                read[record.partition()].append(int(record.value()))
        consumer.close()
        for index, numbers in enumerate(read):
            assert numbers == list(range(index, self.sent, self.partitions)), f"partition {index} has lost, doubled or reordered records"
