// SPDX-License-Identifier: Apache-2.0
/** Entry point of `metallb fleet-controller`. Each component is created once, in dependency order. */
import { isName } from '../../fleet/report.ts'
import { within } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import { FAREWELL_MS, openDaemon, runUntilStopped } from '../daemon/daemon.ts'
import { openApi } from '../daemon/open-api.ts'
import { whenUsable } from '../daemon/usable-files.ts'
import type { FleetFlags } from '../flags/daemon-flags.ts'
import { openReplica } from './replica.ts'

/**
 * Runs the fleet controller until SIGTERM or SIGINT, then releases the Lease. Throws OperationalError if a flag is
 * invalid or a port is in use.
 */
export async function main(flags: FleetFlags, warnings: readonly string[]): Promise<void> {
  if (!isName(flags.cluster)) {
    const message = `the fleet controller has to know the name of its cluster, with at most 63 letters, digits, "-", "_" and ".": give --cluster or METALLB_CLUSTER`
    throw new Fault({ code: 'badFlag' }, message)
  }
  const daemon = await openDaemon('fleet', flags, warnings)
  const { readiness, clock } = daemon
  readiness.waitFor('objects', 'waits for the API server to say what there is')
  const access = await whenUsable(() => openApi('fleet', flags), daemon)
  if (access) {
    const replica = openReplica(flags, { ...daemon, ...access })
    Object.assign(daemon.shown, { documents: replica.documents, api: access.api })
    await runUntilStopped(daemon, {
      start: async () => {
        await replica.start()
        readiness.met('objects')
      },
      stop: async () => {
        await within(clock, FAREWELL_MS, replica.stop())
        access.api.close()
      },
    })
  }
  await daemon.close()
}
