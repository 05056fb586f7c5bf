# SPDX-License-Identifier: GPL-2.0-or-later
"""docs/start/install.md: the real Ansible and cloud-init each make a bare host a member."""
import json
import os
import re
import shutil

import pytest
from bare_hosts import Lan, bare_hosts
from reader import section

PLAYBOOK, USER_DATA = re.findall(r"```yaml\n(.*?)```", section("docs/start/install.md", "Many nodes"), re.S)
# The only source is a folder, so cloud-init asks no metadata service.
CLOUD_CFG = """
datasource_list: [NoCloud]
datasource: {NoCloud: {fs_label: null}}
network: {config: disabled}
system_info: {distro: debian}
cloud_init_modules: [write_files]
cloud_config_modules: [runcmd]
cloud_final_modules: [package_update_upgrade_install, scripts_user]
"""
NOCLOUD = "/var/lib/cloud/seed/nocloud"
# As the updates of a first boot do, until some seconds after the package was fetched.
HOLD_DPKG = """
import fcntl, os, time
lock = open("/var/lib/dpkg/lock-frontend", "w")
fcntl.lockf(lock, fcntl.LOCK_EX)
while not os.path.exists("/root/vipd.deb"):
    time.sleep(0.2)
time.sleep(10)
if not os.path.exists("/etc/vipd"):
    os.mknod("/root/has-waited")
"""
LIBRARIES = "/usr/lib/python3"


@pytest.fixture(scope="module")
def hosts():
    with Lan(nodes=2) as lan, bare_hosts(lan, 3) as hosts:
        hosts[0].run("dpkg -i /root/vipd_*.deb && vipctl init --interface=eth0", timeout=300)
        yield hosts


@pytest.fixture
def token(hosts):
    return hosts[0].run("vipctl token").stdout.strip()


def assert_joined_in_secret(host, token, token_file, said):
    members = json.loads(host.run("vipctl members --json", check=False).stdout)
    assert any(m["address"] == "10.0.0.1" and m["status"] == "up" for m in members), members
    # vipd catches the look-up, and answers with the address of the server that was asked.
    server = re.search(r"^nameserver (\S+)", host.run("cat /etc/resolv.conf").stdout, re.M)[1]
    assert host.run("getent -s dns hosts ns.vip.internal").stdout.split() == [server, "ns.vip.internal"]
    assert host.path(token_file).stat().st_mode & 0o077 == 0
    said += host.run("journalctl").stdout
    assert token not in said and host.path("/etc/vipd/key").read_text().split()[-1] not in said


def test_ansible_joins_and_then_changes_nothing(hosts, token):
    host = hosts[1]
    for name, text in ("vipd.yml", PLAYBOOK), ("token", token + "\n"), ("password", "of the vault"):
        host.path(f"/root/{name}").write_text(text)

    def ansible(command):
        return host.run(f"cd /root; LC_ALL=C.UTF-8 ansible-{command} --vault-password-file=password 2>&1",
                        timeout=600).stdout

    ansible("vault encrypt token")
    play = "playbook -v --diff --connection=local --inventory=localhost, vipd.yml"
    said = ansible(play)
    assert "changed=4 " in said
    assert_joined_in_secret(host, token, "/root/vipd-token", said)
    pid = host.show("vipd", "MainPID")
    assert "changed=0 " in ansible(play) and host.show("vipd", "MainPID") == pid


def test_cloud_init_joins(hosts, token):
    host = hosts[2]
    shutil.copytree(os.environ["VIPD_CLOUD_INIT"] + LIBRARIES, host.path(LIBRARIES), dirs_exist_ok=True)
    host.run(f"mkdir -p /etc/cloud {NOCLOUD}")
    host.path("/etc/cloud/cloud.cfg").write_text(CLOUD_CFG)
    host.path(f"{NOCLOUD}/meta-data").write_text("instance-id: host3\n")
    host.path(f"{NOCLOUD}/user-data").write_text(
        USER_DATA.replace("TOKEN", token).replace("https://files.example.com", "file:///root"))
    host.run(f"systemd-run python3 -c '{HOLD_DPKG}'")
    stages = (f"schema --config-file {NOCLOUD}/user-data", "init --local", "init",
              "modules --mode=config", "modules --mode=final")
    said = "".join(host.run(f"python3 -m cloudinit.cmd.main {stage} 2>&1", timeout=300).stdout for stage in stages)
    assert "Valid " in said and host.path("/root/has-waited").exists()
    assert_joined_in_secret(host, token, "/run/vipd-token", said)
