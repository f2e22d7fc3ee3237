"""A connection to Redis, or to any server that speaks RESP2 or RESP3."""

import common

PORT = 6379

# The first byte of a reply is its type.
BULK, VERBATIM, INTEGER, ARRAY, SET, MAP, ERROR = b"$=:*~%-"

# These errors describe the server and not the command, which may succeed later.
UNAVAILABLE = ("LOADING", "MASTERDOWN", "CLUSTERDOWN", "TRYAGAIN")


class Connection:
    """It must not be used again after an exception, since replies may still be on their way."""

    def __init__(self, host, port, timeout):
        self.socket = common.connect(host, port, timeout)
        self.input = self.socket.makefile("rb")

    def close(self):
        self.input.close()
        self.socket.close()

    def send(self, commands):
        """Sends commands that are lists of words. A word may have any size, and be `bytes`."""
        parts = []
        for words in commands:
            parts.append(b"*%d\r\n" % len(words))
            for word in words:
                data = word if type(word) is bytes else str(word).encode()
                parts.append(b"$%d\r\n%b\r\n" % (len(data), data))
        self.socket.sendall(b"".join(parts))

    def send_inline(self, lines):
        """Sends commands as lines of text, which the server splits into words."""
        self.socket.sendall("\r\n".join([*lines, ""]).encode())

    def reply(self):
        """Reads the next reply. A rejected command gives an `ErrorReply`."""
        line = self.input.readline()
        if not line.endswith(b"\n"):
            raise OSError("the connection is closed")
        kind = line[0]
        rest = line[1:-2]

        if kind == BULK or kind == VERBATIM:
            length = int(rest)
            # RESP2 writes null as a negative length.
            if length < 0:
                return None
            data = self.input.read(length + 2)
            if len(data) < length + 2:
                raise OSError("the connection is closed")
            return data[:-2].decode("latin1")
        if kind == INTEGER:
            return int(rest)
        if kind == ARRAY or kind == SET:
            length = int(rest)
            if length < 0:
                return None
            items = [self.reply() for _ in range(length)]
            # The order of a set may change with a restart.
            return sorted(items, key=str) if kind == SET else items
        if kind == MAP:
            return {str(self.reply()): self.reply() for _ in range(int(rest))}

        text = rest.decode("latin1")
        if kind != ERROR:
            # Doubles and booleans stay text. The null of RESP3 has none.
            return text or None
        if text.startswith(UNAVAILABLE):
            raise OSError(text)
        return common.ErrorReply(text)
