// SPDX-License-Identifier: Apache-2.0
/** Has the speakers probe the data path of Services now, for `doctor --probe` and before a drain. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import type { DrainCheckResult } from '../../../cli/feature.ts'
import { listSpeakerNodes, requestSpeaker } from '../../../cli/live/client.ts'
import { parseNamespacedName } from '../../../cli/object-arguments.ts'
import type { ClusterView } from '../../../cluster-state/cluster-view.ts'
import type { ObservedDataPathResult } from '../../../diagnostics/status-response.ts'
import {
  type DataPathResult,
  isDataPathFailure,
  type OnDemandDataPathProbes,
} from '../../../findings/data-path-result.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { formatPluralizedCount } from '../../../lib/plural.ts'
import { interleaveByTenant } from '../../../lib/tenant-fair-share.ts'
import { formatList, joinClauses } from '../../../model/message-format.ts'
import type { SuccessionCause } from '../plan.ts'
import { MAX_ON_DEMAND_DATA_PATH_TARGETS, parseOnDemandDataPathResult } from '../report.ts'
import { diagnoseSuccessors, evaluateSuccessors, omitOwnerFaults } from '../successors.ts'

/** Queries the speakers. `request` returns the untrusted response, and throws an OperationalError if there is none. */
export type SpeakerProbeClient = Readonly<{ nodes: readonly string[]; request(node: string): Promise<unknown> }>

/**
 * `errors` names the speakers that did not respond properly, and the probe failures that are not confirmed. `leftOut`
 * names what was not probed because of the limits.
 */
type SpeakerProbes = Pick<OnDemandDataPathProbes, 'results' | 'l2Statuses' | 'errors'> &
  Readonly<{ leftOut: readonly string[] }>

/** Both limits stay below those of the controller's live API, which relays the requests. */
const MAX_SPEAKERS = 32
const MAX_CONCURRENT_REQUESTS = 6

/** The value of the parameter `service` that leaves the choice of Services to each speaker. */
const ANY_SERVICE = ''

/**
 * Probes the Service that `argument` names. With `true`, it probes the Services that most need a probe. The probes go
 * through the announcing nodes, and then through the Layer 2 successors. Throws a KubeError if the speakers cannot be
 * listed.
 */
export async function probeClusterDataPaths(
  cluster: Cluster,
  view: Pick<ClusterView, 'listAnnouncers'>,
  argument: string | true,
): Promise<Readonly<{ onDemandProbes: OnDemandDataPathProbes; remark: string | null }>> {
  const name = argument === true ? null : parseNamespacedName(argument, cluster.objectNamespace)
  const service = name ? `${name.namespace}/${name.name}` : ANY_SERVICE
  const announcersByService = [...(view.listAnnouncers() ?? [])]
  const announcers = announcersByService.flatMap(([key, ofService]) => (!name || key === service ? ofService : []))

  const announcerOfNamedService = name ? announcers[0]?.node : undefined
  const probes = await probeAnnouncers(cluster, service, announcerOfNamedService)
  const results = listObserved(probes)

  // A successor is probed by the current owner of the address. Only owners that have just responded are asked again.
  const owners = new Set(announcers.flatMap(({ node, protocol }) => (protocol === 'layer2' ? node : [])))
  const nodes = [...probes.results.keys()].filter((node) => owners.has(node))
  const successors = await probeSuccessors(cluster, { nodes, service, cause: 'failure', known: results })

  const isNamedServiceUnprobed = name && probes.errors.length === 0 && results.length === 0
  const errors = isNamedServiceUnprobed
    ? [`no speaker has probed ${service}`]
    : [...new Set([...probes.errors, ...successors.errors])]

  const onDemandProbes = {
    results: probes.results,
    l2Statuses: probes.l2Statuses ?? new Map(),
    successorFailures: successors.failures,
    errors: errors.length === 0 ? [] : [`--probe failed: ${joinClauses(errors, ', and ')}`],
    notChecked: [
      ...probes.leftOut.map((what) => `The limit of --probe left out ${what}, so their last results are shown.`),
      ...successors.notChecked,
    ],
  }
  return { onDemandProbes, remark: describeOnDemandProbes(results, successors.passed) }
}

/** Probes through the nodes that would take over the Layer 2 addresses of a drained node. Throws KubeError. */
export async function checkDrain(cluster: Cluster, node: string): Promise<DrainCheckResult> {
  const { failures, errors, notChecked } = await probeSuccessors(cluster, {
    nodes: [node],
    service: ANY_SERVICE,
    cause: 'drain',
  })

  return {
    problems: diagnoseSuccessors(failures).map(
      ({ message }) => `${message} To see whether a NetworkPolicy is the cause, run doctor --probe.`,
    ),
    notChecked: [...errors.map((error) => `the nodes that would take over: ${error}`), ...notChecked],
  }
}

/** Probes `service` through the nodes that announce it. `announcer` is one of these nodes, if any is known. */
async function probeAnnouncers(cluster: Cluster, service: string, announcer = ''): Promise<SpeakerProbes> {
  const nodes = await listSpeakerNodes(cluster)
  if (nodes.length === 0) return { results: new Map(), errors: ['no speaker is running'], leftOut: [] }

  // A node is probed by the next speaker in the order of names, so in a large cluster the requests start there.
  const fromAnnouncer = nodes.filter((node) => node >= announcer)
  const beforeAnnouncer = nodes.filter((node) => node < announcer)
  return await probeDataPaths({
    nodes: [...fromAnnouncer, ...beforeAnnouncer],
    request: (node) => requestSpeaker(cluster, { node, endpoint: 'data-path-probe', params: { service } }),
  })
}

