// SPDX-License-Identifier: Apache-2.0
/**
 * One node of a simulated cluster: the speaker as it runs, with its ring, its watch of the others, its health gates and
 * its responder, on clocks and a network that jump. Whether it answers for an address is asked as a client asks: by ARP.
 */
import { Responder } from '../../src/l2/responder.ts'
import { createLog } from '../../src/lib/log.ts'
import type { Link } from '../../src/lib/net.ts'
import type { ObjectSource } from '../../src/lib/object.ts'
import type { Network } from '../../src/lib/sockets.ts'
import { ProbeSources } from '../../src/programs/speaker/layer2/probe-sources.ts'
import { nodeDiscovery } from '../../src/programs/speaker/ring/discovery.ts'
import {
  type MembershipOptions,
  type OpenMembership,
  openMembership,
  pauseLimitMs,
} from '../../src/programs/speaker/ring/open-membership.ts'
import type { RingConfig } from '../../src/programs/speaker/ring/ring-config.ts'
import { Speaker } from '../../src/programs/speaker/speaker.ts'
import { answerOf, SimAnswerPort } from './answer-port.ts'
import { SimBfdReflex } from './bfd-reflex.ts'
import type { SimClock } from './clock.ts'
import { PausingClock } from './clock-pausing.ts'
import type { MemoryObjects } from './memory-objects.ts'
import { SimReflex } from './neighbor-reflex.ts'
import { requestFor } from './speaker-node-client.ts'
import { SleepingClock } from './speaker-node-clock.ts'
import { SimLinks } from './wire.ts'

export type SpeakerNodeOptions = Readonly<{
  name: string
  config: RingConfig
  calm?: Pick<MembershipOptions, 'failback' | 'prefersReady'> | undefined
  /** --l2-probes; on by default. */
  probes?: boolean | undefined
  links: readonly Link[]
  api: MemoryObjects
  clock: SimClock
  network: Network
  random: () => number
  /** What others on the clients' network answer to a frame. */
  ask(frame: Uint8Array): readonly Uint8Array[]
}>

export type LogLine = Readonly<{ level: string; msg: string; event?: string }>

export class SpeakerNode {
  readonly name: string
  readonly address: string
  readonly speaker: Speaker
  readonly membership: OpenMembership
  readonly links: SimLinks
  readonly probeSources: ProbeSources
  /** Ports at which a health check is answered here. */
  readonly healthy = new Set<number>()
  /** What it says, from level `info` on. */
  readonly log: readonly LogLine[]
  /** Of the program (CLOCK_MONOTONIC), and of the threads that answer and watch (CLOCK_BOOTTIME). */
  readonly #clocks: Clocks
  readonly neighborReflex: SimReflex
  readonly #watch: SimBfdReflex
  readonly #pauseLimitMs: number
  #state: 'running' | 'stopped' | 'dead' = 'running'
  /** Null: it was not. */
  #stoppedAtMs: number | null = null

  constructor(options: SpeakerNodeOptions, clocks: Clocks, ring: OpenRing) {
    const { name, config } = options
    const { membership, links, log, lines, responder, reflex, watch } = ring
    this.neighborReflex = reflex
    this.#watch = watch
    this.name = name
    this.address = config.bind.address
    this.membership = membership
    this.links = links
    this.healthy = ring.healthy
    this.log = lines
    this.#clocks = clocks
    this.#pauseLimitMs = pauseLimitMs(config)
    const meaning = {
      namespace: 'metallb-system',
      node: name,
      classes: [],
      ignoreExcludeLabel: false,
      drainOnCordon: false,
    }
    const reads = {
      source: ring.source,
      clock: clocks.program,
      responder,
      log,
      membership,
    }
    this.speaker = new Speaker({ ...meaning, ...reads })
    this.probeSources = ring.probeSources
    this.probeSources.follow(this.speaker)
  }

  /** Its sockets are bound; it has not begun. */
  static async open(options: SpeakerNodeOptions): Promise<SpeakerNode> {
    const machine = new SleepingClock(options.clock)
    const clocks = { machine, program: new PausingClock(machine), threads: new PausingClock(options.clock) }
    return new SpeakerNode(options, clocks, await openRing(options, clocks))
  }

