// SPDX-License-Identifier: Apache-2.0
/**
 * The ServiceL2Status or ServiceBGPStatus objects of all speakers: 200,000 for 2,000 Services on 100 nodes. So only the
 * name and the Service of each object are kept, in groups of the same node and BGPPeers.
 */
import type { Knowledge } from '../../kube/known.ts'
import { Strings } from '../../kube/strings.ts'
import type { KubeObject } from '../../lib/object.ts'
import { fieldAt, listAt, textAt } from '../../lib/unchecked.ts'

/** Status objects that say that a Service is announced; `count` leaves out those that do not count now. */
export type Tally = {
  readonly service: string
  objects: number
  count: number
}

/** Objects by which one node says the same of several Services. */
export type Group = {
  /** Names of BGPPeers; empty for Layer 2. */
  readonly peers: readonly string[]
  counts: boolean
  /** By the name of the object. */
  readonly tallies: Map<string, Tally>
}

type StatusCounting = Readonly<{
  /** Whether a new group of this node counts. */
  counts(node: string, peers: Group['peers']): boolean
  begin(service: string, group: Group): Tally
  end(tally: Tally, group: Group): void
}>

const NONE = Object.freeze({})
/** Between names of BGPPeers, which cannot contain it. */
const COMMA = ','

export class SpeakerStatuses implements Knowledge {
  readonly protocol: 'layer2' | 'bgp'
  readonly #counting: StatusCounting
  readonly #strings = new Strings()
  /** By node, then by the names of the BGPPeers. */
  #groups = new Map<string, Map<string, Group>>()
  /** Groups of the previous list while a new list is read. Each object counts until it is removed. */
  #former = new Map<string, Map<string, Group>>()

  constructor(protocol: 'layer2' | 'bgp', counting: StatusCounting) {
    this.protocol = protocol
    this.#counting = counting
  }

  /** Groups of one node. */
  *of(node: string): Generator<Group> {
    for (const groups of [this.#groups, this.#former]) yield* groups.get(node)?.values() ?? []
  }

  /** The Services that are announced, each with a node. */
  *announced(): Generator<readonly [service: string, node: string]> {
    for (const [node, groups] of this.#groups) {
      for (const { counts, tallies } of groups.values()) {
        if (counts) for (const { service } of tallies.values()) yield [service, node]
      }
    }
  }

  /** Keeps the name, and adds the fields `node`, `peers` and `service`; `service` is '' if it announces nothing. */
  trim(object: unknown): KubeObject | null {
    const name = textAt(object, 'metadata', 'name')
    if (name === '') return null
    const metadata = { name, namespace: '', labels: NONE, annotations: NONE }
    const node = this.#strings.share(textAt(object, 'metadata', 'labels', 'metallb.io/node'))
    const peers = this.protocol === 'bgp' ? this.#strings.share(peersOf(object)) : ''
    const isEmpty = this.protocol === 'bgp' && peers === ''
    return {
      apiVersion: '',
      kind: '',
      metadata,
      node,
      peers,
      service: isEmpty ? '' : this.#strings.share(serviceOf(object)),
    }
  }

  *replace(objects: readonly KubeObject[]): Generator<null> {
    this.#former = this.#groups
    this.#groups = new Map()
    for (const object of objects) yield this.apply(object)
    for (const groups of this.#former.values()) {
      for (const group of groups.values()) {
        for (const [name, tally] of group.tallies) {
          group.tallies.delete(name)
          this.#counting.end(tally, group)
          yield null
        }
      }
    }
  }

  apply(object: KubeObject): null {
    return this.#set(object, textAt(object, 'service'))
  }

  /** The labels may have been removed before the object was deleted; then all nodes are searched for it. */
  delete(object: KubeObject): null {
    const { name } = object.metadata
    const isOf = (node: string) => groupWith(name, this.#groups.get(node)) !== undefined
    const labelled = textAt(object, 'node')
    const node = isOf(labelled) ? labelled : (this.#groups.keys().find(isOf) ?? labelled)
    return this.#set({ ...object, node }, '')
  }

  /** Resource versions are not compared: the last event counts. */
  rewind(): void {}

  #set(object: KubeObject, service: string): null {
    const { name } = object.metadata
    const [node, peers] = [textAt(object, 'node'), textAt(object, 'peers')]
    const own = this.#groups.get(node) ?? new Map<string, Group>()
    const before = groupWith(name, own)
    const tally = before?.tallies.get(name)
    if (service === '' && !tally) return null
    if (tally?.service === service && before === own.get(peers)) return null
    before?.tallies.delete(name)
    if (service !== '') {
      const group = own.get(peers) ?? this.#newGroup(node, peers)
      own.set(peers, group)
      group.tallies.set(name, this.#counting.begin(service, group))
    }
    for (const [key, { tallies }] of own) if (tallies.size === 0) own.delete(key)
    if (own.size === 0) this.#groups.delete(node)
    else this.#groups.set(node, own)
    if (tally && before) this.#counting.end(tally, before)
    return null
  }

  #newGroup(node: string, names: string): Group {
    const peers = names === '' ? [] : names.split(COMMA)
    return { peers, counts: this.#counting.counts(node, peers), tallies: new Map() }
  }
}

/** A node has few groups: one for each list of BGPPeers that its Services have. */
function groupWith(name: string, groups: ReadonlyMap<string, Group> | undefined): Group | undefined {
  return groups?.values().find(({ tallies }) => tallies.has(name))
}

/** '' for a ServiceBGPStatus that is not complete yet, and for one without peers. */
function peersOf(object: unknown): string {
  return listAt(object, 'status', 'peers')
    .filter((peer) => typeof peer === 'string')
    .join(COMMA)
}

function serviceOf(object: unknown): string {
  const labels = fieldAt(object, 'metadata', 'labels')
  const [name, namespace] = [textAt(labels, 'metallb.io/service-name'), textAt(labels, 'metallb.io/service-namespace')]
  return name === '' || namespace === '' ? '' : `${namespace}/${name}`
}
