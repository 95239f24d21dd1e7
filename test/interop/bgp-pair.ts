// SPDX-License-Identifier: Apache-2.0
/** Fixture with one dual-stack BGP session between a speaker and a third-party router. */
import type { Program } from '../../lab/program.ts'
import type { Kind, Router, SeenRoute, SeenSession } from '../../lab/routers/router.ts'
import { advertisement, node, peer, pool, service } from './bgp-objects.ts'
import { type BgpScene, eventually } from './bgp-scene.ts'

/** Short, yet long enough for a loaded machine. */
const HOLD_S = 6
/** Processes take seconds to start on a loaded machine. */
const PATIENCE_MS = 30_000
/** Long enough for a test to observe the drain. */
const DRAIN_S = 5
const EXCLUDE_LABEL = 'node.kubernetes.io/exclude-from-external-load-balancers'
/** AS numbers of the node and of the router. */
export const [OURS, THEIRS] = [64_500, 64_501]

/** Returns the names of the router's host and the speaker's host for a session fixture. */
export function hostsOf(name: string): [string, string] {
  return [name, `by-${name}`]
}

/** A speaker and a router of the given kind, configured to peer with each other. */
export class Pair {
  readonly kind: Kind
  readonly router: Router
  /** IPv4 address of the node. */
  readonly us: string
  readonly them: string
  #speaker: Program | null = null
  readonly #scene: BgpScene
  readonly #node: string
  readonly #manifests: string

  /** Writes the manifests for the hosts named by `getSessionHostNames`. No process is started yet. */
  constructor(scene: BgpScene, kind: Kind, name: string) {
    const [routerHost, nodeHost] = hostsOf(name)
    this.kind = kind
    this.#scene = scene
    this.#node = nodeHost
    // Without zebra, bgpd rejects on-link next hops.
    this.router = scene.router(kind, routerHost, ['zebra'])
    this.us = scene.ipv4(nodeHost)
    this.them = scene.ipv4(routerHost)
    this.#manifests = scene.manifests(`manifests-${name}`)
    this.excluded(false)
    this.write('pool', [pool()])
    this.restartsGracefully(true)
    this.write('kept', service('kept', ['198.51.100.1', 'fd11::1']))
    this.advertise({ communities: ['64500:1'] })
  }

  /** Writes the BGPPeer with graceful restart enabled or disabled. */
  restartsGracefully(enabled: boolean): void {
    const session = { myASN: OURS, peerASN: THEIRS, peerAddress: this.them, dualStackAddressFamily: true }
    this.write('peer', [peer('router', { ...session, gracefulRestart: { enabled, restartTime: '30s' } })])
  }

  /** Writes the Node with or without the exclude-from-external-load-balancers label. */
  excluded(isExcluded: boolean): void {
    this.write('node', [node(this.#node, this.us, isExcluded ? { [EXCLUDE_LABEL]: '' } : {})])
  }

  write(name: string, objects: Parameters<BgpScene['write']>[1]): void {
    this.#scene.write(name, objects, this.#manifests)
  }

  remove(name: string): void {
    this.#scene.remove(name, this.#manifests)
  }

  advertise(spec: object): void {
    this.write('advertisement', [advertisement('all', spec)])
  }

  async startRouter(): Promise<void> {
    const plan = { address: this.us, localAddress: this.them, remoteAs: OURS, holdS: HOLD_S }
    const neighbors = [{ ...plan, families: ['ipv4' as const, 'ipv6' as const] }]
    await this.router.start({ asn: THEIRS, routerId: this.them, neighbors })
  }

  async startSpeaker(): Promise<void> {
    this.#speaker = await this.#scene.speaker(this.#node, {
      manifests: this.#manifests,
      flags: ['--bgp-drain-time', `${DRAIN_S}s`],
    })
  }

  /**
   * Waits for an established session whose `upSince` differs from `before` and that has End-of-RIB for both families.
   */
  async complete(before = ''): Promise<SeenSession> {
    return await this.sessionThat(({ isUp, endOfRib, upSince }) => isUp && endOfRib.length === 2 && upSince !== before)
  }

  async sessionThat(isSo: (session: SeenSession) => boolean, patienceMs = PATIENCE_MS): Promise<SeenSession> {
    let seen: SeenSession | undefined
    const probe = async () => {
      seen = await this.router.session(this.us)
      return isSo(seen) ? seen : undefined
    }
    return await eventually(probe, () => `${JSON.stringify(seen)} of ${this.describe()}`, patienceMs)
  }

  async routesThat(isSo: (routes: readonly SeenRoute[]) => boolean): Promise<readonly SeenRoute[]> {
    let seen: readonly SeenRoute[] = []
    const probe = async () => {
      seen = await this.router.routes()
      return isSo(seen) ? seen : undefined
    }
    return await eventually(probe, () => `${JSON.stringify(seen)} of ${this.describe()}`)
  }

  /** Sends the signal to the speaker and waits until it has exited. */
  async stopSpeaker(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#speaker?.signal(signal)
    await this.#speaker?.ended()
  }

  signalSpeaker(signal: NodeJS.Signals): void {
    this.#speaker?.signal(signal)
  }

  /** Runs the action and waits for a new line in the speaker's log that contains the text. */
  async says(word: string, act: () => void | Promise<void>): Promise<void> {
    const before = this.said(word).length
    await act()
    const isSaid = async () => (this.said(word).length > before ? true : undefined)
    await eventually(isSaid, () => `the speaker did not log ${word}. ${this.describe()}`, PATIENCE_MS)
  }

  /** Returns the lines of the speaker's log that contain the text. */
  said(word: string): readonly string[] {
    if (!this.#speaker) return []
    return this.#scene
      .logOf(this.#speaker)
      .split('\n')
      .filter((line) => line.includes(word))
  }

  describe(): string {
    return `${this.router.describe()} ${this.said('"protocol":"bgp"').slice(-5).join('\n')}`
  }
}
