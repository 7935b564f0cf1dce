"""A Celery application. `python3 -m celery -A celery_tasks worker` runs its tasks, and `python3 celery_tasks.py` sends them."""
import os

from celery import Celery, chain, chord

url = os.environ["REDIS_URL"]
app = Celery("celery_tasks", broker=f"{url}/0", backend=f"{url}/1")
TIMEOUT = 120


@app.task(name="add")
def add(a, b):
    return a + b


@app.task(name="total")
def total(numbers):
    return sum(numbers)


@app.task(name="divide")
def divide(a, b):
    return a / b


@app.task(name="second_try", bind=True, acks_late=True)
def second_try(self):
    if self.request.retries == 0:
        raise self.retry(countdown=0.1)
    return self.request.retries


if __name__ == "__main__":
    results = [add.delay(i, i) for i in range(20)]
    assert [result.get(TIMEOUT) for result in results] == [2 * i for i in range(20)]
    assert chain(add.s(1, 2), add.s(4))().get(TIMEOUT) == 7
    assert chord(add.s(i, 1) for i in range(5))(total.s()).get(TIMEOUT) == 15
    assert second_try.delay().get(TIMEOUT) == 1
    assert isinstance(divide.delay(1, 0).get(TIMEOUT, propagate=False), ZeroDivisionError)
    assert len(app.control.ping(timeout=TIMEOUT / 4, limit=1)) == 1, "the worker did not answer a ping"
