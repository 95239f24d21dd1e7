// SPDX-License-Identifier: Apache-2.0
/** Checks `explain service` against the speakers of a settled Layer 2 cluster. */
import assert from 'node:assert/strict'
import { buildPublishedClusterState } from '../../../src/cluster-state/published-cluster-state.ts'
import { buildPerNodeExplanationSteps } from '../../../src/cluster-state/responses/explain-nodes.ts'
import type { ExplainFact } from '../../../src/diagnostics/explain-response.ts'
import { buildStandingStatus, parseStandings } from '../../../src/findings/speaker-standing.ts'
import { parseConfigurationState } from '../../../src/model/configuration-state.ts'
import { planL2 } from '../../../src/plan/l2.ts'
import type { Host, Layer2Cluster } from './layer2-cluster.ts'
import { WORKLOADS } from './layer2-workloads.ts'

const FLAGS = { ignoreExcludeLabel: null, drainOnCordon: false, prefersReady: true }

/**
 * `explain` names the node that answers the clients, and gives for every other node the reason in its own speaker's
 * plan. It gets the published standings, but is not told who announces.
 */
export function assertExplainAgrees(cluster: Layer2Cluster): void {
  for (const { services, ips } of WORKLOADS) {
    const key = `default/${services[0]}`
    const facts = explainNodes(cluster, key)
    const responders = cluster.clients.listResponders(ips[0])

    for (const host of cluster.nodes) {
      const expected = responders.includes(host.name) ? 'should answer' : readSpeakerReason(cluster, host, key)

      // Equal facts are merged. Their subject lists the first nodes, and counts the others.
      const named = facts.filter(({ subject }) => subject.includes(host.name))
      const counted = facts.filter(({ subject }) => subject.endsWith(' more'))
      const text = (named.length > 0 ? named : counted).map((fact) => fact.text).join('; ')
      assert.ok(text.includes(expected), `explain ${key} says of ${host.name} "${text}", instead of "${expected}"`)
    }
  }
}

function readSpeakerReason(cluster: Layer2Cluster, host: Host, key: string): string {
  const plan = cluster.getSpeaker(host).speaker.view.query(key, planL2)
  assert.ok(plan && !plan.announce, `${host.name} plans to announce ${key}, but does not answer for it`)

  return plan.outrankedBy === undefined ? plan.message : (plan.rankReason?.phrase ?? 'standby')
}

/** Returns the facts about the nodes. Only the objects of the API server are taken from a speaker's cache. */
function explainNodes(cluster: Layer2Cluster, key: string): readonly ExplainFact[] {
  const states = cluster.nodes.map((host) => {
    const metadata = cluster.getSpeaker(host).membership.speakerList.publishedMetadata
    const standing = buildStandingStatus({ ...FLAGS, metadata })
    return parseConfigurationState({ metadata: { name: `speaker-${host.name}` }, status: { standing } })
  })
  const speakers = new Map(cluster.nodes.map(({ name }) => [name, {}]))

  const { view } = cluster.getSpeaker(cluster.pickNode(0)).speaker
  const steps = view.query(key, (service, endpoints, { clusterState: { model, sharers } }) => {
    const published = buildPublishedClusterState(model, { standings: parseStandings(states), speakers })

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

  return steps?.[0]?.facts ?? []
}
