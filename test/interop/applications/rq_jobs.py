"""An RQ application. `rq worker` runs its jobs, and `python rq_jobs.py` sends them. Both read REDIS_URL."""
import os
import time
from datetime import timedelta

from redis import Redis
from rq import Queue, Retry, Worker, get_current_job

redis = Redis.from_url(os.environ["REDIS_URL"])


def square(n):
    redis.rpush("runs", n)
    return n * n


def add_one():
    return get_current_job().dependency.return_value() + 1


def fail_once():
    assert redis.incr("attempts") > 1, "the first attempt fails"
    return "retried"


def fail():
    raise ValueError("this job always fails")


def wait_for(what, is_done):
    deadline = time.monotonic() + 120
    while not is_done():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.1)


if __name__ == "__main__":
    queue = Queue(connection=redis)
    jobs = [queue.enqueue("rq_jobs.square", n) for n in range(5)]
    jobs.append(queue.enqueue_in(timedelta(seconds=1), "rq_jobs.square", 5))
    jobs.append(queue.enqueue("rq_jobs.fail_once", retry=Retry(max=1)))
    failing = queue.enqueue("rq_jobs.fail")
    wait_for("the results", lambda: [job.return_value() for job in jobs] == [0, 1, 4, 9, 16, 25, "retried"])
    # A dependency is decided with WATCH, which holds on one node only. This one has finished on both.
    wait_for("the status", lambda: jobs[3].get_status() == "finished")
    dependent = queue.enqueue("rq_jobs.add_one", depends_on=jobs[3])
    wait_for("the dependent job", lambda: dependent.return_value() == 10)
    wait_for("the failure", lambda: queue.failed_job_registry.get_job_ids() == [failing.id] and failing.latest_result() is not None)
    assert "always fails" in failing.latest_result().exc_string
    assert sorted(map(int, redis.lrange("runs", 0, -1))) == list(range(6)), "each job runs once"
    assert Worker.count(connection=redis) == 1
