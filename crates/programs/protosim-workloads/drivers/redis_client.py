"""A client for Redis, and for each server that speaks its protocol."""

import shlex

import common
import driver
import redis_connection

SENTINEL_PORT = 26379

# A server gives these errors before it has changed anything.
NOT_EXECUTED = ("LOADING", "READONLY")

# Lua scripts that change a key only if it has an expected value.
IF_EQUAL = "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call({}) return 1"
SWAP = IF_EQUAL.format("'SET', KEYS[1], ARGV[2]")
DELETE = IF_EQUAL.format("'DEL', KEYS[1]")


class ReplyError(Exception):
    """The server has answered, but not with success."""


def checked(reply):
    if type(reply) is common.ErrorReply:
        raise ReplyError(reply)
    return reply


class Redis(driver.Client):
    errors = (OSError, ReplyError)
    connections = {}
    # With Sentinels, the address to which writes go.
    primary = None

    def connection(self, address):
        if address not in self.connections:
            try:
                connection = redis_connection.Connection(*address, self.options.timeout)
            except OSError as error:
                raise driver.Refused(error) from error
            self.connections[address] = connection
        return self.connections[address]

    def send(self, address, commands):
        """Sends a pipeline, and returns its replies."""
        connection = self.connection(address)
        try:
            connection.send(commands)
            return [checked(connection.reply()) for _ in commands]
        except self.errors as error:
            # The next operation must not get the remaining replies of this one.
            if len(commands) > 1 or isinstance(error, OSError):
                self.connections.pop(address).close()
            if len(commands) == 1 and str(error).startswith(NOT_EXECUTED):
                raise driver.Refused(error) from error
            raise

    def agreed_primary(self):
        """The primary that most Sentinels name."""
        question = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.options.name)
        votes = []
        for sentinel in self.options.sentinels:
            try:
                [(host, port)] = self.send((sentinel, SENTINEL_PORT), [question])
            except (driver.Refused, *self.errors):
                continue
            votes.append((host, int(port)))
            if 2 * votes.count(votes[-1]) > len(self.options.sentinels):
                return votes[-1]
        raise driver.Refused("the Sentinels agree on no primary")

    def tell(self, commands, remark):
        for command in commands:
            self.say(shlex.join(str(word).rstrip(" ") for word in command) + remark)

    def ask(self, commands, is_read=False):
        """Writes stay with a primary until it fails, as in the usual libraries. Reads ask the
        Sentinels each time, so that they show what was lost, and not what is stale."""
        if not self.options.sentinels:
            self.tell(commands, "")
            return self.send((self.server, self.options.port), commands)
        address = self.primary if self.primary and not is_read else self.agreed_primary()
        self.tell(commands, f"  # to {address[0]}")
        # An exception leaves the primary forgotten.
        kept = self.primary or address
        self.primary = None
        replies = self.send(address, commands)
        self.primary = kept
        return replies

    def atomically(self, commands, is_read=False):
        replicas = self.options.wait
        if len(commands) == 1 and not replicas:
            return self.ask(commands, is_read)
        # `WAIT` covers only writes, so each transaction has one.
        fence = [("INCR", "fence")] if replicas else []
        half_timeout_ms = int(self.options.timeout * 500)
        wait = [("WAIT", replicas, half_timeout_ms)] if replicas else []
        replies = self.ask([("MULTI",), *commands, *fence, ("EXEC",), *wait], is_read)
        if replicas and replies.pop() < replicas:
            raise ReplyError(f"fewer than {replicas} replicas have it")
        # `EXEC` returns the replies of all commands.
        return [checked(reply) for reply in replies[-1]]

    def read(self, *command):
        return self.atomically([command], is_read=True)[0]

    def write(self, *command):
        return self.atomically([command])[0]

    def command(self, text):
        self.ask([shlex.split(text)])

    def register_read(self, key):
        value = self.read("GET", key)
        return value and value.rstrip(" ")

    def register_write(self, key, value):
        self.write("SET", key, self.padded(value))

    def register_cas(self, key, values):
        return self.write("EVAL", SWAP, 1, key, *map(self.padded, values)) == 1

    def set_read(self):
        return [element.rstrip(" ") for element in self.read("SMEMBERS", "set")]

    def set_add(self, value):
        self.write("SADD", "set", self.padded(value))

    def counter_read(self):
        return self.read("GET", "counter") or 0

    def counter_add(self, value):
        self.write("INCRBY", "counter", value)

    def lock_acquire(self, holder):
        return self.write("SET", "lock", holder, "NX") is not None

    def lock_release(self, holder):
        return self.write("EVAL", DELETE, 1, "lock", holder) == 1

    def list_append_txn(self, accesses):
        commands = [("LRANGE", key, 0, -1) if f == "r" else ("RPUSH", key, self.padded(value))
                    for f, key, value in accesses]
        replies = self.atomically(commands, all(f == "r" for f, _, _ in accesses))
        return [[f, key, [element.rstrip(" ") for element in reply] if f == "r" else value]
                for (f, key, value), reply in zip(accesses, replies)]


parser = driver.parser(redis_connection.PORT)
parser.add_argument("--sentinels", type=common.names, default=[], help="they name the primary")
parser.add_argument("--name", default="main", help="of the primary, for the Sentinels")
parser.add_argument("--wait", type=int, default=0, help="for this many replicas")
Redis(parser.parse_args()).serve()
