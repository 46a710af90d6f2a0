"""The web console of a node with 10,000 topics in a real browser: every page opens without complaint, shows what is there,
asks nobody but its node, runs nothing that a message contains, and can be used with the keyboard alone and without good eyes."""

import concurrent.futures
import http.client
import json
import os
import pathlib
import re
import sys
import tempfile
import time
import urllib.request

import pulsar
from confluent_kafka import Consumer, TopicPartition
from playwright.sync_api import expect, sync_playwright

from node import Node

CHROMIUM = os.environ.get("CHROMIUM", "/usr/bin/chromium")
FLAGS = ["--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--disable-component-update", "--disable-sync"]
HOSTILE = "<script>document.title='owned'</script><img src=x onerror=\"document.title='owned'\">"
MANY = 10_000
TOPIC = "#/topic/persistent/public/default/orders"
AXE = pathlib.Path("target/axe-core/package/axe.min.js")
# Every page, with something that it shows once it is filled.
PAGES = {
    "#/overview": "Longest backlogs",
    "#/topics": "orders",
    "#/subscriptions": "billing",
    "#/namespaces": "public/default",
    "#/connections": "Pulsar-CPP",
    "#/nodes": "serving",
    "#/namespace/public/default": "public/default",
    "#/namespace/public/default/permissions": "public/default",
    "#/namespace/public/default/configuration": "Max producers",
    TOPIC: "of binary data",
    f"{TOPIC}/subscriptions": "billing",
    f"{TOPIC}/subscriptions/billing": "What is it waiting for?",
    f"{TOPIC}/storage": "being written",
    f"{TOPIC}/configuration": "Max producers",
    f"{TOPIC}/producers": "shop",
    f"{TOPIC}/schema": "The topic has no schema.",
}


def ask(node, method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"{node.admin_url}/admin/v2{path}", data, {"Content-Type": "application/json"}, method=method)
    with urllib.request.urlopen(request, timeout=10) as response:
        text = response.read()
        return json.loads(text) if text else None


class Opened:
    """The console in a tab, with everything it complained about or asked for."""

    def __init__(self, browser, node, **options):
        self.origin = node.admin_url
        self.context = browser.new_context(viewport={"width": 1400, "height": 900}, **options)
        self.tab = self.context.new_page()
        self.tab.set_default_timeout(10_000)
        self.complaints, self.requests = [], []
        self.tab.on("pageerror", lambda error: self.complaints.append(str(error)))
        self.tab.on("console", self.hear)
        self.tab.on("request", lambda request: self.requests.append(request.url))
        self.go("#/overview")

    def hear(self, message):
        # The browser logs every refused request; the page shows the reason.
        if message.type == "error" and "Failed to load resource" not in message.text:
            self.complaints.append(message.text)

    def go(self, address):
        self.tab.goto(f"{self.origin}/console/{address}")

    def see(self, *texts):
        for text in texts:
            expect(self.tab.locator("#page")).to_contain_text(text)

    def close(self):
        assert self.complaints == [], self.complaints
        foreign = [url for url in self.requests if not url.startswith(f"{self.origin}/") and not url.startswith("blob:")]
        assert not foreign, foreign
        assert "owned" not in self.tab.title()
        self.context.close()


def create_topics(node, numbers):
    connection = http.client.HTTPConnection("127.0.0.1", node.http_port)
    for number in numbers:
        connection.request("PUT", f"/admin/v2/persistent/public/default/t{number}")
        response = connection.getresponse()
        assert response.read() == b"" and response.status == 204, response.status
    connection.close()


