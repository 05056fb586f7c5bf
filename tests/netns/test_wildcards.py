# SPDX-License-Identifier: GPL-2.0-or-later
"""Sites such as *.example.com."""
import pytest
import sites as world
from cluster import wait_until
from sites import SHOP

WILD = "*.example.com"


def apps(sites, url):
    """Who answers a GET, and a POST, which takes the inner hop."""
    return {sites.seen(f"https://{url}", *method)["app"] for method in ([], ["-d", "order"])}


@pytest.mark.quick
def test_a_wildcard_gets_what_no_exact_name_takes():
    with world.started() as sites:
        sites.run_app("any", 8081)
        assert "certbot's DNS challenge" in sites.vipctl("expose", "any:8081", "--https", WILD, status=1)
        assert "circle" in sites.expose(None, WILD, "--redirect=www.example.com", status=1)
        assert f"https://{WILD} leads to any:8081" in sites.expose("any:8081", WILD)
        assert sites.vipctl("expose", "any:8081", "--https", WILD).startswith("unchanged")
        assert apps(sites, "a.example.com/") == {"any"} and apps(sites, f"{SHOP}/") == {"web"}
        for host in "example.com", "a.b.example.com", "a.exampleXcom", "a.example.com.org":
            assert sites.curl(f"https://{host}/", "-k").status == 404
        assert sites.curl("http://a.example.com/").status == 308
        said = sites.vipctl("why", "--all", "https://a.example.com/")
        assert WILD in said and "self-signed" not in said
        wait_until(lambda: sites.vipctl("expose").count(WILD) == 2, "it is listed, and its certificate")

        sites.vipctl("pool", "create", "--labels")
        sites.vipctl("offer", "label:80", "--port=8080", "--host=label.example.com",
                     f"--dir={sites.private.dir}/offers", status=None)
        wait_until(lambda: apps(sites, "label.example.com/") == {"web"}, "the label wins")
        assert apps(sites, "a.example.com/") == {"any"}


@pytest.mark.long
def test_paths_and_options_beside_a_wildcard():
    with world.started() as sites:
        sites.run_app("any", 8081)
        sites.vipctl("expose", "any:8081", "--https", f"{WILD}/api", "--certificate=wild.pem")
        assert apps(sites, "a.example.com/api/x") == {"any"} and apps(sites, f"{SHOP}/api/x") == {"web"}
        assert sites.curl("https://a.example.com/x/../api").status == 400
        sites.expose("any:8081", WILD, "--allow=192.0.2.0/24")
        assert "stays open only to" in sites.vipctl("expose", "any:8081", "--https", "admin.example.com")
        sites.expose("any:8081", WILD, "--allow=all")
        assert sites.curl("https://admin.example.com/").status == 403
        assert "open to other clients" in sites.vipctl("unexpose", "admin.example.com", status=1)
        assert f"{SHOP}/api stays open" in sites.expose("any:8081", f"{WILD}/api", "--allow=192.0.2.0/24")
        assert "would open c.example.com/api" in sites.expose("any:8081", "c.example.com", status=1)
        for site in "c.example.com/api", "c.example.com":
            sites.expose("any:8081", site)
        assert sites.curl("https://c.example.com/api").status == 403
        sites.vipctl("unexpose", WILD)
        wait_until(lambda: sites.curl("https://a.example.com/").status == 404, "it is gone")
        assert "is not for *.example.org" in sites.expose("any:8081", "*.example.org", status=1)
