// SPDX-License-Identifier: Apache-2.0
/** Runs BIRD 2 as the router at the far end of the benchmark's veth pair, and queries its route and session counts. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { bound } from '../../lab/cluster/child.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { run } from '../../lab/command.ts'
import { notObserved } from '../../lab/wait.ts'
import { BirdControl } from '../bench/bird-control.ts'

export const ROUTER_ASN = 64_501
export const OWN_ASN = 64_500

/** The far end of the veth pair that test/bench-cluster/alone creates. */
const LINK = 'nowhere'
const NEAR_LINK = 'node0'
const LOOK_MS = 5

/**
 * The two addresses of a BGP session. BIRD identifies neighbors by address alone, so a node needs one address per
 * session.
 */
export type Ends = Readonly<{ router: string; node: string }>

/** Session start times and prefix counters that a router reports for its established sessions. */
export type Told = Readonly<{
  /**
   * Start time of each session in milliseconds since midnight. Apart from rounding, it is stable until the session
   * resets.
   */
  sinceMs: readonly number[]
  /** Total number of prefixes announced or withdrawn in all sessions, including redundant ones. */
  prefixes: number
}>

export class Router {
  readonly #process: ChildProcess
  readonly #control: Pick<BirdControl, 'ask' | 'close'>

  constructor(process: ChildProcess, control: Pick<BirdControl, 'ask' | 'close'>) {
    this.#process = process
    this.#control = control
  }

  /**
   * Starts BIRD with one session per address pair, and moves the far end of the veth pair into BIRD's network
   * namespace.
   */
  static async start(sessions: readonly Ends[]): Promise<Router> {
    const directory = scratchDirectory('router')
    const [config, socket] = [join(directory, 'bird.conf'), join(directory, 'bird.ctl')]
    writeFileSync(config, configOf(sessions))
    const router = await spawnRouter(`bird -f -c ${config} -s ${socket}`, sessions)
    return new Router(router, await answering(socket))
  }

  /**
   * Returns the number of networks in the routing table and of routes to them (one per session that announces the
   * network).
   */
  async counts(): Promise<{ routes: number; networks: number }> {
    const text = await this.#control.ask('show route count')
    const [, routes, networks] = /(\d+) of \d+ routes for (\d+) networks in table master4/.exec(text) ?? []
    return { routes: Number(routes ?? 0), networks: Number(networks ?? 0) }
  }

  /** Returns the number of established BGP sessions. */
  async sessions(): Promise<number> {
    const text = await this.#control.ask('show protocols')
    return text.split('\n').filter((line) => line.includes('Established')).length
  }

  /** Returns the statistics of the established sessions. Throws unless exactly `sessions` are established. */
  async told(sessions: number): Promise<Told> {
    const text = await this.#control.ask('show protocols all')
    const sinceMs = [...text.matchAll(/ up +(\S.*?) +Established/g)].map(([, time]) =>
      Date.parse(`1970-01-01T${time}Z`),
    )
    const counts = [...text.matchAll(/Import (?:updates|withdraws): +(\d+)/g)].map(([, count]) => Number(count))
    if (sinceMs.length !== sessions || counts.length !== 2 * sessions)
      throw new Error(`expected ${sessions} established sessions: ${text}`)
    return { sinceMs, prefixes: counts.reduce((sum, count) => sum + count, 0) }
  }

  /**
   * Polls until `condition` holds and returns the time at which it was observed. Throws NotObserved after `deadlineMs`.
   * The router counts all its routes for each poll, so callers should not poll more often than necessary.
   */
  async until(
    holds: () => Promise<boolean>,
    what: string,
    { deadlineMs = 60_000, lookMs = LOOK_MS }: Readonly<{ deadlineMs?: number; lookMs?: number }> = {},
  ): Promise<number> {
    const end = performance.now() + deadlineMs
    while (!(await holds())) {
      if (performance.now() > end)
        throw notObserved(`timed out after ${deadlineMs / 1000} s waiting for the router: ${what}`)
      await sleep(lookMs)
    }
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
export async function spawnRouter(command: string, sessions: readonly Ends[]): Promise<ChildProcess> {
  const begin = `read go && exec ${command}`
  const [program = '', ...rest] = bound(['unshare', '--net', 'sh', '-c', begin])
  const router = spawn(program, rest, { stdio: ['pipe', 'ignore', 'inherit'] })
  const pid = String(await unshared(router.pid ?? 0))
  if (await isTaken()) await makeLink() // The veth pair was destroyed with the namespace of an earlier run.
  await run(['ip', 'link', 'set', LINK, 'netns', pid])
  const inside = ['nsenter', '-t', pid, '-n']
  for (const address of new Set(sessions.map(({ router: own }) => own)))
    await run([...inside, 'ip', 'address', 'add', `${address}/24`, 'dev', LINK])
  await run([...inside, 'ip', 'link', 'set', LINK, 'up'])
  router.stdin?.write('go\n')
  return router
}

function configOf(sessions: readonly Ends[]): string {
  const protocols = sessions.map(({ router, node }, at) => {
    const ends = `local ${router} as ${ROUTER_ASN}; neighbor ${node} as ${OWN_ASN}`
    return `protocol bgp s${at} { ${ends}; passive; ipv4 { import all; export none; }; }`
  })
  return ['router id 192.168.1.1;', 'protocol device { scan time 1; }', ...protocols, ''].join('\n')
}

async function isTaken(): Promise<boolean> {
  return !(await run(['ip', '-o', 'link', 'show'])).includes(` ${LINK}@`)
}

/** Creates the veth pair in the same way as test/bench-cluster/alone. */
async function makeLink(): Promise<void> {
  await run(['ip', 'link', 'add', NEAR_LINK, 'type', 'veth', 'peer', 'name', LINK])
  await run(['ip', 'address', 'add', '192.168.1.11/24', 'dev', NEAR_LINK])
  await run(['ip', 'link', 'set', NEAR_LINK, 'up'])
}

/** Waits until the process has entered a new network namespace, which `unshare` does shortly after it starts. */
async function unshared(pid: number): Promise<number> {
  const here = await run(['readlink', '/proc/self/ns/net'])
  for (;;) {
    const there = await run(['readlink', `/proc/${pid}/ns/net`])
    if (there !== here) return pid
    await sleep(LOOK_MS)
  }
}

async function answering(socket: string): Promise<BirdControl> {
  const end = performance.now() + 10_000
  for (;;) {
    try {
      return await BirdControl.open(socket)
    } catch (error) {
      if (performance.now() > end) throw error
      await sleep(LOOK_MS)
    }
  }
}
