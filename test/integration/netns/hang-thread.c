// SPDX-License-Identifier: Apache-2.0
/*
 * `hang-thread THREAD` stops one thread with ptrace while the rest of its process keeps running. Prints "hung" once the
 * thread has stopped, and resumes it on end of input or on exit.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/wait.h>

int main(int argc, char **argv) {
  if (argc != 2) return fprintf(stderr, "usage: hang-thread THREAD\n"), 2;
  pid_t thread = atoi(argv[1]);
  if (ptrace(PTRACE_SEIZE, thread, 0, 0) != 0 || ptrace(PTRACE_INTERRUPT, thread, 0, 0) != 0 ||
      waitpid(thread, nullptr, __WALL) != thread)
    return perror("hang-thread"), 1;
  puts("hung");
  fflush(stdout);
  while (getchar() != EOF);
  if (ptrace(PTRACE_DETACH, thread, 0, 0) != 0) return perror("hang-thread"), 1;
  return 0;
}
