"""Views, queues, connectors, pipelines and webhooks in Chromium. Usage: console_pages.py WORK OTTLA quick|full

Each page is also checked in both color schemes and on a phone, and its screenshots stay in the work directory.
"""

import base64
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

from checking import until
from login_servers import Browser, call, opener, serve, stop
from machines import run, tell
from postgres_server import DATABASE, psql, start_postgres
from secured_cluster import Cluster

BINARY = sys.argv[2]
CONSOLE = "http://127.0.0.1:8080"

LOOKS = [("light", 1280, 800), ("dark", 1280, 800), ("light", 390, 800)]

OVERFLOW = """
const boxes = [document.documentElement, ...document.querySelectorAll("dialog[open]")];
return Math.max(...boxes.map((box) => box.scrollWidth - box.clientWidth));
"""


def ottla(words: str, *more: str, stdin: str = "") -> str:
    return str(run(BINARY, *words.split(), *more, stdin=stdin).stdout)


class Page:
    def __init__(self, work: Path) -> None:
        self.browser = Browser(work)
        self.console = CONSOLE

    def open(self, path: str) -> None:
        self.browser.ask("/url", {"url": f"{self.console}/#/{path}"})

    def see(self, *texts: str) -> None:
        for text in texts:
            self.browser.see(text)

    def click(self, text: str, within: str = "main") -> None:
        self.browser.ask(self.browser.element(f'//{within}//*[self::a or self::button][normalize-space(.)="{text}"]') + "/click", {})

    def fill(self, label: str, text: str) -> None:
        field = self.browser.element(f'//dialog//label[span="{label}"]/*[self::input or self::textarea]')
        self.browser.ask(field + "/clear", {})
        self.browser.ask(field + "/value", {"text": text})

    def choose(self, label: str, text: str) -> None:
        self.browser.ask(self.browser.element(f'//dialog//label[span="{label}"]//option[starts-with(., "{text}")]') + "/click", {})

    def sign_in(self, user: str, password: str) -> None:
        self.open("")
        self.browser.ask("/goog/cdp/execute", {"cmd": "Network.clearBrowserCookies", "params": {}})
        self.browser.ask("/refresh", {})
        self.browser.ask(self.browser.element('//input[@autocomplete="username"]') + "/value", {"text": user})
        self.browser.ask(self.browser.element('//input[@type="password"]') + "/value", {"text": password + "\n"})
        self.see("Topics")

    def script(self, script: str) -> object:
        return self.browser.ask("/execute/sync", {"script": script, "args": []})

    def emulate(self, scheme: str, width: int, height: int) -> None:
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.browser.ask("/goog/cdp/execute", {"cmd": "Emulation.setEmulatedMedia", "params": {"features": features}})
        self.browser.ask("/goog/cdp/execute", {"cmd": "Emulation.setDeviceMetricsOverride", "params": metrics})

    def check_looks(self, name: str) -> None:
        for scheme, width, height in LOOKS:
            self.emulate(scheme, width, height)
            image = json.loads(call(opener(), f"http://127.0.0.1:9515/session{self.browser.session}/screenshot")[1])["value"]
            Path(f"{name}-{scheme}-{width}.png").write_bytes(base64.b64decode(image))
            assert self.script(OVERFLOW) == 0, f"{name} is wider than {width} pixels"
        self.emulate(*LOOKS[0])


