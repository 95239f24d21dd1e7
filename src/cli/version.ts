// SPDX-License-Identifier: Apache-2.0
/** Implements `version`, which prints the versions of the CLI and of the leading controller. */
import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { VERSION } from '../lib/version.ts'
import type { Cluster } from './cluster/cluster.ts'
import type { CommandContext } from './command-context.ts'
import { EXIT_CODE } from './exit-codes-and-output.ts'
import { ReadFailures } from './status/list-cluster-objects.ts'
import { describeVersionSkew, readControllerState } from './status/read-controller-state.ts'
import { formatStructuredOutput } from './structured-output.ts'

export type VersionOptions = Readonly<{ client?: boolean; output: string }>

/**
 * Prints the versions and returns the exit status. The client's version is printed even if the cluster is unreadable.
 */
export async function runVersion(context: CommandContext, options: VersionOptions): Promise<number> {
  const { io, clock } = context
  const { client: isClientOnly, output } = options

  let controllerVersion: string | undefined
  try {
    if (!isClientOnly) controllerVersion = await readControllerVersion(await context.connect(), clock)
  } finally {
    const structured = await formatStructuredOutput({ clientVersion: VERSION, controllerVersion }, output)
    if (structured === null) {
      io.write(`Client Version: ${VERSION}\n`)
      if (controllerVersion !== undefined) io.print(`Controller Version: ${controllerVersion}`)
    } else {
      io.write(structured)
    }
  }

  const skew = controllerVersion && describeVersionSkew(controllerVersion)
  if (skew) io.warn(`Warning: ${skew}`)
  return EXIT_CODE.ok
}

/** A stale report does not count, because an upgrade or a rollback may have replaced the controller that wrote it. */
async function readControllerVersion(cluster: Cluster, clock: Clock): Promise<string> {
  const failures = new ReadFailures()
  const { missingLeader, report } = await readControllerState(cluster, { clock, failures })
  const problem = missingLeader ?? failures.reasons.Lease ?? failures.reasons.ControllerReport
  if (report && problem === undefined) return report.version
  throw new OperationalError({ code: 'unread' }, `the controller's version is unknown: ${problem}`)
}
