// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UNREAD_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildSpeakerFacts, buildStanding } from '../../../test/framework/builders/diagnostics/standings.ts'
import {
  buildBgpAdvertisement,
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import type { ClusterFacts } from '../../diagnostics/cluster-facts.ts'
import { CRD_OUTDATED_CONDITION } from '../../lib/kube-object.ts'
import { parseConfigurationState, STOPPED_CONDITION } from '../../model/configuration-state.ts'
import type { SpeakerMetadata } from '../../plan/members/node-meta.ts'
import { explain } from './explain.ts'

const NODES = ['node-1', 'node-2']
const ANSWERS = 'should answer ARP and NDP requests, and that is confirmed'
const SENDS = 'should send 192.0.2.1/32 to tor, and that is confirmed'
const FAILS: Partial<SpeakerMetadata> = { healthChecks: new Map([['8080/', 'failing']]) }
const PASSES: Partial<SpeakerMetadata> = { healthChecks: new Map([['8080/', 'passing']]) }
const EXCLUDED = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
const NOT_READY = { lastResort: { isNotReady: true, hasExcludeLabel: false } }

/** node-1 wins the hash. `first` and `second` are what the speakers of the two nodes have published. */
type Case = Readonly<{
  name: string
  protocol: 'layer2' | 'bgp'
  first?: Partial<SpeakerMetadata>
  second?: Partial<SpeakerMetadata>
  cluster?: Partial<ClusterFacts>
  /** The labels of node-2. */
  labels?: Readonly<Record<string, string>>
  announcing: readonly string[]
  expected: readonly string[]
}>

const CASES: readonly Case[] = [
  {
    name: 'a node that waits for failback',
    protocol: 'layer2',
    first: { failback: { epoch: 2, holdDown: true } },
    second: { failback: { epoch: 1, holdDown: false } },
    announcing: ['node-2'],
    expected: [
      'node-1: not chosen: the node is waiting for failback (Helm value speaker.layer2.failback, flag --l2-failback)',
      `node-2: ${ANSWERS}`,
    ],
  },
  {
    name: "a node that has just booted, in its speaker's words",
    protocol: 'layer2',
    first: { bootDelayEndMs: 1 },
    cluster: { states: [buildState('metallb.io/bootDelay', 'It waits until noon.')] },
    announcing: ['node-2'],
    expected: ['node-1: It waits until noon.', `node-2: ${ANSWERS}`],
  },
  {
    name: 'the later of two boot delays',
    protocol: 'layer2',
    first: { bootDelayEndMs: 2 },
    second: { bootDelayEndMs: 1 },
    announcing: ['node-2'],
    expected: ['node-1: not chosen: the node has just booted', `node-2: ${ANSWERS}`],
  },
  {
    name: 'the rule that decided, and not the boot delay that both nodes have',
    protocol: 'bgp',
    first: { bootDelayEndMs: 1, ...NOT_READY },
    second: { bootDelayEndMs: 2 },
    announcing: ['node-2'],
    expected: ['node-1: node node-1 is not ready yet, and other nodes announce shop/web', `node-2: ${SENDS}`],
  },
  {
    name: 'a failed health check on Layer 2',
    protocol: 'layer2',
    first: FAILS,
    second: PASSES,
    announcing: ['node-2'],
    expected: ['node-1: not chosen: the node fails the health check on port 8080', `node-2: ${ANSWERS}`],
  },
  {
    name: 'a failed health check with BGP',
    protocol: 'bgp',
    first: FAILS,
    second: PASSES,
    announcing: ['node-2'],
    expected: [
      'node-1: node node-1 fails the health check on port 8080, and other nodes announce shop/web',
      `node-2: ${SENDS}`,
    ],
  },
  {
    name: 'a drained node that keeps the only working route',
    protocol: 'bgp',
    first: { drained: true },
    second: { noBgpSession: true },
    announcing: NODES,
    expected: [`node-1 and node-2: ${SENDS}`],
  },
  {
    name: 'a published state that the announcer contradicts',
    protocol: 'layer2',
    announcing: ['node-2'],
    expected: [
      'node-1: would normally announce the address, but node-2 does. The state that the speaker on node-1 has published may be stale. Check that speaker.',
      `node-2: ${ANSWERS}`,
    ],
  },
  {
    name: 'no confirmation while two nodes report the announcement',
    protocol: 'layer2',
    announcing: NODES,
    expected: ['node-1 and node-2: each reports that it answers, which is normal for some seconds after a move'],
  },
  {
    name: 'an announcement that nobody confirms',
    protocol: 'layer2',
    announcing: [],
    expected: ['node-1: should answer ARP and NDP requests, but no speaker has confirmed that', 'node-2: standby'],
  },
  {
    name: 'no rank if the CRD drops the standings',
    protocol: 'layer2',
    cluster: { standings: new Map(), states: [buildState(CRD_OUTDATED_CONDITION, '')] },
    announcing: ['node-2'],
    expected: [
      'node-1: is eligible, and its rank is not known',
      `node-2: ${ANSWERS}`,
      "how the speakers rank the nodes is not known, because the ConfigurationState CRD is outdated, and drops the speakers' state",
    ],
  },
  {
    name: 'no rank if one speaker has published no standing',
    protocol: 'bgp',
    cluster: { standings: new Map([['node-1', buildStanding({ drained: true })]]), states: [] },
    announcing: ['node-2'],
    expected: [
      'node-1: could send 192.0.2.1/32 to tor, but has not reported that it does',
      `node-2: ${SENDS}`,
      'how the speakers rank the nodes is not known, because no speaker has published its state on node-2',
    ],
  },
  {
    name: 'the announcement of a labelled node, if no standing says whether the speakers ignore the label',
    protocol: 'layer2',
    cluster: { standings: new Map() },
    labels: EXCLUDED,
    announcing: ['node-2'],
    expected: ['node-1: is eligible, and its rank is not known', `node-2: ${ANSWERS}`],
  },
  {
    name: 'the routes of a labelled node, if no standing says whether the speakers ignore the label',
    protocol: 'bgp',
    cluster: { standings: new Map() },
    labels: EXCLUDED,
    announcing: NODES,
    expected: [`node-1: ${SENDS}`, 'node-2: reports that it sends routes'],
  },
  {
    name: "no rank beside MetalLB's speaker, even if an earlier speaker has left a standing",
    protocol: 'layer2',
    cluster: {
      speakers: new Map([
        ['node-1', {}],
        ['node-2', { isUpstream: true }],
      ]),
      states: [],
    },
    announcing: ['node-2'],
    expected: [
      'node-1: is eligible, and its rank is not known',
      `node-2: ${ANSWERS}`,
      "how the speakers rank the nodes is not known, because MetalLB's speakers publish no state",
    ],
  },
  {
    name: 'a speaker that has stopped, although its Pod is still listed as running',
    protocol: 'layer2',
    cluster: { states: [buildState(STOPPED_CONDITION.type, '')] },
    announcing: ['node-2'],
    expected: ['node-1: has stopped its speaker, so node-2 announces the address instead', `node-2: ${ANSWERS}`],
  },
  {
    name: 'no routes for a node without a speaker',
    protocol: 'bgp',
    cluster: { speakers: new Map([['node-2', {}]]) },
    announcing: ['node-2'],
    expected: ['node-1: has no running speaker', `node-2: ${SENDS}`],
  },
]

for (const { name, protocol, first, second, cluster, labels, announcing, expected } of CASES) {
  test(`metallb explain service gives ${name}`, async () => {
    const controller = await startController(buildObjects(protocol, labels))
    const standings = { 'node-1': buildStanding(first), 'node-2': buildStanding(second) }
    const announcers = new Map([['shop/web', announcing.map((node) => ({ node, protocol }))]])
    const sources = {
      ...(await buildStatusSources(controller, announcers)),
      cluster: { ...UNREAD_FACTS, ...buildSpeakerFacts(NODES, standings), ...cluster },
    }

    const { steps } = await explain(sources, { kind: 'service', name: 'shop/web', nowMs: 0 })
    await controller.stop()

    const facts = steps.find(({ title }) => title === (protocol === 'bgp' ? 'BGP' : 'Layer 2'))?.facts ?? []
    const lines = facts.map(({ subject, text }) => (subject ? `${subject}: ${text}` : text))
    assert.deepEqual(lines.slice(0, expected.length), expected)
  })
}

function buildObjects(protocol: Case['protocol'], labels: Case['labels']) {
  const spec = { type: 'LoadBalancer', ports: [{ port: 80 }] }
  const annotations = { 'metallb.io/healthCheckNodePort': '8080' }
  const bgp = [buildBgpAdvertisement('lan', {}), buildPeerObject('tor')]

  return [
    buildPoolObject('lan', ['192.0.2.1/32']),
    ...(protocol === 'bgp' ? bgp : [buildL2Advertisement('lan', {})]),
    buildNodeObject('node-1'),
    buildNodeObject('node-2', labels),
    buildCoreObject('Service', 'web', { spec }, { namespace: 'shop', annotations }),
  ]
}

function buildState(type: string, message: string) {
  const status = { conditions: [{ type, status: 'True', message }] }
  return parseConfigurationState({ metadata: { name: 'speaker-node-1' }, status })
}
