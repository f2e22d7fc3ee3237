"""The programs of the tests of DNS. The first argument selects one.

Each run starts the client again. Importing `socket`, and the codec for host names in strings, would
take most of its time.
"""
import _socket as socket, sys, time


def server():
    """Tells each client the name of its machine."""
    listener = socket.socket()
    listener.bind(("", 80))
    listener.listen()
    while True:
        with open(listener._accept()[0], "w") as connection:
            connection.write(socket.gethostname())


def client(mistake):
    """Makes twenty calls, each within its lease of two seconds."""
    address, calls = None, 0
    while calls < 20:
        time.sleep(0.5)
        lease = time.monotonic() + 2
        try:
            if not address or mistake != "caches":
                address = socket.gethostbyname(b"api.internal")
        except OSError:
            assert mistake != "gives-up", "the lookup has failed"
            continue
        if time.monotonic() > lease:
            assert mistake != "ignores-time", "the lease has ended"
            continue
        connection = socket.socket()
        connection.connect((address, 80))
        print("served by", connection.recv(9).decode(), "at", address)
        connection.close()
        calls += 1


def name_server():
    """Gives all names the address 10.1.2.3."""
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind(("", 53))
    header = bytes.fromhex("8180 0001 0001 0000 0000")
    record = bytes.fromhex("c00c 0001 0001 00000001 0004 0a010203")
    while True:
        query, peer = server.recvfrom(512)
        server.sendto(query[:2] + header + query[12:] + record, peer)


globals()[sys.argv[1]](*sys.argv[2:])
