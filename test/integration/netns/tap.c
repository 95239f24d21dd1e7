// SPDX-License-Identifier: Apache-2.0
/*
 * Raw Ethernet endpoint for tests. `tap INTERFACE` prints "ready", then each received frame as a line of hex digits,
 * excluding its own. It sends each hex line of its input as a frame and prints "sent". Exits on end of input.
 */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void print_frame(int fd) {
  uint8_t frame[2048];
  struct sockaddr_ll from;
  socklen_t from_len = sizeof from;
  ssize_t len = recvfrom(fd, frame, sizeof frame, 0, (struct sockaddr *)&from, &from_len);
  if (len < 0 || from.sll_pkttype == PACKET_OUTGOING) return;
  for (ssize_t i = 0; i < len; i++) printf("%02x", frame[i]);
  putchar('\n');
}

static void send_line(int fd, const char *line) {
  uint8_t frame[2048];
  size_t len = 0;
  unsigned byte = 0;
  for (const char *at = line; len < sizeof frame && sscanf(at, "%2x", &byte) == 1; at += 2)
    frame[len++] = (uint8_t)byte;
  if (send(fd, frame, len, 0) < 0) perror("tap: send");
  puts("sent");
}

int main(int argc, char **argv) {
  if (argc != 2) return fprintf(stderr, "usage: tap INTERFACE\n"), 2;
  setvbuf(stdout, nullptr, _IOLBF, 0);
  setvbuf(stdin, nullptr, _IONBF, 0); /* unbuffered, so that poll sees all unread input */
  struct sockaddr_ll address = {
      .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)if_nametoindex(argv[1])};
  int fd = socket(AF_PACKET, SOCK_RAW, 0);
  if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof address) != 0) return perror("tap"), 1;
  /* The default buffer holds about 256 frames, fewer than the replies to a burst of requests. */
  int buffer_bytes = 4 << 20;
  setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof buffer_bytes);
  puts("ready");
  struct pollfd both[] = {{.fd = 0, .events = POLLIN}, {.fd = fd, .events = POLLIN}};
  char line[4200];
  while (poll(both, 2, -1) > 0) {
    if (both[1].revents) print_frame(fd);
    if (!both[0].revents) continue;
    if (!fgets(line, sizeof line, stdin)) return 0;
    send_line(fd, line);
  }
  return 1;
}
