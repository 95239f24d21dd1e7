// SPDX-License-Identifier: Apache-2.0
/** Lists the API objects that the diagnostics need, in parallel and once each, and records what could not be read. */

import type { CoreV1Event, V1DaemonSet, V1Pod } from '@kubernetes/client-node'
import { AnnouncementIndex } from '../../cluster-state/announcement-index.ts'
import type { Workload } from '../../diagnostics/rollout.ts'
import type { DiagnosticInput } from '../../diagnostics/status-response.ts'
import { ACCESS_EVENT_REASON } from '../../findings/access-problems.ts'
import { OTHER_LOAD_BALANCER_REASON } from '../../findings/catalogue.ts'
import { findStatusFieldManager } from '../../findings/competing-load-balancers.ts'
import { parseServiceLbServer, type ServiceLbServer } from '../../findings/servicelb.ts'
import { parseServiceStatus } from '../../ipam/service-status.ts'
import { hasKubeErrorCode, type KubeError } from '../../kube/api.ts'
import {
  ADDRESS_RESERVATIONS,
  type ApiResource,
  BGP_PEERS,
  BGP_SESSION_STATES,
  CONFIG_RESOURCES,
  CONFIGURATION_STATES,
  DAEMON_SETS,
  DEPLOYMENTS,
  EVENTS,
  GLOBAL_SERVICES,
  NAMESPACES,
  NODES,
  PODS,
  SERVICE_ACCOUNTS,
  SERVICE_BGP_STATUSES,
  SERVICE_CIDRS,
  SERVICE_L2_STATUSES,
  SERVICES,
} from '../../kube/api-resources.ts'
import { listAllObjects } from '../../kube/list.ts'
import type { ObjectStore } from '../../kube/reflector-store.ts'
import { ObjectTrimmer } from '../../kube/trim-cached-objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { AnyObject, Json } from '../../lib/kube-json.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { TimeSlicer } from '../../lib/time-slicer.ts'
import type { ServiceL2StatusStatus } from '../../model/resources.generated.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { describeError, findMissingCrd } from '../cluster/describe-error.ts'

type ListScope = Readonly<{ namespace?: string; fieldSelector?: string; labelSelector?: string }>

/** The Service `name` of a namespace, or all its Services if `name` is ''. */
export type ServiceSelection = Readonly<{ namespace: string; name: string }>

type ClusterListOptions = Readonly<{
  /** The namespace of the installation. */
  namespace: string
  toleratesMissingCrds: boolean
  /** Limits the LoadBalancer Services and their status objects. */
  selection: ServiceSelection | undefined
  /** These resources are not requested, and count as having no objects. */
  skipped: readonly ApiResource[] | undefined
  /** Resolves to the Services of other types that are needed, as `namespace/name`, or to null if all are. */
  otherServiceKeys: Promise<readonly string[] | null>
}>

/** Collects why inputs of the diagnostics could not be read. */
export class ReadFailures {
  readonly reasons: Partial<Record<DiagnosticInput, string>> = {}
  /** The error of each list whose CRD is not installed, by the name of the CRD. */
  readonly missingCrds = new Map<string, KubeError>()

  /**
   * Awaits the read of an input, and returns null if it fails with an OperationalError. Records a missing CRD in
   * `missingCrds`. Records the error in `reasons`, unless it only means that the cluster lacks an optional API.
   */
  async tolerate<T>(input: DiagnosticInput, reading: Promise<T>): Promise<T | null> {
    try {
      return await reading
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error

      const isAbsent = hasKubeErrorCode(error, 'notFound')
      // Kubernetes has ServiceCIDRs only since 1.33.
      if (isAbsent && input === 'ServiceCIDR') return null

      const missingCrd = isAbsent ? findMissingCrd(error) : null
      if (isAbsent && missingCrd !== null) this.missingCrds.set(missingCrd, error)

      // The controller runs without the CRD of AddressReservations, and then none exist.
      const isKnownToBeEmpty = isAbsent && input === 'AddressReservation'
      if (!isKnownToBeEmpty) this.reasons[input] = describeError(error)
      return null
    }
  }

