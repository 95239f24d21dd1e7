// SPDX-License-Identifier: Apache-2.0
/**
 * Compact index of the ServiceL2Status or ServiceBGPStatus objects of all speakers. There are 200,000 such objects for
 * 2,000 Services on 100 nodes, so the index stores only the name and the Service of each, grouped by node and BGPPeers.
 */
import type { ObjectStore } from '../kube/reflector-store.ts'
import { StringInterner } from '../kube/string-interner.ts'
import type { CustomResource } from '../lib/kube-json.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import type { ServiceBGPStatusStatus, ServiceL2StatusStatus } from '../model/resources.generated.ts'

/** A ServiceL2Status or a ServiceBGPStatus. */
export type L2BgpStatusObject = CustomResource<object, ServiceL2StatusStatus & ServiceBGPStatusStatus>

/**
 * What the index keeps of a status object. `peers` holds the BGPPeer names, joined by PEER_SEPARATOR. `service` is ''
 * if the object announces nothing.
 */
type TrimmedStatus = KubeObject & Readonly<{ node: string; peers: string; service: string }>

/**
 * The number of speaker status objects that report one Service as announced: in total, and those that are currently
 * active.
 */
export type L2BgpStatusObjectCount = {
  readonly service: string
  total: number
  active: number
}

/**
 * The ServiceL2Status or ServiceBGPStatus objects of one node that list the same BGPPeers. Either all of them count as
 * active announcements or none does.
 */
export type StatusObjectsWithSamePeers = {
  /** Names of the BGPPeers; empty for Layer 2. */
  readonly peers: readonly string[]
  isActive: boolean
  /** The counter of the announced Service, keyed by status object name. */
  readonly tallies: Map<string, L2BgpStatusObjectCount>
}

type StatusIndexHooks = Readonly<{
  /** Returns whether a new group with this node and these BGPPeers is active. */
  isActive(node: string, peers: StatusObjectsWithSamePeers['peers']): boolean
  onAdded(service: string, group: StatusObjectsWithSamePeers): L2BgpStatusObjectCount
  onRemoved(tally: L2BgpStatusObjectCount, group: StatusObjectsWithSamePeers): void
}>

const NONE = Object.freeze({})
/** The `service` of a status object that announces nothing. The index does not keep such an object. */
const NO_SERVICE = ''
/** Separator for joined BGPPeer names, which cannot contain a comma. */
const PEER_SEPARATOR = ','

/**
 * Reflector store for the ServiceL2Status or ServiceBGPStatus objects of all speakers, grouped by node and BGPPeers.
 */
export class L2BgpStatusObjectIndex implements ObjectStore {
  readonly protocol: 'layer2' | 'bgp'
  readonly #hooks: StatusIndexHooks
  readonly #strings = new StringInterner()
  /** Status groups keyed by node, then by the joined BGPPeer names. */
  #groups = new Map<string, Map<string, StatusObjectsWithSamePeers>>()
  /** The groups from before a relist that is in progress. Their objects stay counted until they are removed. */
  #previousGroups = new Map<string, Map<string, StatusObjectsWithSamePeers>>()

  constructor(protocol: 'layer2' | 'bgp', hooks: StatusIndexHooks) {
    this.protocol = protocol
    this.#hooks = hooks
  }