def fill_node(node, client):
    with concurrent.futures.ThreadPoolExecutor() as creating:
        list(creating.map(lambda first: create_topics(node, range(first, MANY, 8)), range(8)))
    ask(node, "PUT", "/persistent/public/default/spread/partitions", 3)
    producer = client.create_producer("orders", producer_name="shop")
    consumer = client.subscribe("orders", "billing", consumer_type=pulsar.ConsumerType.Shared, consumer_name="till")
    producer.send(json.dumps({"order": 9007199254740993, "lines": [{"article": "shell"}]}).encode(), partition_key="k1", properties={"from": "test"})
    producer.send(HOSTILE.encode(), properties={HOSTILE: HOSTILE}, partition_key=HOSTILE)
    producer.send(bytes(range(256)))
    group = Consumer({"bootstrap.servers": node.kafka_address, "group.id": "audit"})
    group.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)
    group.close()
    return producer, consumer


def look_at_messages(page):
    tab = page.tab
    page.go(TOPIC)
    rows = tab.locator("tr.message")
    expect(rows).to_have_count(3)
    assert "256 B of binary data" in rows.nth(0).text_content(), rows.nth(0).text_content()
    rows.nth(1).locator(".open").click()
    expect(tab.locator("tr.detail pre")).to_have_text(HOSTILE)
    rows.nth(1).locator(".open").click()
    rows.nth(2).locator(".open").click()
    expect(tab.locator("tr.detail .tree")).to_contain_text("9007199254740993")
    tab.click("tr.detail button:text-is('Hex')")
    expect(tab.locator("tr.detail pre")).to_contain_text("000000  7b 22 6f")
    assert tab.locator("#page img, #page script").count() == 0

    tab.click("button:text-is('Live')")
    tab.click("text=Publish message")
    tab.fill("dialog [name=value]", '{"sent": "from the console"}')
    tab.fill("dialog [name=properties]", "a=b")
    tab.click("dialog button:text-is('Publish')")
    expect(rows).to_have_count(4)
    expect(rows.first).to_contain_text("from the console")
    tab.fill("input[placeholder^='Filter by key']", "SHELL")
    assert rows.locator("visible=true").count() == 1


def look_at_the_topic(page):
    tab = page.tab
    page.go(f"{TOPIC}/subscriptions")
    expect(tab.locator("[aria-label='Kafka groups'] td")).to_have_text(["audit", "classic", "3", "3", "0", "Empty"])
    tab.click("#page td a:text-is('billing')")
    page.see("What is it waiting for?", "till", "Backlog")
    tab.click("button:text-is('Reset')")
    tab.select_option("dialog [name=kind]", "earliest")
    expect(tab.locator("dialog")).to_contain_text("4 messages will be delivered")
    tab.keyboard.press("Escape")
    page.go(f"{TOPIC}/storage")
    page.see("has not acknowledged them", "being written")
    page.go(f"{TOPIC}/configuration")
    tab.click("[aria-label='Change Max producers']")
    tab.fill("dialog [name=value]", "7")
    tab.click("dialog button:text-is('Save')")
    expect(tab.locator("tr", has_text="Max producers")).to_contain_text("this topic")
    tab.click("[aria-label='Reset Max producers']")
    expect(tab.locator("tr", has_text="Max producers")).to_contain_text("the broker's settings")
    page.go(f"{TOPIC}/producers")
    page.see("shop")
    page.go(f"{TOPIC}/schema")
    page.see("The topic has no schema.")


def look_at_the_cluster(page):
    tab = page.tab
    page.go("#/overview")
    page.see("The node is ready", "Messages in", "Longest backlogs", "orders")
    page.go("#/subscriptions")
    page.see("billing")
    page.go("#/nodes")
    page.see("serving", "Every ledger has all its copies.", "leader")
    page.go("#/namespaces")
    page.see("public/default")
    page.go("#/namespace/public/default/permissions")
    tab.wait_for_selector("#page table, #page .problem, #page .empty")
    page.go("#/connections")
    page.see("Pulsar-CPP")
    tab.locator("tr", has_text="Pulsar-CPP").first.get_by_role("button").click()
    tab.click("dialog button:text-is('Close it')")
    expect(tab.locator("#notices")).to_contain_text("is closed")


