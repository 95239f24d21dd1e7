// SPDX-License-Identifier: Apache-2.0
/*
 * `packet-driver HOST...` sends batches of Ethernet frames, and prints what the named network namespaces deliver.
 *
 * Each line of input is a batch: frames in hex, separated by spaces. They are sent to the VXLAN interface with the ID 1
 * on 127.0.0.1, as one UDP datagram that the kernel segments (UDP_SEGMENT). Like a network card, the kernel thus queues
 * all frames before it processes the first. An empty line prints "done" once the kernel has processed all packets.
 *
 * Each host gets raw sockets, which receive all that passes its INPUT chain, on every port. A delivery is printed as
 * "HOST PROTOCOL INTERFACE_INDEX SOURCE DESTINATION HEADER", with the start of the transport header in hex.
 */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/udp.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/uio.h>
#include <unistd.h>

#define MAX_OBSERVERS 64
#define MAX_FRAMES 32
#define MAX_SEGMENT_BYTES 1600
#define VXLAN_PORT 4789
/* These bytes include the flags of TCP. */
#define PRINTED_HEADER_BYTES 14
/* The pause keeps the copies of redispatch below their rate limit. */
#define PAUSE_PER_FRAME_US 40
/* More than the interfaces that a packet and its copies can pass. */
#define MAX_HOPS 200

static const uint8_t VXLAN_HEADER[] = {0x08, 0, 0, 0, 0, 0, 1, 0}; /* RFC 7348 §5 */

static struct observer {
  const char *host;
  int family, protocol, fd;
} observers[MAX_OBSERVERS];

static int poller;

static long must(long result, const char *what) {
  if (result >= 0) return result;

  perror(what);
  exit(1);
}

static void add_observer(const char *host, int family, int protocol) {
  static int count;
  if (count == MAX_OBSERVERS) must(-1, "too many hosts");

  int fd = must(socket(family, SOCK_RAW | SOCK_NONBLOCK, protocol), "socket");
  int level = family == AF_INET ? IPPROTO_IP : IPPROTO_IPV6;
  int option = family == AF_INET ? IP_PKTINFO : IPV6_RECVPKTINFO;
  must(setsockopt(fd, level, option, &(int){1}, sizeof(int)), "setsockopt");

  struct observer *observer = &observers[count++];
  *observer = (struct observer){host, family, protocol, fd};
  must(epoll_ctl(poller, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN, {.ptr = observer}}), "epoll_ctl");
}

static void observe_host(const char *host) {
  char path[256];
  snprintf(path, sizeof path, "/run/netns/%s", host);
  must(setns(must(open(path, O_RDONLY), path), CLONE_NEWNET), "setns");

  add_observer(host, AF_INET, IPPROTO_TCP);
  add_observer(host, AF_INET, IPPROTO_UDP);
  add_observer(host, AF_INET, IPPROTO_ICMP);
  add_observer(host, AF_INET6, IPPROTO_TCP);
  add_observer(host, AF_INET6, IPPROTO_UDP);
  add_observer(host, AF_INET6, IPPROTO_ICMPV6);
}

static void print_address(int family, const void *address) {
  char text[INET6_ADDRSTRLEN];
  printf("%s ", inet_ntop(family, address, text, sizeof text));
}

static void print_delivery(const struct observer *observer) {
  uint8_t packet[128] = {};
  struct sockaddr_in6 source;
  struct cmsghdr control[8];
  struct msghdr message = {&source, sizeof source, &(struct iovec){packet, sizeof packet}, 1, control, sizeof control,
                           0};
  if (recvmsg(observer->fd, &message, 0) < 0) return; /* an ICMPv6 message has a wrong checksum */

  const uint8_t *header = packet;
  printf("%s %d ", observer->host, observer->protocol);

  if (observer->family == AF_INET) {
    const struct in_pktinfo *info = (void *)CMSG_DATA(control);
    printf("%d ", info->ipi_ifindex);
    print_address(AF_INET, &((struct sockaddr_in *)&source)->sin_addr);
    print_address(AF_INET, &info->ipi_addr);
    header += 4 * (packet[0] & 0x0f); /* only IPv4 includes its own header */
  } else {
    const struct in6_pktinfo *info = (void *)CMSG_DATA(control);
    printf("%u ", info->ipi6_ifindex);
    print_address(AF_INET6, &source.sin6_addr);
    print_address(AF_INET6, &info->ipi6_addr);
  }

  for (int i = 0; i < PRINTED_HEADER_BYTES; i++) printf("%02x", header[i]);
  putchar('\n');
}

