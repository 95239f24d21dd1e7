// SPDX-License-Identifier: Apache-2.0
/**
 * Name of the ConfigMap from which speakers learn which fleet controller issues permits, the time-limited
 * authorizations to announce a single-active address (model/fleet/announce-permit-codec.ts). Tenants cannot write to the daemons'
 * namespace, so they cannot choose where speakers send permit requests or whose signature is trusted.
 *
 * The Lease of the fleet controllers is not used for this, because every renewal would be sent to every speaker and
 * written to its on-disk copy of the watched objects.
 */
import { CONFIG_MAPS } from '../kube/api-resources.ts'
import type { WatchedResource } from '../kube/informer-set.ts'
import type { ObjectWatchEvent } from '../lib/kube-object.ts'
import { getNestedString } from '../lib/unstructured.ts'

export const PERMIT_ISSUER_CONFIG_MAP = 'metallb-permit-issuer'

/**
 * Returns the watch specification for the ConfigMap that names the fleet controller which authorizes announcements of
 * single-active addresses. The watch is optional: only strict GlobalServices need it, so a missing RBAC permission does
 * not prevent a daemon from starting.
 */
export function buildPermitIssuerWatch(namespace: string): WatchedResource {
  return {
    resource: CONFIG_MAPS,
    namespace,
    fieldSelector: `metadata.name=${PERMIT_ISSUER_CONFIG_MAP}`,
    optional: true,
  }
}

/**
 * Extracts from a ConfigMap watch event which fleet controller authorizes speakers to announce single-active addresses,
 * in the format of `formatPermitIssuer`. Returns '' if the ConfigMap was deleted, and null for an event about another
 * object.
 */
export function readPermitIssuer({ type, object }: ObjectWatchEvent, namespace: string): string | null {
  const { kind, metadata } = object
  if (kind !== CONFIG_MAPS.kind || metadata.namespace !== namespace || metadata.name !== PERMIT_ISSUER_CONFIG_MAP)
    return null
  return type === 'applied' ? getNestedString(object['data'], 'issuer') : ''
}