def use_views(page: Page) -> Iterator[str]:
    yield "a view has a page, and its name in the flow and among the groups"
    ottla("produce orders --create", stdin='{"city": "Oslo", "total": 5}\n{"city": "<b>Rome</b>", "total": 7}\n')
    ottla("query", "CREATE MATERIALIZED VIEW totals AS SELECT city, sum(total) AS total FROM orders GROUP BY city")
    ottla("query", "CREATE MATERIALIZED VIEW large AS SELECT city FROM totals WHERE total > 6")

    page.open("views")
    page.see("large")
    page.check_looks("views")
    page.click("totals")
    page.see("Reads orders", "Is read by large", "GROUP BY city", "<b>Rome</b>")
    page.check_looks("view")

    page.click("Show its flow")
    page.browser.element('//main//a[@href="#/views/totals"]')
    page.check_looks("flow")
    page.open("groups")
    page.see("View totals")

    yield "a view is dropped, unless another one reads it"
    page.open("views/totals")
    page.click("Drop")
    page.click("Drop", "dialog")
    page.browser.element('//dialog//*[@role="alert"][contains(., "large")]')
    page.open("views/large")
    page.see("Reads totals")
    page.click("Drop")
    page.click("Drop", "dialog")
    until(lambda: "large" not in ottla("query", "SHOW MATERIALIZED VIEWS"), "the end of the view")


def use_queue(page: Page) -> Iterator[str]:
    yield "a queue shows its lag and its dead letter, which is sent back with the original record"
    ottla("features upgrade --feature share.version=2")
    ottla("topics --create --topic dlq.jobs --config errors.deadletterqueue.group.enable=true")
    ottla("produce jobs --create", stdin="resize cat.png\n")
    settings = "share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name=dlq.jobs"
    ottla("configs --alter --entity-type groups --entity-name workers --add-config", settings)
    ottla("console-share-consumer --topic jobs --group workers --reject --max-messages 1")
    ottla("produce jobs", stdin="job\n" * 500)
    until(lambda: json.loads(ottla("lag workers --json"))["lag"] == 500, "the lag")

    page.open("groups")
    page.browser.element('//tr[contains(., "workers")][contains(., "500")]')
    page.check_looks("groups")
    page.click("workers")
    page.see("lag 500", "The queue has no members.", "1 dead letter from the last 24 hours")
    page.check_looks("queue")

    page.click("dlq.jobs")
    page.click("0")
    page.see("Offset rejected by client.")
    page.click("Send it back", "dialog")
    page.click("Send back", "dialog")
    page.see("offset 501")
    assert ottla("consume jobs").splitlines()[-1] == "resize cat.png"

    page.open("topics/jobs/use")
    page.browser.element('//tr[contains(., "workers")][contains(., "501")]')
    assert "SECURITY_DISABLED" not in page.browser.text()


def use_connectors(page: Page, work: Path) -> Iterator[str]:
    yield "an outgoing webhook is listed, and keeps its secret when it is edited"
    ottla("webhook send shipping --topic orders --to http://localhost:9/hook --from-beginning")
    config = "http://127.0.0.1:8083/connectors/shipping/config"
    before = json.loads(call(opener(), config)[1])

    page.open("webhooks")
    page.see("shipping")
    page.check_looks("webhooks")
    page.click("shipping")
    page.click("Edit")
    page.fill("Additional settings, one per line", "tasks.max=many")
    page.click("Save", "dialog")
    page.browser.element('//dialog//*[@role="alert"][contains(., "tasks.max")]')
    page.check_looks("edit")

    page.fill("Additional settings, one per line", "tasks.max=2")
    page.click("Save", "dialog")
    until(lambda: json.loads(call(opener(), config)[1]) == before | {"tasks.max": "2"}, "the change")

    yield "several warnings leave room for the figures"
    for name in ["one", "two", "three"]:
        run(BINARY, "connector", "create", name, "FileStreamSink", "topics=orders", f"file={work}/missing/{name}", status=None)
    page.open("")
    page.browser.element('//summary[contains(., "Connectors:")]')
    page.browser.element('//summary[contains(., "Groups:")]')
    assert page.script("return document.querySelector('.numbers').getBoundingClientRect().bottom < 400")
    page.check_looks("overview")


