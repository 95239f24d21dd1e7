// SPDX-License-Identifier: Apache-2.0
/*
 * Compares the time of several paths for a packet. Usage: packet-cost PATHS ROUNDS
 *
 * Standard input has IP packets of one family, one hex line each: equally many for each path, and path after path. Each
 * round sends them all, so other load on the machine affects the paths alike. It prints one line for each round, with the
 * nanoseconds per packet of each path. Over veth pairs, all hosts process a packet within the sender's system call.
 */
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define MAX_PACKETS 4096
#define MAX_PACKET_BYTES 128

static struct packet {
  uint8_t bytes[MAX_PACKET_BYTES];
  size_t length;
  union {
    struct sockaddr_in ipv4;
    struct sockaddr_in6 ipv6;
  } to;
} packets[MAX_PACKETS];

static void parse_packet(const char *hex, struct packet *packet) {
  while (sscanf(hex + 2 * packet->length, "%2hhx", &packet->bytes[packet->length]) == 1) packet->length++;
  if (packet->bytes[0] >> 4 == 4) {
    packet->to.ipv4.sin_family = AF_INET;
    memcpy(&packet->to.ipv4.sin_addr, packet->bytes + 16, 4);
  } else {
    packet->to.ipv6.sin6_family = AF_INET6;
    memcpy(&packet->to.ipv6.sin6_addr, packet->bytes + 24, 16);
  }
}

static long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000000 + now.tv_nsec;
}

static long time_packets(int raw, const struct packet *first, int count) {
  long start = now_ns();
  for (const struct packet *packet = first; packet < first + count; packet++) {
    if (sendto(raw, packet->bytes, packet->length, 0, (const void *)&packet->to, sizeof packet->to) >= 0) continue;
    perror("sendto");
    exit(1);
  }
  return (now_ns() - start) / count;
}

int main(int count, char **arguments) {
  if (count != 3) return 2;
  int paths = atoi(arguments[1]), rounds = atoi(arguments[2]), total = 0;
  for (char line[2 * MAX_PACKET_BYTES + 1] = ""; total < MAX_PACKETS && fgets(line, sizeof line, stdin);)
    parse_packet(line, &packets[total++]);
  int raw = socket(packets[0].to.ipv4.sin_family, SOCK_RAW, IPPROTO_RAW), each = total / paths;
  for (int round = 0; round < rounds; round++)
    for (int path = 0; path < paths; path++)
      printf("%ld%c", time_packets(raw, packets + path * each, each), path == paths - 1 ? '\n' : ' ');
}
