#!/usr/bin/python3
# SPDX-License-Identifier: GPL-2.0-or-later
"""A Marathon that only tells about applications, and is as rude as the real one.

    marathon.py --listen ADDR:PORT

GET /v2/apps and GET /v2/events, as Marathon 1.8 answers them. One that does not lead passes requests for the list on to the
leader, and redirects those for events. Each event stream begins with event_stream_attached, and has a heartbeat every 10 s.

POST /control/set with a JSON object changes these, and answers with all of them:

    apps           the applications; their "tasks" are told only for ?embed=apps.tasks
    succeeded      the id of a deployment, for the event deployment_success; it needs `apps` in the same request
    leader         "self", "none" (502) or "HOST:PORT"
    answer         "ok"; "loading": 503; "empty": no applications, as from a leader that has not loaded them; "nothing": 200
                   without a body; "half" of the document; "hang"
    events         "ok"; "close": at once, as from a leader that is not ready; "deaf": heartbeats only
    authorization  what clients have to send; null: nothing
    heartbeat      seconds
    requests       how many there were, by path
"""
import argparse
import json
import threading
import time
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

state = {"apps": [], "leader": "self", "answer": "ok", "events": "ok", "authorization": None, "heartbeat": 10,
         "succeeded": None, "requests": {"/v2/apps": 0, "/v2/events": 0}}
changed = threading.Condition()
version = 0
last_events = []


def without_tasks(apps):
    return [{key: value for key, value in app.items() if key != "tasks"} for app in apps]


def set_state(new):
    global version
    if set(new) - set(state):
        raise ValueError(f"no such key: {', '.join(set(new) - set(state))}")
    with changed:
        if "apps" in new:
            version += 1
            same = without_tasks(new["apps"]) == without_tasks(state["apps"]) and new["apps"] != state["apps"]
            last_events[:] = ["health_status_changed_event"] if same else ["api_post_event", "group_change_success"]
            last_events[:0] = ["deployment_success"] * ("succeeded" in new)
        state.update(new)
        changed.notify_all()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        try:
            set_state(json.loads(body))
            self.reply(200, state)
        except ValueError as e:
            self.reply(400, {"error": str(e)})

    def do_GET(self):
        path = self.path.split("?")[0]
        state["requests"][path] = state["requests"].get(path, 0) + 1
        if path not in ("/v2/apps", "/v2/events"):
            self.reply(404, {"message": "not found"})
        elif state["leader"] == "none":
            self.reply(502, {"message": "Could not determine the current leader"})
        elif state["leader"] != "self":
            self.pass_on(path)
        elif state["authorization"] not in (None, self.headers.get("Authorization")):
            self.reply(401, {"message": "Invalid username or password."})
        elif path == "/v2/apps":
            self.tell_apps()
        else:
            self.tell_events()

    def pass_on(self, path):
        url = f"http://{state['leader']}{self.path}"
        if path == "/v2/events":
            self.reply(302, None, Location=url)
            return
        shown = {name: self.headers[name] for name in ("Authorization",) if name in self.headers}
        try:
            with urllib.request.urlopen(urllib.request.Request(url, headers=shown)) as answer:
                self.reply(answer.status, json.load(answer))
        except urllib.error.HTTPError as e:
            self.reply(e.code, {"message": e.reason})
        except (OSError, ValueError) as e:
            self.reply(502, {"message": str(e)})

    def tell_apps(self):
        answer = state["answer"]
        if answer == "hang":
            time.sleep(60)
        if answer == "loading":
            self.reply(503, {"message": "Service Unavailable"})
        elif answer == "nothing":
            self.reply(200, None)
        elif answer == "half":
            self.reply(200, {"apps": state["apps"]}, cut=True)
        else:
            apps = state["apps"] if "embed=apps.tasks" in self.path else without_tasks(state["apps"])
            self.reply(200, {"apps": [] if answer == "empty" else apps})

    def tell_events(self):
        """Until the client goes, or the stream is to be closed."""
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream;charset=utf-8")
        self.send_header("Connection", "close")
        self.end_headers()
        if state["events"] == "close":
            return
        self.event("event_stream_attached")
        known = version
        while state["events"] != "close" and state["leader"] == "self":
            with changed:
                news = changed.wait_for(lambda: version != known or state["events"] == "close", state["heartbeat"])
            if news and state["events"] == "ok":
                for kind in list(last_events):
                    if "event_type=" not in self.path or f"event_type={kind}" in self.path:
                        self.event(kind)
            else:
                self.wfile.write(b"\r\n")
            known = version

    def event(self, kind):
        plan = {"id": state["succeeded"], "steps": [{"actions": [{"action": "ScaleApplication"}]}] * 20}
        data = {**({"id": plan["id"], "plan": plan} if kind == "deployment_success" else {}), "eventType": kind}
        self.wfile.write(f"event: {kind}\r\ndata: {json.dumps(data, separators=(',', ':'))}\r\n\r\n".encode())
        self.wfile.flush()

    def reply(self, status, body, cut=False, **headers):
        text = b"" if body is None else json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(text[:len(text) // 2] if cut else text)
        self.close_connection = self.close_connection or cut

    def log_message(self, *args):
        pass


def main():
    args = argparse.ArgumentParser(description="A Marathon that only tells about applications.")
    args.add_argument("--listen", required=True, metavar="ADDR:PORT")
    host, port = args.parse_args().listen.rsplit(":", 1)
    ThreadingHTTPServer((host, int(port)), Handler).serve_forever()


if __name__ == "__main__":
    main()
