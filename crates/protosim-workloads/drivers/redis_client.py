"""A client for Redis, and for each server that speaks its protocol."""

import functools
import shlex

import redis
from redis.exceptions import BusyLoadingError, ReadOnlyError, ResponseError

import driver

IF_EQUAL = "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call({}) return 1"
SWAP = IF_EQUAL.format("'SET', KEYS[1], ARGV[2]")
DELETE = IF_EQUAL.format("'DEL', KEYS[1]")


class Redis(driver.Client):
    errors = (OSError, redis.RedisError)
    primary = None

    @functools.cache
    def connection(self, host, port):
        """A plain connection. The class `redis.Redis` would repeat commands after an error."""
        timeout = self.options.timeout
        return redis.Connection(host, port, socket_timeout=timeout, socket_connect_timeout=timeout,
                                decode_responses=True, encoding_errors="replace")

    def send(self, address, commands):
        connection = self.connection(*address)
        try:
            connection.connect()
        except redis.RedisError as error:
            raise driver.Refused(error) from error
        try:
            connection.send_packed_command(connection.pack_commands(commands), check_health=False)
            return [connection.read_response() for _ in commands]
        except redis.RedisError as error:
            if len(commands) > 1:
                connection.disconnect()
            if isinstance(error, (BusyLoadingError, ReadOnlyError)) and len(commands) == 1:
                raise driver.Refused(error) from error
            raise

    def agreed_primary(self):
        """The primary that most Sentinels name."""
        question, votes = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.options.name), []
        for sentinel in self.options.sentinels:
            try:
                [(host, port)] = self.send((sentinel, 26379), [question])
            except (driver.Refused, redis.RedisError):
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
        kept, self.primary = self.primary or address, None
        replies = self.send(address, commands)
        self.primary = kept
        return replies

    def atomically(self, commands, is_read=False):
        replicas = self.options.wait
        if len(commands) == 1 and not replicas:
            return self.ask(commands, is_read)
        # `WAIT` covers only writes, so each transaction has one.
        fence = [("INCR", "fence")] if replicas else []
        wait = [("WAIT", replicas, int(self.options.timeout * 500))] if replicas else []
        replies = self.ask([("MULTI",), *commands, *fence, ("EXEC",), *wait], is_read)
        if replicas and replies.pop() < replicas:
            raise ResponseError(f"fewer than {replicas} replicas have it")
        for reply in replies[-1]:
            if isinstance(reply, Exception):
                raise reply
        return replies[-1]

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


parser = driver.parser(6379)
parser.add_argument("--sentinels", type=driver.names, default=[], help="they name the primary")
parser.add_argument("--name", default="main", help="of the primary, for the Sentinels")
parser.add_argument("--wait", type=int, default=0, help="for this many replicas")
Redis(parser.parse_args()).serve()
