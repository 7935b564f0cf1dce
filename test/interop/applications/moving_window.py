"""Uses up a moving window of the `limits` package through two nodes, whose URLs are the arguments."""
import sys
import time

from limits import parse, storage, strategies

# A limiter holds only a weak reference to its storage.
storages = [storage.storage_from_string(url) for url in sys.argv[1:]]
first, second = map(strategies.MovingWindowRateLimiter, storages)
limit = parse("5/hour")


def wait_for_remaining(limiter, count):
    deadline = time.monotonic() + 60
    while limiter.get_window_stats(limit, "user")[1] != count:
        assert time.monotonic() < deadline, f"the other node never showed {count} remaining hits"
        time.sleep(0.05)


assert all(first.hit(limit, "user") for _ in range(3))
wait_for_remaining(second, 2)
assert [second.hit(limit, "user") for _ in range(3)] == [True, True, False]
wait_for_remaining(first, 0)
assert not first.hit(limit, "user")
assert first.hit(limit, "another user")
first.clear(limit, "user")
wait_for_remaining(second, 5)
assert second.hit(limit, "user")