  /** Whether it would answer a client that asks for this address now. */
  answers(ip: string): boolean {
    if (this.#state !== 'running') return false
    this.neighborReflex.sent.length = 0
    for (const { index, carrier } of this.links.list()) if (carrier) this.neighborReflex.receive(index, requestFor(ip))
    return this.neighborReflex.sent.length > 0
  }

  /** What it answers to a frame: its kernel for the node's own address, the speaker for those of Services. */
  answersTo(frame: Uint8Array): Uint8Array[] {
    if (this.#state === 'dead') return []
    const kernel = this.links.list().flatMap((link) => answerOf(link, this.address, frame) ?? [])
    if (this.#state === 'stopped') return kernel
    this.neighborReflex.sent.length = 0
    for (const { index } of this.links.list()) this.neighborReflex.receive(index, frame)
    return [...kernel, ...this.neighborReflex.sent.map((sent) => sent.frame)]
  }

  /** Delivers a frame from another host on the link with this name. */
  receive(linkName: string, frame: Uint8Array): void {
    for (const { index, name } of this.links.list()) if (name === linkName) this.neighborReflex.receive(index, frame)
  }

  /** Gratuitous frames for an address since it was claimed here. */
  announced(ip: string): number {
    return this.speaker.view.counters().addresses.find((each) => each.ip === ip)?.gratuitous ?? 0
  }

  /** Of the machine, for what runs on it and the network under it. */
  halt(): void {
    this.#state = 'dead'
    this.#clocks.program.kill()
    this.#clocks.threads.kill()
  }

  /** The main thread alone stands still. */
  hang(): void {
    this.#watch.setBusy(true)
    this.#clocks.program.stop()
  }

  /** SIGSTOP. */
  stop(nowMs: number): void {
    this.#pause(nowMs)
    this.#clocks.program.stop()
  }

  /** The machine sleeps: the program's clock stands still as well. */
  sleep(nowMs: number): void {
    this.#pause(nowMs)
    this.#clocks.machine.sleep()
  }

  /** SIGCONT, or the machine wakes up. The thread that answers notices before it has answered anything. */
  goOn(nowMs: number): void {
    this.#state = 'running'
    this.#clocks.machine.wake()
    this.#watch.setBusy(false) // what waits in its loop is older than its timers
    this.#clocks.program.continue()
    this.#clocks.threads.continue()
    const pausedMs = nowMs - (this.#stoppedAtMs ?? nowMs)
    this.#stoppedAtMs = null
    if (pausedMs > this.#pauseLimitMs) this.neighborReflex.wakeAfter(pausedMs)
  }

  #pause(nowMs: number): void {
    this.#state = 'stopped'
    this.#stoppedAtMs = nowMs
    this.#clocks.threads.stop()
  }
}

type Clocks = Readonly<{ machine: SleepingClock; program: PausingClock; threads: PausingClock }>
type OpenRing = Readonly<{
  membership: OpenMembership
  source: ObjectSource
  reflex: SimReflex
  watch: SimBfdReflex
  links: SimLinks
  responder: Responder
  probeSources: ProbeSources
  healthy: Set<number>
  log: ReturnType<typeof createLog>
  lines: readonly LogLine[]
}>

async function openRing(
  { name, config, network, random, ask, ...options }: SpeakerNodeOptions,
  { machine, program, threads }: Clocks,
): Promise<OpenRing> {
  const links = new SimLinks(options.links)
  const reflex = new SimReflex(machine)
  const watch = new SimBfdReflex({ clock: threads, program: machine, network, random })
  const healthy = new Set<number>()
  const lines: LogLine[] = []
  const log = createLog('info', (line) => lines.push(JSON.parse(line)))
  const responder = new Responder({ reflex, links, clock: program, log, excludeInterfaces: [] })
  const probeSources = new ProbeSources({ isEnabled: options.probes ?? true })
  const source = heardBy(program, options.api.open())
  const membership = await openMembership({
    ...options.calm,
    responder,
    config,
    node: name,
    discover: nodeDiscovery,
    links,
    mute: false,
    excludeInterfaces: [],
    probeSources,
    probesAnyPort: true,
    drainOnCordon: false,
    refreshObjects: () => source.refresh(),
    log,
    surroundings: {
      clock: program,
      network,
      random,
      openReflex: () => watch,
      openAnswerPort: () => new SimAnswerPort(ask),
      openProbe:
        () =>
        async ({ port }) =>
          healthy.has(port) ? { ok: true } : { ok: false, reason: 'refused' },
    },
  })
  return { membership, source, reflex, responder, probeSources, watch, links, healthy, log, lines }
}

/** News of objects wait while the process that is to hear them stands still. */
function heardBy(process: PausingClock, source: ObjectSource): ObjectSource {
  return {
    ...source,
    start: (listener) =>
      source.start({ ...listener, onEvents: (events) => process.run(() => listener.onEvents(events)) }),
  }
}
