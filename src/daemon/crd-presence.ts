// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the CRDs of the configuration objects and the daemon's namespace still exist. Deleting one of them
 * cascades to its objects one by one, although no user chose to delete those objects.
 */
import { type KubeApi, KubeError } from '../kube/api.ts'
import {
  type ApiResource,
  CONFIG_RESOURCES,
  CUSTOM_RESOURCE_DEFINITIONS,
  GLOBAL_SERVICES,
  IP_ADDRESS_POOLS,
  NAMESPACES,
} from '../kube/api-resources.ts'
import { getRequiredObject } from '../kube/objects.ts'
import { computeRetryDelayMs } from '../kube/retry-backoff.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import type { CustomResource } from '../lib/kube-json.ts'

export type CrdPresenceOptions = Readonly<{
  api: KubeApi
  namespace: string
  clock: Clock
  /** Aborts all requests. */
  signal: AbortSignal
}>

/**
 * Returns the cause of a cascading deletion of a configuration object of this kind, or null if the object was deleted
 * deliberately. The caller also passes the object's creationTimestamp, or '' if it is unknown.
 */
export type CascadingDeletionCauseLookup = (kind: string, createdAt: string) => string | null

/** A CRD or namespace whose deletion cascades to configuration objects. */
type Dependency = Readonly<{
  description: string
  resource: ApiResource<CustomResource<unknown, unknown>>
  name: string
}>
/**
 * The observed state of a CRD or namespace. `reason` describes why it is no longer usable, or is null if it is intact.
 */
type DependencyState = Readonly<{
  description: string
  reason: string | null
  creationTimestamp: string
  isDenied?: boolean
}>

const POOLS_CRD = buildCrdDependency(IP_ADDRESS_POOLS)
const CRDS_BY_KIND: ReadonlyMap<string, Dependency> = new Map(
  [...CONFIG_RESOURCES, GLOBAL_SERVICES].map((resource) => [resource.kind, buildCrdDependency(resource)]),
)
/**
 * Number of consecutive denials after which a permission is considered missing. An API server that has just started
 * denies all requests for a second or two.
 */
const MAX_TRANSIENT_DENIALS = 5
const DENIAL_RETRY_MS = 1000
/**
 * Tolerated clock skew between API servers, in milliseconds. A CRD or namespace counts as recreated if it is newer than
 * the deleted object by more than this time. Objects that were created under a previous CRD usually exceed this margin.
 */
const MAX_CLOCK_SKEW_MS = 60_000

/** Returns whether objects of this kind are part of the configuration and are deleted together with their CRD. */
export function isConfigCrdKind(kind: string): boolean {
  return CRDS_BY_KIND.has(kind)
}

/** Determines whether configuration objects disappeared because their CRD or namespace was deleted. */
export class CrdPresenceChecker {
  readonly #options: CrdPresenceOptions
  readonly #namespaceDependency: Dependency
  /**
   * The CRDs and the namespace that this daemon has not had permission to read so far. A denial for one of them does
   * not indicate an uninstallation.
   */
  #neverPermitted: Promise<Set<Dependency>> | null = null

  constructor(options: CrdPresenceOptions) {
    const { namespace } = options
    this.#options = options
    this.#namespaceDependency = {
      description: `the namespace ${namespace}`,
      resource: NAMESPACES,
      name: namespace,
    }
  }

  /** Starts determining which CRDs and namespace this daemon has permission to read. */
  start(): void {
    this.#neverPermitted ??= this.#findNeverPermitted()
  }

  /**
   * Reads the namespace and the CRDs of the given kinds once, and returns a function that classifies deletions based on
   * that snapshot. Retries while the API server is unavailable.
   */
  async check(kinds: Iterable<string>): Promise<CascadingDeletionCauseLookup> {
    this.#neverPermitted ??= this.#findNeverPermitted()
    const neverPermitted = await this.#neverPermitted

    const crds = [...new Set(kinds)].flatMap((kind) => CRDS_BY_KIND.get(kind) ?? [])
    const dependencies = [...crds, this.#namespaceDependency]
    const readEntry = async (dependency: Dependency) => [dependency, await this.#read(dependency)] as const
    const states = new Map(await Promise.all(dependencies.map(readEntry)))

    // A denied read suggests an uninstallation only if the daemon once had the permission. If the daemon never had the
    // permission, the state of that CRD or namespace is dropped. It then cannot count as the cause of a deletion.
    //
    // One RBAC rule covers all CRDs, so the permission is tracked only for the CRD of the pools.
    for (const [dependency, { isDenied }] of states) {
      const representative = dependency === this.#namespaceDependency ? dependency : POOLS_CRD
      if (!isDenied) neverPermitted.delete(representative)
      else if (neverPermitted.has(representative)) states.delete(dependency)
    }

    return (kind, createdAt) => {
      const crd = CRDS_BY_KIND.get(kind)
      return (
        getDeletionCause(states.get(this.#namespaceDependency), createdAt) ??
        getDeletionCause(crd && states.get(crd), createdAt)
      )
    }
  }

  async #findNeverPermitted(): Promise<Set<Dependency>> {
    const dependencies = [POOLS_CRD, this.#namespaceDependency] // One RBAC rule covers all CRDs.
    const results = await Promise.all(dependencies.map((dependency) => this.#isForbidden(dependency)))
    return new Set(dependencies.filter((_, index) => results[index]))
  }

  async #isForbidden(dependency: Dependency): Promise<boolean> {
    const { clock, signal } = this.#options
    for (let attempt = 0; attempt < MAX_TRANSIENT_DENIALS; attempt++) {
      const { isDenied } = await this.#read(dependency)
      if (!isDenied) return false
      await sleep(clock, DENIAL_RETRY_MS, signal)
    }
    return true
  }

  /** Reads the state of a CRD or namespace, whose `reason` is null if it is intact. Retries until the signal aborts. */
  async #read({ description, resource, name }: Dependency): Promise<DependencyState> {
    const { api, clock, signal } = this.#options
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        const { metadata } = await getRequiredObject(api, resource, { name, signal })
        return {
          description,
          reason: metadata?.deletionTimestamp ? 'is being deleted' : null,
          creationTimestamp: metadata?.creationTimestamp ?? '',
        }
      } catch (error) {
        if (!(error instanceof KubeError)) throw error

        const { code } = error.kind
        if (code === 'notFound') return { description, reason: 'no longer exists', creationTimestamp: '' }
        if (code === 'forbidden' || code === 'unauthorized') {
          return { description, reason: 'can no longer be read (access denied)', creationTimestamp: '', isDenied: true }
        }

        await sleep(clock, computeRetryDelayMs(failures, error.kind.retryAfterMs, Math.random()), signal)
      }
    }
    return { description, reason: 'is no longer being checked', creationTimestamp: '' }
  }
}

function getDeletionCause(state: DependencyState | undefined, createdAt: string): string | null {
  if (!state) return null
  const { description, reason, creationTimestamp } = state
  if (reason !== null) return `${description} ${reason}`

  const isNewerThanObject = Date.parse(creationTimestamp) - Date.parse(createdAt) > MAX_CLOCK_SKEW_MS
  return isNewerThanObject ? `${description} was recreated` : null
}

function buildCrdDependency({ plural, group }: ApiResource): Dependency {
  const name = `${plural}.${group}`
  return { description: `the CRD ${name}`, resource: CUSTOM_RESOURCE_DEFINITIONS, name }
}