def use_pipeline(page: Page) -> Iterator[str]:
    yield "a pipeline is checked, created and verified"
    start_postgres()
    for name in ["shop", "copy"]:
        psql("postgres", f'CREATE DATABASE "{name}"')
    psql("shop", "CREATE TABLE items (id int PRIMARY KEY, price int); INSERT INTO items VALUES (1, 10), (2, 20)")

    page.open("connectors")
    page.click("Create a pipeline")
    page.fill("Name", "shop")
    page.fill("Source", f"{DATABASE}/shop")
    page.fill("Target", f"{DATABASE}/missing")
    page.click("Check both databases", "dialog")
    page.see("Source: ready", "missing")
    assert "sesame" not in page.browser.text()
    page.check_looks("pipeline-form")

    page.fill("Target", f"{DATABASE}/copy")
    page.click("Create", "dialog")
    page.see("Pipeline shop")
    tables = "SELECT string_agg(oid::regclass::text, '') FROM pg_class WHERE relkind = 'r' AND relname LIKE '%items'"
    until(lambda: psql("copy", tables) and psql("copy", f"SELECT count(*) FROM {psql('copy', tables)}") == "2", "the copy", 90)
    page.check_looks("connectors")

    page.click("Verify")
    page.click("Verify", "dialog")
    page.see("equal, 2 rows", "Done: 1 table.")
    psql("copy", f"UPDATE {psql('copy', tables)} SET price = 0 WHERE id = 1")
    page.click("Verify", "dialog")
    page.see("differs in 1 of 2 rows")
    page.check_looks("verification")


def use_as_member(page: Page) -> Iterator[str]:
    yield "the page Access shows who belongs to a team"
    run(BINARY, "tls", "certificates", "localhost")
    cluster = Cluster(BINARY, {})
    cluster.tool("configs --alter --entity-type users --entity-name ann --add-config SCRAM-SHA-512=[password=ann-secret]")
    cluster.tool("team create loans --prefix loans. --user ann")
    cluster.tool("topics --create --topic loans.requests")

    page.console = "https://localhost:8080"
    page.sign_in("admin", cluster.password)
    page.open("access")
    page.browser.element('//tr[contains(., "ann")][contains(., "act as a member of")][contains(., "loans")]')
    page.check_looks("access")

    yield "a member creates a pipeline and a connector that belong to the team"
    psql("postgres", "CREATE DATABASE of_team")
    page.sign_in("ann", "ann-secret")
    page.open("connectors")
    page.click("Create a pipeline")
    page.fill("Name", "loans")
    page.choose("Owner", "Team loans")
    page.fill("Source", f"{DATABASE}/shop")
    page.fill("Target", f"{DATABASE}/of_team")
    page.see("--team loans")
    page.check_looks("pipeline-of-team")
    page.click("Create", "dialog")
    page.see("Pipeline loans")
    until(lambda: psql("of_team", "SELECT count(*) FROM pg_class WHERE relkind = 'r' AND relname LIKE '%items'") == "1", "the copy", 90)

    page.click("Create a connector")
    page.fill("Name", "loans.hook")
    page.choose("Owner", "Team loans")
    page.choose("Plugin", "http ")
    page.fill("topics", "loans.requests")
    page.fill("http.url", "http://localhost:9/")
    page.check_looks("connector-of-team")
    page.click("Create", "dialog")
    until(lambda: "loans.hook" in cluster.tool("connector list"), "the connector")

    cluster.tool("export exported")
    for file in ["pipelines.yaml", "connectors.yaml"]:
        assert "team: loans" in Path("exported", file).read_text(), file


def story(work: Path) -> Iterator[str]:
    os.chdir(work)
    run("ip", "link", "set", "lo", "up")
    node = serve([BINARY], Path("node.log"), 9092)
    until(lambda: "Ready" in Path("node.log").read_text(), "the start page")
    page = Page(work)
    page.emulate(*LOOKS[0])

    yield from use_views(page)
    yield from use_queue(page)
    yield from use_connectors(page, work)
    yield from use_pipeline(page)

    yield "the bill fits each screen"
    page.open("cost")
    page.see("This is an estimate")
    page.check_looks("cost")

    stop(node)
    yield from use_as_member(page)


tell(story)
