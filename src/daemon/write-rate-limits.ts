// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the cluster-wide rate limits for API writes about announcements. They do not depend on the number of nodes or
 * Services.
 */

/**
 * Maximum rate of API requests for status objects and Events, summed over all speakers. On a busy machine some requests
 * are delayed and arrive together with later ones, but the API server still receives fewer than 100 in any second.
 *
 * Small clusters do not get a higher rate. A write costs the API server a few milliseconds of CPU time, so 500 per
 * second saturate a two-core control plane and delay allocation (test/bench/cluster/convergence.bench.ts).
 */
export const MAX_SPEAKER_WRITES_PER_SECOND = 80

/**
 * Maximum rate at which the leading controller writes `metallb.io/Announced` conditions, each with an Event. Together
 * with the speakers' writes, this makes at most 100 requests per second.
 */
export const MAX_CONDITION_WRITES_PER_SECOND = 10
/**
 * Maximum number of ServiceBGPStatus objects in the cluster up to which every node writes one for each Service that it
 * announces. Above this limit there is only one per Service, until the per-node total would be at most half of the
 * limit.
 */
export const MAX_PER_NODE_BGP_STATUSES = 5000
