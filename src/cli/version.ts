// SPDX-License-Identifier: Apache-2.0
/** Implements `version`, which prints the versions of the CLI and of the leading controller. */
import type { ControllerReport } from '../cluster-state/controller-report.ts'
import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { COMMIT, formatBuild, VERSION } from '../lib/version.ts'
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

  let report: ControllerReport | undefined
  try {
    if (!isClientOnly) report = await readCurrentReport(await context.connect(), clock)
  } finally {
    const versions = {
      clientVersion: VERSION,
      clientCommit: COMMIT,
      ...(report && { controllerVersion: report.version, controllerCommit: report.commit ?? '' }),
    }

    const structured = await formatStructuredOutput(versions, output)
    if (structured === null) {
      io.write(`Client Version: ${formatBuild(VERSION, COMMIT)}\n`)
      if (report) io.print(`Controller Version: ${formatBuild(report.version, report.commit)}`)
    } else {
      io.write(structured)
    }
  }

  const skew = report && describeVersionSkew(report.version)
  if (skew) io.warn(`Warning: ${skew}`)
  return EXIT_CODE.ok
}

/** A stale report does not count, because an upgrade or a rollback may have replaced the controller that wrote it. */
async function readCurrentReport(cluster: Cluster, clock: Clock): Promise<ControllerReport> {
  const failures = new ReadFailures()
  const { missingLeader, report } = await readControllerState(cluster, { clock, failures })
  const problem = missingLeader ?? failures.reasons.Lease ?? failures.reasons.ControllerReport
  if (report && problem === undefined) return report
  throw new OperationalError({ code: 'unread' }, `the controller's version is unknown: ${problem}`)
}
