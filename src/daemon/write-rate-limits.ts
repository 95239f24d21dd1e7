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
 * Limit on the number of ServiceBGPStatus objects in the cluster. Up to this limit, every node writes one object for
 * each Service that it announces. Above the limit, only one object per Service is written. All nodes resume writing
 * when their objects would amount to at most half of the limit.
 */
export const MAX_PER_NODE_BGP_STATUSES = 5000
