// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb check PATH…`, which validates manifests and reports all problems in one run. */
import type { CheckCode } from '../../../advice/warnings/codes.ts'
import type { ClusterNetwork } from '../../../advice/warnings/subject.ts'
import { parseCidr, rangeOf } from '../../../lib/prefix.ts'
import { generalProblem, type Problem } from '../../../lib/problem.ts'
import { OTHER_DOCUMENTS } from '../../../manifests/mixed.ts'
import { gather, type ManifestObjects } from '../../../manifests/objects.ts'
import { METALLB_KINDS } from '../../../manifests/schema.ts'
import { EXIT, type Printout, usage } from '../exit.ts'
import { readFiles, USUAL_NAMESPACE } from '../paths.ts'
import { clustersIn, PERHAPS_ELSEWHERE, withDuplicatesJudged, withOverlapsJudged } from './clusters.ts'
import { byPlace, collectProblems } from './collect.ts'
import { FORMATS } from './formats.ts'
import { countsOf, type OutputFormat } from './report.ts'

export type CheckOptions = Readonly<{
  output: OutputFormat
  /** If true, warnings also cause exit code 1. */
  strict: boolean
  /** Namespace in which metallb.io objects take effect. If undefined, it is detected from the manifests. */
  namespace?: string
  lbClass: readonly string[]
  /** Pod CIDRs from --pod-network. `serviceNetwork` holds the Service CIDRs in the same form. */
  podNetwork: readonly string[]
  serviceNetwork: readonly string[]
  /** If `cluster` or `kubeconfig` is set, the manifests are validated together with the objects of a live cluster. */
  cluster?: boolean
  kubeconfig?: string
  stdinName?: string
}>

/**
 * Runs `metallb check` on the given paths and returns the formatted report and the exit code. Throws an
 * OperationalError if an argument is invalid or a path cannot be read.
 */
export async function check(paths: readonly string[], options: CheckOptions): Promise<Printout> {
  const { lbClass: classes, cluster: isInPod = false, kubeconfig = '', stdinName = '-' } = options
  const networks = [...networksOf('Pod', options.podNetwork), ...networksOf('Service', options.serviceNetwork)]
  const beside = isInPod || kubeconfig !== '' ? await import('./live.ts') : null
  const live = await beside?.readCluster({
    kubeconfig,
    namespace: options.namespace || (isInPod ? '' : USUAL_NAMESPACE),
  })
  const { files, namespace } = await readFiles(paths, {
    namespace: live?.namespace ?? (options.namespace || null),
    stdinName,
  })
  const clusters = live ? [files] : clustersIn(files)
  const found = clusters
    .flatMap((cluster) => {
      const rules = { namespace, classes, networks }
      if (beside && live) return beside.problemsBeside(gather(cluster), live.objects, rules)
      const problems = collectProblems(gather(cluster), rules)
      return withOverlapsJudged(withDuplicatesJudged(problems, cluster), cluster, namespace)
    })
    .filter(({ code }) => clusters.length === 1 || !PERHAPS_ELSEWHERE.has(code))
    .toSorted(byPlace)
  const all = gather(files)
  const { entries, ignored, lineOf } = all
  const elsewhere = options.namespace || live || namespace === USUAL_NAMESPACE ? [] : allElsewhere(all)
  const others = ignored.get(OTHER_DOCUMENTS) ?? 0
  const isEmpty = entries.length === 0 && ignored.size === (others > 0 ? 1 : 0) && found.length === 0
  const problems = isEmpty ? [nothingFound(paths)] : [...elsewhere, ...found]
  const text = FORMATS[options.output]({ problems, objects: entries.length, others, lineOf })
  const { errors, warnings } = countsOf(problems)
  return { text, status: errors > 0 || (options.strict && warnings > 0) ? EXIT.refused : EXIT.fine }
}

/**
 * Returns a single warning that all metallb.io objects are outside metallb-system, where `simulate` and the daemons
 * ignore them unless --namespace is set. The objects are still validated, because MetalLB may be installed in that
 * namespace.
 */
function allElsewhere({ entries, locate }: ManifestObjects): readonly Problem[] {
  const object = entries.find(({ ref }) => METALLB_KINDS.has(ref.kind) && ref.kind !== 'GlobalService')?.ref
  if (!object) return []
  const message = `all metallb.io objects are in namespace ${object.namespace} but only count in ${USUAL_NAMESPACE}; move them there, or set --namespace if MetalLB runs elsewhere`
  return [
    locate({
      severity: 'warning',
      object,
      field: 'metadata.namespace',
      code: 'wrongNamespace',
      message,
      transient: false,
    }),
  ]
}

/**
 * Creates the warning that the paths contain no Kubernetes objects. Without it, a wrong path would look like a
 * successful check.
 */
function nothingFound(paths: readonly string[]): Problem {
  const where = paths.map((path) => (path === '-' ? 'stdin' : path)).join(', ')
  const message = `no Kubernetes object was found in ${where}; name files, or directories with *.yaml, *.yml or *.json`
  return generalProblem('warning', 'nothingFound' satisfies CheckCode, message)
}

function networksOf(use: ClusterNetwork['use'], texts: readonly string[]): readonly ClusterNetwork[] {
  return texts.map((text) => {
    const cidr = parseCidr(text)
    if (cidr) return { use, text, range: rangeOf(cidr) }
    throw usage(`--${use.toLowerCase()}-network ${JSON.stringify(text)} is no prefix; write one such as 10.244.0.0/16`)
  })
}
