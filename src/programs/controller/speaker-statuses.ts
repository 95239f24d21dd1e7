// SPDX-License-Identifier: Apache-2.0
/**
 * Compact index of the ServiceL2Status or ServiceBGPStatus objects of all speakers. There are 200,000 of them for 2,000
 * Services on 100 nodes, so only the name and Service of each are stored, grouped by node and BGPPeers.
 */
import type { Knowledge } from '../../kube/known.ts'
import { Strings } from '../../kube/strings.ts'
import type { KubeObject } from '../../lib/object.ts'
import { fieldAt, listAt, textAt } from '../../lib/unchecked.ts'

/**
 * The number of speaker status objects that report one Service as announced: in total, and those that are currently
 * active.
 */
export type Tally = {
  readonly service: string
  objects: number
  count: number
}

/** The status objects of one node that list the same BGPPeers. They become active or inactive together. */
export type Group = {
  /** Names of the BGPPeers; empty for Layer 2. */
  readonly peers: readonly string[]
  counts: boolean
  /** The counter of the announced Service, keyed by status object name. */
  readonly tallies: Map<string, Tally>
}

type StatusCounting = Readonly<{
  /** Returns whether a new group with this node and these BGPPeers is active. */
  counts(node: string, peers: Group['peers']): boolean
  begin(service: string, group: Group): Tally
  end(tally: Tally, group: Group): void
}>

const NONE = Object.freeze({})
/** Separator for joined BGPPeer names, which cannot contain a comma. */
const COMMA = ','

/**
 * Reflector store for the ServiceL2Status or ServiceBGPStatus objects of all speakers, grouped by node and BGPPeers.
 */
export class SpeakerStatuses implements Knowledge {
  readonly protocol: 'layer2' | 'bgp'
  readonly #counting: StatusCounting
  readonly #strings = new Strings()
  /** Status groups keyed by node, then by the joined BGPPeer names. */
  #groups = new Map<string, Map<string, Group>>()
  /** The groups from before a relist that is in progress. Their objects stay counted until they are removed. */
  #former = new Map<string, Map<string, Group>>()

  constructor(protocol: 'layer2' | 'bgp', counting: StatusCounting) {
    this.protocol = protocol
    this.#counting = counting
  }

  /** Yields the status groups of one node. */
  *of(node: string): Generator<Group> {
    for (const groups of [this.#groups, this.#former]) yield* groups.get(node)?.values() ?? []
  }

  /** Yields a pair of Service and node for each active status object. */
  *announced(): Generator<readonly [service: string, node: string]> {
    for (const [node, groups] of this.#groups) {
      for (const { counts, tallies } of groups.values()) {
        if (counts) for (const { service } of tallies.values()) yield [service, node]
      }
    }
  }

  /**
   * Reduces a status object to its name and the fields `node`, `peers` and `service`. `service` is '' if the object
   * announces nothing.
   */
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

  /** Removes a status object. All nodes are searched if its labels were removed before the deletion. */
  delete(object: KubeObject): null {
    const { name } = object.metadata
    const isOf = (node: string) => groupWith(name, this.#groups.get(node)) !== undefined
    const labelled = textAt(object, 'node')
    const node = isOf(labelled) ? labelled : (this.#groups.keys().find(isOf) ?? labelled)
    return this.#set({ ...object, node }, '')
  }

  /** Does nothing, because this store does not compare resource versions: the last event wins. */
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

/**
 * Returns the group that contains the named status object. A linear search suffices, because a node has only one group
 * per distinct list of BGPPeers.
 */
function groupWith(name: string, groups: ReadonlyMap<string, Group> | undefined): Group | undefined {
  return groups?.values().find(({ tallies }) => tallies.has(name))
}

/** Returns the joined status.peers of a ServiceBGPStatus, or '' if it has no status or no peers. */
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
