// SPDX-License-Identifier: Apache-2.0
/** Fixture with one dual-stack BGP session between a speaker and a third-party router. */

import type { BgpFixture } from '../../framework/interop/bgp-fixture.ts'
import {
  buildAddressPool,
  buildBgpAdvertisement,
  buildBgpPeerManifest,
  buildNode,
  buildServiceWithEndpoint,
} from '../../framework/interop/bgp-manifest-builders.ts'
import type { LoggedProcess } from '../../framework/netns/logged-process.ts'
import { pollUntil, SLOW_POLLING } from '../../framework/netns/poll.ts'
import type { ReceivedRoute, RouterKind, RouterSessionState, TestRouter } from '../../framework/routers/router.ts'

/** Short, yet long enough for a loaded machine. */
const HOLD_TIME_S = 6
/** Processes take seconds to start on a loaded machine. */
const TIMEOUT_MS = 30_000
/** Long enough for a test to observe the drain. */
const DRAIN_TIME_S = 5
const EXCLUDE_LABEL = 'node.kubernetes.io/exclude-from-external-load-balancers'
/** AS numbers of the node and of the router. */
const NODE_ASN = 64_500
export const ROUTER_ASN = 64_501

/** Returns the names of the router's host and the speaker's host for a session fixture. */
export function getSessionHostNames(name: string): [string, string] {
  return [name, `by-${name}`]
}

/** A speaker and a router of the given kind, configured to peer with each other. */
export class BgpSessionFixture {
  readonly kind: RouterKind
  readonly router: TestRouter
  /** IPv4 address of the node. */
  readonly nodeAddress: string
  readonly routerAddress: string
  #speaker: LoggedProcess | null = null
  readonly #fixture: BgpFixture
  readonly #node: string
  readonly #manifests: string

  /** Writes the manifests for the hosts named by `getSessionHostNames`. No process is started yet. */
  constructor(fixture: BgpFixture, kind: RouterKind, name: string) {
    const [routerHost, nodeHost] = getSessionHostNames(name)
    this.kind = kind
    this.#fixture = fixture
    this.#node = nodeHost
    // Without zebra, bgpd rejects on-link next hops.
    this.router = fixture.createRouter(kind, routerHost, ['zebra'])
    this.nodeAddress = fixture.ipv4(nodeHost)
    this.routerAddress = fixture.ipv4(routerHost)
    this.#manifests = fixture.getManifestDirectory(`manifests-${name}`)
    this.setNodeExcluded(false)
    this.write('pool', [buildAddressPool()])
    this.setGracefulRestart(true)
    this.write('kept', buildServiceWithEndpoint('kept', ['198.51.100.1', 'fd11::1']))
    this.advertise({ communities: ['64500:1'] })
  }

  /** Writes the BGPPeer with graceful restart enabled or disabled. */
  setGracefulRestart(enabled: boolean): void {
    const session = {
      myASN: NODE_ASN,
      peerASN: ROUTER_ASN,
      peerAddress: this.routerAddress,
      dualStackAddressFamily: true,
    }
    this.write('peer', [
      buildBgpPeerManifest('router', { ...session, gracefulRestart: { enabled, restartTime: '30s' } }),
    ])
  }

  /** Writes the Node with or without the exclude-from-external-load-balancers label. */
  setNodeExcluded(isExcluded: boolean): void {
    this.write('node', [buildNode(this.#node, this.nodeAddress, isExcluded ? { [EXCLUDE_LABEL]: '' } : {})])
  }

  write(name: string, objects: Parameters<BgpFixture['write']>[1]): void {
    this.#fixture.write(name, objects, this.#manifests)
  }

  remove(name: string): void {
    this.#fixture.remove(name, this.#manifests)
  }

  advertise(spec: object): void {
    this.write('advertisement', [buildBgpAdvertisement('all', spec)])
  }

  async startRouter(): Promise<void> {
    const plan = { address: this.nodeAddress, localAddress: this.routerAddress, remoteAs: NODE_ASN, holdS: HOLD_TIME_S }
    const neighbors = [{ ...plan, families: ['ipv4' as const, 'ipv6' as const] }]
    await this.router.start({ asn: ROUTER_ASN, routerId: this.routerAddress, neighbors })
  }

  async startSpeaker(): Promise<void> {
    this.#speaker = await this.#fixture.startSpeaker(this.#node, {
      manifests: this.#manifests,
      flags: ['--bgp-drain-time', `${DRAIN_TIME_S}s`],
    })
  }

  /**
   * Waits for an established session whose `upSince` differs from `before` and that has End-of-RIB for both families.
   */
  async waitForEndOfRib(before = ''): Promise<RouterSessionState> {
    return await this.waitForSession(
      ({ isUp, endOfRib, upSince }) => isUp && endOfRib.length === 2 && upSince !== before,
    )
  }

  async waitForSession(
    condition: (session: RouterSessionState) => boolean,
    timeoutMs = TIMEOUT_MS,
  ): Promise<RouterSessionState> {
    let seen: RouterSessionState | undefined
    const probe = async () => {
      seen = await this.router.getSession(this.nodeAddress)
      return condition(seen) ? seen : undefined
    }
    return await pollUntil(probe, () => `${JSON.stringify(seen)} of ${this.describe()}`, { ...SLOW_POLLING, timeoutMs })
  }

  async waitForRoutes(condition: (routes: readonly ReceivedRoute[]) => boolean): Promise<readonly ReceivedRoute[]> {
    let seen: readonly ReceivedRoute[] = []
    const probe = async () => {
      seen = await this.router.listRoutes()
      return condition(seen) ? seen : undefined
    }
    return await pollUntil(probe, () => `${JSON.stringify(seen)} of ${this.describe()}`, SLOW_POLLING)
  }

  /** Sends the signal to the speaker and waits until it has exited. */
  async stopSpeaker(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#speaker?.signal(signal)
    await this.#speaker?.waitForExit()
  }

  signalSpeaker(signal: NodeJS.Signals): void {
    this.#speaker?.signal(signal)
  }

  /** Runs the action and waits for a new line in the speaker's log that contains the text. */
  async expectLogLine(text: string, action: () => void | Promise<void>): Promise<void> {
    const before = this.findLogLines(text).length
    await action()
    const isLogged = async () => (this.findLogLines(text).length > before ? true : undefined)
    await pollUntil(isLogged, () => `the speaker did not log ${text}. ${this.describe()}`, {
      ...SLOW_POLLING,
      timeoutMs: TIMEOUT_MS,
    })
  }

  /** Returns the lines of the speaker's log that contain the text. */
  findLogLines(text: string): readonly string[] {
    if (!this.#speaker) return []
    return this.#fixture
      .readLog(this.#speaker)
      .split('\n')
      .filter((line) => line.includes(text))
  }

  describe(): string {
    return `${this.router.describe()} ${this.findLogLines('"protocol":"bgp"').slice(-5).join('\n')}`
  }
}
