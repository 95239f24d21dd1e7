// SPDX-License-Identifier: Apache-2.0
/** Implements `fleet secret`, which prints the Secret with which other clusters access this one. */

import type { CommandContext } from '../../../cli/command-context.ts'
import { EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import { formatStructuredOutput } from '../../../cli/structured-output.ts'
import { readFleetInstallation } from './fleet-installation.ts'
import { assertClusterName } from './global-services.ts'
import { buildReaderSecret } from './kubeconfig-secret.ts'

export type FleetSecretOptions = Readonly<{ server?: string; output: 'yaml' | 'json' }>

/** Prints the manifest of the Secret for the cluster `name`, to which the current context must belong. */
export async function runFleetSecret(
  context: CommandContext,
  name: string,
  options: FleetSecretOptions,
): Promise<number> {
  const cluster = await context.connect()
  const installation = await readFleetInstallation(cluster)
  assertClusterName(cluster, installation.name, name)

  const server = { url: options.server, flagPrefix: '--server ' }
  const { metadata, kubeconfig } = await buildReaderSecret(installation, server)
  const manifest = {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { ...metadata, namespace: installation.namespace },
    stringData: { kubeconfig },
  }

  context.io.write((await formatStructuredOutput(manifest, options.output)) ?? '')
  return EXIT_CODE.ok
}
