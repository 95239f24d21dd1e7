// SPDX-License-Identifier: Apache-2.0
/*
 * Client and server for the connection forwarding tests.
 *
 *   echo                           echoes TCP on port 80 and discards UDP
 *   send                           sends the IPv4 and IPv6 packets on standard input, one hex line each
 *   flood FILE RATE                repeats the TCP segments in such a file forever, at RATE packets per second
 *   time ADDRESS COUNT             prints the median nanoseconds for a new connection and for a packet of a known flow
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

static long must(long result, const char *what) {
  if (result >= 0) return result;
  perror(what);
  exit(1);
}

static void echo(void) {
  struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_port = htons(80)};
  int listener = socket(AF_INET6, SOCK_STREAM, 0), poller = epoll_create1(0);
  must(bind(listener, (void *)&any, sizeof any), "bind");
  must(bind(socket(AF_INET6, SOCK_DGRAM, 0), (void *)&any, sizeof any), "bind");
  must(listen(listener, 4096), "listen");
  puts("ready");
  fflush(stdout);
  for (int new = listener;;) {
    if (new >= 0) epoll_ctl(poller, EPOLL_CTL_ADD, new, &(struct epoll_event){EPOLLIN, {.fd = new}});
    struct epoll_event event;
    new = -1;
    if (epoll_wait(poller, &event, 1, -1) < 1) continue;
    if (event.data.fd == listener) {
      new = accept(listener, nullptr, nullptr);
      continue;
    }
    static char bytes[65536];
    ssize_t length = read(event.data.fd, bytes, sizeof bytes);
    if (length <= 0 || send(event.data.fd, bytes, length, MSG_NOSIGNAL) < 0) close(event.data.fd);
  }
}

struct packet {
  size_t length;
  uint8_t bytes[2048];
};

/* Reads a hex line, and returns its length in bytes, or 0 at the end of the file. */
static size_t read_packet(FILE *file, struct packet *packet) {
  char line[2 * sizeof packet->bytes];
  packet->length = fgets(line, sizeof line, file) ? strlen(line) / 2 : 0;
  for (size_t i = 0; i < packet->length; i++)
    packet->bytes[i] = strtol((char[]){line[2 * i], line[2 * i + 1], 0}, nullptr, 16);
  return packet->length;
}

static void send_packet(const struct packet *packet) {
  static int raw4, raw6;
  if (!raw4) raw4 = must(socket(AF_INET, SOCK_RAW, IPPROTO_RAW), "socket");
  if (!raw6) raw6 = must(socket(AF_INET6, SOCK_RAW, IPPROTO_RAW), "socket");
  struct sockaddr_in to4 = {.sin_family = AF_INET};
  struct sockaddr_in6 to6 = {.sin6_family = AF_INET6};
  memcpy(&to4.sin_addr, packet->bytes + 16, 4);
  memcpy(&to6.sin6_addr, packet->bytes + 24, 16);
  if (packet->bytes[0] >> 4 == 4)
    must(sendto(raw4, packet->bytes, packet->length, 0, (void *)&to4, sizeof to4), "sendto");
  else
    must(sendto(raw6, packet->bytes, packet->length, 0, (void *)&to6, sizeof to6), "sendto");
}

static void send_packets(void) {
  for (struct packet packet = {}; read_packet(stdin, &packet);) send_packet(&packet);
}

static long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

static void flood(const char *path, double packets_per_second) {
  static struct packet packets[4096];
  FILE *file = fopen(path, "r");
  size_t count = 0;
  while (count < sizeof packets / sizeof *packets && read_packet(file, &packets[count])) count++;
  for (long sent = 0, start_ns = now_ns();; sent++) {
    while (sent > (now_ns() - start_ns) / 1e9 * packets_per_second) usleep(1000);
    struct packet *packet = &packets[sent % count];
    /* A new sequence number, or it would be a retransmission. Its complement in the ACK number keeps the checksum
     * valid. */
    uint8_t *tcp = packet->bytes + (packet->bytes[0] >> 4 == 4 ? 20 : 40);
    memcpy(tcp + 6, &(uint16_t){sent / count}, 2);
    memcpy(tcp + 10, &(uint16_t){~(sent / count)}, 2);
    send_packet(packet);
  }
}

static int compare_longs(const void *a, const void *b) {
  return (*(long *)a > *(long *)b) - (*(long *)a < *(long *)b);
}

/* Measures latency. Over veth pairs, all hosts process a packet within the sender's system call. */
static void measure(struct sockaddr_in to, int count) {
  long connecting[count], sending[count];
  for (int i = 0; i < count; i++) {
    int stream = socket(AF_INET, SOCK_STREAM, 0);
    long start = now_ns();
    must(connect(stream, (void *)&to, sizeof to), "connect");
    connecting[i] = now_ns() - start;
    setsockopt(stream, SOL_SOCKET, SO_LINGER, &(struct linger){1, 0}, sizeof(struct linger));
    close(stream);
  }
  int flow = socket(AF_INET, SOCK_DGRAM, 0);
  must(connect(flow, (void *)&to, sizeof to), "connect");
  for (int i = 0; i < count; i++) {
    long start = now_ns();
    must(send(flow, "x", 1, 0), "send");
    sending[i] = now_ns() - start;
  }
  qsort(connecting, count, sizeof(long), compare_longs);
  qsort(sending, count, sizeof(long), compare_longs);
  printf("%ld %ld\n", connecting[count / 2], sending[count / 2]);
}

int main(int count, char **arguments) {
  if (count == 2 && strcmp(arguments[1], "echo") == 0) echo();
  if (count == 2 && strcmp(arguments[1], "send") == 0) return send_packets(), 0;
  if (count == 4 && strcmp(arguments[1], "flood") == 0) flood(arguments[2], atof(arguments[3]));
  struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(80)};
  if (count < 4 || inet_pton(AF_INET, arguments[2], &to.sin_addr) != 1) return 2;
  if (strcmp(arguments[1], "time") == 0)
    measure(to, atoi(arguments[3]));
  else
    return 2;
}
