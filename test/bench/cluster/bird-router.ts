// SPDX-License-Identifier: Apache-2.0
/** Runs BIRD 2 as the router at the far end of the benchmark's veth pair, and queries its route and session counts. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { withParentDeathSignal } from '../../framework/apiserver/child-process.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { eventually, waitUntil } from '../../framework/netns/poll.ts'
import { run } from '../../framework/netns/run-command.ts'
import { BirdControlClient } from '../bird-control-client.ts'

export const ROUTER_ASN = 64_501
export const LOCAL_ASN = 64_500

/** The far end of the veth pair that test/bench/cluster/run-in-netns creates. */
const ROUTER_INTERFACE = 'nowhere'
const NODE_INTERFACE = 'node0'
const POLL_INTERVAL_MS = 5

/**
 * The two addresses of a BGP session. BIRD identifies neighbors by address alone, so a node needs one address per
 * session.
 */
export type SessionAddresses = Readonly<{ router: string; node: string }>

export class BirdRouter {
  readonly #process: ChildProcess
  readonly #control: Pick<BirdControlClient, 'runCommand' | 'close'>

  constructor(process: ChildProcess, control: Pick<BirdControlClient, 'runCommand' | 'close'>) {
    this.#process = process
    this.#control = control
  }

  /**
   * Starts BIRD with one session per address pair, and moves the far end of the veth pair into BIRD's network
   * namespace.
   */
  static async start(countSessions: readonly SessionAddresses[]): Promise<BirdRouter> {
    const directory = createScratchDirectory('router')
    const [config, socket] = [join(directory, 'bird.conf'), join(directory, 'bird.ctl')]
    writeFileSync(config, buildBirdConfig(countSessions))
    const router = await spawnRouter(`bird -f -c ${config} -s ${socket}`, countSessions)
    return new BirdRouter(router, await connectWithRetry(socket))
  }

  /**
   * Returns the number of networks in the routing table and of routes to them (one per session that announces the
   * network).
   */
  async countRoutes(): Promise<{ routes: number; networks: number }> {
    const text = await this.#control.runCommand('show route count')
    const [, routes, networks] = /(\d+) of \d+ routes for (\d+) networks in table master4/.exec(text) ?? []
    return { routes: Number(routes ?? 0), networks: Number(networks ?? 0) }
  }

  /** Returns the number of established BGP sessions. */
  async countSessions(): Promise<number> {
    const text = await this.#control.runCommand('show protocols')
    return text.split('\n').filter((line) => line.includes('Established')).length
  }

  /**
   * Polls until `condition` holds and returns the time at which it was observed. Throws NotObserved after `deadlineMs`.
   * The router counts all its routes for each poll, so callers should not poll more often than necessary.
   */
  async waitUntil(
    condition: () => Promise<boolean>,
    description: string,
    {
      deadlineMs = 60_000,
      pollIntervalMs = POLL_INTERVAL_MS,
    }: Readonly<{ deadlineMs?: number; pollIntervalMs?: number }> = {},
  ): Promise<number> {
    await waitUntil(condition, description, { timeoutMs: deadlineMs, intervalMs: pollIntervalMs })
    return performance.now()
  }

  async stop(): Promise<void> {
    this.#control.close()
    this.#process.kill()
    await once(this.#process, 'exit')
  }
}

/**
 * Runs a shell command in a new network namespace, which gets the far end of the veth pair and the router addresses.
 */
export async function spawnRouter(command: string, sessions: readonly SessionAddresses[]): Promise<ChildProcess> {
  const script = `read go && exec ${command}`
  const [executable = '', ...rest] = withParentDeathSignal(['unshare', '--net', 'sh', '-c', script])
  const router = spawn(executable, rest, { stdio: ['pipe', 'ignore', 'inherit'] })
  const pid = String(await waitForNetns(router.pid ?? 0))
  if (await isLinkMissing()) await createLink() // The veth pair was destroyed with the namespace of an earlier run.
  await run(['ip', 'link', 'set', ROUTER_INTERFACE, 'netns', pid])
  const nsenter = ['nsenter', '-t', pid, '-n']
  for (const address of new Set(sessions.map(({ router: routerAddress }) => routerAddress)))
    await run([...nsenter, 'ip', 'address', 'add', `${address}/24`, 'dev', ROUTER_INTERFACE])
  await run([...nsenter, 'ip', 'link', 'set', ROUTER_INTERFACE, 'up'])
  router.stdin?.write('go\n')
  return router
}

function buildBirdConfig(sessions: readonly SessionAddresses[]): string {
  const protocols = sessions.map(({ router, node }, index) => {
    const endpoints = `local ${router} as ${ROUTER_ASN}; neighbor ${node} as ${LOCAL_ASN}`
    return `protocol bgp s${index} { ${endpoints}; passive; ipv4 { import all; export none; }; }`
  })
  return ['router id 192.168.1.1;', 'protocol device { scan time 1; }', ...protocols, ''].join('\n')
}

async function isLinkMissing(): Promise<boolean> {
  return !(await run(['ip', '-o', 'link', 'show'])).includes(` ${ROUTER_INTERFACE}@`)
}

/** Creates the veth pair in the same way as test/bench/cluster/run-in-netns. */
async function createLink(): Promise<void> {
  await run(['ip', 'link', 'add', NODE_INTERFACE, 'type', 'veth', 'peer', 'name', ROUTER_INTERFACE])
  await run(['ip', 'address', 'add', '192.168.1.11/24', 'dev', NODE_INTERFACE])
  await run(['ip', 'link', 'set', NODE_INTERFACE, 'up'])
}

/** Waits until the process has entered a new network namespace, which `unshare` does shortly after it starts. */
async function waitForNetns(pid: number): Promise<number> {
  const localNetns = await run(['readlink', '/proc/self/ns/net'])
  for (;;) {
    const childNetns = await run(['readlink', `/proc/${pid}/ns/net`])
    if (childNetns !== localNetns) return pid
    await sleep(POLL_INTERVAL_MS)
  }
}

async function connectWithRetry(socket: string): Promise<BirdControlClient> {
  return await eventually(() => BirdControlClient.open(socket), { timeoutMs: 10_000, intervalMs: POLL_INTERVAL_MS })
}
