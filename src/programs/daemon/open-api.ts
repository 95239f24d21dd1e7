// SPDX-License-Identifier: Apache-2.0
/** Opens the client of the API server, and lists the configuration that both daemons read there. */
import type { KubeApi } from '../../kube/api.ts'
import { openClient } from '../../kube/client.ts'
import { inClusterConfig } from '../../kube/config.ts'
import { CONFIG_MAPS, CONFIGURATION, NODES } from '../../kube/resource.ts'
import type { WatchedResource } from '../../kube/source.ts'
import { VERSION } from '../../lib/version.ts'
import { APPROVED_ADDRESSES } from '../../model/approved-addresses.ts'
import type { DaemonName } from './daemon.ts'

/** `namespace` is the one whose metallb.io objects count. */
export type OpenApi = Readonly<{ api: KubeApi; namespace: string }>

/** Uses the flags, or else the own Pod's credentials and namespace. Throws a Fault for unreadable credentials. */
export async function openApi(
  program: DaemonName,
  flags: Readonly<{ kubeconfig: string; namespace: string }>,
): Promise<OpenApi> {
  const access =
    flags.kubeconfig === ''
      ? inClusterConfig()
      : await (await import('../../kube/kubeconfig.ts')).readKubeconfig(flags.kubeconfig)
  const api = openClient(access, { userAgent: `metallb-${program}/${VERSION}` })
  return { api, namespace: flags.namespace || access.namespace }
}

/** The approved addresses, and all that the model reads except Secrets: each daemon may read different ones. */
export function configurationIn(namespace: string): readonly WatchedResource[] {
  return [
    { resource: NODES },
    { resource: CONFIG_MAPS, namespace, fieldSelector: 'metadata.name=bgpextras' },
    // Only spec.announceClasses needs this ConfigMap, so a missing right must not stop anything else.
    { resource: CONFIG_MAPS, namespace, fieldSelector: `metadata.name=${APPROVED_ADDRESSES}`, optional: true },
    ...CONFIGURATION.map((resource) => ({ resource, namespace })),
  ]
}
