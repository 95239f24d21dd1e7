// SPDX-License-Identifier: Apache-2.0
/**
 * Creates the Kubernetes API client of a daemon, and lists the configuration resources that the controller and the
 * speaker watch.
 */
import type { KubeApi } from '../kube/api.ts'
import { CONFIG_MAPS, CONFIG_RESOURCES, NODES } from '../kube/api-resources.ts'
import { createKubeClient } from '../kube/client.ts'
import { loadInClusterConfig } from '../kube/config.ts'
import type { WatchedResource } from '../kube/informer-set.ts'
import { VERSION } from '../lib/version.ts'
import { APPROVED_ADDRESSES_CONFIG_MAP } from '../model/pool/other-class-address-allowlist.ts'
import type { DaemonName } from './lifecycle.ts'

/** A Kubernetes API client together with the namespace whose metallb.io objects take effect. */
export type DaemonKubeClient = Readonly<{ api: KubeApi; namespace: string }>

/**
 * Creates the API client from --kubeconfig and --namespace, falling back to the in-cluster credentials and namespace of
 * the Pod. Throws an OperationalError if the credentials cannot be read.
 */
export async function createDaemonKubeClient(
  component: DaemonName,
  flags: Readonly<{ kubeconfig: string; namespace: string }>,
): Promise<DaemonKubeClient & Readonly<{ server: URL }>> {
  const credentials = flags.kubeconfig === '' ? loadInClusterConfig() : await loadKubeconfig(flags.kubeconfig)

  const api = createKubeClient(credentials, { userAgent: `metallb-${component}/${VERSION}` })
  return { api, namespace: flags.namespace || credentials.namespace, server: credentials.server }
}

/** Reads a kubeconfig file. The parser is imported on demand, because a daemon in a Pod does not need it. */
async function loadKubeconfig(path: string) {
  const { readKubeconfig } = await import('./kubeconfig.ts')
  return await readKubeconfig(path)
}

/**
 * Returns the resources to watch for the configuration model, plus the ConfigMap of addresses that speakers may
 * announce for other load balancer classes. Secrets are excluded, because each daemon may read different ones.
 */
export function listWatchedConfigResources(namespace: string): readonly WatchedResource[] {
  return [
    { resource: NODES },
    { resource: CONFIG_MAPS, namespace, fieldSelector: 'metadata.name=bgpextras' },
    // Only spec.announceClasses needs this ConfigMap, so a missing RBAC permission must not block anything else.
    {
      resource: CONFIG_MAPS,
      namespace,
      fieldSelector: `metadata.name=${APPROVED_ADDRESSES_CONFIG_MAP}`,
      optional: true,
    },
    ...CONFIG_RESOURCES.map((resource) => ({ resource, namespace })),
  ]
}
