"""A Celery application with a `sentinel://` broker. `celery -A celery_queue worker` runs its tasks, and `python3 celery_queue.py` sends them."""
import itertools
import os
import time

from celery import Celery

app = Celery("celery_queue", broker=";".join(f"sentinel://{address}" for address in os.environ["SENTINELS"].split(",")))
app.conf.broker_transport_options = {"master_name": os.environ["MASTER"]}
app.conf.worker_prefetch_multiplier = 1
app.conf.worker_redirect_stdouts = False


@app.task(name="record", acks_late=True)
def record(job):
    if os.path.exists(os.environ["HOLD"]):
        print("holding", flush=True)
    while os.path.exists(os.environ["HOLD"]):
        time.sleep(0.02)
    print("done", job, flush=True)


if __name__ == "__main__":
    for job in itertools.count():
        start = time.monotonic()
        try:
            record.delay(job)
            print("acknowledged", job, flush=True)
        except Exception as error:
            print(repr(error), flush=True)
        # The worker needs three requests for each job, and must keep up on a busy machine too.
        time.sleep(min(0.2, 0.02 + 2 * (time.monotonic() - start)))
