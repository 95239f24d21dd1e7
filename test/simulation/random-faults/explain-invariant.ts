// SPDX-License-Identifier: Apache-2.0
/** Checks `explain service` against the speakers of a settled cluster. */
import assert from 'node:assert/strict'
import { buildPublishedClusterState } from '../../../src/cluster-state/published-cluster-state.ts'
import { buildPerNodeExplanationSteps } from '../../../src/cluster-state/responses/explain-nodes.ts'
import type { ExplainStep } from '../../../src/diagnostics/explain-response.ts'
import { buildStandingStatus, parseStandings } from '../../../src/findings/speaker-standing.ts'
import type { ConfigModel } from '../../../src/model/config/config-model.ts'
import { type ConfigurationState, parseConfigurationState } from '../../../src/model/configuration-state.ts'
import { planBgp } from '../../../src/plan/bgp.ts'
import { planL2 } from '../../../src/plan/l2.ts'
import { buildBgpAdvertisement, buildPeer } from '../../framework/builders/plan/cluster-state-fixture.ts'
import type { Host, Layer2Cluster } from './layer2-cluster.ts'
import { WORKLOADS } from './layer2-workloads.ts'

const FLAGS = { ignoreExcludeLabel: null, drainOnCordon: false, prefersReady: true }

/**
 * `explain` names the node that answers the clients, and gives for every other node the reason in its own speaker's
 * plan. It gets the published standings, but is not told who announces.
 *
 * The cluster has no routers. For BGP, both sides therefore plan as if the pool also had a BGPAdvertisement.
 */
export function assertExplainAgrees(cluster: Layer2Cluster): void {
  const states = cluster.nodes.map((host) => {
    const metadata = cluster.getSpeaker(host).membership.speakerList.publishedMetadata
    const standing = buildStandingStatus({ ...FLAGS, metadata })
    return parseConfigurationState({ metadata: { name: `speaker-${host.name}` }, status: { standing } })
  })

  for (const { services, ips } of WORKLOADS) {
    const key = `default/${services[0]}`
    const [layer2, bgp] = explainNodes(cluster, key, states)
    const responders = cluster.clients.listResponders(ips[0])

    for (const host of cluster.nodes) {
      const layer2Text = responders.includes(host.name) ? 'should answer' : readLayer2Reason(cluster, host, key)
      assertFact(layer2, { key, node: host.name, expected: layer2Text })
      assertFact(bgp, { key, node: host.name, expected: readBgpDecision(cluster, host, key) })
    }
  }
}

function assertFact(
  step: ExplainStep | undefined,
  { key, node, expected }: Record<'key' | 'node' | 'expected', string>,
): void {
  // Equal facts are merged. Their subject lists the first nodes, and counts the others.
  const facts = step?.facts ?? []
  const named = facts.filter(({ subject }) => subject.includes(node))
  const counted = facts.filter(({ subject }) => subject.endsWith(' more'))
  const text = (named.length > 0 ? named : counted).map((fact) => fact.text).join('; ')

  assert.ok(text.includes(expected), `explain ${key} says of ${node} "${text}", instead of "${expected}"`)
}

function readLayer2Reason(cluster: Layer2Cluster, host: Host, key: string): string {
  const plan = cluster.getSpeaker(host).speaker.view.query(key, planL2)
  assert.ok(plan && !plan.announce, `${host.name} plans to announce ${key}, but does not answer for it`)

  return plan.outrankedBy === undefined ? plan.message : (plan.rankReason?.phrase ?? 'standby')
}

function readBgpDecision(cluster: Layer2Cluster, host: Host, key: string): string {
  const plan = cluster
    .getSpeaker(host)
    .speaker.view.query(key, (service, endpoints, { clusterState, node }) =>
      planBgp(service, endpoints, { node, clusterState: { ...clusterState, model: addRouter(clusterState.model) } }),
    )
  assert.ok(plan, `${host.name} does not know ${key}`)

  return plan.announce ? 'should send' : plan.message
}

function addRouter(model: ConfigModel): ConfigModel {
  const nodes = [...model.nodes.keys()]
  return { ...model, peers: [buildPeer('tor', nodes)], bgpByPool: new Map([['a', [buildBgpAdvertisement(nodes)]]]) }
}

/** Returns the steps about Layer 2 and BGP. Only the objects of the API server are taken from a speaker's cache. */
function explainNodes(
  cluster: Layer2Cluster,
  key: string,
  states: readonly ConfigurationState[],
): readonly ExplainStep[] {
  const speakers = new Map(cluster.nodes.map(({ name }) => [name, {}]))

  const { view } = cluster.getSpeaker(cluster.pickNode(0)).speaker
  const steps = view.query(key, (service, endpoints, { clusterState: { model, sharers } }) => {
    const published = buildPublishedClusterState(addRouter(model), { standings: parseStandings(states), speakers })

    return buildPerNodeExplanationSteps(service, {
      clusterState: { ...published, ...(sharers && { sharers }) },
      row: { pool: 'a', announcers: null },
      endpoints,
      speakers,
      states,
      sessions: [],
      unreadable: {},
      silentNodes: new Map(),
      isBgpConfigStale: false,
    })
  })
  return steps ?? []
}
