"""Uses redis-py's cluster client, in RESP2 and RESP3, on a ring of three nodes. The argument is the port of one."""
import sys

from redis import Redis, RedisCluster

port = int(sys.argv[1])
keys = sorted(f"user:{n}".encode() for n in range(200))

for protocol in (2, 3):
    assert Redis(port=port, protocol=protocol).command()["get"]["arity"] == 2
    cluster = RedisCluster("127.0.0.1", port, protocol=protocol)
    assert len(cluster.get_primaries()) == 3
    cluster.flushall()

    subscriber = cluster.pubsub()
    subscriber.subscribe("news")
    assert subscriber.get_message(timeout=60)["type"] == "subscribe"
    cluster.publish("news", "hello")
    assert subscriber.get_message(timeout=60)["data"] == b"hello"
    subscriber.close()

    cluster.rpush("{a}list", 3, 1, 2)
    assert cluster.sort("{a}list") == [b"1", b"2", b"3"]
    assert cluster.lmpop(2, "{a}none", "{a}list", direction="LEFT") == [b"{a}list", [b"3"]]
    cluster.zadd("{a}one", {"x": 1})
    cluster.zadd("{a}two", {"y": 2})
    assert cluster.zunion(["{a}one", "{a}two"]) == [b"x", b"y"]
    assert cluster.memory_usage("{a}one") > 0
    assert cluster.pfadd("{a}seen", "x", "y") == 1 and cluster.pfcount("{a}seen") == 2
    assert cluster.bitfield("{a}bits").set("i64", 0, 2**63 - 1).get("i64", 0).execute() == [0, 2**63 - 1]
    entry = cluster.xadd("{a}events", {"n": 1})
    assert entry in repr(cluster.xread({"{a}events": 0})).encode()
    assert cluster.client_info()["db"] == 0 and len(cluster.client_list(_type="normal")) > 0

    cluster.flushall()
    cluster.mset_nonatomic(dict.fromkeys(keys, 1))
    assert sorted(cluster.scan_iter()) == keys
    assert cluster.dbsize(target_nodes=RedisCluster.PRIMARIES) == len(keys)
