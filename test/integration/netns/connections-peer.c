// SPDX-License-Identifier: Apache-2.0
/*
 * Client and server for the connection forwarding tests.
 *
 *   echo                           echoes TCP on port 80 and discards UDP
 *   flood ADDRESS COUNT SOURCES    sends 20,000 packets per second of unknown connections, from SOURCES addresses
 *   send                           sends the IPv4 and IPv6 packets on standard input, one hex line each
 *   time ADDRESS COUNT             prints the median nanoseconds for a new connection and for a packet of a known flow
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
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
      new = accept(listener, NULL, NULL);
      continue;
    }
    static char bytes[65536];
    ssize_t length = read(event.data.fd, bytes, sizeof bytes);
    if (length <= 0 || send(event.data.fd, bytes, length, MSG_NOSIGNAL) < 0) close(event.data.fd);
  }
}

static void flood(struct sockaddr_in to, int count, int sources) {
  int raw = must(socket(AF_INET, SOCK_RAW, IPPROTO_RAW), "socket");
  for (int i = 0; i < count; i++) {
    struct {
      struct iphdr ip;
      struct tcphdr tcp;
    } packet = {
        {.version = 4, .ihl = 5, .ttl = 64, .protocol = IPPROTO_TCP, .daddr = to.sin_addr.s_addr},
        {.source = htons(1024 + i % 60000), .dest = to.sin_port, .doff = 5, .ack = 1, .window = htons(1000)},
    };
    packet.ip.saddr = htonl(0xc6120001 + i % sources); /* starting at 198.18.0.1 */
    uint16_t words[14];                                /* both addresses and the TCP header */
    memcpy(words, (char *)&packet + 12, sizeof words);
    uint32_t sum = htons(IPPROTO_TCP) + htons(sizeof packet.tcp);
    for (int word = 0; word < 14; word++) sum += words[word];
    while (sum >> 16) sum = (sum & 0xffff) + (sum >> 16);
    packet.tcp.check = ~sum;
    must(sendto(raw, &packet, sizeof packet, 0, (void *)&to, sizeof to), "sendto");
    if (i % 100 == 99) usleep(5000);
  }
}

static void send_packets(void) {
  int raw4 = must(socket(AF_INET, SOCK_RAW, IPPROTO_RAW), "socket");
  int raw6 = must(socket(AF_INET6, SOCK_RAW, IPPROTO_RAW), "socket");
  for (char line[4096]; fgets(line, sizeof line, stdin);) {
    uint8_t packet[sizeof line / 2] = {0};
    size_t length = strlen(line) / 2;
    for (size_t i = 0; i < length; i++) packet[i] = strtol((char[]){line[2 * i], line[2 * i + 1], 0}, NULL, 16);
    struct sockaddr_in to4 = {.sin_family = AF_INET};
    struct sockaddr_in6 to6 = {.sin6_family = AF_INET6};
    memcpy(&to4.sin_addr, packet + 16, 4);
    memcpy(&to6.sin6_addr, packet + 24, 16);
    if (packet[0] >> 4 == 4) must(sendto(raw4, packet, length, 0, (void *)&to4, sizeof to4), "sendto");
    else must(sendto(raw6, packet, length, 0, (void *)&to6, sizeof to6), "sendto");
  }
}

static long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

static int compare_longs(const void *a, const void *b) { return (*(long *)a > *(long *)b) - (*(long *)a < *(long *)b); }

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
  struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(80)};
  if (count < 4 || inet_pton(AF_INET, arguments[2], &to.sin_addr) != 1) return 2;
  if (count == 5 && strcmp(arguments[1], "flood") == 0) flood(to, atoi(arguments[3]), atoi(arguments[4]));
  else if (strcmp(arguments[1], "time") == 0) measure(to, atoi(arguments[3]));
  else return 2;
}
