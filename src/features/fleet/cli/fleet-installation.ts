// SPDX-License-Identifier: Apache-2.0
/** Reads how the fleet controller of a cluster is installed, and which other clusters it has credentials for. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import { DEPLOYMENTS, SECRETS } from '../../../kube/api-resources.ts'
import { listObjects } from '../../../kube/objects.ts'
import { KUBECONFIG_SECRET_CLUSTER_LABEL } from '../../../model/fleet/fleet-objects.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import { isValidClusterName } from '../policy/global-service-status-codec.ts'
import type { FleetMember } from './fleet-members.ts'
import { createCommandError, createInvalidValueError, readObjectName } from './global-services.ts'

export type FleetInstallation = FleetMember &
  Readonly<{
    namespace: string
    /** Command-line arguments of the fleet controller. */
    args: readonly string[]
  }>

/** A Secret with which a cluster reads the cluster `cluster`. */
type StoredCredentials = Readonly<{ name: string; cluster: string; kubeconfig: string }>
export type MemberWithCredentials = FleetInstallation & Readonly<{ credentials: readonly StoredCredentials[] }>

/** Reads the fleet controller's Deployment. Throws an OperationalError unless it sets a valid cluster name. */
export async function readFleetInstallation(cluster: Cluster): Promise<FleetInstallation> {
  const namespace = await cluster.findMetallbNamespace()
  const labelSelector = 'app=metallb,component=fleet'
  const deployments = await listObjects(cluster.api, DEPLOYMENTS, { namespace, labelSelector })
  const containers = deployments.flatMap((deployment) => deployment.spec?.template?.spec?.containers ?? [])

  const names = containers
    .flatMap((container) => container.env ?? [])
    .flatMap((env) => (env.name === 'METALLB_CLUSTER' ? (env.value ?? '') : []))
  const [name = ''] = names
  const hasSeveralNames = names.length > 1

  if (name === '' && !hasSeveralNames) {
    throw createCommandError(
      `namespace ${namespace} has no fleet controller with a cluster name; install it with the chart values fleet.enabled and fleet.cluster`,
    )
  }
  if (hasSeveralNames || !isValidClusterName(name)) {
    throw createInvalidValueError("METALLB_CLUSTER in the fleet controller's Deployment", 'one cluster name')
  }

  const args = containers.flatMap((container) => container.args ?? [])
  return { name, cluster, namespace, args }
}

/** Reads a cluster's installation together with its Secrets for other clusters. */
export async function readMemberWithCredentials(cluster: Cluster): Promise<MemberWithCredentials> {
  const installation = await readFleetInstallation(cluster)
  const labelSelector = KUBECONFIG_SECRET_CLUSTER_LABEL
  const secrets = await listObjects(cluster.api, SECRETS, { namespace: installation.namespace, labelSelector })

  const credentials = secrets.map((secret) => ({
    name: readObjectName(secret, SECRETS.kind).name,
    cluster: secret.metadata?.labels?.[KUBECONFIG_SECRET_CLUSTER_LABEL] ?? '',
    kubeconfig: Buffer.from(secret.data?.['kubeconfig'] ?? '', 'base64').toString(),
  }))

  return { ...installation, credentials }
}

/**
 * Throws if one of `others` has credentials for a cluster that the user did not name. `subject` is the name of the
 * cluster that joins or leaves. The user must name all contexts, because a compromised cluster must not choose who
 * receives credentials.
 */
export function assertAllClustersNamed(others: readonly MemberWithCredentials[], subject: string): void {
  const named = new Set([subject, ...others.map(({ name }) => name)])
  for (const { name, credentials } of others) {
    const missing = credentials.find(({ cluster }) => !named.has(cluster))
    if (!missing) continue

    throw createCommandError(
      `cluster ${name} also reads cluster ${quoteUserString(missing.cluster)}; add its context to --with, or skip it with --force`,
    )
  }
}

/** Returns the comma-separated values of one of the fleet controller's flags, such as `--dns-zones`. */
export function getFlagValues({ args }: FleetInstallation, flag: string): readonly string[] {
  return args.flatMap((arg) => (arg.startsWith(`${flag}=`) ? arg.slice(flag.length + 1).split(',') : []))
}
