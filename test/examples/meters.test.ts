import test from "ava";
import { meteredIn } from "./meters.ts";

test("curl prints a progress meter when its output is redirected, unless it is silent", (t) => {
  for (const line of [
    "curl localhost:8001/kv -o /dev/null",
    "curl 'localhost:8001/kv?a=1&b=2' -o /dev/null -w '%{http_code}\\n'",
    "curl localhost:8001/status | grep -o keys",
    "curl localhost:8001/store > data/backup",
    'echo "it is $(curl localhost:8001/ping)"',
    'for i in 1 2; do curl -X DELETE "localhost:8001/store/key?key=$i" -o /dev/null; done',
    "curl -s localhost:8001/ping; curl localhost:8001/ping | wc -c",
  ]) {
    t.true(meteredIn(line), line);
  }
  for (const line of [
    'curl localhost:8001/store -d \'{"a":"b > c | d"}\'',
    "curl -s localhost:8001/status | grep -o keys",
    "curl -sI localhost:8001/status | grep -o keys",
    "curl -X PUT localhost:8001/v1/kv/a -d b -s -o /dev/null",
    'until [ "$(curl -s localhost:8001/store/hash)" = "$(curl -s localhost:8002/store/hash)" ]; do sleep 0.2; done',
    "seq 3 | curl localhost:8001/store -d @-",
  ]) {
    t.false(meteredIn(line), line);
  }
});
