// SPDX-License-Identifier: Apache-2.0
/** Implements `fleet secret`, which prints the Secret with which other clusters access this one. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import type { CommandContext } from '../../../cli/command-context.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { formatStructuredOutput } from '../../../cli/structured-output.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { readFleetInstallation } from './fleet-installation.ts'
import { assertClusterName } from './global-services.ts'
import { buildLeasesSecret, buildReaderSecret, type KubeconfigSecret } from './kubeconfig-secret.ts'

export type FleetSecretOptions = Readonly<{ server?: string; leases?: boolean; output: 'yaml' | 'json' }>

const DEFAULT_NAMESPACE = 'metallb-system'

/** Prints the manifest of the Secret for the cluster `name`, to which the current context must belong. */
export async function runFleetSecret(
  context: CommandContext,
  name: string,
  options: FleetSecretOptions,
): Promise<number> {
  const cluster = await context.connect()
  const { metadata, kubeconfig } = await buildSecret(cluster, name, options)
  const manifest = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { ...metadata, namespace: await findTargetNamespace(cluster) },
    stringData: { kubeconfig },
  }
  context.io.write((await formatStructuredOutput(manifest, options.output)) ?? '')
  return EXIT_CODE.ok
}

async function buildSecret(cluster: Cluster, name: string, options: FleetSecretOptions): Promise<KubeconfigSecret> {
  const server = { url: options.server, flagPrefix: '--server ' }
  if (options.leases) return await buildLeasesSecret({ name, cluster }, server)
  const installation = await readFleetInstallation(cluster)
  assertClusterName(cluster, installation.name, name)
  return await buildReaderSecret(installation, server)
}

/** Returns the namespace for the Secret. An API server that only stores Leases has no installation to take it from. */
async function findTargetNamespace(cluster: Cluster): Promise<string> {
  try {
    return await cluster.findMetallbNamespace()
  } catch (error) {
    if (error instanceof OperationalError && error.kind.code === 'notInstalled') return DEFAULT_NAMESPACE
    throw error
  }
}
