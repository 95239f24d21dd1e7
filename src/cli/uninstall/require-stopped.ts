// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies that neither metallb-ts nor MetalLB runs in the cluster. All namespaces count, because they share the CRDs.
 */
import type { V1DaemonSet, V1Deployment, V1Pod } from '@kubernetes/client-node'
import type { KubeApi } from '../../kube/api.ts'
import { type ApiResource, DAEMON_SETS, DEPLOYMENTS, PODS } from '../../kube/api-resources.ts'
import { listObjects } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { AnyObject, Json } from '../../lib/kube-json.ts'
import { quoteShellArgument } from '../../lib/shell-argument.ts'
import { formatNamedList } from '../../model/message-format.ts'
import { describeChartVip } from '../cluster/chart-vip.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { hasOurLabels } from '../cluster/discovery.ts'
import { readLeaderIn } from '../cluster/installation.ts'
import type { CommandContext } from '../command-context.ts'
import { pollUntil } from '../poll.ts'

/** MetalLB's manifests and our objects have the first label. MetalLB's chart has the second. */
const APP_SELECTORS = ['app=metallb', 'app.kubernetes.io/name=metallb']
/** With `nameOverride` or an alias, the workloads of MetalLB's chart can be found only by the chart label. */
const WORKLOAD_SELECTORS = [...APP_SELECTORS, 'helm.sh/chart']
const POLL_INTERVAL_MS = 1000

const formatName = ({ metadata }: AnyObject) => `${metadata?.namespace ?? ''}/${metadata?.name ?? ''}`

/**
 * Waits until the Pods of an uninstalled release have ended. Throws an OperationalError with code `stillRunning` if a
 * workload still exists or the Pods outlast `timeoutMs`, or a KubeError.
 */
export async function requireDaemonsStopped(
  { io, clock }: CommandContext,
  cluster: Cluster,
  { namespace, timeoutMs }: Readonly<{ namespace: string; timeoutMs: number }>,
): Promise<void> {
  await requireNoWorkloads(cluster.api, namespace)

  let remaining = ''
  const { outcome } = await pollUntil({ clock, timeoutMs, intervalMs: POLL_INTERVAL_MS }, async () => {
    const labeledPods = await listLabeled(cluster.api, PODS, APP_SELECTORS)
    const pods = labeledPods.filter(isDaemonPod).map(formatName)
    if (pods.length > 0) {
      remaining = `the ${formatNamedList('Pod', pods)}`
    } else {
      // No Pod with our labels is left, but a controller may still hold the leader Lease.
      const leader = await readLeaderIn(cluster, clock, { namespace })
      if (!leader?.isActive) return true
      remaining = `the controller ${leader.pod}`
    }

    io.showProgress(`Waiting for ${remaining} to stop`)
    return undefined
  })

  if (outcome !== 'done') {
    throw refuse(
      `${remaining} did not stop in time. If a node is down, delete its Pod with "kubectl delete pod --force"`,
    )
  }
}

/** Throws an OperationalError that says what to do if a Deployment or DaemonSet of MetalLB or metallb-ts exists. */
async function requireNoWorkloads(api: KubeApi, namespace: string): Promise<void> {
  const lists = await Promise.all([
    listLabeled(api, DEPLOYMENTS, WORKLOAD_SELECTORS),
    listLabeled(api, DAEMON_SETS, WORKLOAD_SELECTORS),
  ])
  const workloads = lists
    .flat()
    .filter((workload) => isMetallbWorkload(workload) && !workload.metadata?.deletionTimestamp)

  const foreign = workloads.find((workload) => !hasOurLabels(workload))
  if (foreign !== undefined) {
    throw refuse(
      `${formatName(foreign)} belongs to MetalLB itself, which needs the CRDs and the addresses of the Services`,
    )
  }

  const [first] = workloads
  if (!first) return

  // Tenants can imitate our labels and Helm's annotations, so only our namespace may suggest a command.
  const ours = workloads.find((workload) => workload.metadata?.namespace === namespace)
  if (ours === undefined) {
    throw refuse(
      `${formatName(first)} has the labels of metallb-ts, but is not in the namespace ${namespace}. If it is an installation, name its namespace with --metallb-namespace. Otherwise remove its labels`,
    )
  }

  const release = ours.metadata?.annotations?.['meta.helm.sh/release-name'] ?? ''
  const advice =
    release === ''
      ? 'First delete the manifests that you applied'
      : `First run "helm uninstall ${quoteShellArgument(release)} -n ${namespace}"`
  const vip = describeChartVip(workloads)
  const vipWarning = vip ? `. Warning: ${vip}` : ''
  throw refuse(`metallb-ts is still installed (${formatName(ours)}). ${advice}${vipWarning}`)
}

async function listLabeled<T extends AnyObject>(
  api: KubeApi,
  resource: ApiResource<T>,
  selectors: readonly string[],
): Promise<T[]> {
  const lists = await Promise.all(selectors.map((labelSelector) => listObjects(api, resource, { labelSelector })))
  const objectsByName = new Map(lists.flat().map((object) => [formatName(object), object]))
  return [...objectsByName.values()]
}

function isMetallbWorkload(workload: Json<V1DaemonSet | V1Deployment>): boolean {
  const names = ['app', 'app.kubernetes.io/name'].map((key) => workload.metadata?.labels?.[key])
  const chart = workload.metadata?.labels?.['helm.sh/chart'] ?? ''
  if (names.includes('metallb') || /^metallb-\d/.test(chart)) return true

  // The alias of a subchart replaces the chart's name in all labels.
  const containers = workload.spec?.template?.spec?.containers ?? []
  return containers.some((container) => /metallb[/-](?:controller|speaker)\b/.test(container.image ?? ''))
}

/** The Pod of `helm test` is no daemon, and Helm does not delete it. */
function isDaemonPod(pod: Json<V1Pod>): boolean {
  const hasEnded = ['Succeeded', 'Failed'].includes(pod.status?.phase ?? '')
  return !hasEnded && pod.metadata?.labels?.['component'] !== 'test'
}

function refuse(reason: string): OperationalError<{ code: 'stillRunning' }> {
  return new OperationalError({ code: 'stillRunning' }, `nothing was changed, because ${reason}`)
}
