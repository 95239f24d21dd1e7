// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU cost of one EndpointSlice change with connection forwarding, from the watch event to the kernel, in
 * the speaker and the nftables agent.
 */
import { setImmediate as nextTurn } from 'node:timers/promises'
import {
  buildLocalService,
  createForwardingFixture,
} from '../framework/builders/speaker/connection-forwarding-fixture.ts'
import { readCombinedCpuMs } from './cpu-time.ts'
import { startIsolatedAgent } from './isolated-agent.ts'
import type { Measurement } from './measurement.ts'

const SERVICES = 2000
const NODES = 30
const CHANGES = 200

/** Places a Pod on one of the nodes to which the speaker on node-1 can forward packets. */
const selectPodNodes = (number: number) => [2 + (number % (NODES - 1))]

export async function bench(): Promise<Measurement[]> {
  const { client: rules, pid, stop } = startIsolatedAgent(['forwarding'])
  const { objects, speaker } = createForwardingFixture(NODES, rules)
  try {
    for (let number = 0; number < SERVICES; number++)
      objects.apply(...buildLocalService(number, selectPodNodes(number)))
    await speaker.start()
    const before = readCombinedCpuMs(pid)
    for (let number = 0; number < CHANGES; number++) {
      if (rules.state.code !== 'writing')
        throw new Error(`the nftables agent is not writing rules: ${JSON.stringify(rules.state)}`)
      objects.apply(buildLocalService(number, selectPodNodes(number + 1))[1])
      await nextTurn()
      await speaker.waitUntilIdle()
      await rules.waitUntilWritten()
    }
    const value = (readCombinedCpuMs(pid) - before) / CHANGES
    return [
      {
        name: 'connection forwarding: one changed EndpointSlice among 2,000 Services, processor time',
        value,
        unit: 'ms',
        threshold: null,
      },
    ]
  } finally {
    await speaker.stop()
    stop()
  }
}
