// SPDX-License-Identifier: Apache-2.0
/** Implements `doctor --probe`, which has the speakers probe the data path of Services now. */

import type { Cluster } from '../../../cli/cluster/cluster.ts'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import { listSpeakerNodes, requestSpeaker } from '../../../cli/live/client.ts'
import { parseNamespacedName } from '../../../cli/object-arguments.ts'
import type { ClusterView } from '../../../cluster-state/cluster-view.ts'
import type { DataPathResult, OnDemandDataPathProbes } from '../../../diagnostics/data-path-result.ts'
import { OperationalError } from '../../../lib/errors.ts'
import { formatPluralizedCount } from '../../../lib/plural.ts'
import { formatList, joinClauses } from '../../../model/message-format.ts'
import { parseOnDemandDataPathResult } from '../report.ts'

/** Queries the speakers. `request` returns the untrusted response, and throws an OperationalError if there is none. */
export type SpeakerProbeClient = Readonly<{ nodes: readonly string[]; request(node: string): Promise<unknown> }>

/** Both limits stay below those of the controller's live API, which relays the requests. */
const MAX_SPEAKERS = 32
const MAX_CONCURRENT_REQUESTS = 6
const MAX_LISTED_PATHS = 3

/**
 * Probes the Service that `argument` names, or with `true` those that most need it. Throws a usage error for an unknown
 * Service, and a KubeError if the speakers cannot be listed.
 */
export async function probeClusterDataPaths(
  cluster: Cluster,
  view: Pick<ClusterView, 'services' | 'listAnnouncers'>,
  argument: string | true,
): Promise<OnDemandDataPathProbes> {
  const name = argument === true ? null : parseNamespacedName(argument, cluster.objectNamespace)
  const service = name ? `${name.namespace}/${name.name}` : ''
  if (name && !view.services.get(service))
    throw createUsageError(`--probe: there is no LoadBalancer Service ${service}`)
  // A node is probed by the next speaker in the order of names, so in a large cluster the requests start there.
  const announcer = view.listAnnouncers()?.get(service)?.[0]?.node ?? ''
  const nodes = await listSpeakerNodes(cluster)
  const probes = await probeDataPaths({
    nodes: nodes.toSorted((a, b) => Number(a < announcer) - Number(b < announcer)),
    request: (node) => requestSpeaker(cluster, { node, endpoint: 'data-path-probe', params: { service } }),
  })
  const isMissing = name && probes.errors.length === 0 && [...probes.results.values()].flat().length === 0
  return isMissing ? { ...probes, errors: [`--probe failed: no speaker has probed ${service}`] } : probes
}

/** Asks the speakers to probe, and gathers their results. `errors` names failed speakers and unconfirmed failures. */
export async function probeDataPaths({ nodes, request }: SpeakerProbeClient): Promise<OnDemandDataPathProbes> {
  const results = new Map<string, readonly DataPathResult[]>()
  const errors = new Set(nodes.length === 0 ? ['no speaker is running'] : [])
  let omitted = 0
  const queue = nodes.slice(0, MAX_SPEAKERS)
  const work = async () => {
    for (let node = queue.shift(); node !== undefined; node = queue.shift()) {
      try {
        const response = parseOnDemandDataPathResult(await request(node))
        if (response) results.set(node, response.results)
        else errors.add(`the speaker on node ${node} sent an invalid response`)
        omitted += response?.omitted ?? 0
      } catch (error) {
        if (!(error instanceof OperationalError)) throw error
        errors.add(error.message)
      }
    }
  }
  await Promise.all(Array.from({ length: MAX_CONCURRENT_REQUESTS }, work))
  const unconfirmed = [...results.values()].flat().filter(({ outcome }) => outcome === 'pending')
  const services = [...new Set(unconfirmed.map(({ service }) => service))].toSorted()
  if (services.length > 0)
    errors.add(`the first probes of ${formatList(services)} did not connect; run it again to confirm that`)
  const unasked = nodes.length - MAX_SPEAKERS
  const leftOut = [
    ...(omitted > 0 ? [formatPluralizedCount(omitted, 'more data path')] : []),
    ...(unasked > 0 ? [`the data paths of ${formatPluralizedCount(unasked, 'more speaker')}`] : []),
  ]
  return {
    results,
    errors: errors.size === 0 ? [] : [`--probe failed: ${joinClauses([...errors].toSorted(), '; ')}`],
    notChecked: leftOut.map((what) => `${what}, which exceed the limits of --probe; their last periodic results count`),
  }
}

/** Returns a remark that says which probes connected, or null if none did. Failures are findings instead. */
export function describeOnDemandProbes({ results }: Pick<OnDemandDataPathProbes, 'results'>): string | null {
  const paths = [...results].flatMap(([prober, probes]) =>
    probes
      .filter(({ outcome }) => outcome === 'ok')
      .map(({ service, address, port, node }) => `${service} (${address} port ${port}) from ${prober} through ${node}`),
  )
  if (paths.length === 0) return null
  const listed = paths.toSorted().slice(0, MAX_LISTED_PATHS)
  const rest = paths.length > listed.length ? [`${paths.length - listed.length} more`] : []
  return `--probe reached ${[...listed, ...rest].join('; ')}`
}
