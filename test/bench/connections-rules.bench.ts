// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the overhead of the connection forwarding rules for traffic that needs no forwarding, on a node with 2,000
 * Services.
 */
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import type { RulesRun } from './connections-scene.ts'
import { type Figure, median } from './figure.ts'

export async function bench(): Promise<Figure[]> {
  const runs: RulesRun[] = JSON.parse(await runScript([join(import.meta.dirname, 'connections-scene.ts')]))
  const bare = (name: 'connect' | 'packet') => (median(runs.map((run) => run.bare[name])) / 1000).toFixed(1)
  return [
    {
      name: 'connection forwarding: p50 of a new connection, longer with the rules by',
      value: 100 * median(runs.map((run) => run.ruled.connect / run.bare.connect - 1)),
      unit: '%',
      bound: 5,
      note: `of ${bare('connect')} µs over veth pairs; ${runs.length} alternating runs`,
    },
    {
      name: 'connection forwarding: what the rules cost a packet',
      value: median(runs.map((run) => run.ruled.packet - run.bare.packet)) / 1000,
      unit: 'µs',
      bound: 1,
      note: `in addition to ${bare('packet')} µs from the client to the Pod`,
    },
  ]
}
