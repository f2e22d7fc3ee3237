// The programs that the ledger simulates. The first argument chooses one.
//
// They use no libc, and have no variables outside the stack. So they make the same system calls,
// and take the same work to load, with any compiler on any distribution.

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/syscall.h>

long sys(long number, long a, long b, long c, long d, long e);
#define CALL(name, ...) CALL_PADDED(SYS_##name, __VA_ARGS__, 0, 0, 0, 0, 0)
#define CALL_PADDED(n, a, b, c, d, e, ...) sys(n, (long)(a), (long)(b), (long)(c), (long)(d), e)

enum { TEXT = 4096, BLOCK = 32768, BLOCKS = 500, PORT = 8000, FIRST_MACHINE = 0x0a000001 };

// The kernel reads a path in chunks that end with its page. This one takes a single whole chunk.
#define PATH(name) _Alignas(256) char name[256]

static long must(long result) {
    if (result < 0)
        CALL(exit_group, 1);
    return result;
}

// Copies `from` up to the character `stop`, and returns the end of the copy.
static char *copy_until(char *to, const char *from, char stop) {
    while (*from && *from != stop)
        *to++ = *from++;
    *to = 0;
    return to;
}

static char *copy(char *to, const char *from) {
    return copy_until(to, from, 0);
}

static char *copy_number(char *to, long number) {
    for (int unit = 1000; unit; unit /= 10)
        *to++ = '0' + number / unit % 10;
    return copy(to, "");
}

// The rest of `text` after the first `part`, or null.
static const char *after(const char *text, const char *part) {
    for (; *text; text++)
        for (int i = 0; text[i] == part[i]; i++)
            if (!part[i + 1])
                return text + i + 1;
    return 0;
}

static long length(const char *text) {
    long count = 0;
    while (text[count])
        count++;
    return count;
}

static void print(long file, const char *text) {
    must(CALL(write, file, text, length(text)));
}

// Reads until `text` contains `end`. Returns whether it does.
static int read_until(long file, char *text, const char *end) {
    long size = 0;
    *text = 0;
    while (!after(text, end)) {
        long count = CALL(read, file, text + size, TEXT - 1 - size);
        if (count <= 0)
            return 0;
        size += count;
        text[size] = 0;
    }
    return 1;
}

static long with_timeouts(long socket) {
    long timeout[] = {0, 500000};
    CALL(setsockopt, socket, SOL_SOCKET, SO_RCVTIMEO, timeout, sizeof timeout);
    CALL(setsockopt, socket, SOL_SOCKET, SO_SNDTIMEO, timeout, sizeof timeout);
    return socket;
}

// Calls `bind` or `connect` with the address of the server.
static long attach(long call, long socket) {
    struct sockaddr_in address;
    address.sin_family = AF_INET;
    address.sin_port = __builtin_bswap16(PORT);
    address.sin_addr.s_addr = __builtin_bswap32(FIRST_MACHINE);
    return sys(call, socket, (long)&address, sizeof address, 0, 0);
}

static long open_listener(void) {
    int yes = 1;
    long listener = must(CALL(socket, AF_INET, SOCK_STREAM));
    must(CALL(setsockopt, listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes));
    must(attach(SYS_bind, listener));
    must(CALL(listen, listener, 64));
    return listener;
}

// Carries out `get/KEY`, `set/KEY/VALUE` or `add/KEY/LINE`, and leaves the key's value in `value`.
static void apply(const char *command, char *value, int syncs) {
    PATH(key);
    PATH(temporary);
    copy_until(key, after(command, "/"), '/');
    long file = CALL(open, key, O_RDONLY);
    value[file < 0 ? 0 : must(CALL(read, file, value, TEXT / 2))] = 0;
    CALL(close, file);
    if (after(command, "get/"))
        return;

    const char *argument = after(after(command, "/"), "/");
    if (after(command, "add/"))
        copy(copy(value + length(value), argument), "\n");
    else
        copy(value, argument);
    copy_number(temporary, CALL(getpid, 0));
    file = must(CALL(open, temporary, O_WRONLY | O_CREAT | O_TRUNC, 0600));
    print(file, value);
    must(CALL(fsync, file));
    CALL(close, file);
    must(CALL(rename, temporary, key));
    if (syncs)
        CALL(sync, 0);
}

static void answer(long peer, int syncs) {
    char text[TEXT], command[TEXT], value[TEXT];
    if (!read_until(peer, text, "\r\n\r\n"))
        return;
    copy_until(command, after(text, " /"), ' ');
    apply(command, value, syncs);
    char *end = copy_number(copy(text, "HTTP/1.1 200 OK\r\nContent-Length: "), length(value) + 1);
    end = copy(copy(copy(end, "\r\n\r\n"), value), ";");
    CALL(sendto, peer, text, end - text, MSG_NOSIGNAL);
}