/**
 * Asks the Layer 2 owners in `nodes` to probe through their successors. A failure through a successor counts only if
 * the same port then passes a series of probes through its owner.
 *
 * `known` has fresh results of probes through the owners. The caller reports the faults in `known`, so they are not
 * repeated here. If the series gives no result for a port, the result in `known` is used instead.
 */
async function probeSuccessors(
  cluster: Cluster,
  request: Readonly<{
    nodes: readonly string[]
    service: string
    cause: SuccessionCause
    known?: readonly ObservedDataPathResult[]
  }>,
) {
  const { nodes, service, cause, known } = request
  const probes = await probeDataPaths({
    nodes,
    request: (node) =>
      requestSpeaker(cluster, { node, endpoint: 'data-path-probe', params: { service, successors: cause } }),
  })
  const results = known ? omitOwnerFaults(listObserved(probes), known) : listObserved(probes)

  // A failure may be the fault of the Service, so the failing Services are probed again through their owners. The
  // number of these Services is limited, so each successor gets a fair share.
  const failed = results.filter(({ outcome }) => isDataPathFailure(outcome))
  // A key has the form `tenant/name`, and each successor acts as a tenant.
  const failedByTurns = interleaveByTenant(failed, ({ node, port }) => `${node}/${port}`)
  const failedServices = [...new Set(failedByTurns.map((result) => result.service))]
  const serviceList = failedServices.slice(0, MAX_ON_DEMAND_DATA_PATH_TARGETS).join(',')
  const firstOwner = failed[0]?.from
  const ownerProbes = serviceList === '' ? null : await probeAnnouncers(cluster, serviceList, firstOwner)

  const throughOwners = [...(ownerProbes ? listObserved(ownerProbes) : []), ...(known ?? [])]
  const { failures, notChecked } = evaluateSuccessors(results, throughOwners)

  const leftOut = probes.leftOut.map(
    (what) => `The limit of a probe left out ${what} through the nodes that would take over.`,
  )
  const passed = results.filter(({ outcome }) => outcome === 'ok').length
  return {
    failures,
    passed,
    errors: [...probes.errors, ...(ownerProbes?.errors ?? [])],
    notChecked: [...notChecked, ...leftOut],
  }
}

function listObserved({ results }: SpeakerProbes): readonly ObservedDataPathResult[] {
  return [...results].flatMap(([from, ofSpeaker]) => ofSpeaker.map((result) => ({ ...result, from })))
}

/** Asks the speakers to probe, and gathers their results. */
export async function probeDataPaths({ nodes, request }: SpeakerProbeClient): Promise<SpeakerProbes> {
  const results = new Map<string, readonly DataPathResult[]>()
  const errors = new Set<string>()
  const l2Statuses = new Map<string, unknown>()
  let omitted = 0

  const askSpeaker = async (node: string) => {
    const response = parseOnDemandDataPathResult(await request(node))
    if (!response) {
      errors.add(`the speaker on node ${node} sent an invalid response`)
      return
    }

    results.set(node, response.results)
    omitted += response.omitted

    if (response.l2Probe) l2Statuses.set(node, response.l2Probe.status)
    if (response.l2Probe?.isUnconfirmed) {
      errors.add(`the first ARP/NDP probes from ${node} failed (run it again to confirm that)`)
    }
  }

  const queue = nodes.slice(0, MAX_SPEAKERS)
  const work = async () => {
    for (let node = queue.shift(); node !== undefined; node = queue.shift()) {
      try {
        await askSpeaker(node)
      } catch (error) {
        if (!(error instanceof OperationalError)) throw error
        errors.add(error.message)
      }
    }
  }
  await Promise.all(Array.from({ length: MAX_CONCURRENT_REQUESTS }, work))

  // In the response to an on-demand probe, `pending` is a failure that the speaker had no time to confirm.
  const unconfirmed = [...results.values()].flat().filter(({ outcome }) => outcome === 'pending')
  const services = [...new Set(unconfirmed.map(({ service }) => service))].toSorted()
  if (services.length > 0) {
    errors.add(`the first probes of ${formatList(services)} failed (run it again to confirm that)`)
  }

  const unasked = nodes.length - MAX_SPEAKERS
  const leftOut = [
    ...(omitted > 0 ? [formatPluralizedCount(omitted, 'more data path')] : []),
    ...(unasked > 0 ? [`the data paths of ${formatPluralizedCount(unasked, 'more speaker')}`] : []),
  ]
  return { results, l2Statuses, errors: [...errors].toSorted(), leftOut }
}

/** Returns a remark that says which probes connected, or null if none did. Failures are findings instead. */
function describeOnDemandProbes(results: readonly ObservedDataPathResult[], throughSuccessors: number): string | null {
  const paths = results
    .filter(({ outcome }) => outcome === 'ok')
    .map(
      ({ service, address, port, node, from }) => `${service} (${address} port ${port}) from ${from} through ${node}`,
    )
  if (paths.length === 0) return null

  const reached = `--probe reached ${formatList(paths.toSorted())}.`
  if (throughSuccessors === 0) return reached

  const ports = formatPluralizedCount(throughSuccessors, 'port')
  return `${reached} It also reached ${ports} through the nodes that would take over after a failure.`
}
