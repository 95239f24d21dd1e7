// SPDX-License-Identifier: Apache-2.0
/*
 * Baseline for the ARP benchmark: the minimal responder, with one blocking recv and one send.
 *
 *   arp-control INTERFACE ADDRESS
 *
 * Prints `ready`, then answers requests for ADDRESS until it is killed or its parent exits.
 */
#include <arpa/inet.h>
#include <linux/filter.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>

/* Offsets in an Ethernet frame with an ARP packet (RFC 826). */
enum { OPERATION = 21, SENDER_MAC = 22, SENDER_IP = 28, TARGET_MAC = 32, TARGET_IP = 38, FRAME_BYTES = 60 };

static const uint8_t OWN_MAC[6] = {2, 0, 0, 0, 0, 0xfe};

/* The filter keeps the requests for the other responders from waking this process while they are measured. */
static int open_socket(const char *interface, struct in_addr ip) {
  struct sock_filter code[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, TARGET_IP),
      BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, ntohl(ip.s_addr), 0, 1),
      BPF_STMT(BPF_RET | BPF_K, FRAME_BYTES),
      BPF_STMT(BPF_RET | BPF_K, 0),
  };
  struct sock_fprog filter = {sizeof code / sizeof *code, code};
  struct sockaddr_ll address = {
      .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ARP), .sll_ifindex = (int)if_nametoindex(interface)};
  int fd = socket(AF_PACKET, SOCK_RAW, 0);
  if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) != 0) return -1;
  return bind(fd, (struct sockaddr *)&address, sizeof address) == 0 ? fd : -1;
}

int main(int argc, char **argv) {
  struct in_addr ip;
  if (argc != 3 || inet_pton(AF_INET, argv[2], &ip) != 1)
    return fputs("usage: arp-control INTERFACE ADDRESS\n", stderr), 2;
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  int fd = open_socket(argv[1], ip);
  if (fd < 0) return perror("arp-control"), 1;
  puts("ready");
  fflush(stdout);
  uint8_t frame[FRAME_BYTES] = {};
  while (recv(fd, frame, sizeof frame, 0) >= 0) {
    memcpy(frame, frame + SENDER_MAC, 6);
    memcpy(frame + 6, OWN_MAC, 6);
    frame[OPERATION] = 2;
    memcpy(frame + TARGET_MAC, frame + SENDER_MAC, 10); /* the sender's MAC and IP address */
    memcpy(frame + SENDER_MAC, OWN_MAC, 6);
    memcpy(frame + SENDER_IP, &ip, 4);
    if (send(fd, frame, sizeof frame, 0) < 0) break;
  }
  return perror("arp-control"), 1;
}
