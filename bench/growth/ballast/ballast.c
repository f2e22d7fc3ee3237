// A register over TCP, with threads, sockets or pages that no request touches.
// Usage: `ballast KIND SIZE` for the server, and `ballast` for its client.
#define _GNU_SOURCE
#include <assert.h>
#include <fcntl.h>
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

static int file, poller, listener;

static int dial(const char *host) {
  struct addrinfo *found, hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  assert(getaddrinfo(host, "7000", &hints, &found) == 0);
  assert(connect(fd, found->ai_addr, found->ai_addrlen) == 0);
  return fd;
}

static int run_client(void) {
  char line[4096];
  int server = dial("server-0");
  while (fgets(line, sizeof line, stdin)) {
    write(server, line, strlen(line));
    write(STDOUT_FILENO, line, read(server, line, sizeof line));
  }
  return 0;
}

static void watch(int fd) {
  assert(epoll_ctl(poller, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN, {.fd = fd}}) == 0);
}

static void *wait_forever(void *unused) {
  int ends[2];
  assert(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
  read(ends[0], &unused, 1);
  abort();
}

static void add_ballast(const char *kind, long size) {
  static char megabyte[1 << 20];
  for (long count = 0; count < size; count++) {
    if (!strcmp(kind, "threads")) {
      pthread_t thread;
      assert(pthread_create(&thread, NULL, wait_forever, NULL) == 0);
    } else if (!strcmp(kind, "sockets")) {
      dial("127.0.0.1");
      watch(accept(listener, NULL, NULL));
    } else {
      write(file, memset(megabyte, 1, sizeof megabyte), sizeof megabyte);
      assert(fsync(file) == 0);
    }
  }
  if (!strcmp(kind, "mapping"))
    assert(mmap(NULL, size << 20, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0) != MAP_FAILED);
}

static void answer(int fd) {
  static char value[32] = "null";
  char line[4096] = "";
  if (read(fd, line, sizeof line - 1) <= 0) {
    close(fd);
  } else if (strstr(line, "\"write\"")) {
    sscanf(strstr(line, "\"value\":"), "\"value\": %31[0-9]", value);
    pwrite(file, value, sizeof value, 0);
    fdatasync(file);
    dprintf(fd, "{\"outcome\": \"ok\"}\n");
  } else {
    dprintf(fd, "{\"outcome\": \"ok\", \"value\": %s}\n", value);
  }
}

int main(int argc, char **argv) {
  if (argc == 1) return run_client();

  struct rlimit limit;
  getrlimit(RLIMIT_NOFILE, &limit);
  limit.rlim_cur = limit.rlim_max;
  setrlimit(RLIMIT_NOFILE, &limit);

  file = open("data", O_RDWR | O_CREAT, 0600);
  poller = epoll_create1(0);
  listener = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in address = {AF_INET, htons(7000)};
  bind(listener, (struct sockaddr *)&address, sizeof address);
  listen(listener, 128);
  watch(listener);
  add_ballast(argv[1], atol(argv[2]));
  sync();
  dprintf(STDOUT_FILENO, "ready\n");

  struct epoll_event event;
  while (epoll_wait(poller, &event, 1, -1) == 1) {
    if (event.data.fd == listener) watch(accept(listener, NULL, NULL));
    else answer(event.data.fd);
  }
}
