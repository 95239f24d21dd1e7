// SPDX-License-Identifier: Apache-2.0
// Test server for long-lived connections, on port 8080. It replies to any input with one line: its node and the client
// address that it sees. After SIGTERM it keeps serving for ACCEPT_SECONDS (default 2), then sends "bye" to all clients.
// With DRAIN_SECONDS, it first closes its listener and serves the open connections for that much longer.
// It answers each UDP datagram to that port with the same line, until it says "bye".
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MAX_SOCKETS = 1000, MAX_EVENTS = 64, LINGER_SECONDS = 5 };

static volatile sig_atomic_t is_over, is_draining;
static unsigned accept_seconds, drain_seconds;

static void on_signal(int signal) {
  if (signal == SIGTERM)
    alarm(accept_seconds);
  else if (is_draining || drain_seconds == 0)
    is_over = 1;
  else {
    is_draining = 1;
    alarm(drain_seconds);
  }
}

static unsigned read_seconds(const char *variable, unsigned initial) {
  const char *value = getenv(variable);
  return value ? (unsigned)atoi(value) : initial;
}

static void send_reply(int client, const char *node) {
  char request[256];
  struct sockaddr_in peer;
  socklen_t size = sizeof peer;
  if (read(client, request, sizeof request) <= 0 || getpeername(client, (struct sockaddr *)&peer, &size) != 0) {
    close(client);
    return;
  }

  dprintf(client, "%s %s\n", node, inet_ntoa(peer.sin_addr));
}

// A Pod has one IPv4 address, so the answer comes from the address to which the query was sent.
static void answer_datagram(int udp_socket, const char *node) {
  char query[256];
  struct sockaddr_in peer;
  socklen_t size = sizeof peer;
  if (recvfrom(udp_socket, query, sizeof query, MSG_DONTWAIT, (struct sockaddr *)&peer, &size) < 0) return;

  char answer[512];
  snprintf(answer, sizeof answer, "%s %s\n", node, inet_ntoa(peer.sin_addr));
  sendto(udp_socket, answer, strlen(answer), MSG_DONTWAIT, (struct sockaddr *)&peer, size);
}

// Sends "bye" on the sockets from `first` to `last`, and waits a limited time for the clients to close them.
static void say_goodbye(int first, int last) {
  for (int client = first; client <= last; client++) send(client, "bye\n", 4, 0);

  // An exit with unread requests sends resets, which can overtake "bye". So the clients close first.
  int client = first;
  int waited_seconds = 0;
  while (client <= last && waited_seconds < LINGER_SECONDS) {
    struct pollfd hangup = {.fd = client, .events = POLLRDHUP};
    if (poll(&hangup, 1, 1000) > 0) {
      client++;
    } else {
      waited_seconds++;
    }
  }
}

int main(void) {
  accept_seconds = read_seconds("ACCEPT_SECONDS", 2);
  drain_seconds = read_seconds("DRAIN_SECONDS", 0);
  signal(SIGTERM, on_signal);
  signal(SIGALRM, on_signal);
  signal(SIGPIPE, SIG_IGN);

  const char *node = getenv("NODE");
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  int udp_socket = socket(AF_INET, SOCK_DGRAM, 0);
  int poller = epoll_create1(0);
  struct sockaddr_in any = {.sin_family = AF_INET, .sin_port = htons(8080)};
  if (!node || bind(listener, (struct sockaddr *)&any, sizeof any) || listen(listener, MAX_SOCKETS)) {
    perror("echo: cannot listen, or NODE is unset");
    return 1;
  }

  if (bind(udp_socket, (struct sockaddr *)&any, sizeof any)) {
    perror("echo: cannot bind UDP port 8080");
    return 1;
  }

  struct epoll_event events[MAX_EVENTS] = {{.events = EPOLLIN, .data.fd = listener}};
  epoll_ctl(poller, EPOLL_CTL_ADD, listener, events);
  struct epoll_event datagrams = {.events = EPOLLIN, .data.fd = udp_socket};
  epoll_ctl(poller, EPOLL_CTL_ADD, udp_socket, &datagrams);
  int highest_fd = poller;

  while (!is_over) {
    if (is_draining && listener >= 0) {
      close(listener);
      listener = -1;
    }

    int count = epoll_wait(poller, events, MAX_EVENTS, 100);
    for (int at = 0; at < count; at++) {
      if (events[at].data.fd == udp_socket) {
        answer_datagram(udp_socket, node);
        continue;
      }

      if (events[at].data.fd != listener) {
        send_reply(events[at].data.fd, node);
        continue;
      }

      struct epoll_event wanted = {.events = EPOLLIN, .data.fd = accept(listener, nullptr, nullptr)};
      epoll_ctl(poller, EPOLL_CTL_ADD, wanted.data.fd, &wanted);
      if (wanted.data.fd > highest_fd) highest_fd = wanted.data.fd;
    }
  }

  say_goodbye(poller + 1, highest_fd);
  return 0;
}
