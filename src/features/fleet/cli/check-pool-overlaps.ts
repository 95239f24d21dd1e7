// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb fleet check`, which detects overlapping address pools across clusters. */

import { REPORT_FORMATTERS } from '../../../cli/check/output-formats.ts'
import { countBySeverity, type OutputFormat } from '../../../cli/check/report.ts'
import type { CommandContext } from '../../../cli/command-context.ts'
import { type CommandOutput, createUsageError, EXIT_CODE } from '../../../cli/exit-codes-and-output.ts'
import {
  compareByPosition,
  DEFAULT_METALLB_NAMESPACE,
  loadManifests,
  parseManifestContents,
} from '../../../cli/load-manifests.ts'
import type { FindingCode } from '../../../diagnostics/catalogue.ts'
import { IP_ADDRESS_POOLS } from '../../../kube/api-resources.ts'
import { listObjects } from '../../../kube/objects.ts'
import { createProblemWithoutObject, type Problem } from '../../../lib/config-problem.ts'
import type { AnyObject } from '../../../lib/kube-json.ts'
import { type ManifestObjects, mergeManifestFiles } from '../../../manifests/merge-objects.ts'
import { findCrossClusterPoolProblems } from '../policy/pool-overlaps.ts'
import { describeExpectedError } from './fleet-members.ts'

const POOL_KIND = 'IPAddressPool'

export type FleetCheckOptions = Readonly<{
  output: OutputFormat
  /** Names of kubeconfig contexts. Each context, like each manifest path, represents one cluster. */
  contexts?: readonly string[]
  /** Namespace of the pools to compare. The default is metallb-system for files, and any for a running cluster. */
  namespace?: string | undefined
}>

/** The IPAddressPools of a running cluster. `name` stands for the cluster in the report. */
type LivePools = Readonly<{ name: string; pools: readonly AnyObject[] }>

/**
 * The objects of one cluster. If `isLive` is true, they were read from an API server and have no source line that a
 * user could edit.
 */
type Cluster = Readonly<{ name: string; objects: ManifestObjects; isLive: boolean }>

/**
 * Runs `fleet check`. If clusters cannot be read, names them all and returns 2 without a report, because a partial
 * comparison cannot rule out overlaps.
 */
export async function runFleetCheck(
  context: CommandContext,
  paths: readonly string[],
  options: FleetCheckOptions,
): Promise<number> {
  const { contexts = [] } = options
  if (paths.length + contexts.length < 2) {
    throw createUsageError(
      'at least two clusters are required; specify a file or directory for each, or --contexts with names from your kubeconfig',
    )
  }
  const live: LivePools[] = []
  for (const name of contexts) {
    try {
      live.push(await readLivePools(context, name))
    } catch (error) {
      context.io.warn(`error: cannot read the pools of context ${name}: ${describeExpectedError(error)}`)
    }
  }
  if (live.length < contexts.length) return EXIT_CODE.fatal
  const { text, status } = await checkFleetPoolOverlaps(paths, live, options)
  context.io.write(text)
  return status
}

async function readLivePools(context: CommandContext, contextName: string): Promise<LivePools> {
  const { api } = await context.connect(contextName)
  return { name: `context ${contextName}`, pools: await listObjects(api, IP_ADDRESS_POOLS) }
}

/** Compares the pools in manifests and in running clusters, and returns the formatted report and the exit code. */
export async function checkFleetPoolOverlaps(
  paths: readonly string[],
  live: readonly LivePools[],
  { output, namespace }: Omit<FleetCheckOptions, 'contexts'>,
): Promise<CommandOutput> {
  const clusters: Cluster[] = []
  for (const path of paths) {
    const files = await loadManifests([path], { namespace: namespace ?? DEFAULT_METALLB_NAMESPACE })
    clusters.push({ name: path, objects: mergeManifestFiles(files), isLive: false })
  }
  for (const { name, pools } of live) {
    const files = pools.flatMap((pool) => {
      const content = { file: name, bytes: Buffer.from(JSON.stringify(pool)) }
      return parseManifestContents([content], { namespace: namespace ?? pool.metadata?.namespace ?? '' })
    })
    clusters.push({ name, objects: mergeManifestFiles(files), isLive: true })
  }
  const problems = collectFleetProblems(clusters)
  const objects = clusters.flatMap(({ objects: { entries } }) =>
    entries.filter(({ ref }) => ref.kind === POOL_KIND),
  ).length
  const getSourceLine = (file: string, line: number) => {
    return clusters.flatMap(({ objects: cluster }) => cluster.getLine(file, line) ?? [])[0]
  }
  const text = REPORT_FORMATTERS[output]({ problems, objects, skippedDocuments: 0, getSourceLine })
  return { text, status: countBySeverity(problems).errors > 0 ? EXIT_CODE.problemsFound : EXIT_CODE.ok }
}

function collectFleetProblems(clusters: readonly Cluster[]): readonly Problem[] {
  const pools = clusters.map(({ name, objects: { entries } }) => {
    return { name, pools: entries.flatMap(({ object }) => (object?.kind === POOL_KIND ? object : [])) }
  })
  const fileProblems = clusters.flatMap(({ objects: { problems } }, cluster) => {
    const poolErrors = problems.filter(
      ({ object: { kind }, severity }) => severity === 'error' && ['', POOL_KIND].includes(kind),
    )
    return poolErrors.map((problem) => ({ cluster, problem }))
  })
  const empty = pools.flatMap(({ name, pools: clusterPools }, cluster) => {
    return clusterPools.length > 0 || fileProblems.some((one) => one.cluster === cluster)
      ? []
      : { cluster, problem: createNoPoolsWarning(name) }
  })
  const located = [...fileProblems, ...empty, ...findCrossClusterPoolProblems(pools)].map(({ cluster, problem }) => {
    return clusters[cluster] ? locateProblem(problem, clusters[cluster]) : problem
  })
  return located.toSorted(compareByPosition)
}

function locateProblem(problem: Problem, { name, objects, isLive }: Cluster): Problem {
  if (!isLive) return objects.locate(problem)
  const { line: _line, column: _column, ...rest } = problem
  return { ...rest, file: name }
}

/**
 * Creates the warning that a cluster has no pools. Without it, a wrong path would look like a cluster without overlaps.
 */
function createNoPoolsWarning(name: string): Problem {
  return createProblemWithoutObject(
    'warning',
    'nothingFound' satisfies FindingCode,
    `no ${POOL_KIND} was found in ${name}`,
  )
}
