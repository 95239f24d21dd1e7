// SPDX-License-Identifier: Apache-2.0
/** Kinds that earlier installations have left in the cluster, and that mislead people. */
import { type Remedy, sentenceFor } from '../../advice/finding.ts'
import { isThere, type KubeApi, KubeFault, orNull } from '../../kube/api.ts'
import { CONFIG_MAPS, CUSTOM_RESOURCE_DEFINITIONS, pathOf } from '../../kube/resource.ts'
import type { Log } from '../../lib/log.ts'
import { textAt } from '../../lib/unchecked.ts'

/** Name of the definition, and what is wrong as long as it exists. */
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

/** Returns a message for each such kind, and the command that removes it. Throws KubeFault. */
export async function oldKindsIn(api: Pick<KubeApi, 'request'>): Promise<readonly Remedy[]> {
  const found: Remedy[] = []
  for (const [name, message] of KINDS) {
    if (await isThere(api.request({ method: 'GET', path: pathOf(CUSTOM_RESOURCE_DEFINITIONS, { name }) })))
      found.push({ message, fix: `kubectl delete crd ${name}` })
  }
  return found
}

/** Returns such a sentence if the namespace has the ConfigMap of MetalLB 0.12, which many blogs show. Throws KubeFault. */
export async function oldConfigMapIn(api: Pick<KubeApi, 'request'>, namespace: string): Promise<readonly Remedy[]> {
  const map = await orNull(api.request({ method: 'GET', path: pathOf(CONFIG_MAPS, { namespace, name: 'config' }) }))
  if (textAt(map, 'data', 'config') === '') return []
  const message =
    'the ConfigMap config is for MetalLB 0.12, and is not read: move its addresses to an IPAddressPool, and announce that with an L2Advertisement or a BGPAdvertisement; then'
  return [{ message, fix: `kubectl -n ${namespace} delete configmap config` }]
}

/** Logs the old kinds. A failed request is only mentioned. */
export async function warnOfOldKinds(api: KubeApi, log: Log): Promise<void> {
  try {
    for (const remedy of await oldKindsIn(api)) log.warn(sentenceFor(remedy), { event: 'oldKind' })
  } catch (thrown) {
    if (!(thrown instanceof KubeFault)) throw thrown
    log.debug?.('whether there are old kinds is not known', { error: thrown.message })
  }
}
