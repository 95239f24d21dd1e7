// SPDX-License-Identifier: Apache-2.0
/**
 * One node of a simulated cluster: a real speaker with its memberlist, BFD mesh, health checks and responder, on a fake
 * clock and network. Address ownership is observed as a client would, through ARP.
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
  /** Value of `--l2-probes`. Defaults to true. */
  probes?: boolean | undefined
  links: readonly Link[]
  api: MemoryObjects
  clock: SimClock
  network: Network
  random: () => number
  /** Sends a frame to the other hosts on the clients' network and returns their replies. */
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
  /** Ports on this node whose health checks pass. */
  readonly healthy = new Set<number>()
  /** The speaker's log lines at level `info` and above. */
  readonly log: readonly LogLine[]
  /** Clocks of the main thread (CLOCK_MONOTONIC) and of the fast path threads (CLOCK_BOOTTIME). */
  readonly #clocks: Clocks
  readonly neighborReflex: SimReflex
  readonly #watch: SimBfdReflex
  readonly #pauseLimitMs: number
  #state: 'running' | 'stopped' | 'dead' = 'running'
  /** Time at which the process was suspended, or null if it is not suspended. */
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

  /** Creates a node and binds its sockets, without starting the speaker. */
  static async open(options: SpeakerNodeOptions): Promise<SpeakerNode> {
    const machine = new SleepingClock(options.clock)
    const clocks = { machine, program: new PausingClock(machine), threads: new PausingClock(options.clock) }
    return new SpeakerNode(options, clocks, await openRing(options, clocks))
  }

  /** Returns whether the node would currently reply to a client's ARP request for the address. */
  answers(ip: string): boolean {
    if (this.#state !== 'running') return false
    this.neighborReflex.sent.length = 0
    for (const { index, carrier } of this.links.list()) if (carrier) this.neighborReflex.receive(index, requestFor(ip))
    return this.neighborReflex.sent.length > 0
  }

  /**
   * Returns the node's replies to a frame: from its kernel for the node address, and from the speaker for Service
   * addresses.
   */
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

  /** Returns the number of gratuitous ARPs sent for an address since this node claimed it. */
  announced(ip: string): number {
    return this.speaker.view.counters().addresses.find((each) => each.ip === ip)?.gratuitous ?? 0
  }

  /** Stops all timers of the node, as on power loss. The caller must also kill its host on the network. */
  halt(): void {
    this.#state = 'dead'
    this.#clocks.program.kill()
    this.#clocks.threads.kill()
  }

  /** Blocks only the speaker's main thread. */
  hang(): void {
    this.#watch.setBusy(true)
    this.#clocks.program.stop()
  }

  /** Suspends the process, as with SIGSTOP. */
  stop(nowMs: number): void {
    this.#pause(nowMs)
    this.#clocks.program.stop()
  }

  /** Simulates system sleep, during which the process's monotonic clock also stops. */
  sleep(nowMs: number): void {
    this.#pause(nowMs)
    this.#clocks.machine.sleep()
  }

  /** Resumes after SIGSTOP or system sleep. The ARP fast path detects the suspension before it sends any reply. */
  goOn(nowMs: number): void {
    this.#state = 'running'
    this.#clocks.machine.wake()
    this.#watch.setBusy(false) // Queued events are older than the overdue timers, so they are delivered first.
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

/** Wraps an object source so that its events are deferred while the process is suspended. */
function heardBy(process: PausingClock, source: ObjectSource): ObjectSource {
  return {
    ...source,
    start: (listener) =>
      source.start({ ...listener, onEvents: (events) => process.run(() => listener.onEvents(events)) }),
  }
}
