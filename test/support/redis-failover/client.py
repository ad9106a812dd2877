"""Runs calls of redis-py on threads, as a web server does. Requests and replies are lines of JSON."""

import json
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from redis import Redis, RedisCluster
from redis.cluster import ClusterNode

kind, ports, options = sys.argv[1], json.loads(sys.argv[2]), eval(f"dict({sys.argv[3]})")
if kind == "cluster":
    client = RedisCluster(startup_nodes=[ClusterNode("127.0.0.1", port) for port in ports], **options)
else:
    client = Redis("127.0.0.1", ports[0], **options)
calls = {"set": lambda key: client.set(key, "v"), "count": lambda pattern: len(set(client.scan_iter(pattern, 1000)))}
output = threading.Lock()


def answer(number, name, argument):
    try:
        reply = [number, None, calls[name](argument)]
    except Exception as error:
        reply = [number, f"{type(error).__name__}: {error}", None]
    with output:
        print(json.dumps(reply), flush=True)


with ThreadPoolExecutor(4) as threads:
    for line in sys.stdin:
        threads.submit(answer, *json.loads(line))
