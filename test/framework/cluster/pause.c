// SPDX-License-Identifier: Apache-2.0
// The pause container, which only keeps the namespaces of a Pod alive.
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static void exit_on_signal([[maybe_unused]] int signal) {
  _exit(0);
}

int main(void) {
  signal(SIGTERM, exit_on_signal);
  signal(SIGINT, exit_on_signal);
  signal(SIGCHLD, SIG_IGN); // let the kernel reap orphaned children
  for (;;) pause();
}