  /** Awaits the list of a kind of configuration object. Only a missing CRD is tolerated. */
  async tolerateMissingCrd(listing: Promise<readonly KubeObject[]>): Promise<readonly KubeObject[]> {
    try {
      return await listing
    } catch (error) {
      if (!hasKubeErrorCode(error, 'notFound')) throw error
      this.missingCrds.set(findMissingCrd(error) ?? error.reason, error)
      this.reasons.Configuration = 'the configuration is unknown without its CRDs'
      return []
    }
  }
}

/** The listed objects. A field is null if its list failed. */
export type ClusterObjects = Awaited<ReturnType<typeof listFactObjects>> &
  Readonly<{
    /** The trimmed Services, Nodes, Namespaces, AddressReservations and configuration objects other than BGPPeers. */
    cached: readonly KubeObject[]
    /** See `ClusterFacts`. It is collected while listing, because trimming drops the managedFields of Services. */
    competingManagers: ReadonlyMap<string, string>
    serviceLbServers: readonly ServiceLbServer[]
    peers: readonly KubeObject[] | null
    announcements: AnnouncementIndex | null
    l2Statuses: readonly ServiceL2StatusStatus[]
    pods: readonly Json<V1Pod>[] | null
    /** The Deployments and DaemonSets of the installation's namespace that could be read. */
    workloads: readonly Workload[]
    daemonSets: readonly Json<V1DaemonSet>[] | null
    accessEvents: readonly Json<CoreV1Event>[] | null
    serviceAccounts: readonly AnyObject[] | null
  }>

/**
 * Lists the objects of the installation in `namespace`. Throws if the Services or the configuration objects other than
 * BGPPeers cannot be listed, because nothing can be diagnosed without them. With `toleratesMissingCrds`, a missing CRD
 * of a configuration kind is recorded as the unreadable input `Configuration` instead.
 */
