# SPDX-License-Identifier: GPL-2.0-or-later
"""A real gRPC server with the standard health service, and a client that keeps one channel. Both need no protobuf.

    grpc_peer.py serve PORT FILE   answers each call with FILE's folder; FILE says what its health service does
    grpc_peer.py call TARGET       prints who has answered, ten times a second, for five minutes at most
"""
import concurrent.futures
import pathlib
import sys
import time

COMMAND = [sys.executable, __file__]
SERVICE = "shop.Cart"
RESPONSES = {"UNKNOWN": b"", "SERVING": b"\x08\x01", "NOT_SERVING": b"\x08\x02", "garbage": b"\x12\x01x"}


def answers(process):
    """The lines that a client has printed so far."""
    return process.output().split("\n")[:-1]


def serve(port, file):
    import grpc
    path = pathlib.Path(file)

    def check(request, context):
        if request not in (b"", bytes([10, len(SERVICE)]) + SERVICE.encode()):
            context.abort(grpc.StatusCode.NOT_FOUND, "unknown service")
        while path.read_text() == "hangs" and context.is_active():
            time.sleep(0.1)
        word = path.read_text()
        if word in grpc.StatusCode.__members__ and word not in RESPONSES:
            context.abort(grpc.StatusCode[word], word)
        return RESPONSES.get(word, RESPONSES["SERVING"])

    def handler(service, method, function):
        return grpc.method_handlers_generic_handler(service, {method: grpc.unary_unary_rpc_method_handler(function)})
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(8), [
        handler("grpc.health.v1.Health", "Check", check),
        handler(SERVICE, "Who", lambda *_: path.parent.name.encode())])
    server.add_insecure_port(f"[::]:{port}")
    server.start()
    server.wait_for_termination()


def call(target):
    import grpc
    options = [("grpc.enable_http_proxy", 0)] + [("grpc.lb_policy_name", "round_robin")] * target.startswith("dns:")
    who = grpc.insecure_channel(target, options).unary_unary(f"/{SERVICE}/Who")
    for _ in range(3000):
        try:
            print(who(b"", timeout=10).decode(), flush=True)
        except grpc.RpcError:
            print("failed", flush=True)
        time.sleep(0.1)


if __name__ == "__main__":
    {"serve": serve, "call": call}[sys.argv[1]](*sys.argv[2:])
