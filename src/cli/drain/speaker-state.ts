// SPDX-License-Identifier: Apache-2.0
/**
 * Reads what the speakers report about their nodes. Only speakers can write these objects, whereas Events can be
 * forged.
 */

import type { V1Node } from '@kubernetes/client-node'
import { type L2BgpStatusObject, reportsAnnouncement } from '../../cluster-state/l2-bgp-status-object-index.ts'
import { findUnresponsiveSpeakers } from '../../diagnostics/speaker-liveness.ts'
import type { FixedSeverityCode } from '../../findings/catalogue.ts'
import { hasFinding } from '../../findings/speaker-findings.ts'
import { KubeError } from '../../kube/api.ts'
import {
  CONFIGURATION_STATES,
  type ConfigurationStateObject,
  NODES,
  SERVICE_BGP_STATUSES,
  SERVICE_L2_STATUSES,
} from '../../kube/api-resources.ts'
import { getObject, listObjects } from '../../kube/objects.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Json } from '../../lib/kube-json.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { type NodeAnnouncement, PROTOCOLS } from './outcomes.ts'

/** The name of a speaker's ConfigurationState is this prefix followed by the name of its node. */
const SPEAKER_STATE_PREFIX = 'speaker-'

const STATUS_RESOURCES = { layer2: SERVICE_L2_STATUSES, bgp: SERVICE_BGP_STATUSES }
const LABELS = {
  node: 'metallb.io/node',
  namespace: 'metallb.io/service-namespace',
  name: 'metallb.io/service-name',
}

/** Selects announcements by node, and by Service (`namespace/name`). */
type AnnouncementFilter = Readonly<{ node?: string; exceptNode?: string; service?: string | undefined }>

/** Returns a Node. Throws an OperationalError with code `unknownNode`, or a KubeError. */
export async function requireNode(cluster: Cluster, node: string): Promise<Json<V1Node>> {
  const object = await getObject(cluster.api, NODES, { name: node })
  if (object !== null) return object
  throw new OperationalError(
    { code: 'unknownNode' },
    `node ${node} does not exist; list the nodes with: kubectl get nodes`,
  )
}

/** Returns the ConfigurationState of a node's speaker, or null if there is none. Throws KubeError. */
export async function readSpeakerState(cluster: Cluster, node: string): Promise<ConfigurationStateObject | null> {
  const namespace = await cluster.findMetallbNamespace()
  return await getObject(cluster.api, CONFIGURATION_STATES, { namespace, name: `${SPEAKER_STATE_PREFIX}${node}` })
}

/**
 * Returns the ConfigurationState of a node's speaker. Throws an OperationalError with code `unknownNode` or
 * `noSpeaker`, or a KubeError.
 */
export async function requireSpeakerState(cluster: Cluster, node: string): Promise<ConfigurationStateObject> {
  await requireNode(cluster, node)
  const state = await readSpeakerState(cluster, node)
  if (state !== null) return state

  const namespace = await cluster.findMetallbNamespace()
  throw new OperationalError(
    { code: 'noSpeaker' },
    `no speaker reports for node ${node}: ConfigurationState ${SPEAKER_STATE_PREFIX}${node} does not exist in namespace ${namespace}; ` +
      `check its Pod with: kubectl get pods -n ${namespace} --field-selector spec.nodeName=${node}`,
  )
}

/** Returns for each node that has a speaker whether that speaker reports the finding `code`. Throws KubeError. */
export async function readFindingByNode(
  cluster: Cluster,
  code: FixedSeverityCode,
): Promise<ReadonlyMap<string, boolean>> {
  const namespace = await cluster.findMetallbNamespace()
  const objects = await listObjects(cluster.api, CONFIGURATION_STATES, { namespace })

  const states = objects.map(parseConfigurationState).filter(({ node }) => node !== '')
  return new Map(states.map((state) => [state.node, hasFinding(state, code)]))
}

/** Returns the nodes whose speaker is known to be dead, or none if the objects cannot be listed. */
export async function listDeadSpeakers(cluster: Cluster): Promise<ReadonlySet<string>> {
  const namespace = await cluster.findMetallbNamespace()
  try {
    const states = await listObjects(cluster.api, CONFIGURATION_STATES, { namespace })
    const nodes = await listObjects(cluster.api, NODES, {})

    const rows = nodes.map(({ metadata, status }) => ({
      name: metadata?.name ?? '',
      ready: status?.conditions?.find(({ type }) => type === 'Ready')?.status !== 'Unknown',
      speaker: null,
    }))
    return findUnresponsiveSpeakers(rows, states.map(parseConfigurationState))
  } catch (thrown) {
    if (thrown instanceof KubeError) return new Set()
    throw thrown
  }
}

/** Lists the announcements that ServiceL2Status and ServiceBGPStatus objects report. Throws KubeError. */
export async function listAnnouncements(cluster: Cluster, filter: AnnouncementFilter): Promise<NodeAnnouncement[]> {
  const namespace = await cluster.findMetallbNamespace()
  const labelSelector = buildLabelSelector(filter)

  const lists = PROTOCOLS.map(async (protocol) => {
    const resource = STATUS_RESOURCES[protocol]
    const objects = await listObjects<L2BgpStatusObject>(cluster.api, resource, { namespace, labelSelector })

    return objects.flatMap((object) => {
      if (!reportsAnnouncement(protocol, object)) return []

      const getLabel = (label: string) => object.metadata?.labels?.[label] ?? ''
      const service = `${getLabel(LABELS.namespace)}/${getLabel(LABELS.name)}`
      return { protocol, service, node: getLabel(LABELS.node) }
    })
  })
  return (await Promise.all(lists)).flat()
}

function buildLabelSelector({ node, exceptNode, service }: AnnouncementFilter): string {
  // A label without a value requires only that the label exists.
  const requirements = [node === undefined ? LABELS.node : `${LABELS.node}=${node}`]
  if (exceptNode !== undefined) requirements.push(`${LABELS.node}!=${exceptNode}`)

  const [serviceNamespace, serviceName] = service?.split('/') ?? []
  if (serviceName !== undefined) {
    requirements.push(`${LABELS.namespace}=${serviceNamespace}`, `${LABELS.name}=${serviceName}`)
  }

  return requirements.join(',')
}
