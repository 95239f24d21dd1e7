// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the connections to remote clusters, based on the Secrets with their kubeconfigs. A changed Secret causes a
 * reconnect, and the old connection stays in use until the new one works. An unusable Secret does not affect the
 * others.
 */

import { parseKubeconfig } from '../../../../kube/kubeconfig.ts'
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

type ClusterConnection = {
  /** Name and kubeconfig of the Secret that was used last. */
  source: string
  /** The Secret's annotation with the addresses of the DNS server. */
  nameServer?: string
  /** Why the Secret is unusable, or null if it is usable. */
  secretProblem: MemberProblem | null
  current: RemoteCluster | null
  /** A new connection that replaces `current` as soon as it works, or as soon as `current` fails. */
  next: RemoteCluster | null
  /** Whether the cluster has been read or found unreadable. */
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

  /** Returns the connection to a remote cluster, or null if there is none or its Secret is unusable. */
  get(name: string): RemoteCluster | null {
    return this.#connections.get(name)?.current ?? null
  }

  /** The `namespace/name` of every GlobalService in any remote cluster. */
  get services(): ReadonlySet<string> {
    return new Set(this.#connections.values().flatMap(({ current }) => current?.services ?? []))
  }

  /** Returns why a remote cluster cannot be read, or null if it can or its state is not known yet. */
  getProblem(name: string): MemberProblem | null {
    const connection = this.#connections.get(name)
    if (connection) return connection.secretProblem ?? connection.next?.problem ?? connection.current?.problem ?? null
    const message = `There is no Secret with the label ${KUBECONFIG_SECRET_CLUSTER_LABEL}: ${name} and a kubeconfig. Create it.`
    return { code: 'clusterUnreachable', message }
  }

  /** Applies watch events of the Secrets that have the cluster label. */
  applyEvents(events: readonly ObjectWatchEvent[]): void {
    const affected = new Set<string>()
    for (const { type, object } of events) {
      const { name } = object.metadata
      for (const secret of [this.#secrets.get(name), object]) affected.add(getClusterName(secret))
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
      return this.#options.onChange(ALL_GLOBAL_SERVICES)
    }

    const text = getNestedString(secret['data'], KUBECONFIG_KEY)
    const source = `${secret.metadata.name} ${text}`
    const connection = this.#connections.get(cluster) ?? {
      source: '',
      secretProblem: null,
      current: null,
      next: null,
      hasSynced: false,
    }
    this.#connections.set(cluster, connection)
    connection.nameServer = secret.metadata.annotations[NAME_SERVER_ANNOTATION] ?? ''
    if (connection.source === source) return this.#options.onChange(ALL_GLOBAL_SERVICES)
    connection.source = source

    const kubeconfig = Buffer.from(text, 'base64').toString()
    runInBackground(
      'reading a kubeconfig',
      this.#connect(cluster, connection, { name: secret.metadata.name, kubeconfig }),
    )
  }

  async #connect(
    cluster: string,
    connection: ClusterConnection,
    secret: Readonly<{ name: string; kubeconfig: string }>,
  ): Promise<void> {
    const { source } = connection
    const isCurrent = () => this.#connections.get(cluster) === connection && connection.source === source
    let created: RemoteCluster | null = null
    try {
      const access = await parseKubeconfig(secret.kubeconfig, `Secret ${secret.name}`)
      if (!isCurrent()) return
      const namespace = access.namespace === DEFAULT_NAMESPACE ? this.#options.namespace : access.namespace
      const onChange = (service: string) => this.#onClusterChange(connection, service)
      created = new RemoteCluster({ ...this.#options, name: cluster, access, namespace, onChange })
      connection.secretProblem = null
    } catch (error) {
      if (!(error instanceof OperationalError)) throw error
      if (!isCurrent()) return
      connection.secretProblem = { code: 'badKubeconfig', message: error.message }
    }
    connection.next?.close()
    connection.next = created
    this.#onClusterChange(connection, ALL_GLOBAL_SERVICES)
  }

  #onClusterChange(connection: ClusterConnection, service: string): void {
    if (connection.next && (connection.next.isAlive || !connection.current?.isAlive)) {
      connection.current?.close()
      connection.current = connection.next
      connection.next = null
    }
    connection.hasSynced ||=
      connection.secretProblem !== null || (connection.current !== null && isStateKnown(connection.current))
    this.#options.onChange(service)
  }

  #drop(cluster: string): void {
    const connection = this.#connections.get(cluster)
    this.#connections.delete(cluster)
    connection?.current?.close()
    connection?.next?.close()
  }
}

function getClusterName(secret: KubeObject | undefined): string {
  return secret?.metadata.labels[KUBECONFIG_SECRET_CLUSTER_LABEL] ?? ''
}

function isStateKnown(cluster: RemoteCluster): boolean {
  return cluster.isAlive || cluster.problem !== null
}