  /** Yields the status groups of one node. */
  *listGroups(node: string): Generator<StatusObjectsWithSamePeers> {
    for (const groups of [this.#groups, this.#previousGroups]) yield* groups.get(node)?.values() ?? []
  }

  /** Yields a pair of Service and node for each active status object. */
  *listAnnounced(): Generator<readonly [service: string, node: string]> {
    for (const [node, groups] of this.#groups) {
      for (const { isActive, tallies } of groups.values()) {
        if (!isActive) continue
        for (const { service } of tallies.values()) yield [service, node]
      }
    }
  }

  /**
   * Reduces a status object to its name, node, BGPPeers and Service. The other fields that a KubeObject requires are
   * left empty. Returns null if the object has no name.
   */
  trim(object: L2BgpStatusObject | null): TrimmedStatus | null {
    if (!object?.metadata?.name) return null

    const { name } = object.metadata
    const metadata = { name, namespace: '', labels: NONE, annotations: NONE }
    const node = this.#strings.intern(object.metadata.labels?.['metallb.io/node'] ?? '')
    const peers = this.protocol === 'bgp' ? this.#strings.intern(parsePeerNames(object)) : ''
    const isAnnouncing = reportsAnnouncement(this.protocol, object)
    const service = isAnnouncing ? this.#strings.intern(parseServiceKey(object)) : NO_SERVICE
    return { apiVersion: '', kind: '', metadata, node, peers, service }
  }

  /**
   * Replaces all objects after a relist. It counts the new objects before it removes the old ones, so that a Service
   * that stays announced never drops to a count of zero. Each yielded null lets the caller pause for the event loop.
   */
  *replace(objects: readonly TrimmedStatus[]): Generator<null> {
    this.#previousGroups = this.#groups
    this.#groups = new Map()
    for (const object of objects) yield this.apply(object)

    for (const groups of this.#previousGroups.values()) {
      for (const group of groups.values()) {
        for (const [name, tally] of group.tallies) {
          group.tallies.delete(name)
          this.#hooks.onRemoved(tally, group)
          yield null
        }
      }
    }
  }

  apply(object: TrimmedStatus): null {
    return this.#set(object, object.service)
  }

  /** Removes a status object. All nodes are searched if its labels were removed before the deletion. */
  delete(object: TrimmedStatus): null {
    const { name } = object.metadata
    const isOnNode = (node: string) => findGroup(name, this.#groups.get(node)) !== undefined
    const node = isOnNode(object.node) ? object.node : (this.#groups.keys().find(isOnNode) ?? object.node)
    return this.#set({ ...object, node }, NO_SERVICE)
  }

  /** Does nothing, because this store does not compare resource versions: the last event wins. */
  resetVersions(): void {}

  /**
   * Records that a status object now announces `service`, or removes the object if `service` is NO_SERVICE. The result
   * is always null, which tells the reflector that there is no watch event to emit.
   */
  #set({ metadata: { name }, node, peers }: TrimmedStatus, service: string): null {
    const nodeGroups = this.#groups.get(node) ?? new Map<string, StatusObjectsWithSamePeers>()
    const oldGroup = findGroup(name, nodeGroups)
    const oldTally = oldGroup?.tallies.get(name)

    const isRemoval = service === NO_SERVICE
    if (isRemoval && !oldTally) return null

    const isUnchanged = oldTally?.service === service && oldGroup === nodeGroups.get(peers)
    if (isUnchanged) return null

    oldGroup?.tallies.delete(name)
    if (!isRemoval) {
      const group = nodeGroups.getOrInsertComputed(peers, () => this.#createGroup(node, peers))
      group.tallies.set(name, this.#hooks.onAdded(service, group))
    }

    // Drop the groups that have become empty, and the node if it has no group left.
    for (const [key, { tallies }] of nodeGroups) {
      if (tallies.size === 0) nodeGroups.delete(key)
    }
    if (nodeGroups.size === 0) this.#groups.delete(node)
    else this.#groups.set(node, nodeGroups)

    // The removal is reported last, so that a Service whose object only changes its peers stays announced.
    if (oldTally && oldGroup) this.#hooks.onRemoved(oldTally, oldGroup)
    return null
  }

  #createGroup(node: string, names: string): StatusObjectsWithSamePeers {
    const peers = names === '' ? [] : names.split(PEER_SEPARATOR)
    return { peers, isActive: this.#hooks.isActive(node, peers), tallies: new Map() }
  }
}

/**
 * Returns the group that contains the named status object. A linear search suffices, because a node has only one group
 * per distinct list of BGPPeers.
 */
function findGroup(
  name: string,
  groups: ReadonlyMap<string, StatusObjectsWithSamePeers> | undefined,
): StatusObjectsWithSamePeers | undefined {
  return groups?.values().find(({ tallies }) => tallies.has(name))
}

/**
 * Returns whether a ServiceL2Status or ServiceBGPStatus says that its node announces the Service. The labels alone are
 * not enough, because a restore from a backup brings back the objects of former nodes without their status.
 */
export function reportsAnnouncement(protocol: 'layer2' | 'bgp', object: L2BgpStatusObject): boolean {
  if (protocol === 'bgp') return parsePeerNames(object) !== ''
  return (object.status?.node ?? '') !== ''
}

/** Returns the joined status.peers of a ServiceBGPStatus, or '' if it has no status or no peers. */
function parsePeerNames({ status }: L2BgpStatusObject): string {
  return status?.peers?.join(PEER_SEPARATOR) ?? ''
}

function parseServiceKey({ metadata }: L2BgpStatusObject): string {
  const { 'metallb.io/service-name': name, 'metallb.io/service-namespace': namespace } = metadata?.labels ?? {}
  return name && namespace ? `${namespace}/${name}` : ''
}
