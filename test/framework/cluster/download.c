// SPDX-License-Identifier: Apache-2.0
// Dual-stack test server on TCP and UDP port 8080. Each request is a decimal number, and the reply has that many bytes.
// A TCP connection stays open for further requests.
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

static char zeros[60000];

static void exit_on_signal([[maybe_unused]] int signal) {
  _exit(0);
}

static int bind_socket(int type) {
  struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(8080)};
  int server = socket(AF_INET6, type, 0);
  if (bind(server, (struct sockaddr *)&any, sizeof any) == 0) return server;

  perror("download: cannot bind port 8080");
  exit(1);
}

static size_t limit_to_buffer(size_t bytes) {
  return bytes < sizeof zeros ? bytes : sizeof zeros;
}

static void serve_datagrams(int server) {
  for (;;) {
    char request[16] = {};
    struct sockaddr_in6 peer;
    socklen_t size = sizeof peer;

    if (recvfrom(server, request, sizeof request - 1, 0, (struct sockaddr *)&peer, &size) <= 0) continue;

    size_t reply_bytes = limit_to_buffer(strtoul(request, nullptr, 10));
    sendto(server, zeros, reply_bytes, 0, (struct sockaddr *)&peer, size);
  }
}

static void serve_connection(int client) {
  for (;;) {
    char request[16] = {};
    if (read(client, request, sizeof request - 1) <= 0) _exit(0);

    for (size_t left = strtoul(request, nullptr, 10); left > 0;) {
      ssize_t written = write(client, zeros, limit_to_buffer(left));
      if (written < 0) _exit(0);
      left -= (size_t)written;
    }
  }
}

int main(void) {
  signal(SIGTERM, exit_on_signal);
  signal(SIGCHLD, SIG_IGN);

  int listener = bind_socket(SOCK_STREAM);
  int datagrams = bind_socket(SOCK_DGRAM);
  listen(listener, 1024);
  if (fork() == 0) serve_datagrams(datagrams);

  for (;;) {
    int client = accept(listener, nullptr, nullptr);
    if (client < 0) continue;
    if (fork() == 0) serve_connection(client);
    close(client);
  }
}
