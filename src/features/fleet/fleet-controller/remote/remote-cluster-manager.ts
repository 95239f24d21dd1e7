// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the connections to remote clusters, based on the Secrets with their kubeconfigs. A changed Secret causes a
 * reconnect, and the old connection stays in use until the new one works. An unusable Secret does not affect the
 * others.
 */

import { isDeepStrictEqual } from 'node:util'
import { parseKubeconfig } from '../../../../daemon/kubeconfig.ts'
import { runInBackground } from '../../../../lib/background-task.ts'
import { OperationalError } from '../../../../lib/errors.ts'
import type { KubeObject, ObjectWatchEvent } from '../../../../lib/kube-object.ts'
import { getNestedString } from '../../../../lib/unstructured.ts'
import { KUBECONFIG_SECRET_CLUSTER_LABEL, NAME_SERVER_ANNOTATION } from '../../../../model/fleet/fleet-objects.ts'
import { ALL_GLOBAL_SERVICES } from '../../policy/global-service.ts'
import { isValidClusterName } from '../../policy/global-service-status-codec.ts'
import type { MemberProblem } from '../../policy/member-problems.ts'
import { RemoteCluster, type RemoteClusterOptions } from './remote-cluster.ts'

const KUBECONFIG_KEY = 'kubeconfig'
/** Namespace of a kubeconfig context that does not specify one. */
const DEFAULT_NAMESPACE = 'default'

export type RemoteClusterManagerOptions = Omit<RemoteClusterOptions, 'name' | 'access'> &
  Readonly<{
    /** Name of the local cluster. Its Secret is ignored, because users apply the same Secrets to all clusters. */
    self: string
  }>

/** Read-only view of the remote clusters that the reconciler uses. Simulations implement it without API servers. */
export type RemoteClusterReader = Pick<RemoteClusterManager, 'names' | 'hasSynced' | 'services' | 'getProblem'> &
  Readonly<{
    get(
      name: string,
    ): Pick<
      RemoteCluster,
      'getGlobalService' | 'isStatusConfirmed' | 'isAlive' | 'isResponding' | 'clockSkewMs' | 'pools'
    > | null
  }>

/** The content of a Secret that a connection is made from. `encodedKubeconfig` is in base64. */
type Credentials = Readonly<{ secretName: string; encodedKubeconfig: string }>

/**
 * - `pending`: the first kubeconfig is being parsed
 * - `connected`: `current` was made from the last kubeconfig that was parsed; its cluster may still be unreachable
 * - `reconnecting`: `next` replaces `current` as soon as `next` works or `current` fails
 * - `invalidSecret`: the Secret is unusable; the connection from an earlier Secret, if any, stays in use
 */
type ConnectionState = Readonly<
  | { phase: 'pending'; current: null }
  | { phase: 'connected'; current: RemoteCluster }
  | { phase: 'reconnecting'; current: RemoteCluster; next: RemoteCluster }
  | { phase: 'invalidSecret'; current: RemoteCluster | null; problem: MemberProblem }
>

type ClusterConnection = {
  /** The credentials that were seen last. They may still be being parsed. */
  credentials: Credentials
  /** The Secret's annotation with the addresses of the DNS server. */
  nameServer: string
  state: ConnectionState
  /** Whether the cluster has been read or found unreadable at least once. A reconnect does not reset this. */
  hasSynced: boolean
}

/** Maintains one connection per remote cluster for which a kubeconfig Secret exists. */
export class RemoteClusterManager {
  readonly #options: RemoteClusterManagerOptions
  readonly #secrets = new Map<string, KubeObject>()
  readonly #connections = new Map<string, ClusterConnection>()

  constructor(options: RemoteClusterManagerOptions) {
    this.#options = options
  }

