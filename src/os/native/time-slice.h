// SPDX-License-Identifier: Apache-2.0
/* Reduces the wakeup latency of a thread without real-time priority. */
#ifndef METALLB_TIME_SLICE_H
#define METALLB_TIME_SLICE_H

/*
 * Requests short scheduler time slices for the calling thread. On wakeup it then preempts threads with longer slices,
 * without getting a larger CPU share. Requires no capability. Kernels before 6.12 ignore it.
 */
void time_slice_shorten(void);

#endif
