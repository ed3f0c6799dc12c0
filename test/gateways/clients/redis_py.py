"""What a program with redis-py does, against a clawd node: redis_py.py HOST PORT KEY."""

import sys

import redis

host, port, key = sys.argv[1:]
for protocol in (2, 3):
    prefix = f"python-{protocol}"
    r = redis.Redis(host, int(port), password=key, protocol=protocol, decode_responses=True)
    assert r.ping()
    assert r.execute_command("CL.THROTTLE", prefix, 1, 1, 3600) == [0, 2, 1, -1, 3600]
    assert r.execute_command("CL.THROTTLE", prefix, 1, 1, 3600) == [0, 2, 0, -1, 7200]
    assert r.execute_command("CL.THROTTLE", prefix, 1, 1, 3600)[0] == 1
    assert r.set(f"{prefix}:a", "x", ex=100) is True
    assert r.set(f"{prefix}:a", "y", nx=True) is None
    assert r.get(f"{prefix}:a") == "x" and 98 <= r.ttl(f"{prefix}:a") <= 100
    assert r.get(f"{prefix}:missing") is None
    with r.pipeline(transaction=False) as pipe:
        for _ in range(100):
            pipe.incr(f"{prefix}:n")
        assert pipe.execute() == list(range(1, 101))
    assert r.expire(f"{prefix}:n", 50) and 48 <= r.ttl(f"{prefix}:n") <= 50
    assert r.mget(f"{prefix}:a", f"{prefix}:n", f"{prefix}:missing") == ["x", "100", None]
    assert sorted(r.scan_iter(f"{prefix}:*", count=1)) == [f"{prefix}:a", f"{prefix}:n"]
    assert r.pipeline().incr(f"{prefix}:n").persist(f"{prefix}:n").execute() == [101, True]
    assert r.register_script("return {false, ARGV[1]}")(args=["x"]) == [None, "x"]
    assert r.delete(f"{prefix}:a", f"{prefix}:n") == 2
    try:
        r.hset("h", "f", "v")
        raise AssertionError("HSET is accepted")
    except redis.ResponseError as e:
        assert "store the whole value with SET" in str(e)
    r.close()
try:
    redis.Redis(host, int(port), password="wrong").ping()
    raise AssertionError("a wrong key is accepted")
except redis.AuthenticationError:
    pass
print("redis-py", redis.__version__)
