// SPDX-License-Identifier: Apache-2.0
/** Detects misleading leftovers of earlier MetalLB installations: obsolete CRDs and the legacy ConfigMap. */
import { formatRemediation, type Remediation } from '../../findings/finding.ts'
import { type KubeApi, KubeError } from '../../kube/api.ts'
import { CONFIG_MAPS, CUSTOM_RESOURCE_DEFINITIONS } from '../../kube/api-resources.ts'
import { getObject } from '../../kube/objects.ts'
import type { Log } from '../../lib/log.ts'

/**
 * Name of each obsolete CRD, and the warning to show while it exists. The CRDs of frr-k8s are not obsolete, because
 * frr-k8s may still run: either independently of MetalLB, or until the controller has removed it from the last node.
 */
const OBSOLETE_CRDS: readonly (readonly [name: string, message: string])[] = [
  [
    'addresspools.metallb.io',
    'The AddressPool CRD is still installed, but AddressPools are not read. Move the spec.addresses of each to an IPAddressPool, and announce that with an L2Advertisement or a BGPAdvertisement. Then delete the CRD.',
  ],
]

/** Returns a warning and a removal command for each obsolete CRD that is still installed. Throws KubeError. */
export async function findObsoleteCrds(api: Pick<KubeApi, 'request'>): Promise<readonly Remediation[]> {
  const found: Remediation[] = []
  for (const [name, message] of OBSOLETE_CRDS) {
    if (await getObject(api, CUSTOM_RESOURCE_DEFINITIONS, { name })) {
      found.push({ message, fix: `kubectl delete crd ${name}` })
    }
  }
  return found
}

/**
 * Returns a warning and a removal command if the namespace has the `config` ConfigMap of MetalLB 0.12.
 * Throws KubeError.
 */
export async function findLegacyConfigMap(
  api: Pick<KubeApi, 'request'>,
  namespace: string,
): Promise<readonly Remediation[]> {
  const configMap = await getObject(api, CONFIG_MAPS, { namespace, name: 'config' })
  if (!configMap?.data?.['config']) return []

  const message =
    'The ConfigMap config is for MetalLB 0.12, and is not read. Move its addresses to an IPAddressPool, and announce that with an L2Advertisement or a BGPAdvertisement. Then delete the ConfigMap.'
  return [{ message, fix: `kubectl -n ${namespace} delete configmap config` }]
}

/** Logs a warning for each obsolete CRD. A failed API request is only logged at debug level. */
export async function warnAboutObsoleteCrds(api: KubeApi, log: Log): Promise<void> {
  try {
    for (const remediation of await findObsoleteCrds(api)) {
      log.warn(formatRemediation(remediation), { event: 'obsoleteKind' })
    }
  } catch (error) {
    if (!(error instanceof KubeError)) throw error
    log.debug?.('failed to check for obsolete CRDs', { error: error.message })
  }
}
