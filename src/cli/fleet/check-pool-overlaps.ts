// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb fleet check`, which detects overlapping address pools across clusters. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { LintCode } from '../../diagnostics/lint/codes.ts'
import { findCrossClusterPoolProblems } from '../../fleet/pool-overlaps.ts'
import { createProblemWithoutObject, type Problem } from '../../lib/config-problem.ts'
import { OperationalError } from '../../lib/errors.ts'
import { MAX_MANIFEST_BYTES } from '../../manifests/find-files.ts'
import { type ManifestObjects, mergeManifestFiles } from '../../manifests/merge-objects.ts'
import { compareByPosition } from '../check/collect-problems.ts'
import { REPORT_FORMATTERS } from '../check/output-formats.ts'
import { countBySeverity, type OutputFormat } from '../check/report.ts'
import { type CommandOutput, createUsageError, EXIT_CODE } from '../exit-codes-and-output.ts'
import { loadManifests, parseManifestContents } from '../load-manifests.ts'

const POOL_KIND = 'IPAddressPool'

export type ClusterUnreadableErrorKind = { code: 'clusterUnreadable' }

const KUBECTL_ARGS = ['get', 'ipaddresspools.metallb.io', '--all-namespaces', '-o', 'json', '--request-timeout=10s']
/** Timeout for kubectl to authenticate and respond. A cluster that takes longer is reported as unreadable. */
const KUBECTL_TIMEOUT_MS = 30_000

const execFileAsync = promisify(execFile)

export type PoolOverlapCheckOptions = Readonly<{
  output: OutputFormat
  /**
   * Names of the kubeconfig contexts that `metallb fleet check` reads. Each context, like each manifest path,
   * represents one cluster.
   */
  contexts: readonly string[]
  /** Namespace of the pools that `metallb fleet check` compares. If undefined, it is detected for each cluster. */
  namespace?: string
}>

/**
 * The objects of one cluster. If `isLive` is true, they were read from an API server and have no source line that a
 * user could edit.
 */
type Cluster = Readonly<{ name: string; objects: ManifestObjects; isLive: boolean }>

/**
 * Runs `metallb fleet check` and returns the formatted report and the exit code. Throws an OperationalError if any
 * cluster cannot be read, because a partial comparison cannot rule out overlaps.
 */
export async function checkFleetPoolOverlaps(
  paths: readonly string[],
  { output, contexts, namespace = '' }: PoolOverlapCheckOptions,
): Promise<CommandOutput> {
  if (paths.length + contexts.length < 2) {
    throw createUsageError(
      'at least two clusters are required; specify a file or directory for each, or --contexts with names from your kubeconfig',
    )
  }
  const scope = { namespace: namespace === '' ? null : namespace }
  const clusters: Cluster[] = []
  for (const path of paths) {
    clusters.push({
      name: path,
      objects: mergeManifestFiles((await loadManifests([path], scope)).files),
      isLive: false,
    })
  }
  for (const [index, bytes] of (await fetchPoolsOfKubeContexts(contexts)).entries()) {
    const name = `context ${contexts[index]}`
    clusters.push({
      name,
      objects: mergeManifestFiles(parseManifestContents([{ file: name, bytes }], scope).files),
      isLive: true,
    })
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
 * Creates the warning of `metallb fleet check` that a cluster has no pools. Without it, a wrong manifest path would
 * look like a cluster whose pools overlap with no others.
 */
function createNoPoolsWarning(name: string): Problem {
  return createProblemWithoutObject(
    'warning',
    'nothingFound' satisfies LintCode,
    `no ${POOL_KIND} was found in ${name}`,
  )
}

/**
 * Fetches the IPAddressPools of each kubeconfig context as JSON. Runs the user's kubectl, which supports every
 * authentication method. Throws an OperationalError with code `clusterUnreadable` that lists all contexts that failed.
 */
export async function fetchPoolsOfKubeContexts(contexts: readonly string[]): Promise<readonly Buffer[]> {
  const results = await Promise.allSettled(contexts.map(runKubectl))
  const failures = results.flatMap((result, index) => {
    return result.status === 'rejected'
      ? `cannot read the pools of context ${contexts[index]}: ${describeKubectlError(result)}`
      : []
  })
  if (failures.length > 0)
    throw new OperationalError<ClusterUnreadableErrorKind>({ code: 'clusterUnreadable' }, failures.join('\n'))
  return results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
}

async function runKubectl(context: string): Promise<Buffer> {
  const options = { encoding: 'buffer', maxBuffer: MAX_MANIFEST_BYTES, timeout: KUBECTL_TIMEOUT_MS } as const
  const result = execFileAsync('kubectl', ['--context', context, ...KUBECTL_ARGS], options)
  // Otherwise kubectl prompts for a username and password if the kubeconfig has no credentials.
  result.child.stdin?.end()
  return (await result).stdout
}

/**
 * Returns the reason for a failed kubectl run: the last line of its stderr, or a message that kubectl is not installed.
 */
function describeKubectlError({ reason }: PromiseRejectedResult): string {
  if (!(reason instanceof Error)) return String(reason)
  if ('code' in reason && reason.code === 'ENOENT') return 'kubectl not found in PATH'
  const stderrText = 'stderr' in reason ? String(reason.stderr).trim() : ''
  return stderrText.split('\n').at(-1) || reason.message
}
