"""Prints what the containers of compose.yaml observe, one line for each probe.

An observation must not depend on the machine or its load, so it has no address, ID or exact time.
"""

import socket
import time
from urllib.request import urlopen

from remote import PROJECT, connect, cycle, heal, inject, python, shell


def report(name, *observations):
    print(f"@@ {name}:", " | ".join(map(str, observations)), flush=True)


def probe(name, service, script):
    report(name, shell(service, script))


def count_addresses(*names):
    return "\n".join(f"getent ahostsv4 {name} | grep -c STREAM" for name in names)


def address_of(name, asker="plain"):
    return shell(asker, f"getent ahostsv4 {name}").split()[0]


def processes():
    probe("process number", "plain", r"echo $PPID; tr '\0' ' ' </proc/1/cmdline")
    probe("init", "unprivileged", "echo $((PPID > 1)); cat /proc/1/comm")
    probe("orphans", "plain", "(sleep 0.1 &); sleep 2; ps -o stat | grep -c Z")
    probe("variables", "plain", "env | cut -d= -f1 | sort | xargs")
    probe("setuid", "unprivileged", "/setuid-id -u")
    probe("numeric user", "unprivileged", "id; echo $HOME; umask")
    probe("tty", "unprivileged", "readlink /proc/$PPID/fd/1; echo $TERM")
    probe("capabilities", "plain", "grep CapEff /proc/self/status")
    probe("ulimits", "limited", "ulimit -Sn; ulimit -Hn")
    probe("mem_limit", "limited", "exec 2>&-; python3 -c \"b'1' * 120_000_000\"; echo $?")
    probe("/proc/1/fd", "plain", "echo hello >/proc/1/fd/1; echo $?")


def files():
    probe("/.dockerenv", "plain", "ls /.dockerenv")
    probe("whiteouts", "plain", "find /layers | sort")
    probe(
        "hard links, FIFOs and file capabilities",
        "unprivileged",
        "stat -c %h /link; stat -c %F /fifo; : >/dev/shm/x; /capable-chown 5 /dev/shm/x; echo $?",
    )
    probe("times of files", "plain", "date -r /old +%F")
    probe("date", "plain", "age=$(($(date +%s) - $(cat /bind/now))); echo $((age / 172800))")
    probe("read_only", "unprivileged", "touch /tmp/x")
    probe("first files of a volume", "plain", "stat -c '%u %a' /seed /seed/file /shared")
    probe("modes of binds and configs", "plain", "stat -c '%u %a' /bind/key /missing /script.sh")
    probe("rename across volumes", "plain", "touch /x\n" + python("os.rename('/x', '/seed/x')"))
    probe("rename of an image's directory", "plain", python("os.rename('/lower', '/moved')"))
    probe("mount points", "plain", "grep -c ' /seed ' /proc/mounts /proc/self/mountinfo")
    probe(
        "tmpfs size and noexec",
        "limited",
        "exec 2>&-; cd /small; head -c 2000000 /dev/zero >x; echo $?; rm x\n"
        "cp /usr/bin/id .; ./id -u; echo $?",
    )
    probe("/dev/shm", "plain", "fallocate -l 70M /dev/shm/x; echo $?; rm /dev/shm/x")
    listen = python("s = socket.socket(1); s.bind('/shared/socket'); s.listen(); s.accept()")
    shell("limited", f"({listen}) &>/dev/null & until test -e /shared/socket; do sleep 1; done")
    probe("socket in a volume", "plain", python("socket.socket(1).connect('/shared/socket')"))


def names():
    probe("resolver", "plain", "grep nameserver /etc/resolv.conf")
    probe("names of containers", "plain", count_addresses(f"{PROJECT}-a-1", "replica"))
    probe("name in another network", "plain", count_addresses("hidden"))
    probe("alias in another network", "plain", count_addresses("only-back"))
    reverse = f"getent hosts {address_of('a')} | awk '{{ print $2 }}'"
    probe("qualified names", "plain", count_addresses(f"a.{PROJECT}_default") + "\n" + reverse)
    probe(
        "order of replicas",
        "plain",
        "for i in $(seq 16); do getent hosts replica | head -1; done | sort -u | wc -l",
    )
    probe("writing /etc/hosts", "plain", "echo 192.0.2.1 added >>/etc/hosts; getent hosts added")


def networks():
    probe("low ports", "unprivileged", python("socket.create_server(('', 80))"))
    hidden = connect(address_of("hidden", "unprivileged"), 80)
    interfaces = shell("unprivileged", "ip -o -4 addr | grep -c eth")
    report("two networks", interfaces, shell("unprivileged", hidden), shell("plain", hidden))
    probe("ping", "plain", "ping -c1 a 2>&1 | grep -c 'bytes from'")
    probe("host gateway", "plain", connect("host.docker.internal", 19080))
    report("nginx", urlopen("http://127.0.0.1:19080").read())
    try:
        urlopen("http://127.0.0.1:19100")
    except OSError as error:
        is_refused = isinstance(getattr(error, "reason", None), ConnectionRefusedError)
        report("published port without a listener", "refused" if is_refused else "closed")


def stopped_containers():
    address = address_of("a")
    inject("pause", "a")
    probe("pause", "plain", connect("a", 80) + "timeout 2 wget -qO- a 2>&- | wc -c")
    heal()

    inject("kill", "a")
    probe("address of a stopped container", "plain", connect(address, 80))
    probe("name of a stopped container", "plain", connect("a", 80))
    heal()

    addresses = []
    for order in "ab", "ba":
        for service in order:
            inject("terminate", service)
        heal()
        addresses.append([address_of("a"), address_of("b")])
    report("addresses after a restart", "swap" if addresses[0] == addresses[1][::-1] else "stay")


