"""Redis's reliable queue on redis-py's Sentinel client. The argument is `produce` or `work`."""
import itertools
import os
import sys
import time

from redis import RedisError
from redis.sentinel import Sentinel

addresses = [address.split(":") for address in os.environ["SENTINELS"].split(",")]
sentinel = Sentinel([(host, int(port)) for host, port in addresses], min_other_sentinels=1, socket_timeout=2)
master = sentinel.master_for(os.environ["MASTER"], decode_responses=True, socket_timeout=10)


def produce(job):
    master.lpush("jobs", job)
    print("acknowledged", job, flush=True)
    time.sleep(0.005)


def work(_):
    job = master.lindex("working", 0) or master.blmove("jobs", "working", 1, "RIGHT", "LEFT")
    if job is not None:
        print("done", job, flush=True)
        master.lrem("working", 1, job)


step = {"produce": produce, "work": work}[sys.argv[1]]
for count in itertools.count():
    try:
        step(count)
    except RedisError as error:
        print(repr(error), flush=True)
        time.sleep(0.1)
