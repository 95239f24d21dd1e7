// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU cost of one EndpointSlice change with connection forwarding, from the watch event to the kernel, in
 * the speaker and the nftables agent.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { systemClock } from '../../src/lib/clock.ts'
import { NftablesAgentClient } from '../../src/nftables-agent/agent-client.ts'
import {
  buildLocalService,
  createForwardingFixture,
} from '../framework/builders/speaker/connection-forwarding-fixture.ts'
import { readCombinedCpuMs } from './cpu-time.ts'
import type { Measurement } from './measurement.ts'

const AGENT_PATH = join(import.meta.dirname, '../../build/native/connections')
const SERVICES = 2000
const NODES = 30
const CHANGES = 200

/** Places a Pod on one of the nodes to which the speaker on node-1 can forward packets. */
const selectPodNodes = (number: number) => [2 + (number % (NODES - 1))]

export async function bench(): Promise<Measurement[]> {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-connections-'))
  const socketPath = join(directory, 'socket')
  const agent = spawn('unshare', ['--net', AGENT_PATH, `--socket=${socketPath}`], { stdio: 'ignore' })
  const rules = new NftablesAgentClient({ socketPath, tables: ['forwarding'], clock: systemClock, onChange: () => {} })
  const { objects, speaker } = createForwardingFixture(NODES, rules)
  try {
    for (let number = 0; number < SERVICES; number++)
      objects.apply(...buildLocalService(number, selectPodNodes(number)))
    await speaker.start()
    const before = readCombinedCpuMs(agent.pid)
    for (let number = 0; number < CHANGES; number++) {
      if (rules.state.code !== 'writing')
        throw new Error(`the nftables agent is not writing rules: ${JSON.stringify(rules.state)}`)
      objects.apply(buildLocalService(number, selectPodNodes(number + 1))[1])
      await nextTurn()
      await speaker.waitUntilIdle()
      await rules.waitUntilWritten()
    }
    const value = (readCombinedCpuMs(agent.pid) - before) / CHANGES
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
    rules.close()
    agent.kill('SIGKILL')
    rmSync(directory, { recursive: true })
  }
}