def restarts():
    probe("depends_on", "plain", "cat /shared/eager")
    paths = "/layer /anonymous/file /own/file /small/file /dev/shm/file"
    hostname = shell("limited", f"touch {paths}; hostname")
    keeps_hostname = []
    for fault in "kill", "deploy":
        cycle(fault, "limited")
        probe(f"files after a {fault}", "limited", f"ls {paths} 2>&-")
        keeps_hostname.append(shell("limited", "hostname") == hostname)
    agrees = "(hostname; echo $HOSTNAME; cat /etc/hostname) | uniq | wc -l"
    report("host name", len(hostname), *keeps_hostname, shell("limited", agrees))

    before = time.time()
    inject("terminate", "deaf")
    report("stop without a handler", "waits" if time.time() - before >= 4 else "is prompt")
    heal()

    for service in "supervisord", "s6", "tini":
        for fault in "terminate", "kill":
            shell(service, "true")
            cycle(fault, service)
        probe(service, service, "echo ok")

    shell("limited", "setsid sleep 999 &>/dev/null & touch /small/mark; kill 1; sleep 9", attempts=1)
    probe("kill 1", "limited", "ls /small | wc -l")
    probe("children end with the command", "limited", "pidof sleep | wc -w")


def health_and_backoff():
    shell("plain", "touch /shared/crash")
    probe("health checks go on", "limited", ": >/checks; sleep 12; echo $(($(wc -l </checks) > 1))")
    is_alive = shell("limited", "touch /sick; sleep 10; echo alive")
    report("unhealthy container", is_alive, shell("plain", count_addresses("limited")))
    shell("limited", "rm /sick")

    wait = "until test $(wc -l </shared/starts) = 9; do sleep 2; done; cat /shared/starts"
    starts = [float(line.split()[0]) for line in shell("plain", wait).split("|")]
    # The delay doubles from 100 ms, and a start takes some more time.
    extras = [starts[n + 1] - starts[n] - 0.1 * 2**n for n in range(8)]
    report("restart backoff", "doubles" if all(0 < extra < 6 for extra in extras) else extras)


def documented_keys():
    """One probe for each of some keys in the reference of Compose files."""
    probe("hostname", "tuned", "hostname; echo $HOSTNAME")
    probe("domainname", "tuned", "hostname -f")
    probe("container_name", "plain", count_addresses(f"{PROJECT}-custom", f"{PROJECT}-tuned-1"))
    report("links", *(shell(asker, count_addresses("linked")) for asker in ("tuned", "plain")))
    probe("extra_hosts", "tuned", "getent hosts fixed.test")
    probe("dns_search", "tuned", "grep ^search /etc/resolv.conf")
    probe("dns_opt", "tuned", "grep ^options /etc/resolv.conf")
    probe("group_add", "tuned", "id -G")
    probe("cap_drop", "tuned", "grep CapBnd /proc/self/status")
    probe("no-new-privileges", "tuned", "/setuid-id -u")
    probe("working_dir", "tuned", "pwd; stat -c '%u %a' .")
    probe("shm_size", "tuned", "head -c 2000000 /dev/zero 2>&- >/dev/shm/x; echo $?")
    probe("oom_score_adj", "tuned", "cat /proc/self/oom_score_adj")
    stdin = "readlink /proc/1/fd/0 | cut -d: -f1"
    report("stdin_open", shell("tuned", stdin), shell("plain", stdin))
    probe("secrets", "tuned", "cat /run/secrets/token; touch /run/secrets/token")
    probe("volumes_from", "tuned", "ls /own; touch /own/new")
    probe("nocopy", "tuned", "ls /seed | wc -l")
    probe("tmpfs mode", "tuned", "stat -c '%u %a' /private")
    probe("context of a health check", "tuned", "cat /tmp/check")
    threads = "[__import__('_thread').start_new_thread(time.sleep, (9,)) for _ in range(30)]"
    probe("pids_limit", "limited", f"({python(threads)}) 2>&1 | tail -1")
    cycle("terminate", "trapping")
    probe("stop_signal", "plain", "cat /shared/signal")
    probe("on-failure", "plain", "wc -l </shared/attempts")


def documented_engine():
    """Statements in the manual of the engine."""
    probe("shared alias", "plain", count_addresses("common"))
    probe("internal network", "plain", "cat /shared/routes")
    probe("source of a published port", "plain", "ip route | grep -c \"default via $peer \"")
    probe("loopback names", "plain", "grep localhost /etc/hosts")
    probe("init reaps orphans", "unprivileged", "(sleep 0.1 &); sleep 2; ps -o stat | grep -c Z")
    probe("SIGKILL from inside", "plain", "kill -KILL 1; echo $?; sleep 1; echo alive")
    cycle("terminate", "plain")
    probe("/etc/hosts after a restart", "plain", "grep -c added /etc/hosts")

    echo = "s = socket.socket(2, 2); s.bind(('', 9101)); os.mkdir('/up'); s.sendto(*s.recvfrom(9))"
    shell("limited", f"({python(echo)}) &>/dev/null & until test -e /up; do sleep 1; done")
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(30)
        client.sendto(b"echo", ("127.0.0.1", 19101))
        report("published UDP port", client.recv(9))


processes()
files()
names()
networks()
stopped_containers()
restarts()
health_and_backoff()
documented_keys()
documented_engine()