  /** Sorted names of all remote clusters. */
  get names(): readonly string[] {
    return [...this.#connections.keys()].toSorted()
  }

  /** DNS server addresses from each cluster's Secret, keyed and sorted by cluster name. */
  get nameServers(): ReadonlyMap<string, string> {
    return new Map(this.names.map((name) => [name, this.#connections.get(name)?.nameServer ?? '']))
  }

  /** Whether every remote cluster has been read or found unreadable. */
  get hasSynced(): boolean {
    return this.#connections.values().every((connection) => connection.hasSynced)
  }

  /** Returns the connection to a remote cluster, or null if the cluster has had no usable Secret. */
  get(name: string): RemoteCluster | null {
    return this.#connections.get(name)?.state.current ?? null
  }

  /** The `namespace/name` of every GlobalService in any remote cluster. */
  get services(): ReadonlySet<string> {
    return new Set(this.#connections.values().flatMap(({ state }) => state.current?.services ?? []))
  }

  /** Returns why a remote cluster cannot be read, or null if it can or its state is not known yet. */
  getProblem(name: string): MemberProblem | null {
    const state = this.#connections.get(name)?.state
    if (!state) {
      const message = `There is no Secret with the label ${KUBECONFIG_SECRET_CLUSTER_LABEL}: ${name} and a kubeconfig. Create it.`
      return { code: 'clusterUnreachable', message }
    }

    if (state.phase === 'invalidSecret') return state.problem
    if (state.phase === 'reconnecting') return state.next.problem ?? state.current.problem
    return state.current?.problem ?? null
  }

  /** Applies watch events of the Secrets that have the cluster label. */
  applyEvents(events: readonly ObjectWatchEvent[]): void {
    const affected = new Set<string>()
    for (const { type, object } of events) {
      const { name } = object.metadata

      // If the label has changed, the cluster that the Secret named before is affected too.
      affected.add(getClusterName(this.#secrets.get(name)))
      affected.add(getClusterName(object))

      if (type === 'applied') this.#secrets.set(name, object)
      else this.#secrets.delete(name)
    }

    for (const cluster of affected) {
      if (isValidClusterName(cluster) && cluster !== this.#options.self) this.#reconcileCluster(cluster)
    }
  }

  close(): void {
    for (const cluster of this.#connections.keys()) this.#drop(cluster)
  }

  /**
   * Connects to, reconnects to or drops a cluster to match its Secret. If it has several Secrets, the first by name is
   * used.
   */
  #reconcileCluster(cluster: string): void {
    const secrets = [...this.#secrets.values()].filter((secret) => getClusterName(secret) === cluster)
    const [secret] = secrets.toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1))
    if (!secret) {
      this.#drop(cluster)
      this.#options.onChange(ALL_GLOBAL_SERVICES)
      return
    }

    const nameServer = secret.metadata.annotations[NAME_SERVER_ANNOTATION] ?? ''
    const credentials = {
      secretName: secret.metadata.name,
      encodedKubeconfig: getNestedString(secret['data'], KUBECONFIG_KEY),
    }
    const existing = this.#connections.get(cluster)
    if (existing && isDeepStrictEqual(existing.credentials, credentials)) {
      existing.nameServer = nameServer
      this.#options.onChange(ALL_GLOBAL_SERVICES)
      return
    }

    const connection = existing ?? createPendingConnection(credentials)
    connection.credentials = credentials
    connection.nameServer = nameServer
    this.#connections.set(cluster, connection)
    runInBackground('reading a kubeconfig', this.#connect(cluster, connection))
  }

  /**
   * Parses the kubeconfig and opens a new connection. An existing connection stays in use until the new one replaces
   * it.
   */
  async #connect(cluster: string, connection: ClusterConnection): Promise<void> {
    const { credentials } = connection
    const kubeconfig = Buffer.from(credentials.encodedKubeconfig, 'base64')
    // The Secret may be changed or deleted while its kubeconfig is being parsed.
    const isSuperseded = () =>
      this.#connections.get(cluster) !== connection || !isDeepStrictEqual(connection.credentials, credentials)

    try {
      const access = await parseKubeconfig(kubeconfig, `Secret ${credentials.secretName}`)
      if (isSuperseded()) return

      // If the kubeconfig names no namespace, the remote cluster is assumed to use the same one as the local cluster.
      const namespace = access.namespace === DEFAULT_NAMESPACE ? this.#options.namespace : access.namespace
      const onChange = (service: string) => this.#onClusterChange(connection, service)
      const next = new RemoteCluster({ ...this.#options, name: cluster, access, namespace, onChange })

      closeNext(connection.state)
      const { current } = connection.state
      connection.state = current ? { phase: 'reconnecting', current, next } : { phase: 'connected', current: next }
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      if (isSuperseded()) return

      closeNext(connection.state)
      const problem: MemberProblem = { code: 'badKubeconfig', message: error.message }
      connection.state = { phase: 'invalidSecret', current: connection.state.current, problem }
    }

    this.#onClusterChange(connection, ALL_GLOBAL_SERVICES)
  }

  /** Switches to the new connection once it works or the old one has failed, and passes the change on. */
  #onClusterChange(connection: ClusterConnection, service: string): void {
    const { state } = connection
    if (state.phase === 'reconnecting' && (state.next.isAlive || !state.current.isAlive)) {
      state.current.close()
      connection.state = { phase: 'connected', current: state.next }
    }

    connection.hasSynced ||= isReachabilityKnown(connection.state)
    this.#options.onChange(service)
  }

  #drop(cluster: string): void {
    const connection = this.#connections.get(cluster)
    if (!connection) return

    this.#connections.delete(cluster)
    connection.state.current?.close()
    closeNext(connection.state)
  }
}

function getClusterName(secret: KubeObject | undefined): string {
  return secret?.metadata.labels[KUBECONFIG_SECRET_CLUSTER_LABEL] ?? ''
}

function createPendingConnection(credentials: Credentials): ClusterConnection {
  return { credentials, nameServer: '', state: { phase: 'pending', current: null }, hasSynced: false }
}

/** Closes the connection that is waiting to replace the current one, if there is such a connection. */
function closeNext(state: ConnectionState): void {
  if (state.phase === 'reconnecting') state.next.close()
}

function isReachabilityKnown(state: ConnectionState): boolean {
  if (state.phase === 'pending') return false
  if (state.phase === 'invalidSecret') return true
  return state.current.isAlive || state.current.problem !== null
}
