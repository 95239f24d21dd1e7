// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the overhead of the connection forwarding rules for traffic that needs no forwarding, on a node with 2,000
 * Services.
 */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import type { ForwardingOverheadRun } from './conn-forwarding-worker.ts'
import { type Measurement, median } from './measurement.ts'

export async function bench(): Promise<Measurement[]> {
  const runs: ForwardingOverheadRun[] = JSON.parse(
    await runScriptInSandbox([join(import.meta.dirname, 'conn-forwarding-worker.ts')]),
  )
  const formatBaseline = (name: 'connect' | 'packet') =>
    (median(runs.map((run) => run.withoutRules[name])) / 1000).toFixed(1)
  return [
    {
      name: 'connection forwarding: p50 of a new connection, longer with the rules by',
      value: 100 * median(runs.map((run) => run.withRules.connect / run.withoutRules.connect - 1)),
      unit: '%',
      threshold: 5,
      note: `of ${formatBaseline('connect')} µs over veth pairs; ${runs.length} alternating runs`,
    },
    {
      name: 'connection forwarding: what the rules cost a packet',
      value: median(runs.map((run) => run.withRules.packet - run.withoutRules.packet)) / 1000,
      unit: 'µs',
      threshold: 1,
      note: `in addition to ${formatBaseline('packet')} µs from the client to the Pod`,
    },
  ]
}
