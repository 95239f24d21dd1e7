// SPDX-License-Identifier: Apache-2.0
/*
 * Compares the latency through two nodes. Usage: node-latency BATCHES ADDRESS POD_NETNS ADDRESS POD_NETNS
 *
 * It alternates between the nodes every few milliseconds, so that other load on the machine affects both alike. For
 * each node it prints one line with the median nanoseconds of a new TCP connection, of a packet to the Pod, and of a
 * reply. Over veth pairs, all hosts process a packet within the sender's system call, so that call is what is timed.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define BATCH_SIZE 50
/* The Pod's own server accepts the new connections. This process is both ends of the connection whose packets it times.
 */
#define SERVER_PORT "80"
#define OWN_PORT "82"

enum { CONNECT, REQUEST, REPLY, FIGURES };

struct path {
  struct addrinfo *server;
  int client_socket, pod_socket;
  long *samples[FIGURES];
};

static long must(long result, const char *what) {
  if (result >= 0) return result;
  perror(what);
  exit(1);
}

static long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

static struct addrinfo *parse_address(const char *address, const char *port) {
  struct addrinfo *result, hints = {.ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM};
  if (getaddrinfo(address, port, &hints, &result) != 0) exit(2);
  return result;
}

static int listen_in_namespace(const char *path) {
  int own = must(open("/proc/self/ns/net", O_RDONLY), "open");
  must(setns(must(open(path, O_RDONLY), path), CLONE_NEWNET), "setns");
  int listener = must(socket(AF_INET6, SOCK_STREAM, 0), "socket");
  must(setns(own, CLONE_NEWNET), "setns");
  struct addrinfo *any = parse_address("::", OWN_PORT);
  setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
  must(bind(listener, any->ai_addr, any->ai_addrlen), "bind");
  must(listen(listener, 1), "listen");
  return listener;
}

static struct path open_path(const char *address, const char *pod_namespace, size_t samples) {
  struct path path = {.server = parse_address(address, SERVER_PORT)};
  int listener = listen_in_namespace(pod_namespace);
  struct addrinfo *own = parse_address(address, OWN_PORT);
  path.client_socket = must(socket(own->ai_family, SOCK_STREAM, 0), "socket");
  must(connect(path.client_socket, own->ai_addr, own->ai_addrlen), "connect");
  path.pod_socket = must(accept(listener, nullptr, nullptr), "accept");
  for (int figure = 0; figure < FIGURES; figure++) path.samples[figure] = calloc(samples, sizeof(long));
  return path;
}

static long time_connect(const struct addrinfo *server) {
  int stream = must(socket(server->ai_family, SOCK_STREAM, 0), "socket");
  long start = now_ns();
  must(connect(stream, server->ai_addr, server->ai_addrlen), "connect");
  long elapsed = now_ns() - start;
  setsockopt(stream, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
  close(stream);
  return elapsed;
}

/* Each segment carries the acknowledgement of the previous one, so a call sends exactly one packet. */
static long time_packet(int from, int to) {
  char byte = 'x';
  long start = now_ns();
  must(send(from, &byte, 1, 0), "send");
  long elapsed = now_ns() - start;
  must(recv(to, &byte, 1, 0), "recv");
  return elapsed;
}

static void measure_batch(const struct path *path, size_t first) {
  for (size_t i = first; i < first + BATCH_SIZE; i++) path->samples[CONNECT][i] = time_connect(path->server);
  for (size_t i = first; i < first + BATCH_SIZE; i++) {
    path->samples[REQUEST][i] = time_packet(path->client_socket, path->pod_socket);
    path->samples[REPLY][i] = time_packet(path->pod_socket, path->client_socket);
  }
}

static int compare_longs(const void *a, const void *b) {
  return (*(long *)a > *(long *)b) - (*(long *)a < *(long *)b);
}

int main(int count, char **arguments) {
  if (count != 6) return 2;
  alarm(120); /* A lost reply must not block the benchmark. */
  size_t batches = strtoul(arguments[1], nullptr, 10), samples = batches * BATCH_SIZE;
  struct path paths[] = {open_path(arguments[2], arguments[3], samples),
                         open_path(arguments[4], arguments[5], samples)};
  for (size_t batch = 0; batch < batches; batch++)
    for (int node = 0; node < 2; node++) measure_batch(&paths[node], batch * BATCH_SIZE);
  for (int node = 0; node < 2; node++)
    for (int figure = 0; figure < FIGURES; figure++) {
      qsort(paths[node].samples[figure], samples, sizeof(long), compare_longs);
      printf("%ld%c", paths[node].samples[figure][samples / 2], figure == FIGURES - 1 ? '\n' : ' ');
    }
}
