// SPDX-License-Identifier: Apache-2.0
/** One process of the real control-plane speaker, wired as in its main.ts, but to the fakes. */
import assert from 'node:assert/strict'
import { CONTROL_PLANE_FLAGS } from '../../../src/features/control-plane/flags.ts'
import type { ApiServerProbeOptions } from '../../../src/features/control-plane/speaker/api-server-probe.ts'
import type { ProbeOutcome } from '../../../src/features/control-plane/speaker/backend-health.ts'
import { ControlPlaneSpeaker } from '../../../src/features/control-plane/speaker/control-plane-speaker.ts'
import { findLocalNetwork } from '../../../src/features/control-plane/speaker/local-network.ts'
import { type ControlPlaneHost, createMembership } from '../../../src/features/control-plane/speaker/setup.ts'
import { parseFlags } from '../../../src/flags/parse.ts'
import { L2Responder } from '../../../src/l2/responder.ts'
import type { Clock } from '../../../src/lib/clock.ts'
import { createLog } from '../../../src/lib/log.ts'
import { parseControlPlaneSettings } from '../../../src/model/node/control-plane.ts'
import type { Link } from '../../../src/net/links.ts'
import type { SocketFactory } from '../../../src/net/socket-interfaces.ts'
import { ProbeSenderAddressPolicy } from '../../../src/speaker/layer2/probe-sender-policy.ts'
import { getProcessPauseThresholdMs } from '../../../src/speaker/membership/config.ts'
import { SimArpProbeSocket } from '../../framework/fake/arp-probe-socket.ts'
import { SimBfdFastPath } from '../../framework/fake/bfd-fast-path.ts'
import { type AgentCondition, SimControlPlaneAgent } from '../../framework/fake/control-plane-agent.ts'
import { SimNeighborFastPath } from '../../framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../../framework/fake/network-links.ts'
import type { SimRollCallNetwork } from '../../framework/fake/roll-call-network.ts'
import { SuspendableClock } from '../../framework/fake/suspendable-clock.ts'

/** What a process gets from its machine and from the network. */
export type ProcessEnvironment = Readonly<{
  /** The command line of `metallb control-plane-speaker`. */
  args: readonly string[]
  link: Link
  gateway: string
  clock: Clock
  network: SocketFactory
  address: string
  rollCall: SimRollCallNetwork
  random(): number
  /** Sends an ARP request or a neighbor solicitation, and returns the replies. */
  probeNeighbor(frame: Uint8Array): readonly Uint8Array[]
  /** Returns the outcome of a health probe, or null if it times out. */
  probeApiServer(request: Pick<ApiServerProbeOptions, 'host' | 'path'>): ProbeOutcome | null
}>

/** `hang` blocks only the main thread. `stop` is SIGSTOP, which also stops the ARP and BFD threads. */
export type Pause = 'hang' | 'stop'

const KEY = { bytes: new Uint8Array(32), warning: null }

export class ControlPlaneProcess {
  readonly neighborFastPath: SimNeighborFastPath
  readonly #environment: ProcessEnvironment
  readonly #mainThread: SuspendableClock
  readonly #fastPathThreads: SuspendableClock
  readonly #bfdFastPath: SimBfdFastPath
  readonly #links: SimLinks
  readonly #agent = new SimControlPlaneAgent()
  #speaker: ControlPlaneSpeaker | undefined
  #pauseThresholdMs = 0
  /** When SIGSTOP arrived, or null if the fast path threads run. */
  #stoppedAtMs: number | null = null

  constructor(environment: ProcessEnvironment) {
    const { clock, network, random, link } = environment
    this.#environment = environment
    this.#mainThread = new SuspendableClock(clock)
    this.#fastPathThreads = new SuspendableClock(clock)
    this.#bfdFastPath = new SimBfdFastPath({ clock: this.#fastPathThreads, processClock: clock, network, random })
    this.neighborFastPath = new SimNeighborFastPath(clock)
    this.#links = new SimLinks([link])
  }

