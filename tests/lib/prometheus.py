# SPDX-License-Identifier: GPL-2.0-or-later
"""A Prometheus with vipd's alerts, in a network namespace. It scrapes every other second, and alerts do not wait for
their `for`: golden/alerts.yml tests that.

    with Prometheus(directory, netns, ["10.9.0.1:62080"]) as p:
        p.wait_alert("VipdPaused", "10.9.0.1:62080")
"""
import json
import pathlib
import re
import signal
import subprocess
import urllib.parse

from cluster import REPO, Process, wait_until
from optional import needs
from port import get

ALERTS = REPO / "agent" / "monitoring" / "vipd-alerts.yml"
DASHBOARD = REPO / "agent" / "monitoring" / "vipd-dashboard.json"
PORT = 9090
CONFIGURATION = """
global: {{scrape_interval: 2s, scrape_timeout: 2s, evaluation_interval: 1s}}
rule_files: [{rules}]
scrape_configs: [{{job_name: vipd, static_configs: [{{targets: {targets}}}]}}]
"""


class Prometheus:
    def __init__(self, directory, netns, targets=(), text=None):
        """`text` is another configuration."""
        needs("prometheus")
        directory = pathlib.Path(directory)
        self.netns = netns
        rules = directory / "alerts.yml"
        rules.write_text(re.sub(r"\bfor: \w+", "for: 0s", ALERTS.read_text()))
        configuration = directory / "prometheus.yml"
        configuration.write_text(text or CONFIGURATION.format(rules=rules, targets=json.dumps(targets)))
        self.process = Process("prometheus", [
            "prometheus", f"--config.file={configuration}", f"--storage.tsdb.path={directory}/data",
            f"--web.listen-address=127.0.0.1:{PORT}", "--log.level=warn"], directory / "prometheus.log", netns)

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        self.process.stop(signal.SIGKILL)

    def ask(self, path, **arguments):
        status, _, body = get(self.netns, f"/api/v1/{path}?{urllib.parse.urlencode(arguments)}", port=PORT)
        assert status == 200, body
        return json.loads(body)["data"]

    def query(self, expression):
        """[(labels, value)]"""
        return [(r["metric"], float(r["value"][1])) for r in self.ask("query", query=expression)["result"]]

    def alerts(self):
        """{(name, instance): alert}; what is one for the whole cluster has no instance."""
        return {(a["labels"]["alertname"], a["labels"].get("instance")): a for a in self.ask("alerts")["alerts"]}

    def wait_scraped(self, n):
        def scraped():
            try:
                return self.query("sum(up)")[0][1] == n
            except (OSError, IndexError):
                return False
        wait_until(scraped, f"{n} nodes are scraped", 60, 0.2)

    def wait_calm(self, *but):
        """Until nothing fires but these. A single scrape may fail where the machine is busy."""
        def calm():
            firing = {name for name, _ in self.alerts()}
            assert firing == set(but), f"these fire: {sorted(firing)}"
            return True
        wait_until(calm, f"only {but} fire", 60, 0.2)

    def wait_alert(self, name, instance=None):
        """Until it fires; its annotations. They have to say what to do."""
        alert = wait_until(lambda: self.alerts().get((name, instance)), f"{name} of {instance}", 60, 0.2)
        texts = alert["annotations"]
        assert "`" in texts["description"] and not re.search("error expanding|no value", str(texts)), texts
        return texts

    def wait_over(self, name, instance=None):
        wait_until(lambda: (name, instance) not in self.alerts(), f"{name} of {instance} is over", 60, 0.2)
