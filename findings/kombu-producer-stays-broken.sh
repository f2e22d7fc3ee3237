#!/usr/bin/env bash
# Kombu 5.7.0: a producer that has once run out of retries stays broken after Redis is back.
#
# A publish with `retry=True` discards the channel of a lost connection, and gives the producer a new
# one only if it can reconnect in time. Otherwise the producer keeps the discarded channel. Later
# calls raise AttributeError, which is not a connection error, so they never try to reconnect.
#
# Output seen:
#   before: ok
#   while Redis is down: OperationalError
#   after its return: AttributeError
#   once more: AttributeError
#   new producer: ok
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
for tool in micromamba python3; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
{
  python3 -m pip install --target packages --no-compile kombu==5.7.0 redis==8.2.1 packaging==25.0 &&
    micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge redis-server=8.8.0
} >install.log 2>&1 || { cat install.log; exit 2; }

cat >publish.py <<'END'
import socket, subprocess, time
from kombu import Connection

with socket.socket() as probe:
    probe.bind(("127.0.0.1", 0))
    port = probe.getsockname()[1]


def start_redis():
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    server = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
    next(line for line in server.stdout if "Ready to accept" in line)
    return server


def publish(label, producer):
    try:
        policy = {"max_retries": 2, "interval_start": 0, "interval_step": 0.1}
        producer.publish("hello", routing_key="jobs", retry=True, retry_policy=policy)
        print(f"{label}: ok")
    except Exception as error:
        print(f"{label}: {type(error).__name__}")


server = start_redis()
try:
    connection = Connection(f"redis://127.0.0.1:{port}")
    producer = connection.Producer()
    publish("before", producer)
    server.terminate()
    server.wait()
    publish("while Redis is down", producer)
    server = start_redis()
    publish("after its return", producer)
    publish("once more", producer)
    publish("new producer", connection.Producer())
finally:
    server.terminate()
END

echo "Kombu 5.7.0"
echo "expected: the producer reconnects when Redis is back"
echo "observed:"
PATH=$work/env/bin:$PATH PYTHONPATH=packages python3 publish.py | tee output
[[ $(sed 's/.*: //' output | xargs) = "ok OperationalError AttributeError AttributeError ok" ]] ||
  { echo "The behaviour has changed."; exit 1; }