  /** Resolves once the speaker has bound its ports, which is before it takes part in the election. */
  async start(): Promise<void> {
    const host = this.#buildHost()
    const local = host.findNetwork()
    assert.ok(local.ok)

    const probeSources = new ProbeSenderAddressPolicy({ isEnabled: true })
    const membership = await createMembership(host, { key: KEY, local, probeSources })
    this.#pauseThresholdMs = getProcessPauseThresholdMs(membership.config)

    // The node has joined before. It therefore neither checks for another host with the VIP, nor writes to the disk.
    const resources = { key: KEY, hasJoined: true, local, proxies: [], membership, probeSources }
    this.#speaker = new ControlPlaneSpeaker(host, resources)
    void this.#speaker.start()
  }

  /** Sends SIGTERM, and resolves when the speaker has handed the VIP over. */
  async terminate(): Promise<void> {
    await this.#speaker?.stop()
  }

  /** Stops all timers for good. The caller must also close the sockets. */
  kill(): void {
    this.#mainThread.kill()
    this.#fastPathThreads.kill()
  }

  pause(way: Pause): void {
    this.#mainThread.stop()

    if (way === 'hang') {
      this.#bfdFastPath.setBusy(true)
    } else {
      this.#fastPathThreads.stop()
      this.#stoppedAtMs = this.#environment.clock.monotonicMs()
    }
  }

  /** Ends a pause. `isClaimed` means that another node's announcement of the VIP waits in the sockets. */
  resume({ isClaimed }: Readonly<{ isClaimed: boolean }>): void {
    const nowMs = this.#environment.clock.monotonicMs()
    const stoppedMs = nowMs - (this.#stoppedAtMs ?? nowMs)
    this.#stoppedAtMs = null

    this.#bfdFastPath.setBusy(false)
    this.#mainThread.continue()
    this.#fastPathThreads.continue()
    if (stoppedMs > this.#pauseThresholdMs || isClaimed) this.neighborFastPath.wakeAfter(stoppedMs, { isClaimed })
  }

  /** Tells the speaker about its interface and its nftables agent. A paused speaker learns of them when it resumes. */
  observe(link: Link, agent: AgentCondition): void {
    this.#mainThread.run(() => {
      if (link.carrier !== this.#links.list()[0]?.carrier) this.#links.replace([link])
      this.#agent.setCondition(agent)
    })
  }

  #buildHost(): ControlPlaneHost {
    const { args, gateway, network, address, rollCall, random, probeNeighbor } = this.#environment
    const flags = parseFlags(CONTROL_PLANE_FLAGS, args, {}).values
    const parsed = parseControlPlaneSettings(flags)
    assert.ok(parsed.ok)

    const { settings } = parsed
    const clock = this.#mainThread
    const links = this.#links
    const log = createLog('error', () => {})

    return {
      flags,
      settings,
      node: flags['node-name'],
      clock,
      log,
      links,
      excludeInterfaces: [],
      responder: new L2Responder({ fastPath: this.neighborFastPath, links, clock, log, excludeInterfaces: [] }),
      l2Disabled: false,
      findNetwork: () => findLocalNetwork(settings, links.list()),
      deps: {
        clock,
        network,
        random,
        openBfdFastPath: () => this.#bfdFastPath,
        openReplySocket: () => new SimArpProbeSocket(probeNeighbor),
        openRollCallSocket: rollCall.connect(address, { links, clock }),
        readGateways: () => [gateway],
        createAgent: ({ onChange }) => {
          this.#agent.onChange = () => onChange(this.#agent.state)
          return this.#agent
        },
        createApiServerProbe: (options) => ({ send: () => this.#probeApiServer(options), close: () => {} }),
      },
    }
  }

  /** The outcome arrives without delay, because a timer for each probe would make the histories much slower. */
  #probeApiServer(options: ApiServerProbeOptions): void {
    const outcome = this.#environment.probeApiServer(options)

    if (outcome !== null) queueMicrotask(() => options.onOutcome(outcome))
  }
}
