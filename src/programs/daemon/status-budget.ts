// SPDX-License-Identifier: Apache-2.0
/** What may be written to the API server about announcements, by all together, whatever the number of nodes and Services. */

/**
 * Status objects and events of all speakers, with every request counted. Some are late on a busy machine, and come
 * together with the next ones: an API server still gets fewer than a hundred in any second.
 *
 * Small clusters get no higher rate. A write costs the API server a few milliseconds of CPU time, so 500 a second
 * saturate a control plane of two cores, and allocation then waits (test/bench-cluster/convergence.bench.ts).
 */
export const WRITES_PER_SECOND = 80

/**
 * Conditions `metallb.io/Announced` that the leading controller writes, each with an event. With what speakers write,
 * these are at most a hundred requests.
 */
export const CONDITIONS_PER_SECOND = 10
/**
 * ServiceBGPStatus objects in the whole cluster up to which each node writes one for each Service that it announces.
 * Beyond that, there is one for each Service, until all would be no more than half of this number.
 */
export const MOST_REPORTS = 5000
