# SPDX-License-Identifier: GPL-2.0-or-later
"""The dashboard of a machine with systemd and IPVS, while a unit serves clients, crashes, and is started again."""
import shutil

from bare_hosts import Lan, bare_hosts
from browser import Browser
from cluster import HELLOWORLD, wait_until
from reader import PATIENCE

UNIT = """[Service]
ExecStart=/usr/local/bin/helloworld -listen :8080
ExecStartPost=+/usr/bin/vipctl offer web:8080
ExecStop=+/usr/bin/vipctl withdraw web:8080
"""
ROW = "document.querySelector('tr.vip')?.innerText"


def test_a_unit_crashes(tmp_path):
    with Lan(nodes=1) as lan, bare_hosts(lan, 1) as [host], Browser(tmp_path, host.node.netns, timeout=300) as b:
        shutil.copy(HELLOWORLD, host.path("/usr/local/bin/helloworld"))
        host.path("/etc/systemd/system/web.service").write_text(UNIT)
        host.run("dpkg -i /root/vipd_*.deb && vipctl init && systemctl start web", timeout=300)
        address = wait_until(lambda: host.run("getent hosts web.vip.internal").stdout, "it resolves", PATIENCE)
        client = host.node.spawn("client", ["sh", "-c", "for i in $(seq 3000); do curl -sm 2 $0; sleep 0.1; done",
                                            f"{address.split()[0]}:8080"])
        b.open("http://127.0.0.1:62080/?open=web.vip.internal:8080/tcp")
        b.wait(f"{ROW}?.startsWith('ok') && view.top.vips[0].connection_rate > 0", PATIENCE)
        assert "Connections from this node" in b.run("document.getElementById('tiles').innerText")

        host.run("systemctl kill -s SEGV web")
        b.wait(f"{ROW}.startsWith('down') && {ROW}.includes('crashed')", PATIENCE)
        b.wait("document.querySelector('.advice')?.innerText.includes('start it again')", PATIENCE)
        assert b.run("document.getElementById('summary').innerText").startswith("PROBLEM")

        host.run("systemctl start web")
        b.wait("/ok again, after[^]*down: .*crashed/.test(document.getElementById('events').innerText)", PATIENCE)
        client.kill()
        assert b.complaints == []
