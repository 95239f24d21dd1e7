// SPDX-License-Identifier: Apache-2.0
/**
 * Property test with fixed seeds: after any sequence of operations on a BGP speaker, every router ends up with the
 * planned routes.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { PeerRoute } from '../../src/bgp/originated-routes.ts'
import type { BgpPeerConfig } from '../../src/bgp/peer-config.ts'
import { formatCidr } from '../../src/net/prefix.ts'
import {
  BgpSpeakerSimulation,
  buildPeerConfig,
  buildPeerRoutes,
  getHostPrefix,
  SimBgpNode,
  SimBgpRouter,
  type SimRouterSession,
  withDialBlocked,
} from '../framework/fake/bgp-speaker-fixture.ts'

const NODE = '10.0.0.1'
const NAMES = ['tor0', 'tor1', 'tor2'] as const
const SERVICE_COUNT = 30
const PREFIX_COUNT = 20
const OPERATION_COUNT = 1000

/** A node, its routers, and the routes that were planned for it. */
class RandomSpeakerFixture {
  readonly sim: BgpSpeakerSimulation
  readonly node: SimBgpNode
  readonly routerSessions: SimRouterSession[] = []
  readonly plan = new Map<string, readonly PeerRoute[]>()
  readonly executed = new Set<string>()
  peerConfigs: BgpPeerConfig[] = NAMES.map((name, at) => buildPeerConfig(name, `10.0.1.${at + 1}`))

  constructor(seed: number) {
    this.sim = new BgpSpeakerSimulation(seed)
    this.node = new SimBgpNode(this.sim, NODE)
  }

  async start(): Promise<void> {
    for (const { transport } of this.peerConfigs) {
      const router = await SimBgpRouter.start(this.sim, transport.dial?.to.address ?? '', [NODE])
      this.routerSessions.push(router.getSession(NODE))
    }
    this.node.speaker.configure(this.peerConfigs)
  }

  randomBelow(limit: number): number {
    return Math.floor(this.sim.random() * limit)
  }

  /** Runs one operation, chosen at random by weight. */
  runRandomOperation(): void {
    const { speaker } = this.node
    const at = this.randomBelow(NAMES.length)
    const [name, received] = [NAMES[at] ?? 'tor0', this.routerSessions[at]]
    const operations: readonly (readonly [name: string, times: number, act: () => void])[] = [
      ['set', 12, () => this.#set(`s${this.randomBelow(SERVICE_COUNT)}`, this.#randomRoutes())],
      ['withdraw', 4, () => this.#set(`s${this.randomBelow(SERVICE_COUNT)}`, [])],
      ['refresh', 2, () => received?.session.getStatus().state === 'Established' && received.sendMessage(REFRESH)],
      ['BFD down', 1, () => speaker.peerDown(name, 'BFD')],
      ['BFD up', 1, () => speaker.peerUp(name)],
      ['router restarts', 1, () => [received?.session.stop({ kind: 'drain', text: '' }), received?.session.start()]],
      [
        'renewed',
        1,
        () => this.#configure(at, buildPeerConfig(name, `10.0.1.${at + 1}`, { hostname: `h${this.randomBelow(9)}` })),
      ],
      ['intervals', 1, () => this.#configure(at, buildPeerConfig(name, `10.0.1.${at + 1}`, { connectMs: 1000 }))],
      ['dialBlocker', 1, () => this.#configure(at, withDialBlocked(buildPeerConfig(name, `10.0.1.${at + 1}`)))],
      ['removed', 1, () => speaker.configure(this.peerConfigs.filter((setup) => setup.name !== name))],
      ['configured', 2, () => speaker.configure(this.peerConfigs)],
      ['drain', 1, () => speaker.setDraining(true)],
      ['no drain', 1, () => speaker.setDraining(false)],
      ['planned', 1, () => speaker.markPlanned()],
      ['addresses', 1, () => speaker.addressesChanged()],
    ]
    const all = operations.flatMap((one) => Array.from({ length: one[1] }, () => one))
    const chosen = all[this.randomBelow(all.length)]
    assert.ok(chosen)
    chosen[2]()
    this.executed.add(chosen[0])
  }

  /** Restores the normal configuration and waits until all sessions have converged. */
  async converge(): Promise<void> {
    const { speaker } = this.node
    speaker.setDraining(false)
    speaker.markPlanned()
    speaker.configure(NAMES.map((name, at) => buildPeerConfig(name, `10.0.1.${at + 1}`)))
    const isUp = () => NAMES.every((name) => this.node.isUp(name))
    await this.sim.waitUntil(isUp, 300_000, 'all sessions are up')
    await this.sim.clock.advance(1000)
    await speaker.waitForFlush()
    await this.sim.clock.advance(1000)
  }

  /** Returns the routes that a peer must have received, formatted as sorted lines. */
  getExpectedRoutes(peer: string): string[] {
    const all = new Map<string, Set<number>>()
    for (const { peer: to, route } of [...this.plan.values()].flat()) {
      if (to !== peer) continue
      const key = formatCidr(route.prefix)
      all.set(key, new Set([...(all.get(key) ?? []), ...route.communities]))
    }
    return formatRoutes([...all].map(([prefix, communities]) => [prefix, [...communities].toSorted((a, b) => a - b)]))
  }

  #set(service: string, routes: readonly PeerRoute[]): void {
    this.plan.set(service, routes)
    this.node.speaker.set(service, routes)
  }

  #randomRoutes(): PeerRoute[] {
    const peers = NAMES.filter(() => this.sim.random() < 0.6)
    const communities = [1, 2, 3].filter(() => this.sim.random() < 0.3)
    const first = this.randomBelow(PREFIX_COUNT)
    const prefixes = Array.from({ length: 1 + this.randomBelow(3) }, (_, at) =>
      getHostPrefix((first + at) % PREFIX_COUNT),
    )
    return prefixes.flatMap((prefix) => buildPeerRoutes(peers, prefix, { communities }))
  }

  #configure(at: number, setup: BgpPeerConfig): void {
    this.peerConfigs = this.peerConfigs.with(at, setup)
    this.node.speaker.configure(this.peerConfigs)
  }
}

const REFRESH = { type: 'routeRefresh', afi: 1, safi: 1, family: 'ipv4', subtype: 0 } as const

function formatRoutes(routes: readonly (readonly [string, readonly number[]])[]): string[] {
  return routes.map(([prefix, communities]) => `${prefix} ${communities.join(' ')}`).toSorted()
}

for (const seed of [1, 2, 3]) {
  test(`every router has the planned routes after ${OPERATION_COUNT} random BgpSpeaker operations (seed ${seed})`, async () => {
    const fixture = new RandomSpeakerFixture(seed)
    await fixture.start()
    for (let count = 0; count < OPERATION_COUNT; count++) {
      fixture.runRandomOperation()
      if (fixture.sim.random() < 0.5) await fixture.sim.clock.advance(fixture.randomBelow(20))
    }
    await fixture.converge()
    assert.equal(fixture.executed.size, 15)
    for (const [at, name] of NAMES.entries()) {
      const { routes = new Map(), endsOfRib } = fixture.routerSessions[at] ?? {}
      const received = [...routes].map(([prefix, { attributes }]) => [prefix, attributes.communities ?? []] as const)
      assert.deepEqual(formatRoutes(received), fixture.getExpectedRoutes(name), name)
      assert.deepEqual(endsOfRib, ['ipv4'], `${name}: End-of-RIB must be sent exactly once per session`)
      assert.equal(fixture.node.getPeerStatus(name).routes.sent, routes.size)
    }
  })
}
