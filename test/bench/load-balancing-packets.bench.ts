// SPDX-License-Identifier: Apache-2.0
/** Compares the CPU time of a node that balances a request packet with that of one that masquerades it (policy `Cluster`). */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import type { PacketCost } from './load-balancing-packets-worker.ts'
import type { Measurement } from './measurement.ts'

export async function bench(): Promise<Measurement[]> {
  const costs: PacketCost[] = JSON.parse(
    await runScriptInSandbox([join(import.meta.dirname, 'load-balancing-packets-worker.ts')]),
  )
  return costs.map(({ family, balancedNs, masqueradedNs }) => ({
    name: `load balancing, ${family}: a node forwards a request packet, against DNAT with masquerading`,
    value: balancedNs / masqueradedNs,
    unit: '',
    threshold: 3,
    note: `${(balancedNs / 1000).toFixed(2)} µs against ${(masqueradedNs / 1000).toFixed(2)} µs`,
  }))
}
