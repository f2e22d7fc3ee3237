// A server and a client on a Unix socket. The client asks once a second.
#define _GNU_SOURCE
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

static struct sockaddr_un address = {AF_UNIX, "/run/socket"};
static char bytes[1000000];

static void serve(void) {
    int listener = socket(AF_UNIX, SOCK_STREAM, 0);
    umask(0);
    unlink(address.sun_path);
    bind(listener, &address, sizeof address);
    listen(listener, 1);
    for (;;) {
        int client = accept(listener, NULL, NULL);
        struct ucred peer;
        getsockopt(client, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer});
        recv(client, bytes, 99, MSG_WAITALL);
        dprintf(1, "user %d says %s\n", peer.uid, bytes);
        send(client, bytes, sizeof bytes, MSG_NOSIGNAL);
        close(client);
    }
}

int main(int count, char **arguments) {
    dprintf(1, "starting\n");
    if (count > 1) serve();
    for (;;) {
        sleep(1);
        int server = socket(AF_UNIX, SOCK_STREAM, 0);
        if (connect(server, &address, sizeof address) == 0) {
            send(server, "hello", 5, MSG_NOSIGNAL);
            shutdown(server, SHUT_WR);
            usleep(1000);
            dprintf(1, "%zd bytes\n", recv(server, bytes, sizeof bytes, MSG_WAITALL));
        } else {
            perror("connect");
        }
        close(server);
    }
}
