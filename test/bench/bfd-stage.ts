// SPDX-License-Identifier: Apache-2.0
/** Testbed with speakers and routers on one bridge, for the worker processes of bfd.bench.ts. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { SEARCH_PATH } from '../../lab/command.ts'
import { Program } from '../../lab/program.ts'
import { Frr } from '../../lab/routers/frr.ts'
import type { Kind, NeighborPlan, Router } from '../../lab/routers/router.ts'
import { sandboxDirectory } from '../../lab/sandbox.ts'
import { THEIRS } from '../interop/bfd-objects.ts'
import { isUp, type OurPeer, ourPeers } from '../interop/bfd-scene.ts'
import { BgpScene, eventually } from '../interop/bgp-scene.ts'

const READY_MS = 60_000
const PATIENCE_MS = 60_000
/** Capability sets as in the manifests. SCHED_FIFO requires CAP_SYS_NICE. */
const RIGHTS = { plain: '-all,+net_raw', realTime: '-all,+net_raw,+sys_nice' }

/**
 * Bridge port states of bridge(8). State 0 drops all frames in both directions while the link stays up, and state 3
 * forwards them.
 */
const PORTS = { silent: 0, heard: 3 }

export type SpeakerPlan = Readonly<{
  launcher: string
  /** If true, the speaker's BFD thread uses SCHED_FIFO. */
  isRealTime?: boolean
  /** Milliseconds of every second for which the main thread is blocked. */
  blockedMs?: number
  /** Command prefix that applies resource limits. It runs outside the node's namespaces. */
  within?: readonly string[]
}>

export class BfdStage {
  readonly scene: BgpScene
  readonly #end: () => Promise<void>
  readonly #cables: ChildProcess
  readonly #ports: ChildProcess
  readonly #speakers: Program[] = []

  /** Use `build` instead of calling the constructor. */
  constructor(scene: BgpScene, end: () => Promise<void>) {
    this.scene = scene
    this.#end = end
    // Start the commands in advance, so that process startup does not delay a link change.
    this.#cables = batch('ip')
    this.#ports = batch('bridge')
  }

  /** Creates the testbed in the sandbox in which this process runs. */
  static async build(names: readonly string[]): Promise<BfdStage> {
    const ends: (() => Promise<void>)[] = []
    const scene = await BgpScene.build(names, (end) => ends.push(end))
    return new BfdStage(scene, async () => void (await Promise.all(ends.map((end) => end()))))
  }

  /** Starts the node's speaker and waits until it is ready. */
  async speaker(node: string, plan: SpeakerPlan): Promise<Program> {
    const { launcher, isRealTime = false, blockedMs = 0, within = [] } = plan
    const rights = isRealTime ? RIGHTS.realTime : RIGHTS.plain
    const narrow = ['setpriv', '--bounding-set', rights, '--inh-caps', rights]
    const block = join(import.meta.dirname, 'bfd-blocked.ts')
    const blocked = ['env', `NODE_OPTIONS=--import=${block}`, `METALLB_BENCH_BLOCKED_MS=${blockedMs}`]
    const place = ['--node-name', node, '--run-dir', join(this.#directory, `run-${node}`)]
    const enter = [...within, 'ip', 'netns', 'exec', node, ...narrow, ...(blockedMs > 0 ? blocked : [])]
    const command = [...enter, launcher, 'speaker', '--manifests', this.scene.manifests(), ...place]
    const program = new Program({ name: `${node}-${this.#speakers.length}`, command }, this.#directory)
    this.#speakers.push(program)
    await program.said('"msg":"ready"', READY_MS)
    return program
  }

  /** Starts a router with the given BGP neighbors. */
  async router(
    kind: Kind,
    name: string,
    neighbors: readonly NeighborPlan[],
    extra: readonly string[] = [],
  ): Promise<Router> {
    const router = this.scene.router(kind, name, ['zebra', 'bfdd'])
    await router.start({ asn: THEIRS, routerId: this.scene.ipv4(name), neighbors, extra })
    return router
  }

  /** Waits until the node has `count` sessions, all with BFD and BGP up. */
  async allUp(node: string, count: number): Promise<readonly OurPeer[]> {
    let seen: readonly OurPeer[] = []
    return await eventually(
      async () => {
        seen = (await ourPeers(node)).peers
        return seen.length === count && seen.every(isUp) ? seen : undefined
      },
      () =>
        `${seen.filter(isUp).length} of ${count} are up on ${node}: ${JSON.stringify(seen.find((one) => !isUp(one)))}`,
      PATIENCE_MS,
    )
  }

  /** Sets the links of these hosts up or down immediately. Returns the time just before the change. */
  setCables(names: readonly string[], state: 'up' | 'down'): number {
    const atMs = Date.now()
    this.#cables.stdin?.write(names.map((name) => `link set ${name} ${state}\n`).join(''))
    return atMs
  }

  /**
   * Blocks or unblocks all traffic of a host immediately, while its link stays up. Returns the time just before the
   * change.
   */
  setPort(name: string, state: keyof typeof PORTS): number {
    const atMs = Date.now()
    this.#ports.stdin?.write(`link set dev ${name} state ${PORTS[state]}\n`)
    return atMs
  }

  /** Returns the log of a process that this testbed started. */
  logOf(program: Program): string {
    return this.scene.logOf(program)
  }

  /** Stops all processes and prints the result as JSON. */
  async finish(result: unknown): Promise<void> {
    this.#cables.stdin?.end()
    this.#ports.stdin?.end()
    for (const program of this.#speakers) program.signal('SIGKILL')
    await Promise.all(this.#speakers.map((program) => program.ended()))
    await this.#end()
    process.stdout.write(JSON.stringify(result))
  }

  get #directory(): string {
    const directory = sandboxDirectory()
    assert(directory)
    return directory
  }
}

function batch(command: 'ip' | 'bridge'): ChildProcess {
  return spawn(command, ['-batch', '-'], { env: { ...process.env, PATH: SEARCH_PATH }, stdio: ['pipe', 2, 2] })
}

/** Gives FRR's bfdd real-time priority, because a real router does not compete with the nodes for CPU time. */
export async function giveRealTime(router: Router): Promise<void> {
  assert(router instanceof Frr)
  const pid = readFileSync(`/run/routers/${router.host.name}/bfdd.pid`, 'utf8').trim()
  await router.host.run(['chrt', '--all-tasks', '--fifo', '--pid', '1', pid])
}
