# SPDX-License-Identifier: GPL-2.0-or-later
"""The chapters of `tools/demo database`. tools/demo-story.py plays them."""
import time
from typing import Any

from cluster import wait_until
from databases import Redis, Writer


class DatabaseStory:
    def __init__(self, story: Any) -> None:
        self.story = story
        self.redis = Redis()

    def wait_status(self, words: str) -> None:
        wait_until(lambda: words in self.client.status()["summary"], f"the status says {words}")

    def promote(self, node: Any) -> None:
        self.story.print(f"  {node.name}# redis-cli replicaof no one")
        self.redis.promote(node)
        promoted = time.monotonic()
        took = self.writer.wait_written(node, promoted - 0.3) - promoted
        self.story.claim(True, f"the client writes to {node.name} after {max(took, 0):.1f} s")

    def start(self) -> None:
        self.one, self.two, self.client, *_ = self.story.cluster.nodes
        self.story.chapter("A primary and a replica, with the same file on both")
        self.redis.start(self.one)
        self.redis.start(self.two, self.one)
        for line in self.redis.section().splitlines():
            self.story.print(f"      {line}")
        for node in (self.one, self.two):
            (node.dir / "services" / "redis.conf").write_text(self.redis.section())
        wait_until(lambda: [(v["usable"], v["resting"]) for v in self.client.api("/v1/table")] == [(1, 1)],
                   "the client knows both")
        self.story.show(self.client, "vipctl", "vip", "redis")
        self.writer = Writer(self.client, self.redis)
        self.writer.wait_written(self.one, 0)
        self.story.claim(True, f"{self.client.name} writes to {self.one.name}, 40 times a second from now on")

    def switch(self) -> None:
        self.story.chapter("A planned switch")
        self.story.print(f"  {self.one.name}# redis-cli replicaof {self.two.address} 6379")
        self.redis.follow(self.one, self.two)
        self.promote(self.two)

    def lose_the_primary(self) -> None:
        self.story.chapter("The primary's host dies")
        since = self.story.cluster.cut(self.two)
        self.wait_status("VIP is down")
        self.story.show(self.client, "vipctl", "vips")
        self.story.claim(all(w.server != self.one.address for w in self.writer.writes(since)),
                         "no write reaches the replica")
        self.promote(self.one)

        self.story.chapter("It returns, and is still a primary")
        time.sleep(3)  # until its own vipd has noticed that it is alone
        since = time.monotonic()
        self.story.cluster.mend(self.two)
        self.wait_status("several primaries")
        self.story.show(self.client, "vipctl", "primary", "redis")
        self.story.claim({w.server for w in self.writer.writes(since)} == {self.one.address},
                         f"all writes go on to {self.one.name}, and the status is PROBLEM")
