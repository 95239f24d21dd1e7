// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that the CRDs of the configuration objects and the daemon's namespace still exist. Deleting one of them
 * cascades to its objects one by one, although no user chose to delete those objects.
 */
import { type KubeApi, KubeFault } from '../../kube/api.ts'
import { pauseMs } from '../../kube/backoff.ts'
import {
  CONFIGURATION,
  CUSTOM_RESOURCE_DEFINITIONS,
  GLOBAL_SERVICES,
  IP_ADDRESS_POOLS,
  NAMESPACES,
  pathOf,
  type Resource,
} from '../../kube/resource.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { textAt } from '../../lib/unchecked.ts'

export type InstallationOptions = Readonly<{
  api: KubeApi
  namespace: string
  clock: Clock
  /** Aborts all requests. */
  signal: AbortSignal
}>

/**
 * Returns the cause of a cascading deletion of an object of this kind, or null if the object was deleted deliberately.
 * `createdAt` is the object's creationTimestamp, or '' if unknown.
 */
export type Judge = (kind: string, madeAt: string) => string | null

/** A CRD or namespace whose deletion cascades to configuration objects. */
type Ground = Readonly<{ what: string; path: string }>
/**
 * The observed state of a CRD or namespace. `reason` describes why it is no longer usable, or is null if it is intact.
 */
type Finding = Readonly<{ what: string; why: string | null; since: string }>

const POOLS = groundOf(IP_ADDRESS_POOLS)
const DEFINITIONS: ReadonlyMap<string, Ground> = new Map(
  [...CONFIGURATION, GLOBAL_SERVICES].map((resource) => [resource.kind, groundOf(resource)]),
)
/** Timeout of one API request in milliseconds. */
const PATIENCE_MS = 2000
/**
 * Number of consecutive denials after which a permission is considered missing. An API server that has just started
 * denies all requests for a second or two.
 */
const PASSING_REFUSALS = 5
const PASSING_MS = 1000
/**
 * Tolerated clock skew between API servers in milliseconds. Objects that were created under a previous CRD are usually
 * older than that.
 */
const SKEW_MS = 60_000
const BARRED = 'may not be read any more'
const GONE: Readonly<Record<string, string>> = {
  notFound: 'is gone',
  forbidden: BARRED,
  unauthorized: BARRED,
}

/** Returns whether objects of this kind are part of the configuration and are deleted together with their CRD. */
export function isDefined(kind: string): boolean {
  return DEFINITIONS.has(kind)
}

/** Determines whether configuration objects disappeared because their CRD or namespace was deleted. */
export class Installation {
  readonly #options: InstallationOptions
  readonly #home: Ground
  /**
   * The dependencies that this daemon never had permission to read. A later denial for one of them does not indicate an
   * uninstallation.
   */
  #barred: Promise<ReadonlySet<Ground>> | null = null

  constructor(options: InstallationOptions) {
    const { namespace } = options
    this.#options = options
    this.#home = { what: `the namespace ${namespace}`, path: pathOf(NAMESPACES, { name: namespace }) }
  }

  /** Starts determining which CRDs and namespace this daemon has permission to read. */
  begin(): void {
    this.#barred ??= this.#findBarred()
  }

  /**
   * Reads the namespace and the CRDs of the given kinds once, and returns a function that classifies deletions based on
   * that snapshot. Retries while the API server is unavailable.
   */
  async look(kinds: Iterable<string>): Promise<Judge> {
    const barred = await (this.#barred ??= this.#findBarred())
    const definitions = [...new Set(kinds)].flatMap((kind) => DEFINITIONS.get(kind) ?? [])
    const grounds = [...(barred.has(POOLS) ? [] : definitions), ...(barred.has(this.#home) ? [] : [this.#home])]
    const found = new Map(await Promise.all(grounds.map(async (ground) => [ground, await this.#read(ground)] as const)))
    return (kind, madeAt) => {
      const definition = DEFINITIONS.get(kind)
      return reasonOf(found.get(this.#home), madeAt) ?? reasonOf(definition && found.get(definition), madeAt)
    }
  }

  async #findBarred(): Promise<ReadonlySet<Ground>> {
    const grounds = [POOLS, this.#home] // One RBAC rule covers all CRDs.
    const answers = await Promise.all(grounds.map((ground) => this.#isBarred(ground)))
    return new Set(grounds.filter((_, index) => answers[index]))
  }

  async #isBarred(ground: Ground): Promise<boolean> {
    const { clock, signal } = this.#options
    for (let times = 0; times < PASSING_REFUSALS; times++) {
      if ((await this.#read(ground)).why !== BARRED) return false
      await sleep(clock, PASSING_MS, signal)
    }
    return true
  }

  async #read({ what, path }: Ground): Promise<Finding> {
    const { api, clock, signal } = this.#options
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        const object = await api.request({ method: 'GET', path, timeoutMs: PATIENCE_MS, signal })
        const isGoing = textAt(object, 'metadata', 'deletionTimestamp') !== ''
        return {
          what,
          why: isGoing ? 'is being deleted' : null,
          since: textAt(object, 'metadata', 'creationTimestamp'),
        }
      } catch (thrown) {
        if (!(thrown instanceof KubeFault)) throw thrown
        const why = GONE[thrown.kind.code]
        if (why !== undefined) return { what, why, since: '' }
        await sleep(clock, pauseMs(failures, thrown.kind.retryAfterMs, Math.random()), signal)
      }
    }
    return { what, why: 'is not looked at any more', since: '' }
  }
}

function reasonOf(finding: Finding | undefined, madeAt: string): string | null {
  if (!finding) return null
  const { what, why, since } = finding
  if (why !== null) return `${what} ${why}`
  return Date.parse(since) - Date.parse(madeAt) > SKEW_MS ? `${what} was made anew` : null
}

function groundOf({ plural, group }: Resource): Ground {
  const name = `${plural}.${group}`
  return { what: `the definition ${name}`, path: pathOf(CUSTOM_RESOURCE_DEFINITIONS, { name }) }
}
