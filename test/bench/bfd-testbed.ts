// SPDX-License-Identifier: Apache-2.0
/** Testbed with speakers and routers on one bridge, for the worker processes of bfd.bench.ts. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ROUTER_ASN } from '../framework/interop/bfd-config-builders.ts'
import { fetchSpeakerPeers, isBgpAndBfdUp, type SpeakerPeerStatus } from '../framework/interop/bfd-fixture.ts'
import { BgpFixture } from '../framework/interop/bgp-fixture.ts'
import { LoggedProcess } from '../framework/netns/logged-process.ts'
import { pollUntil, SLOW_POLLING } from '../framework/netns/poll.ts'
import { SEARCH_PATH } from '../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../framework/netns/sandbox.ts'
import { FrrRouter } from '../framework/routers/frr.ts'
import type { RouterKind, RouterNeighborConfig, TestRouter } from '../framework/routers/router.ts'

const READY_TIMEOUT_MS = 60_000
const TIMEOUT_MS = 60_000
/** Capability sets as in the manifests. SCHED_FIFO requires CAP_SYS_NICE. */
const CAPABILITIES = { plain: '-all,+net_raw', realTime: '-all,+net_raw,+sys_nice' }

/**
 * Bridge port states of bridge(8). State 0 drops all frames in both directions while the link stays up, and state 3
 * forwards them.
 */
const BRIDGE_PORT_STATES = { disabled: 0, forwarding: 3 }

export type BfdSpeakerOptions = Readonly<{
  launcher: string
  /** If true, the speaker's BFD thread uses SCHED_FIFO. */
  isRealTime?: boolean
  /** Milliseconds of every second for which the main thread is blocked. */
  blockedMs?: number
  /** Command prefix that applies resource limits. It runs outside the node's namespaces. */
  wrapperCommand?: readonly string[]
}>

export class BfdTestbed {
  readonly fixture: BgpFixture
  readonly #cleanUp: () => Promise<void>
  readonly #ipBatch: ChildProcess
  readonly #bridgeBatch: ChildProcess
  readonly #speakers: LoggedProcess[] = []

  /** Use `build` instead of calling the constructor. */
  constructor(fixture: BgpFixture, cleanUp: () => Promise<void>) {
    this.fixture = fixture
    this.#cleanUp = cleanUp
    // Start the commands in advance, so that process startup does not delay a link change.
    this.#ipBatch = spawnBatch('ip')
    this.#bridgeBatch = spawnBatch('bridge')
  }

  /** Creates the testbed in the sandbox in which this process runs. */
  static async build(names: readonly string[]): Promise<BfdTestbed> {
    const cleanups: (() => Promise<void>)[] = []
    const fixture = await BgpFixture.build(names, (cleanUp) => cleanups.push(cleanUp))
    return new BfdTestbed(fixture, async () => {
      await Promise.all(cleanups.map((cleanUp) => cleanUp()))
    })
  }

  /** Starts the node's speaker and waits until it is ready. */
  async startSpeaker(node: string, options: BfdSpeakerOptions): Promise<LoggedProcess> {
    const { launcher, isRealTime = false, blockedMs = 0, wrapperCommand = [] } = options
    const capabilities = isRealTime ? CAPABILITIES.realTime : CAPABILITIES.plain
    const dropCapabilities = ['setpriv', '--bounding-set', capabilities, '--inh-caps', capabilities]
    const block = join(import.meta.dirname, 'block-main-thread.ts')
    const blocked = ['env', `NODE_OPTIONS=--import=${block}`, `METALLB_BENCH_BLOCKED_MS=${blockedMs}`]
    const nodeFlags = ['--node-name', node, '--run-dir', join(this.#directory, `run-${node}`)]
    const enter = [
      ...wrapperCommand,
      'ip',
      'netns',
      'exec',
      node,
      ...dropCapabilities,
      ...(blockedMs > 0 ? blocked : []),
    ]
    const command = [...enter, launcher, 'speaker', '--manifests', this.fixture.getManifestDirectory(), ...nodeFlags]
    const program = new LoggedProcess({ name: `${node}-${this.#speakers.length}`, command }, this.#directory)
    this.#speakers.push(program)
    await program.waitForLog('"msg":"ready"', READY_TIMEOUT_MS)
    return program
  }

  /** Starts a router with the given BGP neighbors. */
  async startRouter(
    kind: RouterKind,
    name: string,
    neighbors: readonly RouterNeighborConfig[],
    extra: readonly string[] = [],
  ): Promise<TestRouter> {
    const startRouter = this.fixture.createRouter(kind, name, ['zebra', 'bfdd'])
    await startRouter.start({ asn: ROUTER_ASN, routerId: this.fixture.ipv4(name), neighbors, extra })
    return startRouter
  }

  /** Waits until the node has `count` sessions, all with BFD and BGP up. */
  async waitForAllSessionsUp(node: string, count: number): Promise<readonly SpeakerPeerStatus[]> {
    let peerStates: readonly SpeakerPeerStatus[] = []
    return await pollUntil(
      async () => {
        peerStates = (await fetchSpeakerPeers(node)).peers
        return peerStates.length === count && peerStates.every(isBgpAndBfdUp) ? peerStates : undefined
      },
      () =>
        `${peerStates.filter(isBgpAndBfdUp).length} of ${count} are up on ${node}: ${JSON.stringify(peerStates.find((peerState) => !isBgpAndBfdUp(peerState)))}`,
      { ...SLOW_POLLING, timeoutMs: TIMEOUT_MS },
    )
  }

  /** Sets the links of these hosts up or down immediately. Returns the time just before the change. */
  setLinkState(names: readonly string[], state: 'up' | 'down'): number {
    const atMs = Date.now()
    this.#ipBatch.stdin?.write(names.map((name) => `link set ${name} ${state}\n`).join(''))
    return atMs
  }

  /**
   * Blocks or unblocks all traffic of a host immediately, while its link stays up. Returns the time just before the
   * change.
   */
  setBridgePortState(name: string, state: keyof typeof BRIDGE_PORT_STATES): number {
    const atMs = Date.now()
    this.#bridgeBatch.stdin?.write(`link set dev ${name} state ${BRIDGE_PORT_STATES[state]}\n`)
    return atMs
  }

  /** Returns the log of a process that this testbed started. */
  readLog(program: LoggedProcess): string {
    return this.fixture.readLog(program)
  }

  /** Stops all processes and prints the result as JSON. */
  async finish(result: unknown): Promise<void> {
    this.#ipBatch.stdin?.end()
    this.#bridgeBatch.stdin?.end()
    for (const program of this.#speakers) program.signal('SIGKILL')
    await Promise.all(this.#speakers.map((program) => program.waitForExit()))
    await this.#cleanUp()
    process.stdout.write(JSON.stringify(result))
  }

  get #directory(): string {
    const directory = getSandboxDirectory()
    assert(directory)
    return directory
  }
}

function spawnBatch(command: 'ip' | 'bridge'): ChildProcess {
  return spawn(command, ['-batch', '-'], { env: { ...process.env, PATH: SEARCH_PATH }, stdio: ['pipe', 2, 2] })
}

/** Gives FRR's bfdd real-time priority, because a real router does not compete with the nodes for CPU time. */
export async function setRealTimePriority(router: TestRouter): Promise<void> {
  assert(router instanceof FrrRouter)
  const pid = readFileSync(`/run/routers/${router.host.name}/bfdd.pid`, 'utf8').trim()
  await router.host.run(['chrt', '--all-tasks', '--fifo', '--pid', '1', pid])
}