def delete_a_topic(page):
    tab = page.tab
    page.go("#/topic/persistent/public/default/spread")
    tab.click("button:text-is('Delete')")
    assert tab.locator("dialog button.danger").is_disabled()
    tab.fill("dialog [name=typed]", "spread")
    tab.click("dialog button.danger")
    tab.wait_for_url("**/#/topics")
    page.see("orders")
    expect(tab.locator("#page td a", has_text="spread")).to_have_count(0)


def use_only_the_keyboard(page):
    tab = page.tab
    page.go("#/overview")
    page.see("The node is ready")
    tab.keyboard.press("/")
    tab.keyboard.type("orders")
    tab.keyboard.press("Enter")
    tab.wait_for_url("**/#/topics?filter=orders")
    expect(tab.locator("tbody tr")).to_have_count(1)
    press_until(tab, "document.activeElement.textContent === 'orders'")
    tab.keyboard.press("Enter")
    expect(tab.locator("tr.message").first).to_be_visible()
    press_until(tab, "document.activeElement.className === 'open'")
    tab.keyboard.press("Enter")
    expect(tab.locator("tr.detail .facts")).to_be_visible()


def press_until(tab, condition):
    for _ in range(40):
        tab.keyboard.press("Tab")
        if tab.evaluate(condition):
            return
    raise AssertionError(f"the keyboard does not reach: {condition}")


def scan_every_page(browser, node):
    """Looks for what keeps people from using a page: missing names, wrong roles, faint colours."""
    found = []
    for scheme, rules in ("light", []), ("dark", ["color-contrast"]):
        page = Opened(browser, node, color_scheme=scheme)
        # The pages themselves may not run scripts of others.
        page.tab.add_init_script(path=AXE)
        page.tab.reload()
        for address, text in PAGES.items():
            page.go(address)
            page.see(text)
            options = {"runOnly": {"type": "rule", "values": rules}} if rules else {}
            result = page.tab.evaluate("options => axe.run(document, options)", options)
            assert result["passes"], f"nothing was scanned on {address}"
            found += [f"{scheme} {address}: {rule['help']}: {node['html']}" for rule in result["violations"] for node in rule["nodes"]]
        page.close()
    assert not found, "\n".join(found)


def list_many_topics(page):
    page.go("#/connections")
    page.see("Connections")
    begun = time.monotonic()
    page.go("#/topics")
    page.see(f"1–50 of {MANY + 1:,}")
    took = time.monotonic() - begun
    page.tab.fill("#page input[type=search]", "t9999")
    expect(page.tab.locator("tbody tr")).to_have_count(1)
    print(f"  {MANY:,} topics listed after {took * 1000:.0f} ms", flush=True)


def check_headers(node):
    with urllib.request.urlopen(f"{node.admin_url}/console/", timeout=10) as response:
        policy = response.headers["Content-Security-Policy"]
        assert re.search(r"script-src 'self';.*frame-ancestors 'none'", policy), policy
        assert response.headers["X-Content-Type-Options"] == "nosniff"


def main():
    with tempfile.TemporaryDirectory() as scratch, Node(pathlib.Path(scratch) / "data") as node, sync_playwright() as playwright:
        client = pulsar.Client(node.service_url, logger=pulsar.FileLogger(pulsar.LoggerLevel.Warn, "/dev/null"))
        held = fill_node(node, client)
        check_headers(node)
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        scan_every_page(browser, node)
        page = Opened(browser, node)
        for step in (look_at_messages, look_at_the_topic, look_at_the_cluster, delete_a_topic, use_only_the_keyboard):
            step(page)
        if len(sys.argv) > 1:
            page.tab.screenshot(path=sys.argv[1])
        list_many_topics(page)
        page.close()
        browser.close()
        del held
        client.close()
    print("web console: passed", flush=True)


main()