export async function listClusterObjects(
  cluster: Cluster,
  { namespace, toleratesMissingCrds, selection, skipped, otherServiceKeys }: ClusterListOptions,
  failures: ReadFailures,
): Promise<ClusterObjects> {
  const lister = new Lister(cluster, skipped)
  const scope = { namespace }
  const statusScope = { namespace, ...(selection && { labelSelector: formatStatusSelector(selection) }) }
  const index = new AnnouncementIndex({ onChange: () => {}, onSessionsChanged: () => {} })
  const configResources = CONFIG_RESOURCES.filter((resource) => resource !== BGP_PEERS)

  // All lists run concurrently. A failure of a required list is held back until the optional lists have ended.
  const competingManagers = new Map<string, string>()
  const serviceLbServers: ServiceLbServer[] = []
  const l2Statuses: ServiceL2StatusStatus[] = []
  const required = Promise.allSettled([
    listNeededServices(
      (serviceScope) => lister.listServices(serviceScope, competingManagers),
      selection,
      otherServiceKeys,
    ),
    ...configResources
      .map((resource) => lister.listTrimmed(resource, scope))
      .map((listing) => (toleratesMissingCrds ? failures.tolerateMissingCrd(listing) : listing)),
  ])

  const [
    accessEvents,
    serviceAccounts,
    facts,
    deployments,
    daemonSets,
    pods,
    peers,
    l2Store,
    bgpStore,
    ...optionalLists
  ] = await Promise.all([
    failures.tolerate('Event', lister.listRaw(EVENTS, { ...scope, fieldSelector: `reason=${ACCESS_EVENT_REASON}` })),
    failures.tolerate('ServiceAccount', lister.listRaw(SERVICE_ACCOUNTS, scope)),
    listFactObjects(lister, namespace, failures),
    failures.tolerate('Deployment', lister.listRaw(DEPLOYMENTS, scope)),
    failures.tolerate('DaemonSet', lister.listRaw(DAEMON_SETS, scope)),
    failures.tolerate('Pod', lister.listRaw(PODS, scope)),
    failures.tolerate('BGPPeer', lister.listTrimmed(BGP_PEERS, scope)),
    // The status objects go straight into the index of announcements.
    failures.tolerate(
      'ServiceL2Status',
      lister.fill(index.createStatusStore('layer2'), SERVICE_L2_STATUSES, statusScope, ({ status = {} }) =>
        l2Statuses.push(status),
      ),
    ),
    failures.tolerate(
      'ServiceBGPStatus',
      lister.fill(index.createStatusStore('bgp'), SERVICE_BGP_STATUSES, statusScope),
    ),
    // These lists are the `optionalLists`, which join the required lists in `cached`.
    failures.tolerate('Node', lister.listNodes(serviceLbServers)),
    failures.tolerate('Namespace', lister.listTrimmed(NAMESPACES)),
    failures.tolerate('AddressReservation', lister.listTrimmed(ADDRESS_RESERVATIONS, scope)),
  ])

  const workloads = [...(deployments ?? []), ...(daemonSets ?? [])]
  const requiredLists = (await required).map((result) => {
    if (result.status === 'rejected') throw result.reason
    return result.value
  })
  const cached = [...requiredLists, ...optionalLists].flatMap((objects) => objects ?? [])

  for (const state of facts.sessionStates ?? []) addToStore(index.sessions, state)
  const isIndexComplete = l2Store !== null && bgpStore !== null
  const announcements = isIndexComplete ? index : null

  return {
    ...facts,
    cached,
    competingManagers,
    serviceLbServers,
    peers,
    announcements,
    l2Statuses,
    pods,
    workloads,
    daemonSets,
    accessEvents,
    serviceAccounts,
  }
}

/** Lists the selected LoadBalancer Services, and then those of other types that are needed. */
async function listNeededServices(
  list: (scope: ListScope) => Promise<readonly KubeObject[]>,
  selection: ClusterListOptions['selection'],
  otherServiceKeys: ClusterListOptions['otherServiceKeys'],
): Promise<readonly KubeObject[]> {
  if (selection?.name) return await list(selectServiceByKey(`${selection.namespace}/${selection.name}`))

  const scope = selection ? { namespace: selection.namespace } : {}
  let loadBalancers: readonly KubeObject[]
  try {
    loadBalancers = await list({ ...scope, fieldSelector: 'spec.type=LoadBalancer' })
  } catch (error) {
    // Kubernetes can select Services by type only since 1.31.
    if (hasKubeErrorCode(error, 'invalid')) return await list(scope)
    throw error
  }
  if (selection) return loadBalancers

  // If it is unknown which of the other Services are needed, all of them are listed.
  const keys = await otherServiceKeys
  const otherScopes = keys ? keys.map(selectServiceByKey) : [{ fieldSelector: 'spec.type!=LoadBalancer' }]
  const others = await Promise.all(otherScopes.map(list))
  return [loadBalancers, ...others].flat()
}

function selectServiceByKey(key: string): ListScope {
  const [namespace = '', name = ''] = key.split('/')
  return { namespace, fieldSelector: `metadata.name=${name}` }
}

/** Returns the label selector for the ServiceL2Status and ServiceBGPStatus objects of the selected Services. */
function formatStatusSelector({ namespace, name }: ServiceSelection): string {
  const nameRequirement = name === '' ? '' : `,metallb.io/service-name=${name}`
  return `metallb.io/service-namespace=${namespace}${nameRequirement}`
}

