# SPDX-License-Identifier: GPL-2.0-or-later
"""What doctor and why say of a host's firewall is what a container finds, before and after their command.

There is no IPVS here. The VIP is a local address by hand, so a connection passes the same rules, and ends at the
backend's port on the host."""
import json

import pytest
from cluster import has_iptables, wait_until
from container import Container
from firewalls import firewall
from services import Services
from vipctl import vipctl_on

pytestmark = pytest.mark.overlay(nodes=1)

IPTABLES = """iptables-restore <<END
*filter
:INPUT {policy}
:mine -
-A INPUT -i lo -j ACCEPT
-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A INPUT -p tcp -m multiport --dports 22,9000:9100 -m comment --comment "not -j DROP" -j ACCEPT
-A INPUT ! -i docker+ -j ACCEPT
-A INPUT -j mine
-A mine -m limit --limit 3/min -j LOG
-A mine {last}
COMMIT
END"""
NFTABLES = """nft -f - <<END
table inet own {{
    chain input {{
        type filter hook input priority 0; policy {policy}
        iif lo accept
        ct state established,related accept
        ct state invalid drop
        ip6 saddr fd00::/8 accept
        tcp dport {{ 22, 9000-9100 }} accept
        iifname != "docker*" accept
        {last}
    }}
}}
END"""


class Host:
    def __init__(self, node, container):
        self.node, self.container = node, container
        self.vip = wait_until(lambda: node.ask("/v1/table"), "there is a VIP")[0]["address"]
        node.run(f"ip route add local {self.vip} dev lo")

    def ask_json(self, *words):
        return json.loads(vipctl_on(self.node, "--json", *words, timeout=60).stdout)

    def problem(self):
        """The command that is advised, or None. The container, doctor and why must agree."""
        works = self.container.run("timeout", "1", "bash", "-c", f": </dev/tcp/{self.vip}/8080").returncode == 0
        [finding] = [f for f in self.ask_json("doctor")["findings"] if f["check"] == "firewall"]
        [why] = self.ask_json("why", "web.vip.internal")
        assert (finding["severity"], why["ok"]) == (("ok", True) if works else ("error", False)), finding
        assert why["fix"] == finding["fix"]
        return finding["fix"]


@pytest.fixture
def host(overlay):
    [node] = overlay.nodes
    services = Services(overlay)
    services.write(node, "[web]\nvip = web:8080\n")
    services.start()
    services.wait([node], "web.vip.internal:8080")
    with Container(node) as container:
        yield Host(node, container)


@pytest.mark.parametrize("rules", [
    IPTABLES.format(policy="DROP", last="-p udp -j ACCEPT"),
    IPTABLES.format(policy="ACCEPT", last="-s 172.17.0.0/16 -j REJECT"),
    pytest.param(NFTABLES.format(policy="drop", last="udp dport 8080 accept"), marks=pytest.mark.quick),
    NFTABLES.format(policy="accept", last="ip saddr 172.17.0.0/16 reject"),
], ids=["iptables-policy", "iptables-rule", "nftables-policy", "nftables-rule"])
def test_the_advised_rule_lets_containers_in(host, rules):
    if rules.startswith("iptables") and not has_iptables():
        pytest.skip("this kernel has no iptables")
    host.node.run(rules)
    fix = host.problem()
    assert "11.0.0.0/8" in fix
    host.node.run(fix)
    assert host.problem() is None


@pytest.mark.long
@pytest.mark.parametrize("name, command", [("ufw", "ufw "), ("firewalld", "firewall-cmd ")])
def test_real_firewalls(host, name, command):
    with firewall(name, host.node) as (run, reload):
        fix = host.problem()
        assert fix.startswith(command)
        run(fix)
        assert host.problem() is None
        run(reload)
        assert host.problem() is None
