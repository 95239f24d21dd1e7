// SPDX-License-Identifier: Apache-2.0
/**
 * Decides what we take from the spec of a GlobalService in a remote cluster, which may be compromised. Such a spec has one use:
 * our DNS servers must not deny its hostnames. It never reaches the balancer, ExternalDNS, health checks or our own Services.
 */
import type { KubeObject } from '../lib/object.ts'
import { listAt } from '../lib/unchecked.ts'
import { type Fingerprints, fingerprintOf } from './fingerprint.ts'
import type { GlobalService } from './global-service.ts'

/** The copy of a GlobalService in one remote cluster. */
export type RemoteCopy = Readonly<{
  /** The cluster can be read now. Otherwise this is what it had last. */
  isAlive: boolean
  fingerprints: Fingerprints
  /** The object with its spec; null if it has no hostnames, or if it exceeds the limits on what we store. */
  named: KubeObject | null
}>

/** The hostnames that remote copies of one GlobalService have. */
export type RemoteHostnames = Readonly<{
  /** Valid, in lower case, sorted and without duplicates. */
  hostnames: readonly string[]
  /** False if a copy is invalid or was not stored, so that its cluster may serve further hostnames. */
  isComplete: boolean
}>

/** Resolvers forget a remote cluster's hostname this soon after the cluster was removed. It is the default of `spec.ttl`. */
export const MAX_REMOTE_TTL_SECONDS = 10

const HOSTNAMES_FIELD = 'spec.hostnames'
const NO_HOSTNAMES = fingerprintOf([])
/** The fields that decide to which cluster a hostname leads. `spec.clusters` includes the weights. */
const ROUTING_FIELDS = ['spec.clusters', 'spec.policy', 'spec.strict']

/** Collects the hostnames of all copies, except of those that have the same ones as our own copy, whose fingerprints are `own`. */
export function collectRemoteHostnames(copies: readonly RemoteCopy[], own: Fingerprints | null): RemoteHostnames {
  const differing = copies.filter((copy) => {
    const fingerprint = copy.fingerprints[HOSTNAMES_FIELD]
    return !isValid(copy) || (fingerprint !== NO_HOSTNAMES && fingerprint !== own?.[HOSTNAMES_FIELD])
  })
  const usable = differing.filter(isUsable)
  const hostnames = usable.flatMap(({ named }) => listAt(named?.spec, 'hostnames'))
  return {
    hostnames: [...new Set(hostnames.map((hostname) => String(hostname).toLowerCase()))].toSorted(),
    isComplete: usable.length === differing.length,
  }
}

/**
 * Chooses the copy by which we answer for a GlobalService that our cluster lacks. Returns null if no copy is usable, or if the
 * copies disagree on where clients go: we cannot tell which cluster lies. Copies of readable clusters supersede the others.
 */
export function chooseRemoteCopy(copies: readonly RemoteCopy[]): KubeObject | null {
  const candidates = copies.filter((copy) => isValid(copy) && copy.fingerprints[HOSTNAMES_FIELD] !== NO_HOSTNAMES)
  const current = candidates.some(({ isAlive }) => isAlive) ? candidates.filter(({ isAlive }) => isAlive) : candidates
  const chosen = current.find(isUsable)
  const agrees = ({ fingerprints }: RemoteCopy) =>
    ROUTING_FIELDS.every((field) => fingerprints[field] === chosen?.fingerprints[field])
  // The status is dropped: it could name addresses for other clusters, and so evade the allowlist of its own cluster.
  return chosen?.named && current.every(agrees) ? { ...chosen.named, status: null } : null
}

/**
 * Returns the part of a remote spec that we act on. Every field is listed, so that the compiler asks for a decision about a new
 * one. `self` is our cluster, which is never a member, and `remoteClusters` are the names of all others.
 */
export function restrictRemoteSpec(
  spec: GlobalService,
  self: string,
  remoteClusters: readonly string[],
): GlobalService {
  return {
    namespace: spec.namespace,
    name: spec.name,
    createdMs: Number.MAX_SAFE_INTEGER,
    // It would exempt an address from the allowlist.
    address: null,
    // `collectRemoteHostnames` takes them from all copies.
    hostnames: [],
    ttlSeconds: Math.min(spec.ttlSeconds, MAX_REMOTE_TTL_SECONDS),
    clusters: (spec.clusters ?? remoteClusters).filter((name) => name !== self),
    policy: spec.policy,
    weights: spec.weights,
    // It would make us send requests of the remote cluster's choice to third clusters. The members report their health.
    healthCheck: null,
    failbackMs: spec.failbackMs,
    isStrict: spec.isStrict,
  }
}

/** An invalid spec has no fingerprints of single fields. */
function isValid({ fingerprints }: RemoteCopy): boolean {
  return HOSTNAMES_FIELD in fingerprints
}

function isUsable(copy: RemoteCopy): boolean {
  return isValid(copy) && copy.named !== null
}
