// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture with one real speaker and many Services. The other members are simulated by a list that the benchmark
 * modifies.
 */
import { Responder } from '../../src/l2/responder.ts'
import { systemClock as clock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import type { KubeObject } from '../../src/lib/object.ts'
import { parseCidr } from '../../src/lib/prefix.ts'
import { GateTally } from '../../src/programs/speaker/ring/gate-tally.ts'
import type { Membership } from '../../src/programs/speaker/ring/membership.ts'
import { decodeMetadata, type Metadata } from '../../src/programs/speaker/ring/ring-metadata.ts'
import { type RingMember, Roster } from '../../src/programs/speaker/ring/ring-view.ts'
import { Speaker } from '../../src/programs/speaker/speaker.ts'
import { SimReflex } from '../sim/neighbor-reflex.ts'
import { linkOf, nameOf, SpeakerCluster } from '../sim/speaker-node-cluster.ts'
import { SimLinks } from '../sim/wire.ts'

/**
 * Size of the simulated cluster. With `hasHealthChecks`, each Service has a health check that a tenth of the members
 * fail.
 */
export type Crowd = Readonly<{ members: number; services: number; isChecked: boolean }>

export class ManyMembers {
  readonly speaker: Speaker
  readonly put: (object: KubeObject) => void
  readonly #all: readonly RingMember[]
  readonly #listeners: (() => void)[] = []
  readonly #roster = new Roster()
  #dead: RingMember | undefined

  constructor({ members, services, isChecked }: Crowd) {
    const annotationsOf = () => (isChecked ? { 'metallb.io/healthCheckNodePort': '8080' } : {})
    const { api } = new SpeakerCluster({ nodes: members, services, annotationsOf })
    this.put = (object) => api.put(object)
    this.#all = Array.from({ length: members }, (_, at) => ({ name: nameOf(at), metadata: metadataOf(at % 10 !== 9) }))
    for (const member of this.#all) this.#roster.set(member)
    const log = createLog('error', () => {})
    const links = new SimLinks([linkOf(0, 'eth0', 0)])
    const responder = new Responder({ reflex: new SimReflex(), links, clock, log, excludeInterfaces: [] })
    const flags = { namespace: 'metallb-system', classes: [], ignoreExcludeLabel: false, drainOnCordon: false }
    const membership = this.#membership(responder)
    this.speaker = new Speaker({ ...flags, node: nameOf(0), source: api.open(), responder, log, membership })
  }

  /**
   * Marks one member as dead and all others as alive, or all as alive for null. Resolves when the speaker has finished
   * replanning.
   */
  async lose(dead: string | null): Promise<void> {
    if (this.#dead) this.#roster.set(this.#dead)
    this.#dead = this.#all.find(({ name }) => name === dead)
    if (dead !== null) this.#roster.delete(dead)
    for (const listener of this.#listeners) listener()
    await this.speaker.settled()
  }

  #membership(claims: Responder): Membership {
    const tally = new GateTally()
    const [nothing, atOnce] = [() => {}, () => Promise.resolve()]
    return {
      claims,
      onChange: (listener) => void this.#listeners.push(listener),
      view: () => this.#roster.view(tally),
      takeRechecked: () => [],
      planned: nothing,
      announces: nothing,
      configured: nothing,
      close: nothing,
      join: atOnce,
      claimed: atOnce,
      resync: atOnce,
      leave: atOnce,
    }
  }
}

/** Returns the metadata of an announcing metallb-ts speaker that is attached to the pool's subnet. */
function metadataOf(isHealthy: boolean): Metadata {
  const [bare, network] = [decodeMetadata(Uint8Array.of(0x4d, 0x62, 1)), parseCidr('10.20.0.0/16')]
  if (!bare || !network) throw new TypeError('cannot parse the sample metadata or CIDR')
  const gates = new Map([['8080/', isHealthy ? 'passing' : 'failing'] as const])
  return { ...bare, announces: true, networks: [network], gates }
}
