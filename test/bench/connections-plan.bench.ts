// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU cost of one EndpointSlice change with connection forwarding, from the watch event to the kernel, in
 * the speaker and the forwarding agent.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ConnectionRules } from '../../src/connections/client.ts'
import { systemClock } from '../../src/lib/clock.ts'
import { finderScene, served } from '../speaker/finder-scene.ts'
import type { Figure } from './figure.ts'

const PROGRAM = join(import.meta.dirname, '../../build/native/connections')
const SERVICES = 2000
const NODES = 30
const CHANGES = 200

/** Places a Pod on one of the nodes to which the speaker on node-1 can forward packets. */
const podOf = (number: number) => [2 + (number % (NODES - 1))]

export async function bench(): Promise<Figure[]> {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-connections-'))
  const socketPath = join(directory, 'socket')
  const program = spawn('unshare', ['--net', PROGRAM, `--socket=${socketPath}`], { stdio: 'ignore' })
  const rules = new ConnectionRules({ socketPath, clock: systemClock, onChange: () => {} })
  const { objects, speaker } = finderScene(NODES, rules)
  try {
    for (let number = 0; number < SERVICES; number++) objects.apply(...served(number, podOf(number)))
    await speaker.start()
    const before = processorMs(program.pid)
    for (let number = 0; number < CHANGES; number++) {
      if (rules.state.code !== 'writing')
        throw new Error(`the forwarding agent is not writing rules: ${JSON.stringify(rules.state)}`)
      objects.apply(served(number, podOf(number + 1))[1])
      await nextTurn()
      await speaker.settled()
      await rules.written()
    }
    const value = (processorMs(program.pid) - before) / CHANGES
    return [
      {
        name: 'connection forwarding: one changed EndpointSlice among 2,000 Services, processor time',
        value,
        unit: 'ms',
        bound: 5,
      },
    ]
  } finally {
    await speaker.stop()
    rules.close()
    program.kill('SIGKILL')
    rmSync(directory, { recursive: true })
  }
}

/** Returns the combined CPU time of this process and the process `pid`, in milliseconds. */
function processorMs(pid: number | undefined): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000 + Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6
}