// A store with a file for each key. It takes one HTTP request on each connection.
static void serve(int syncs, int is_serial) {
    CALL(sync, 0);
    long listener = open_listener();
    for (;;) {
        long peer = with_timeouts(CALL(accept, listener));
        if (is_serial) {
            answer(peer, syncs);
        } else if (must(CALL(fork, 0)) == 0) {
            answer(peer, syncs);
            return;
        }
        CALL(close, peer);
    }
}

// Sends a command to the server. Returns whether it has replied with a `value`.
static int request(const char *command, char *value) {
    char text[TEXT];
    char *end = copy(text, after(command, "get/") ? "GET /" : "POST /");
    end = copy(copy(end, command), " HTTP/1.1\r\nHost: server\r\nContent-Length: 0\r\n\r\n");
    long peer = with_timeouts(must(CALL(socket, AF_INET, SOCK_STREAM)));
    int has_reply = attach(SYS_connect, peer) == 0
        && CALL(sendto, peer, text, end - text, MSG_NOSIGNAL) > 0
        && read_until(peer, text, ";");
    CALL(close, peer);
    if (has_reply)
        copy_until(value, after(text, "\r\n\r\n"), ';');
    return has_reply;
}

// The client of a register or of a store. It reads operations as lines of JSON.
static void client(void) {
    char line[TEXT], command[TEXT], value[TEXT];
    while (read_until(0, line, "\n")) {
        if (after(line, "\"command\"")) {
            copy_until(command, after(line, "\"value\":\""), '"');
        } else {
            int writes = after(line, "\"write\"") != 0;
            char *end = copy(command, writes ? "set/" : "get/");
            end = copy_until(end, after(line, "\"key\":\""), '"');
            if (writes)
                copy_until(copy(end, "/"), after(line, "\"value\":"), '}');
        }
        if (request(command, value)) {
            char *end = copy(line, "{\"outcome\":\"ok\",\"value\":");
            copy(copy(end, *value ? value : "null"), "}\n");
        } else {
            copy(line, "{\"outcome\":\"unknown\"}\n");
        }
        print(1, line);
    }
}

static void send_all(char **commands) {
    char value[TEXT];
    for (; *commands; commands++) {
        must(request(*commands, value) ? 0 : -1);
        print(1, value);
    }
}

// Moves enough bytes that one more copy of them stands out from all other allocations.
static void transfer(long writer, long reader) {
    char block[BLOCK];
    for (int i = 0; i < BLOCK; i++)
        block[i] = 'x';
    for (int i = 0; i < BLOCKS; i++)
        for (long left = must(CALL(write, writer, block, BLOCK)); left > 0;)
            left -= must(CALL(read, reader, block, left));
}

static void use_files(void) {
    long writer = must(CALL(open, "/data/file", O_WRONLY | O_CREAT, 0600));
    transfer(writer, must(CALL(open, "/data/file", O_RDONLY)));
    must(CALL(fsync, writer));
}

static void use_pipes(void) {
    int ends[2];
    must(CALL(pipe, ends));
    transfer(ends[1], ends[0]);
}

static void use_sockets(void) {
    long listener = open_listener();
    long writer = must(CALL(socket, AF_INET, SOCK_STREAM));
    must(attach(SYS_connect, writer));
    transfer(writer, must(CALL(accept, listener)));
}

static void use_paths(void) {
    PATH(path);
    char status[256];
    copy(path, "/data");
    for (int i = 0; i < 5000; i++) {
        must(CALL(stat, path, status));
        CALL(close, must(CALL(open, path, O_RDONLY)));
    }
}

static void use_processes(char *program) {
    PATH(role);
    copy(role, "send");
    char *arguments[] = {program, role, 0};
    for (int i = 0; i < 100; i++) {
        if (must(CALL(fork, 0)) == 0)
            must(CALL(execve, program, arguments, arguments + 2));
        must(CALL(wait4, -1));
    }
}

static void use_logs(void) {
    for (int i = 0; i < 3000; i++)
        print(1, "INFO a line of the length that the log of a server usually has, or about that\n");
}

void run(char **arguments) {
    const char *role = arguments[1];
    if (after(role, "serve"))
        serve(!after(role, "lazily"), !after(role, "in-children"));
    else if (after(role, "client"))
        client();
    else if (after(role, "send"))
        send_all(arguments + 2);
    else if (after(role, "files"))
        use_files();
    else if (after(role, "pipes"))
        use_pipes();
    else if (after(role, "sockets"))
        use_sockets();
    else if (after(role, "paths"))
        use_paths();
    else if (after(role, "processes"))
        use_processes(arguments[0]);
    else if (after(role, "logs"))
        use_logs();
    else
        CALL(exit_group, 2);
    CALL(exit_group, 0);
}
