// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb fleet check`, which detects overlapping address pools across clusters. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { CheckCode } from '../../../advice/warnings/codes.ts'
import { fleetProblems } from '../../../fleet/overlaps.ts'
import { Fault } from '../../../lib/fault.ts'
import { generalProblem, type Problem } from '../../../lib/problem.ts'
import { MAX_FILE_BYTES } from '../../../manifests/files.ts'
import { gather, type ManifestObjects } from '../../../manifests/objects.ts'
import { byPlace } from '../check/collect.ts'
import { FORMATS } from '../check/formats.ts'
import { countsOf, type OutputFormat } from '../check/report.ts'
import { EXIT, type Printout, usage } from '../exit.ts'
import { readContents, readFiles } from '../paths.ts'

const POOL = 'IPAddressPool'

export type ContextFault = { code: 'clusterUnreadable' }

const KUBECTL = ['get', 'ipaddresspools.metallb.io', '--all-namespaces', '-o', 'json', '--request-timeout=10s']
/** Timeout for kubectl to authenticate and respond. A cluster that takes longer is reported as unreadable. */
const PATIENCE_MS = 30_000

const run = promisify(execFile)

export type FleetCheckOptions = Readonly<{
  output: OutputFormat
  /** Names of kubeconfig contexts. Each context, like each path, represents one cluster. */
  contexts: readonly string[]
  /** Namespace of the pools to check. If undefined, it is detected for each cluster. */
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
export async function checkFleet(
  paths: readonly string[],
  { output, contexts, namespace = '' }: FleetCheckOptions,
): Promise<Printout> {
  if (paths.length + contexts.length < 2) {
    throw usage(
      'name at least two clusters: a file or directory for each, or --contexts with names from your kubeconfig',
    )
  }
  const scope = { namespace: namespace === '' ? null : namespace }
  const clusters: Cluster[] = []
  for (const path of paths) {
    clusters.push({ name: path, objects: gather((await readFiles([path], scope)).files), isLive: false })
  }
  for (const [index, bytes] of (await poolsOf(contexts)).entries()) {
    const name = `context ${contexts[index]}`
    clusters.push({ name, objects: gather(readContents([{ file: name, bytes }], scope).files), isLive: true })
  }
  const problems = problemsOf(clusters)
  const objects = clusters.flatMap(({ objects: { entries } }) => entries.filter(({ ref }) => ref.kind === POOL)).length
  const lineOf = (file: string, line: number) => {
    return clusters.flatMap(({ objects: cluster }) => cluster.lineOf(file, line) ?? [])[0]
  }
  const text = FORMATS[output]({ problems, objects, others: 0, lineOf })
  return { text, status: countsOf(problems).errors > 0 ? EXIT.refused : EXIT.fine }
}

function problemsOf(clusters: readonly Cluster[]): readonly Problem[] {
  const pools = clusters.map(({ name, objects: { entries } }) => {
    return { name, pools: entries.flatMap(({ object }) => (object?.kind === POOL ? object : [])) }
  })
  const ofFiles = clusters.flatMap(({ objects: { problems } }, cluster) => {
    const ours = problems.filter(({ object: { kind }, severity }) => severity === 'error' && ['', POOL].includes(kind))
    return ours.map((problem) => ({ cluster, problem }))
  })
  const empty = pools.flatMap(({ name, pools: own }, cluster) => {
    return own.length > 0 || ofFiles.some((one) => one.cluster === cluster) ? [] : { cluster, problem: nothingIn(name) }
  })
  const located = [...ofFiles, ...empty, ...fleetProblems(pools)].map(({ cluster, problem }) => {
    return clusters[cluster] ? placed(problem, clusters[cluster]) : problem
  })
  return located.toSorted(byPlace)
}

function placed(problem: Problem, { name, objects, isLive }: Cluster): Problem {
  if (!isLive) return objects.locate(problem)
  const { line: _line, column: _column, ...rest } = problem
  return { ...rest, file: name }
}

/**
 * Creates the warning that a cluster has no pools. Without it, a wrong path would look like a cluster without overlaps.
 */
function nothingIn(name: string): Problem {
  return generalProblem('warning', 'nothingFound' satisfies CheckCode, `no ${POOL} was found in ${name}`)
}

/**
 * Fetches the IPAddressPools of each kubeconfig context as JSON. Runs the user's kubectl, which supports every
 * authentication method. Throws an OperationalError with code `clusterUnreadable` that lists all contexts that failed.
 */
export async function poolsOf(contexts: readonly string[]): Promise<readonly Buffer[]> {
  const answers = await Promise.allSettled(contexts.map(ask))
  const failures = answers.flatMap((answer, index) => {
    return answer.status === 'rejected' ? `cannot read the pools of context ${contexts[index]}: ${whyOf(answer)}` : []
  })
  if (failures.length > 0) throw new Fault<ContextFault>({ code: 'clusterUnreadable' }, failures.join('\n'))
  return answers.flatMap((answer) => (answer.status === 'fulfilled' ? answer.value : []))
}

async function ask(context: string): Promise<Buffer> {
  const options = { encoding: 'buffer', maxBuffer: MAX_FILE_BYTES, timeout: PATIENCE_MS } as const
  const answer = run('kubectl', ['--context', context, ...KUBECTL], options)
  // Otherwise kubectl prompts for a username and password if the kubeconfig has no credentials.
  answer.child.stdin?.end()
  return (await answer).stdout
}

/**
 * Returns the reason for a failed kubectl run: the last line of its stderr, or a message that kubectl is not installed.
 */
function whyOf({ reason }: PromiseRejectedResult): string {
  if (!(reason instanceof Error)) return String(reason)
  if ('code' in reason && reason.code === 'ENOENT') return 'there is no kubectl in PATH'
  const said = 'stderr' in reason ? String(reason.stderr).trim() : ''
  return said.split('\n').at(-1) || reason.message
}
