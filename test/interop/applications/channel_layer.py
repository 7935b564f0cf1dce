"""Sends messages through the channel layer of Django Channels, on two nodes whose URLs are the arguments."""
import asyncio
import sys

from channels_redis.core import RedisChannelLayer
from redis import Redis


async def main():
    sender, receiver = (RedisChannelLayer(hosts=[url]) for url in sys.argv[1:])
    redis = Redis.from_url(sys.argv[1])
    redis.set("unrelated", 1)
    channel = await receiver.new_channel()
    await sender.group_add("room", channel)
    await sender.send(channel, {"type": "direct"})
    assert await receiver.receive(channel) == {"type": "direct"}
    await sender.group_send("room", {"type": "to the group"})
    assert await receiver.receive(channel) == {"type": "to the group"}

    await receiver.close_pools()
    await sender.send("unread", {"type": "direct"})
    await sender.flush()
    assert redis.exists("asgiunread", "asgi:group:room") == 0 and redis.exists("unrelated") == 1


asyncio.run(asyncio.wait_for(main(), 120))
