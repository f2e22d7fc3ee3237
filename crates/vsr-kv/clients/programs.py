"""The simplest use of Python programs that build on Redis: programs.py NAME PORT."""

import asyncio
import os
import sys
from importlib import import_module as load

name, port = sys.argv[1], int(sys.argv[2])
URL = f"redis://127.0.0.1:{port}/0"
connection = load("redis").from_url(URL)


def hold(lock):
    assert lock.acquire()
    lock.release()


def limits():
    storage = load("limits.storage").storage_from_string(URL)
    limiter = load("limits.strategies").FixedWindowRateLimiter(storage)
    assert limiter.hit(load("limits").parse("1/hour"), "client")


def flask_limiter():
    app = load("flask").Flask("pages")
    app.get("/")(lambda: "page")
    Limiter = load("flask_limiter").Limiter
    kept = Limiter(lambda: "client", app=app, storage_uri=URL, default_limits=["1/hour"])
    app.testing = True
    assert kept and app.test_client().get("/").status_code == 200


def rq(works):
    queue = load("rq").Queue(name, connection=connection)
    queue.enqueue("os.getcwd")
    assert not works or load("rq").SimpleWorker([queue], connection=connection).work(burst=True)


def celery_backend(**settings):
    app = load("celery").Celery(broker="memory://", backend=URL)
    app.conf.update(settings)
    app.backend.store_result(name, 42, "SUCCESS")
    assert app.AsyncResult(name).get(timeout=5) == 42


def django(timeout):
    backend = {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": URL}
    load("django.conf").settings.configure(CACHES={"default": backend})
    cache = load("django.core.cache").cache
    cache.set("page", 42, timeout)
    assert cache.get("page") == 42 and cache.touch("page", 60) and not cache.add("page", 1)
    return cache


def django_many():
    cache = django(300)
    cache.set_many({"a": 1, "b": 2}, 60)
    assert cache.get_many(["a", "b"]) == {"a": 1, "b": 2}


def dogpile():
    region = load("dogpile.cache").make_region()
    region.configure("dogpile.cache.redis", arguments={"url": URL})
    region.set("page", 42)
    region.set_multi({"a": 1, "b": 2})
    assert region.get_multi(["page", "b"]) == [42, 2]


def dramatiq():
    broker = load("dramatiq.brokers.redis").RedisBroker(url=URL)
    load("dramatiq").actor(os.getcwd, broker=broker).send()


def walrus():
    cache = load("walrus").Database(port=port).cache()
    cache.set("page", 42, 60)
    assert cache.get("page") == 42


async def aiocache():
    cache = load("aiocache").Cache.from_url(URL)
    assert await cache.set("page", 42, ttl=60) and await cache.get("page") == 42


async def coredis():
    async with load("coredis").Redis(port=port) as client:
        assert await client.set(name, 42, ex=60) and await client.get(name) == b"42"


async def glide():
    library = load("glide")
    configuration = library.GlideClientConfiguration([library.NodeAddress("127.0.0.1", port)])
    client = await library.GlideClient.create(configuration)
    assert await client.set(name, "42") == "OK" and await client.get(name) == b"42"


USES = {
    "aiocache": lambda: asyncio.run(aiocache()),
    "Celery, broker": lambda: load("celery").Celery(broker=URL).send_task("task", retry=False),
    "Celery, results": celery_backend,
    "Celery, results without expiry": lambda: celery_backend(result_expires=0),
    "coredis": lambda: asyncio.run(coredis()),
    "Django cache": lambda: django(300),
    "Django cache without expiry": lambda: django(None),
    "Django cache, `set_many`": django_many,
    "dogpile.cache": dogpile,
    "Dramatiq": dramatiq,
    "Flask-Limiter": flask_limiter,
    "huey": lambda: load("huey").RedisHuey(url=URL).task()(limits)(),
    "limits": limits,
    "pottery RedisDict": lambda: load("pottery").RedisDict({"a": 1}, redis=connection),
    "pottery Redlock": lambda: hold(load("pottery").Redlock(key=name, masters={connection})),
    "python-redis-lock": lambda: hold(load("redis_lock").Lock(connection, name, expire=60)),
    "redis-py Lock": lambda: hold(connection.lock(name, timeout=60)),
    "redis-py Lock without expiry": lambda: hold(connection.lock(name)),
    "RQ, enqueue": lambda: rq(works=False),
    "RQ, worker": lambda: rq(works=True),
    "valkey-glide": lambda: asyncio.run(glide()),
    "walrus cache": walrus,
}

try:
    USES[name]()
except Exception as error:
    print(f"{type(error).__name__}: {error}", flush=True)
    os._exit(1)
os._exit(0)
