// SPDX-License-Identifier: Apache-2.0
/** Implements `version`, which prints the versions of the CLI and of the leading controller. */
import type { Clock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import { VERSION } from '../lib/version.ts'
import type { Cluster } from './cluster/cluster.ts'
import { describeVersionSkew, readControllerReport } from './cluster/controller-report.ts'
import { requireLeader } from './cluster/installation.ts'
import type { CommandContext } from './command-context.ts'
import { EXIT_CODE } from './exit-codes-and-output.ts'
import { formatStructuredOutput } from './structured-output.ts'

export type VersionOptions = Readonly<{ client?: boolean; output: string }>

/** Prints the versions and returns the exit status. The client's is printed even if an OperationalError follows. */
export async function runVersion(context: CommandContext, { client, output }: VersionOptions): Promise<number> {
  const { io, clock } = context
  let controllerVersion: string | undefined
  try {
    if (!client) controllerVersion = await readControllerVersion(await context.connect(), clock)
  } finally {
    const text = await formatStructuredOutput({ clientVersion: VERSION, controllerVersion }, output)
    io.write(text ?? `Client Version: ${VERSION}\n`)
    if (text === null && controllerVersion !== undefined) io.print(`Controller Version: ${controllerVersion}`)
  }
  const skew = controllerVersion && describeVersionSkew(controllerVersion)
  if (skew) io.warn(`warning: ${skew}`)
  return EXIT_CODE.ok
}

/** A report of an earlier leader does not count, because an upgrade or a rollback may have replaced that controller. */
async function readControllerVersion(cluster: Cluster, clock: Clock): Promise<string> {
  const leader = await requireLeader(cluster, clock)
  const report = await readControllerReport(cluster)
  if (report?.leader === leader.identity) return report.version
  throw new OperationalError(
    { code: 'noReport' },
    `the leading controller ${leader.pod} has not published its version. It may have just started, or be older than this program`,
  )
}
