// SPDX-License-Identifier: Apache-2.0
/**
 * The ConfigMap that tells speakers which fleet controller issues permits (fleet/permit.ts). Tenants cannot write to our
 * namespace, so they cannot choose where speakers send their requests or whose signature counts.
 *
 * The Lease of the fleet controllers is not used for this, because each renewal would reach every speaker and its checkpoint.
 */
import { APPLY_PATCH } from '../../kube/api.ts'
import { CONFIG_MAPS, pathOf } from '../../kube/resource.ts'
import type { WatchedResource } from '../../kube/source.ts'
import type { ObjectEvent } from '../../lib/object.ts'
import { textAt } from '../../lib/unchecked.ts'
import type { Place } from './kept-configuration.ts'

export const ISSUER_CONFIG_MAP = 'metallb-permit-issuer'

/** Only strict GlobalServices need the ConfigMap, so a missing right does not keep a daemon from starting. */
export function watchIssuer(namespace: string): WatchedResource {
  return { resource: CONFIG_MAPS, namespace, fieldSelector: `metadata.name=${ISSUER_CONFIG_MAP}`, optional: true }
}

/** Returns the issuer as `issuerText` formats it, '' if the ConfigMap is deleted, and null for an event about another object. */
export function readIssuer({ type, object }: ObjectEvent, namespace: string): string | null {
  const { kind, metadata } = object
  if (kind !== CONFIG_MAPS.kind || metadata.namespace !== namespace || metadata.name !== ISSUER_CONFIG_MAP) return null
  return type === 'applied' ? textAt(object['data'], 'issuer') : ''
}

/** Creates or updates the ConfigMap. Throws KubeFault. */
export async function writeIssuer({ api, namespace }: Place, issuer: string, signal: AbortSignal): Promise<void> {
  const metadata = { name: ISSUER_CONFIG_MAP, namespace }
  await api.request({
    method: 'PATCH',
    path: pathOf(CONFIG_MAPS, metadata),
    query: { fieldManager: 'metallb-fleet', force: 'true' },
    contentType: APPLY_PATCH,
    body: { apiVersion: 'v1', kind: CONFIG_MAPS.kind, metadata, data: { issuer } },
    signal,
  })
}
