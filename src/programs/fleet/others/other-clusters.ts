// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the connections to remote clusters, based on the Secrets with their kubeconfigs. A changed Secret causes a
 * reconnect, and the old connection stays in use until the new one works. An unusable Secret does not affect the
 * others.
 */
import type { MemberProblem } from '../../../fleet/problems.ts'
import { isName } from '../../../fleet/report.ts'
import { parseKubeconfig } from '../../../kube/kubeconfig.ts'
import { Fault } from '../../../lib/fault.ts'
import type { KubeObject, ObjectEvent } from '../../../lib/object.ts'
import { supervise } from '../../../lib/supervise.ts'
import { textAt } from '../../../lib/unchecked.ts'
import { OtherCluster, type OtherClusterOptions } from './other-cluster.ts'

/** Label on a kubeconfig Secret whose value is the name of the cluster that it connects to. */
export const CLUSTER_LABEL = 'fleet.metallb.io/cluster'
/** Annotation on a kubeconfig Secret with the addresses of that cluster's DNS server. */
const NAME_SERVER = 'fleet.metallb.io/name-server'
const KEY = 'kubeconfig'
/** Namespace of a kubeconfig context that does not specify one. */
const DEFAULT_NAMESPACE = 'default'

export type OtherClustersOptions = Omit<OtherClusterOptions, 'name' | 'access'> &
  Readonly<{
    /** Name of the local cluster. Its Secret is ignored, because users apply the same Secrets to all clusters. */
    self: string
  }>

/** Read-only view of the remote clusters that the reconciler uses. Simulations implement it without API servers. */
export type RemoteClusters = Pick<OtherClusters, 'names' | 'isSettled' | 'services' | 'problemOf'> &
  Readonly<{
    get(name: string): Pick<OtherCluster, 'said' | 'confirms' | 'isAlive' | 'isAnswering' | 'clockMs' | 'pools'> | null
  }>

type Link = {
  /** Name and kubeconfig of the Secret that was used last. */
  source: string
  /** The Secret's annotation with the addresses of the DNS server. */
  nameServer?: string
  /** Why the Secret is unusable, or null if it is usable. */
  flaw: MemberProblem | null
  current: OtherCluster | null
  /** A new connection that replaces `current` as soon as it works, or as soon as `current` fails. */
  next: OtherCluster | null
  /** Whether the cluster has been read or found unreadable. */
  isSettled: boolean
}

/** Maintains one connection per remote cluster for which a kubeconfig Secret exists. */
export class OtherClusters {
  readonly #options: OtherClustersOptions
  readonly #secrets = new Map<string, KubeObject>()
  readonly #links = new Map<string, Link>()

  constructor(options: OtherClustersOptions) {
    this.#options = options
  }

  /** Sorted names of all remote clusters. */
  get names(): readonly string[] {
    return [...this.#links.keys()].toSorted()
  }

  /** DNS server addresses from each cluster's Secret, keyed and sorted by cluster name. */
  get nameServers(): ReadonlyMap<string, string> {
    return new Map(this.names.map((name) => [name, this.#links.get(name)?.nameServer ?? '']))
  }

  /** Whether every remote cluster has been read or found unreadable. */
  get isSettled(): boolean {
    return this.#links.values().every((link) => link.isSettled)
  }

  /** Returns the connection to a remote cluster, or null if there is none or its Secret is unusable. */
  get(name: string): OtherCluster | null {
    return this.#links.get(name)?.current ?? null
  }

  /** The `namespace/name` of every GlobalService in any remote cluster. */
  get services(): ReadonlySet<string> {
    return new Set(this.#links.values().flatMap(({ current }) => current?.services ?? []))
  }

  /** Returns why a remote cluster cannot be read, or null if it can or its state is not known yet. */
  problemOf(name: string): MemberProblem | null {
    const link = this.#links.get(name)
    if (link) return link.flaw ?? link.next?.problem ?? link.current?.problem ?? null
    const message = `there is no Secret with the label ${CLUSTER_LABEL}: ${name} and a kubeconfig; create it`
    return { code: 'clusterUnreachable', message }
  }

  /** Applies watch events of the Secrets that have the cluster label. */
  take(events: readonly ObjectEvent[]): void {
    const touched = new Set<string>()
    for (const { type, object } of events) {
      const { name } = object.metadata
      for (const secret of [this.#secrets.get(name), object]) touched.add(clusterOf(secret))
      if (type === 'applied') this.#secrets.set(name, object)
      else this.#secrets.delete(name)
    }
    for (const cluster of touched) if (isName(cluster) && cluster !== this.#options.self) this.#look(cluster)
  }

  close(): void {
    for (const cluster of this.#links.keys()) this.#drop(cluster)
  }

  /**
   * Connects to, reconnects to or drops a cluster to match its Secret. If it has several Secrets, the first by name is
   * used.
   */
  #look(cluster: string): void {
    const secrets = [...this.#secrets.values()].filter((secret) => clusterOf(secret) === cluster)
    const [secret] = secrets.toSorted((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1))
    if (!secret) {
      this.#drop(cluster)
      return this.#options.onChange(null)
    }
    const text = textAt(secret['data'], KEY)
    const source = `${secret.metadata.name} ${text}`
    const link = this.#links.get(cluster) ?? { source: '', flaw: null, current: null, next: null, isSettled: false }
    this.#links.set(cluster, link)
    link.nameServer = secret.metadata.annotations[NAME_SERVER] ?? ''
    if (link.source === source) return this.#options.onChange(null)
    link.source = source
    const kubeconfig = Buffer.from(text, 'base64').toString()
    supervise('reading a kubeconfig', this.#connect(cluster, link, { name: secret.metadata.name, kubeconfig }))
  }

  async #connect(cluster: string, link: Link, secret: Readonly<{ name: string; kubeconfig: string }>): Promise<void> {
    const { source } = link
    const isCurrent = () => this.#links.get(cluster) === link && link.source === source
    let opened: OtherCluster | null = null
    try {
      const access = await parseKubeconfig(secret.kubeconfig, `Secret ${secret.name}`)
      if (!isCurrent()) return
      const namespace = access.namespace === DEFAULT_NAMESPACE ? this.#options.namespace : access.namespace
      const onChange = (service: string | null) => this.#heard(link, service)
      opened = new OtherCluster({ ...this.#options, name: cluster, access, namespace, onChange })
      link.flaw = null
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      if (!isCurrent()) return
      link.flaw = { code: 'badKubeconfig', message: thrown.message }
    }
    link.next?.close()
    link.next = opened
    this.#heard(link, null)
  }

  #heard(link: Link, service: string | null): void {
    if (link.next && (link.next.isAlive || !link.current?.isAlive)) {
      link.current?.close()
      link.current = link.next
      link.next = null
    }
    link.isSettled ||= link.flaw !== null || (link.current !== null && isSettled(link.current))
    this.#options.onChange(service)
  }

  #drop(cluster: string): void {
    const link = this.#links.get(cluster)
    this.#links.delete(cluster)
    link?.current?.close()
    link?.next?.close()
  }
}

function clusterOf(secret: KubeObject | undefined): string {
  return secret?.metadata.labels[CLUSTER_LABEL] ?? ''
}

function isSettled(cluster: OtherCluster): boolean {
  return cluster.isAlive || cluster.problem !== null
}
