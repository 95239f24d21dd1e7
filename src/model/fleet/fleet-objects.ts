// SPDX-License-Identifier: Apache-2.0
/** Defines the metadata of the objects that the fleet controller and the CLI exchange, and that `uninstall` removes. */

import type { AnyObject } from '../../lib/kube-json.ts'

/** The Lease of the fleet controller's leader election. */
export const FLEET_CONTROLLER_LEASE = 'metallb-fleet'
/** The ConfigMap with the fleet controller's report. */
export const FLEET_REPORT_CONFIG_MAP = 'metallb-fleet-report'
/** Label on a kubeconfig Secret whose value is the name of the cluster that it connects to. */
export const KUBECONFIG_SECRET_CLUSTER_LABEL = 'fleet.metallb.io/cluster'
/** Annotation on a kubeconfig Secret with the addresses of that cluster's DNS server. */
export const NAME_SERVER_ANNOTATION = 'fleet.metallb.io/name-server'

/** Returns whether an object is one that the fleet controller or `fleet join` creates in the installation's namespace. */
export function isFleetRuntimeObject(kind: string, { metadata }: AnyObject): boolean {
  if (kind === 'Lease') return metadata?.name === FLEET_CONTROLLER_LEASE
  if (kind === 'ConfigMap') return metadata?.name === FLEET_REPORT_CONFIG_MAP
  return kind === 'Secret' && metadata?.labels?.[KUBECONFIG_SECRET_CLUSTER_LABEL] !== undefined
}
