// SPDX-License-Identifier: Apache-2.0
/** Defines the metadata of the objects that the fleet controller and the CLI exchange, and that `uninstall` removes. */

/** The ConfigMap with the fleet controller's report. */
export const FLEET_REPORT_CONFIG_MAP = 'metallb-fleet-report'
/** Label on a kubeconfig Secret whose value is the name of the cluster that it connects to. */
export const KUBECONFIG_SECRET_CLUSTER_LABEL = 'fleet.metallb.io/cluster'
/** Annotation on a kubeconfig Secret with the addresses of that cluster's DNS server. */
export const NAME_SERVER_ANNOTATION = 'fleet.metallb.io/name-server'
