#!/usr/bin/env bash
# kubernetes 37.0.3 (PyPI): a leader that is cut off from the API server ignores `renew_deadline`.
#
# The deadline is shorter than the lease so that a leader stops before its successor starts. But the
# client checks it only between requests, and sends them without a timeout. During a partition that
# drops packets, the leader waits for its reply and keeps working. Here the deadline is 3 s and the
# lease 5 s. The leader is told only after the partition has healed.
#
# Output seen:
#   a starts, partition, b starts, 10 s pass, partition heals, a stops
set -euo pipefail
work=$(mktemp -d)
servers=()
trap 'kill -9 "${servers[@]}" 2>/dev/null || true; rm -rf "$work"' EXIT
cd "$work"
for tool in micromamba openssl; do
  command -v $tool >/dev/null || { echo "needs $tool"; exit 2; }
done
micromamba create --yes --quiet --prefix "$work/env" --channel conda-forge etcd=3.4.16 \
  kubernetes-server=1.34.3 >install.log 2>&1 || { cat install.log; exit 2; }
python3 -m pip --quiet --disable-pip-version-check install --no-compile --target packages \
  kubernetes==37.0.3 >install.log 2>&1 || { cat install.log; exit 2; }
port=$((20000 + RANDOM % 10000))
etcd=http://127.0.0.1:$((port + 1))
peer=http://127.0.0.1:$((port + 2))
env/bin/etcd --data-dir data --listen-client-urls "$etcd" --advertise-client-urls "$etcd" \
  --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
  --initial-cluster "default=$peer" >etcd.log 2>&1 &
servers+=($!)
token=$(openssl rand -hex 16)
echo "$token,candidate,1,system:masters" >tokens.csv
openssl genrsa -out accounts.key 2048 2>/dev/null
env/bin/kube-apiserver --etcd-servers "$etcd" --bind-address 127.0.0.1 --secure-port $port \
  --advertise-address 127.0.0.1 --endpoint-reconciler-type none --cert-dir certificates \
  --token-auth-file tokens.csv --service-account-issuer test \
  --service-account-key-file accounts.key --service-account-signing-key-file accounts.key \
  >server.log 2>&1 &
servers+=($!)
disown -a
cat > election.py <<'END'
import contextlib, select, socket, sys, threading, time
from kubernetes import client
from kubernetes.leaderelection import electionconfig, leaderelection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock

port, token = int(sys.argv[1]), sys.argv[2]
events, connected = [], threading.Event()
connected.set()
listener = socket.create_server(("127.0.0.1", 0))

def spawn(target, *args):
    threading.Thread(target=target, args=args, daemon=True).start()

def forward(near):
    with near, socket.create_connection(("127.0.0.1", port)) as far:
        while data := (source := select.select([near, far], [], [])[0][0]).recv(65536):
            connected.wait()  # TCP delivers the data after the partition.
            (far if source is near else near).sendall(data)

def proxy():
    while True:
        spawn(forward, listener.accept()[0])

def configure(port):
    configuration = client.Configuration(host=f"https://127.0.0.1:{port}")
    configuration.ssl_ca_cert = "certificates/apiserver.crt"
    configuration.api_key["BearerToken"] = f"Bearer {token}"
    client.Configuration.set_default(configuration)

def campaign(name, port):
    configure(port)
    spawn(leaderelection.LeaderElection(electionconfig.Config(
        LeaseLock("leader", "default", name), lease_duration=5, renew_deadline=3, retry_period=1,
        onstarted_leading=lambda: events.append(f"{name} starts"),
        onstopped_leading=lambda: events.append(f"{name} stops"))).run)

def wait_until(condition):
    for _ in range(120):
        with contextlib.suppress(Exception):
            if condition():
                return
        time.sleep(0.5)
    sys.exit(f"timeout after {events}")

configure(port)
wait_until(lambda: client.CoreV1Api().read_namespace("default"))
spawn(proxy)
campaign("a", listener.getsockname()[1])
wait_until(lambda: "a starts" in events)
campaign("b", port)
time.sleep(7)  # Longer than the lease: a renews it while it is connected.
connected.clear()
events.append("partition")
wait_until(lambda: "b starts" in events)
time.sleep(10)
events.append("10 s pass, partition heals")
connected.set()
wait_until(lambda: "a stops" in events)
print(", ".join(events))
END
observed=$(PYTHONPATH=packages python3 election.py $port "$token" 2>client.log) ||
  { tail client.log server.log; exit 1; }
printf 'kubernetes 37.0.3\nexpected: a stops before b starts\nobserved: %s\n' "$observed"
[ "$observed" = "a starts, partition, b starts, 10 s pass, partition heals, a stops" ] ||
  { echo "The behaviour has changed."; exit 1; }
