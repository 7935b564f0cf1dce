"""A starter: it reads the four flags, and answers a ping."""
import argparse, json
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer

parser = argparse.ArgumentParser()
parser.add_argument("--port", type=int, default=8001)
parser.add_argument("--peers", default="")
parser.add_argument("--pingfreq", type=float, default=10)
parser.add_argument("--timeout", type=float, default=15)
flags = parser.parse_args()
peers = [peer for peer in flags.peers.split(",") if peer]


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, body):
        self.send_response_only(status)  # send_response would log each request
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self):  # Add do_POST. Each request has its own thread, so guard your data with a lock.
        if self.path == "/ping":
            return self.answer(200, {"message": "pong"})
        self.answer(404, {"error": "no such route"})


# ThreadingHTTPServer would first look up this machine's name, which takes half a minute on some.
class Server(ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128


print(f"Listening on port {flags.port}, with {len(peers)} peers")
Server(("127.0.0.1", flags.port), Handler).serve_forever()
