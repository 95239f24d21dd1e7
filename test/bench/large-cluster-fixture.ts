// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture with one real speaker and many Services. The other members are simulated by a list that the benchmark
 * modifies.
 */
import { L2Responder } from '../../src/l2/responder.ts'
import { systemClock as clock } from '../../src/lib/clock.ts'
import type { KubeObject } from '../../src/lib/kube-object.ts'
import { createLog } from '../../src/lib/log.ts'
import { parseCidr } from '../../src/net/prefix.ts'
import { HealthCheckAggregator } from '../../src/plan/members/health-check-aggregator.ts'
import { type LiveMember, LiveMemberMetadataIndex } from '../../src/plan/members/member-view.ts'
import { decodeSpeakerMetadata, type SpeakerMetadata } from '../../src/plan/members/node-meta.ts'
import type { SpeakerMembership } from '../../src/speaker/membership/membership.ts'
import { Speaker } from '../../src/speaker/reconciler.ts'
import { SimNeighborFastPath } from '../framework/fake/neighbor-fast-path.ts'
import { SimLinks } from '../framework/fake/network-links.ts'
import { formatSimNodeName, linkOf, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

/**
 * Size of the simulated cluster. With `hasHealthChecks`, each Service has a health check that a tenth of the members
 * fail.
 */
export type LargeClusterOptions = Readonly<{ members: number; services: number; hasHealthChecks: boolean }>

export class LargeClusterFixture {
  readonly speaker: Speaker
  readonly put: (object: KubeObject) => void
  readonly #all: readonly LiveMember[]
  readonly #listeners: (() => void)[] = []
  readonly #memberIndex = new LiveMemberMetadataIndex()
  #dead: LiveMember | undefined

  constructor({ members, services, hasHealthChecks }: LargeClusterOptions) {
    const getAnnotations = () => (hasHealthChecks ? { 'metallb.io/healthCheckNodePort': '8080' } : {})
    const { api } = new SimSpeakerCluster({ nodes: members, services, getAnnotations })
    this.put = (object) => api.put(object)
    this.#all = Array.from({ length: members }, (_, index) => ({
      name: formatSimNodeName(index),
      metadata: buildMetadata(index % 10 !== 9),
    }))
    for (const member of this.#all) this.#memberIndex.set(member)
    const log = createLog('error', () => {})
    const links = new SimLinks([linkOf(0, 'eth0', 0)])
    const responder = new L2Responder({ fastPath: new SimNeighborFastPath(), links, clock, log, excludeInterfaces: [] })
    const flags = { namespace: 'metallb-system', classes: [], ignoreExcludeLabel: false, drainOnCordon: false }
    const membership = this.#createMembership()
    this.speaker = new Speaker({
      ...flags,
      node: formatSimNodeName(0),
      source: api.createClient(),
      responder,
      log,
      membership,
    })
  }

  /**
   * Marks one member as dead and all others as alive, or all as alive for null. Resolves when the speaker has finished
   * replanning.
   */
  async setDeadMember(dead: string | null): Promise<void> {
    if (this.#dead) this.#memberIndex.set(this.#dead)
    this.#dead = this.#all.find(({ name }) => name === dead)
    if (dead !== null) this.#memberIndex.delete(dead)
    for (const listener of this.#listeners) listener()
    await this.speaker.waitUntilIdle()
  }

  #createMembership(): SpeakerMembership {
    const tally = new HealthCheckAggregator()
    const [noop, resolveImmediately] = [() => {}, () => Promise.resolve()]
    return {
      onChange: (listener) => void this.#listeners.push(listener),
      view: () => this.#memberIndex.buildView(tally),
      takeAffectedServices: () => [],
      onPlanned: noop,
      getDeparture: () => undefined,
      hasPredecessor: true,
      isUnplugged: false,
      onReturned: noop,
      markAnnouncing: noop,
      configure: noop,
      onAllPlanned: noop,
      close: noop,
      join: resolveImmediately,
      resync: resolveImmediately,
      leave: resolveImmediately,
    }
  }
}

/** Returns the metadata of an announcing metallb-ts speaker that is attached to the pool's subnet. */
function buildMetadata(isHealthy: boolean): SpeakerMetadata {
  const [defaults, network] = [decodeSpeakerMetadata(Uint8Array.of(0x4d, 0x62, 1)), parseCidr('10.20.0.0/16')]
  if (!defaults || !network) throw new TypeError('cannot parse the sample metadata or CIDR')
  const healthChecks = new Map([['8080/', isHealthy ? 'passing' : 'failing'] as const])
  return { ...defaults, announces: true, networks: [network], healthChecks }
}
