// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for the responder's packet-level tests: starts responder-process.ts, taps and veth pairs, and removes them
 * after each test.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { afterEach } from 'node:test'
import { createVethPairWithoutIpv6, EthernetTap, runIp } from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'

export const RESPONDER_COMMAND = [process.execPath, join(import.meta.dirname, 'responder-process.ts')]

/** Cleanup functions that run after each test, in reverse order. */
export const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

export class ResponderProcess {
  readonly process: ChildProcess
  readonly lines: string[] = []

  constructor(command: readonly string[]) {
    const [executable = '', ...args] = command
    const child = spawn(executable, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    this.process = child
    createInterface({ input: child.stdout }).on('line', (line) => this.lines.push(line))
    cleanUps.push(() => child.kill('SIGKILL'))
  }

  async waitForLog(text: string): Promise<string> {
    await waitUntil(() => this.lines.some((line) => line.includes(text)), `the responder to log '${text}'`)
    return this.lines.find((line) => line.includes(text)) ?? ''
  }

  async terminate(): Promise<void> {
    const exited = once(this.process, 'exit')
    this.process.kill('SIGTERM')
    await exited
  }
}

/**
 * Starts a responder process and waits until it is ready. `args` holds the address and optionally the interfaces to
 * restrict it to.
 */
export async function startResponder(
  args: readonly string[],
  prefix: readonly string[] = [],
): Promise<ResponderProcess> {
  const responder = new ResponderProcess([...prefix, ...RESPONDER_COMMAND, ...args])
  await responder.waitForLog('"ready"')
  return responder
}

/** Opens a tap on an interface. It is closed after the test. */
export async function startTap(name: string): Promise<EthernetTap> {
  const tap = new EthernetTap(name)
  cleanUps.push(() => tap.close())
  await tap.ready
  return tap
}

/** Creates a veth pair without IPv6. It is deleted after the test. */
export function createTemporaryVethPair(near: string, far: string): void {
  createVethPairWithoutIpv6(near, far)
  cleanUps.push(() => runIp('link', 'del', near))
}