static void print_deliveries(void) {
  struct epoll_event event;
  while (epoll_wait(poller, &event, 1, 0) > 0) print_delivery(event.data.ptr);
}

static int parse_hex_digit(char digit) {
  return digit <= '9' ? digit - '0' : digit - 'a' + 10;
}

/* The segments of a datagram have one size, so the shorter frames are padded with zeros, which IP ignores. */
static void send_batch(int fd, char *line) {
  uint8_t segments[MAX_FRAMES][MAX_SEGMENT_BYTES] = {};
  size_t count = 0;
  int segment_bytes = 0;

  for (const char *hex = strtok(line, " \n"); hex; hex = strtok(nullptr, " \n")) {
    int length = sizeof VXLAN_HEADER + strlen(hex) / 2;
    if (count == MAX_FRAMES || length > MAX_SEGMENT_BYTES) must(-1, "the batch is too large");
    if (length > segment_bytes) segment_bytes = length;

    uint8_t *byte = mempcpy(segments[count++], VXLAN_HEADER, sizeof VXLAN_HEADER);
    for (; *hex; hex += 2) *byte++ = parse_hex_digit(hex[0]) << 4 | parse_hex_digit(hex[1]);
  }

  struct iovec parts[MAX_FRAMES];
  for (size_t i = 0; i < count; i++) parts[i] = (struct iovec){segments[i], segment_bytes};

  must(setsockopt(fd, SOL_UDP, UDP_SEGMENT, &segment_bytes, sizeof segment_bytes), "setsockopt");
  must(writev(fd, parts, count), "writev");
  usleep(count * PAUSE_PER_FRAME_US);
}

/* Returns a UDP socket that is connected to a port of 127.0.0.1, or to itself if the port is 0. */
static int connect_to_loopback(uint16_t port) {
  int fd = must(socket(AF_INET, SOCK_DGRAM, 0), "socket");
  struct sockaddr_in address = {AF_INET, 0, {htonl(INADDR_LOOPBACK)}, {}};
  must(bind(fd, (void *)&address, sizeof address), "bind");
  must(getsockname(fd, (void *)&address, &(socklen_t){sizeof address}), "getsockname");

  if (port != 0) address.sin_port = htons(port);
  must(connect(fd, (void *)&address, sizeof address), "connect");
  return fd;
}

/*
 * Waits until no packet is in flight. All interfaces share the backlog queue of this CPU, so each datagram that we send
 * to ourselves advances every queued packet by at least one hop.
 */
static void wait_for_kernel(int self) {
  for (int hop = 0; hop < MAX_HOPS; hop++) {
    char byte = 0;
    must(write(self, &byte, 1), "write");
    must(read(self, &byte, 1), "read");
  }
}

static void stay_on_this_cpu(void) {
  cpu_set_t cpus;
  CPU_ZERO(&cpus);
  CPU_SET(sched_getcpu(), &cpus);
  must(sched_setaffinity(0, sizeof cpus, &cpus), "sched_setaffinity");
}

int main(int count, char **arguments) {
  stay_on_this_cpu();
  int vxlan = connect_to_loopback(VXLAN_PORT);
  int self = connect_to_loopback(0);

  poller = must(epoll_create1(0), "epoll_create1");
  for (int i = 1; i < count; i++) observe_host(arguments[i]);

  char *line = nullptr;
  size_t capacity = 0;
  while (getline(&line, &capacity, stdin) > 0) {
    if (line[0] != '\n') {
      send_batch(vxlan, line);
      print_deliveries();
      continue;
    }

    wait_for_kernel(self);
    print_deliveries();
    puts("done");
    fflush(stdout);
  }

  free(line);
}
