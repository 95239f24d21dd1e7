// SPDX-License-Identifier: Apache-2.0
/* Starts named threads that receive no signals. */
#ifndef METALLB_THREAD_H
#define METALLB_THREAD_H

#include <pthread.h>

/*
 * Starts a thread that calls run(argument). All signals are blocked in the new thread, so that Node.js handles them.
 * `name` appears in ps and top, and may have at most 15 characters. Returns 0 or -errno.
 */
int thread_start(pthread_t *thread, const char *name, void *(*run)(void *), void *argument);

#endif
