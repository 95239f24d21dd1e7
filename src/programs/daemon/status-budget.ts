// SPDX-License-Identifier: Apache-2.0
/** What may be written to the API server about announcements, by all together, whatever the number of nodes and Services. */

/**
 * Status objects and events of a large cluster, with every request counted. Some are late on a busy machine, and come
 * together with the next ones: an API server still gets fewer than a hundred in any second.
 */
export const WRITES_PER_SECOND = 80
/** The same with up to FEW_NODES, whose API server has little else to do. */
export const WRITES_PER_SECOND_OF_FEW = 500
const FEW_NODES = 10

/** Requests a second of all speakers together. The rate falls with the number of Nodes, and is the lowest from 63 on. */
export function writesPerSecond(nodes: number): number {
  return Math.max(WRITES_PER_SECOND, Math.floor((WRITES_PER_SECOND_OF_FEW * FEW_NODES) / Math.max(FEW_NODES, nodes)))
}

/**
 * Conditions `metallb.io/Announced` that the leading controller writes, each with an event. With what the speakers of a
 * large cluster write, these are at most a hundred requests.
 */
export const CONDITIONS_PER_SECOND = 10
/**
 * ServiceBGPStatus objects in the whole cluster up to which each node writes one for each Service that it announces.
 * Beyond that, there is one for each Service, until all would be no more than half of this number.
 */
export const MOST_REPORTS = 5000
