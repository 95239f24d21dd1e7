// SPDX-License-Identifier: Apache-2.0
/** Detects misleading leftovers of earlier MetalLB installations: obsolete CRDs and the legacy ConfigMap. */
import { type Remedy, sentenceFor } from '../../advice/finding.ts'
import { isThere, type KubeApi, KubeFault, orNull } from '../../kube/api.ts'
import { CONFIG_MAPS, CUSTOM_RESOURCE_DEFINITIONS, pathOf } from '../../kube/resource.ts'
import type { Log } from '../../lib/log.ts'
import { textAt } from '../../lib/unchecked.ts'

/** Name of each obsolete CRD, and the warning to show while it exists. */
const KINDS: readonly (readonly [name: string, message: string])[] = [
  [
    'addresspools.metallb.io',
    'AddressPools, which this cluster still knows, are not read: move the spec.addresses of each to an IPAddressPool, and announce that with an L2Advertisement or a BGPAdvertisement; then',
  ],
  [
    'bgpsessionstates.frrk8s.metallb.io',
    'the BGPSessionStates of frr-k8s are no longer written, and kubectl may show them instead of ours; if nothing else here needs frr-k8s',
  ],
]

/** Returns a warning and a removal command for each obsolete CRD that is still installed. Throws KubeError. */
export async function oldKindsIn(api: Pick<KubeApi, 'request'>): Promise<readonly Remedy[]> {
  const found: Remedy[] = []
  for (const [name, message] of KINDS) {
    if (await isThere(api.request({ method: 'GET', path: pathOf(CUSTOM_RESOURCE_DEFINITIONS, { name }) })))
      found.push({ message, fix: `kubectl delete crd ${name}` })
  }
  return found
}

/**
 * Returns a warning and a removal command if the namespace has the `config` ConfigMap of MetalLB 0.12, which many
 * guides still show. Throws KubeError.
 */
export async function oldConfigMapIn(api: Pick<KubeApi, 'request'>, namespace: string): Promise<readonly Remedy[]> {
  const map = await orNull(api.request({ method: 'GET', path: pathOf(CONFIG_MAPS, { namespace, name: 'config' }) }))
  if (textAt(map, 'data', 'config') === '') return []
  const message =
    'the ConfigMap config is for MetalLB 0.12, and is not read: move its addresses to an IPAddressPool, and announce that with an L2Advertisement or a BGPAdvertisement; then'
  return [{ message, fix: `kubectl -n ${namespace} delete configmap config` }]
}

/** Logs a warning for each obsolete CRD. A failed API request is only logged at debug level. */
export async function warnOfOldKinds(api: KubeApi, log: Log): Promise<void> {
  try {
    for (const remedy of await oldKindsIn(api)) log.warn(sentenceFor(remedy), { event: 'oldKind' })
  } catch (thrown) {
    if (!(thrown instanceof KubeFault)) throw thrown
    log.debug?.('whether there are old kinds is not known', { error: thrown.message })
  }
}
