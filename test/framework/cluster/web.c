// SPDX-License-Identifier: Apache-2.0
// Web server of the demo. It serves one page with the names of its Pod and node, on port 8080 or PORT.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#ifndef PORT
#define PORT 8080
#endif

enum { CHILD_PROCESSES = 31 };

static void exit_on_signal([[maybe_unused]] int signal) {
  _exit(0);
}

static const char *get_env(const char *name) {
  const char *value = getenv(name);
  return value ? value : "";
}

int main(void) {
  signal(SIGTERM, exit_on_signal);
  signal(SIGPIPE, SIG_IGN);

#ifdef DUAL_STACK
  struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(PORT)};
  int family = AF_INET6;
#else
  struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(PORT)};
  int family = AF_INET;
#endif
  int listener = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
  int on = 1;
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (bind(listener, (struct sockaddr *)&any, sizeof any) || listen(listener, 1024)) {
    perror("web: cannot listen");
    return 1;
  }

  char page[512], answer[1024], request[4096];
  snprintf(page, sizeof page, "{\"pod\":\"%s\",\"node\":\"%s\"}\n", get_env("POD"), get_env("NODE"));
  int length = snprintf(answer, sizeof answer,
                        "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n"
                        "Connection: close\r\n\r\n%s",
                        strlen(page), page);

  // Prefork, so that a client that stalls after a route change does not block the others. On a busy machine, healthy
  // clients can also take a second or two to send their request.
  for (int child = 0; child < CHILD_PROCESSES; child++) {
    if (fork() == 0) break;
  }

  for (;;) {
    int client = accept4(listener, nullptr, nullptr, SOCK_CLOEXEC);
    if (client < 0) continue;

    struct timeval limit = {.tv_sec = 5};
    setsockopt(client, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    if (read(client, request, sizeof request) > 0) {
      ssize_t written = write(client, answer, (size_t)length);
      if (written < 0) perror("web: write");
    }

    shutdown(client, SHUT_WR);
    close(client);
  }
}