/** Lists the objects that are parsed into `ClusterFacts`. `namespace` is that of the installation. */
async function listFactObjects(lister: Lister, namespace: string, failures: ReadFailures) {
  const [globalServices, serviceCidrs, configurationStates, sessionStates, conflictEvents] = await Promise.all([
    failures.tolerate('GlobalService', lister.listRaw(GLOBAL_SERVICES, {})),
    failures.tolerate('ServiceCIDR', lister.listTrimmed(SERVICE_CIDRS)),
    failures.tolerate('ConfigurationState', lister.listRaw(CONFIGURATION_STATES, { namespace })),
    failures.tolerate('BGPSessionState', lister.listRaw(BGP_SESSION_STATES, { namespace })),
    failures.tolerate('Event', lister.listRaw(EVENTS, { fieldSelector: 'reason=AddressConflict' })),
  ])
  return { globalServices, serviceCidrs, configurationStates, sessionStates, conflictEvents }
}

function addToStore(store: ObjectStore, object: unknown): void {
  const trimmed = store.trim(object)
  if (trimmed) store.apply(trimmed)
}

/** Lists resources as streams, so that only what is kept of each object stays in memory. */
class Lister {
  readonly #cluster: Cluster
  readonly #skipped: readonly ApiResource[]
  readonly #slicer = new TimeSlicer()

  constructor(cluster: Cluster, skipped: readonly ApiResource[] = []) {
    this.#cluster = cluster
    this.#skipped = skipped
  }

  listTrimmed(resource: ApiResource, scope: ListScope = {}): Promise<readonly KubeObject[]> {
    const trimmer = new ObjectTrimmer(resource)
    return this.#list(resource, scope, (object) => trimmer.trim(object))
  }

  /**
   * Lists the trimmed Services. For each Service that the controller has left to another load balancer, records the
   * field manager of its status in `competingManagers`.
   */
  listServices(scope: ListScope, competingManagers: Map<string, string>): Promise<readonly KubeObject[]> {
    const trimmer = new ObjectTrimmer(SERVICES)
    return this.#list(SERVICES, scope, (service) => {
      const object = trimmer.trim(service)
      if (object && parseServiceStatus(object).condition?.reason === OTHER_LOAD_BALANCER_REASON) {
        competingManagers.set(`${object.metadata.namespace}/${object.metadata.name}`, findStatusFieldManager(service))
      }
      return object
    })
  }

  /** Lists the trimmed Nodes, and adds those that run ServiceLB to `servers`. Trimming drops the evidence for that. */
  listNodes(servers: ServiceLbServer[]): Promise<readonly KubeObject[]> {
    const trimmer = new ObjectTrimmer(NODES)
    return this.#list(NODES, {}, (node) => {
      const server = parseServiceLbServer(node)
      if (server) servers.push(server)
      return trimmer.trim(node)
    })
  }

  /** Lists objects as the API server sends them, without trimming. */
  async listRaw<T>(resource: ApiResource<T>, scope: ListScope): Promise<readonly T[]> {
    const objects: T[] = []
    await this.#list(resource, scope, (object) => {
      objects.push(object)
      return null
    })
    return objects
  }

  /** Adds the listed objects to `store`, and returns that store. `onObject` sees each of them untrimmed. */
  async fill<T>(
    store: ObjectStore,
    resource: ApiResource<T>,
    scope: ListScope,
    onObject?: (object: T) => void,
  ): Promise<ObjectStore> {
    await this.#list(resource, scope, (object) => {
      addToStore(store, object)
      onObject?.(object)
      return null
    })
    return store
  }

  /** Passes each listed object to `transform`, and returns those results that are not null. */
  async #list<T>(
    resource: ApiResource<T>,
    { namespace, ...query }: ListScope,
    transform: (object: T) => KubeObject | null,
  ): Promise<readonly KubeObject[]> {
    if (this.#skipped.includes(resource)) return []

    const { signal } = new AbortController() // Closing the API client aborts the request.
    const { api } = this.#cluster
    const list = await listAllObjects({ api, slicer: this.#slicer, signal, resource, namespace, query, transform })
    return list.objects
  }
}
