// SPDX-License-Identifier: Apache-2.0
/** Entry point of `metallb fleet-controller`. Each component is created once, in dependency order. */

import { createDaemonKubeClient } from '../daemon/kube-client.ts'
import { initializeDaemon, runUntilStopped, SHUTDOWN_TIMEOUT_MS } from '../daemon/lifecycle.ts'
import { waitForUsableFiles } from '../daemon/wait-for-files.ts'
import type { FleetFlags } from '../flags/daemon-flags.ts'
import { isValidClusterName } from '../fleet/global-service-status-codec.ts'
import { awaitWithTimeout } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { createFleetReplica } from './create-replica.ts'

/**
 * Runs the fleet controller until SIGTERM or SIGINT, then releases the Lease. Throws OperationalError if a flag is
 * invalid or a port is in use.
 */
export async function main(flags: FleetFlags, warnings: readonly string[]): Promise<void> {
  if (!isValidClusterName(flags.cluster)) {
    const message =
      'the fleet controller requires a cluster name of at most 63 letters, digits, "-", "_" and "."; set --cluster or METALLB_CLUSTER'
    throw new OperationalError({ code: 'badFlag' }, message)
  }
  const daemon = await initializeDaemon('fleet', flags, warnings)
  const { readiness, clock } = daemon
  readiness.markNotReady('objects', 'waiting for the initial list from the API server')
  const access = await waitForUsableFiles(() => createDaemonKubeClient('fleet', flags), daemon)
  if (access) {
    const replica = createFleetReplica(flags, { ...daemon, ...access })
    Object.assign(daemon.exposed, { adminHandlers: replica.documents, api: access.api })
    await runUntilStopped(daemon, {
      start: async () => {
        await replica.start()
        readiness.markReady('objects')
      },
      stop: async () => {
        await awaitWithTimeout(clock, SHUTDOWN_TIMEOUT_MS, replica.stop())
        access.api.close()
      },
    })
  }
  await daemon.close()
}
