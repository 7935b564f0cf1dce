"""Step 3 in Python, with the standard library only. Its hash is its own, so it differs from that of a real node."""
import argparse, hashlib, json, threading, time
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from urllib.parse import parse_qs, urlparse
from urllib.request import ProxyHandler, build_opener

parser = argparse.ArgumentParser()
parser.add_argument("--port", type=int, default=8001)
parser.add_argument("--peers", default="")
parser.add_argument("--pingfreq", type=float, default=10)
parser.add_argument("--timeout", type=float, default=15)
flags = parser.parse_args()
peers = [peer for peer in flags.peers.split(",") if peer]
direct = build_opener(ProxyHandler({}))
store = {}


def store_hash():
    return hashlib.sha256(json.dumps(dict(store), sort_keys=True).encode()).hexdigest()


def call(peer, path, pair=None):
    with direct.open(peer + path, pair and json.dumps(pair).encode(), flags.timeout) as response:
        return json.load(response)


def push(peer, pair):
    try:
        call(peer, "/replicate", pair)
    except Exception as error:
        print(f"A push to {peer} failed: {error}")


def watch(peer):
    is_up = False
    while True:
        try:
            call(peer, "/ping")
            if not is_up and call(peer, "/store/hash")["hash"] != store_hash():
                for key, value in dict(store).items():
                    call(peer, "/replicate", {"key": key, "value": value})
            is_up = True
        except Exception:
            is_up = False
        time.sleep(flags.pingfreq)


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, body):
        self.send_response_only(status)  # send_response would log each request
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self):
        url = urlparse(self.path)
        key = parse_qs(url.query).get("key", [""])[0]
        if url.path == "/ping":
            self.answer(200, {"message": "pong"})
        elif url.path == "/store/hash":
            self.answer(200, {"hash": store_hash()})
        elif url.path == "/store/key" and key in store:
            self.answer(200, {"value": store[key]})
        else:
            self.answer(404, {"error": "Key not found"})

    def do_POST(self):
        if self.path not in ("/store", "/replicate"):
            return self.answer(404, {"error": "no such route"})
        try:
            pair = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            if not isinstance(pair["key"], str):
                raise TypeError
            store[pair["key"]] = pair["value"]
        except (ValueError, KeyError, TypeError):
            return self.answer(400, {"error": "the body must have a string key and a value"})
        for peer in peers if self.path == "/store" else []:
            threading.Thread(target=push, args=(peer, pair)).start()
        self.answer(200, {"stored": True})


# ThreadingHTTPServer would first look up this machine's name, which takes half a minute on some.
class Server(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


for peer in peers:
    threading.Thread(target=watch, args=(peer,), daemon=True).start()
Server(("127.0.0.1", flags.port), Handler).serve_forever()
