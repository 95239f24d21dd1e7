// SPDX-License-Identifier: Apache-2.0
/** Tests the commands while the status objects of a speaker have outlived it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { createDiagnosedCluster, readClusterStatus } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { needsAttention } from '../../findings/finding.ts'
import {
  BGP_SESSION_STATES,
  CONFIGURATION_STATES,
  NODES,
  PODS,
  SERVICE_BGP_STATUSES,
} from '../../kube/api-resources.ts'
import { runExplain } from '../explain/main.ts'

const NODE_2 = { namespace: NAMESPACE, name: 'speaker-node-2' }
const STOPPED = { status: { conditions: [{ type: 'metallb.io/stopped', status: 'True' }] } }

/** Returns a cluster in which node-2 announces default/web too, over an established BGP session. */
function createCluster(): FakeCommandContext {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  const node = 'node-2'
  api.put(NODES, buildNodeObject(node))
  api.put(CONFIGURATION_STATES, { metadata: NODE_2 })
  api.put(PODS, {
    metadata: { ...NODE_2, labels: { component: 'speaker', 'app.kubernetes.io/component': 'speaker' } },
    spec: { nodeName: node },
    status: { phase: 'Running' },
  })

  const labels = {
    'metallb.io/service-namespace': 'default',
    'metallb.io/service-name': 'web',
    'metallb.io/node': node,
  }
  api.put(SERVICE_BGP_STATUSES, { metadata: { ...NODE_2, labels }, status: { node, peers: ['tor'] } })
  api.put(BGP_SESSION_STATES, {
    metadata: NODE_2,
    status: { node, bgpPeer: 'tor', peer: '10.0.0.254', bgpStatus: 'Established', bfdStatus: 'N/A' },
  })
  return context
}

type Case = Readonly<{ name: string; arrange(context: FakeCommandContext): void; codes: readonly string[] }>

const CASES: readonly Case[] = [
  {
    name: 'has stopped, although its Pod is listed as running',
    arrange: ({ cluster }) => cluster.api.patch(CONFIGURATION_STATES, NODE_2, STOPPED),
    codes: ['speakerUnreachable'],
  },
  {
    name: 'has stopped in a rolling restart',
    arrange({ cluster, clock }) {
      const deletionTimestamp = new Date(clock.wallMs() + 1000).toISOString()
      cluster.api.patch(PODS, NODE_2, { metadata: { deletionTimestamp } })
      cluster.api.patch(CONFIGURATION_STATES, NODE_2, STOPPED)
    },
    codes: [],
  },
  {
    name: 'has crashed',
    arrange({ cluster }) {
      const containerStatuses = [{ name: 'speaker', state: { waiting: { reason: 'CrashLoopBackOff' } } }]
      cluster.api.patch(PODS, NODE_2, { status: { containerStatuses } })
    },
    codes: ['speakerMissing'],
  },
  { name: 'has lost its Node', arrange: ({ cluster }) => cluster.api.delete(NODES, { name: 'node-2' }), codes: [] },
]

for (const { name, arrange, codes } of CASES) {
  test(`status and explain show neither an announcement nor a session of a speaker that ${name}`, async () => {
    const context = createCluster()
    assert.equal((await readClusterStatus(context)).services[0]?.announcers?.length, 2)
    arrange(context)

    const { services, sessions, nodes, findings } = await readClusterStatus(context)
    await context.run(() => runExplain(context, ['service', 'default/web'], { output: 'table' }))

    assert.deepEqual(services[0]?.announcers, [{ node: 'node-1', protocol: 'layer2' }])
    assert.ok(nodes.every(({ announces }) => announces?.bgp === 0))
    assert.deepEqual(
      sessions?.flatMap(({ node, state }) => (state === 'Established' ? node : [])),
      ['node-1'],
    )
    assert.deepEqual(
      findings.filter(needsAttention).map(({ code }) => code),
      codes,
    )
    assert.match(context.stdout, /announced by node-1(?! and)/)
  })
}
