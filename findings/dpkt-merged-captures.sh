#!/usr/bin/env bash
# dpkt 1.9.8 (PyPI): in a merged capture, the packets of the second node are 56,000 years late.
#
# To follow a request through a cluster, one merges the captures of its nodes. By default, tcpdump
# records microseconds, and dumpcap on Linux nanoseconds. mergecap keeps both, since each interface
# in pcapng has its own resolution. dpkt applies that of the first interface to all packets,
# without an error. With the files in the other order, packets move to 1970 and precede their cause.
#
# Output seen:
#   Wireshark: 1767225600 1767225601
#   dpkt: 1767225600 1767225601000
#   dpkt, other order: 1767225 1767225601
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
version=4.0.17-0+deb12u3
apt-get download --quiet {wireshark-common,libwiretap13,libwsutil14}=$version >download.log 2>&1 ||
  { cat download.log; echo "needs apt-get of Debian 12, with fresh lists"; exit 2; }
for package in *.deb; do dpkg -x "$package" .; done
python3 -m pip --quiet --disable-pip-version-check install --target packages dpkt==1.9.8 \
  >install.log 2>&1 || { cat install.log; exit 2; }
LD_LIBRARY_PATH=$(echo "$work"/usr/lib/*-linux-gnu)
export LD_LIBRARY_PATH PYTHONPATH=packages
python3 - <<'END'
import dpkt
packet = bytes(dpkt.ethernet.Ethernet(data=dpkt.ip.IP(p=17, data=dpkt.udp.UDP())))
for name, nano, time in [("request", False, 1767225600), ("reply", True, 1767225601)]:
    with open(f"{name}.pcap", "wb") as file:
        dpkt.pcap.Writer(file, nano=nano).writepkt(packet, time)
END
usr/bin/mergecap -w merged.pcapng request.pcap reply.pcap || exit 2
usr/bin/mergecap -w reversed.pcapng reply.pcap request.pcap
seconds() {
  python3 -c 'import dpkt, sys
print(*(int(time) for time, _ in dpkt.pcapng.Reader(open(sys.argv[1], "rb"))))' "$1"
}
observed="Wireshark: $(usr/bin/capinfos -TrSae merged.pcapng | grep -oP '\t\K\d+' | xargs)
dpkt: $(seconds merged.pcapng)
dpkt, other order: $(seconds reversed.pcapng)"
printf 'dpkt 1.9.8\nexpected: the same seconds in each line\nobserved:\n%s\n' "$observed"
[ "$observed" = "Wireshark: 1767225600 1767225601
dpkt: 1767225600 1767225601000
dpkt, other order: 1767225 1767225601" ] || { echo "The behaviour has changed."; exit 1; }
