"""What the sink costs, in a worker of its own: beside ten times the rows, and beside Apache's connector."""

import contextlib
import os
import pathlib
import subprocess

from bed import BOOTSTRAP, CATALOG, OTTLA, PLAIN, WORK, WORKER_PORT, until

ROWS = int(os.environ.get("ROWS", 200_000))
# Fewer records end before they have filled the buffers of the consumer and the sink, whose sizes are fixed.
MEMORY_ROWS = 3 * ROWS
ENVIRONMENT = {**os.environ, "XDG_DATA_HOME": os.environ["DATA_HOME"]}


def fill(bed, topic, rows):
    """Orders of about 150 bytes. Each key comes twice."""

    def record(number):
        key = number * 7919 % (rows // 2)
        numbers = f'"id":{key},"number":{number},"amount":{number % 9973}.25,"is_gift":{"false" if number % 7 else "true"}'
        return f'{{"id":{key}}}', f'{{{numbers},"customer":"customer-{number % 5003}","note":"{number * 2654435761:048x}"}}'

    if topic not in bed.admin.list_topics(timeout=30).topics:
        bed.topic(topic, 4)
        bed.send(topic, map(record, range(rows)))


def family(pid):
    children = [int(child) for file in pathlib.Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]
    return [pid, *(member for child in children for member in family(child))]


def cpu_seconds(pid):
    return sum(map(int, pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def peak_mib(pid):
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().partition("VmHWM:")[2].split()[0]) // 1024


@contextlib.contextmanager
def worker(bed, name, *options):
    """Starts a worker with a group of its own, which gets the commands of `bed`. Yields the process that runs its tasks."""
    settings = [f"group.id={name}", *(f"{kind}.storage.topic={name}-{kind}" for kind in ["config", "offset", "status"])]
    words = [OTTLA, "connect", *options, "-b", BOOTSTRAP, "--port", str(WORKER_PORT)]
    words += [word for setting in settings for word in ["--override", setting]]
    with open(WORK / f"{name}.log", "w") as log:
        process = subprocess.Popen(words, stdout=log, stderr=log, env=ENVIRONMENT)
    usual, bed.connect_port = bed.connect_port, WORKER_PORT
    try:
        until(lambda: bed.connector("list", status=None).returncode == 0, "the worker", 300, pause=1)
        yield family(process.pid)[-1]
    finally:
        bed.connect_port = usual
        process.terminate()
        process.wait()


def measure(bed, name, rows, settings, runtime=("--built-in",)):
    """The CPU seconds from the connector's creation until the table has all records, and the worker's peak memory in MiB."""
    topic, table = f"orders-{rows}", f"cost.{name}"
    fill(bed, topic, rows)

    def has_all():
        found = bed.table(table)
        snapshot = found and found.current_snapshot()
        return snapshot and (bed.offsets(table, name) or int(snapshot.summary["total-records"])) >= rows

    with worker(bed, name, *runtime) as pid:
        before = cpu_seconds(pid)
        direct = {"iceberg.catalog.type": "rest", "iceberg.catalog.uri": CATALOG, "iceberg.catalog.warehouse": None, "iceberg.catalog.token": None}
        bed.sink(name, topic, {**PLAIN, **direct, "iceberg.tables": table, "iceberg.control.commit.interval-ms": 10_000, **settings})
        until(has_all, lambda: bed.connector("status", name, status=None).stdout, 900, pause=0.5)
        return cpu_seconds(pid) - before, peak_mib(pid)


def measure_memory(bed):
    """ten times the rows need no more memory"""
    figures = []
    for mode in ["append", "upsert"]:
        costs = [measure(bed, f"{mode}_{rows}", rows, {"ottla.table.mode": mode}) for rows in [MEMORY_ROWS, 10 * MEMORY_ROWS]]
        figures.append(f"{mode} {costs[0][1]} and {costs[1][1]} MiB, {costs[0][0]:.1f} and {costs[1][0]:.1f} CPU s")
        [found] = bed.by_duckdb(f"cost.{mode}_{10 * MEMORY_ROWS}", "select count(*) as rows, min(number) as first from rows")
        assert list(found.values()) == ([10 * MEMORY_ROWS, 0] if mode == "append" else [5 * MEMORY_ROWS, 5 * MEMORY_ROWS]), found
        # The allocator does not repeat itself exactly.
        assert costs[1][1] <= 1.2 * costs[0][1], figures
    return f"{MEMORY_ROWS} and {10 * MEMORY_ROWS} records: {'; '.join(figures)}"


def compare_with_java(bed):
    """the same settings give Apache's connector the same table, at a higher cost"""
    ours = measure(bed, "ours", 10 * ROWS, {})
    bed.topic("control-iceberg")
    settings = {"iceberg.catalog.io-impl": "org.apache.iceberg.hadoop.HadoopFileIO", "ottla.table.mode": None}
    java = measure(bed, "java", 10 * ROWS, settings, ["--java", "--heap", "512"])
    columns = [{field.name: field.field_type for field in bed.table(f"cost.{name}").schema().fields} for name in ["ours", "java"]]
    assert columns[0] == columns[1], columns
    digest = f"select count(*), sum(hash({', '.join(columns[0])})) from rows"
    assert bed.by_duckdb("cost.ours", digest) == bed.by_duckdb("cost.java", digest)
    figures = f"{10 * ROWS} records: {ours[0]:.1f} against {java[0]:.1f} CPU s, {ours[1]} against {java[1]} MiB"
    assert ours[1] < java[1], figures
    return figures
