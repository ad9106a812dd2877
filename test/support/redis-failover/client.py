"""Runs calls of redis-py on threads, as a web server does. Requests and replies are lines of JSON."""

from __future__ import annotations

import json
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from redis import Redis, RedisCluster
from redis.cluster import ClusterNode

kind: str = sys.argv[1]
ports: list[int] = json.loads(sys.argv[2])
options: dict[str, Any] = eval(f"dict({sys.argv[3]})")
client: Redis | RedisCluster
if kind == "cluster":
    client = RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", port) for port in ports], **options)
else:
    client = Redis("127.0.0.1", ports[0], **options)
calls: dict[str, Callable[[str], object]] = {
    "set": lambda key: client.set(key, "v"),
    "count": lambda pattern: len(set(client.scan_iter(pattern, 1000))),
}
output = threading.Lock()


def answer(number: int, name: str, argument: str) -> None:
    reply: list[object]
    try:
        reply = [number, None, calls[name](argument)]
    except Exception as error:
        reply = [number, f"{type(error).__name__}: {error}", None]
    with output:
        print(json.dumps(reply), flush=True)


with ThreadPoolExecutor(4) as threads:
    for line in sys.stdin:
        threads.submit(answer, *json.loads(line))
