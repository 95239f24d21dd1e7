// SPDX-License-Identifier: Apache-2.0
/** Tests the commands while a node announces an address on Layer 2 although it is not in the address's network. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildStandingField } from '../../../test/framework/builders/diagnostics/standings.ts'
import { buildNodeObject, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { createDiagnosedCluster, readClusterStatus } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { needsAttention } from '../../findings/finding.ts'
import { CONFIGURATION_STATES, IP_ADDRESS_POOLS, NODES, PODS } from '../../kube/api-resources.ts'
import { parseCidr } from '../../net/prefix.ts'
import { runDoctor } from '../doctor.ts'
import { runExplain } from '../explain/main.ts'
import { runStatus } from './main.ts'

const OUTSIDE = {
  conditions: [{ type: 'metallb.io/poolOutsideNetworks', status: 'True' }],
  findings: [{ code: 'poolOutsideNetworks', message: 'Pool lan is outside the local networks.', pools: ['lan'] }],
  networks: [{ prefix: '203.0.113.0/24' }],
}
const INSIDE = { networks: [{ prefix: '192.0.2.0/24' }] }

const buildPublished = (prefix: string) => buildStandingField({ networks: [parseCidr(prefix) ?? assert.fail()] })

/** node-1 announces default/web. `first` and `second` are what the speakers on node-1 and node-2 report. */
function createCluster(first: object, second: object, acknowledged = 'poolOutsideNetworks') {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  api.put(NODES, buildNodeObject('node-2'))
  api.put(PODS, {
    metadata: { namespace: NAMESPACE, name: 'speaker-2', labels: { component: 'speaker' } },
    spec: { nodeName: 'node-2' },
    status: { phase: 'Running' },
  })

  api.put(CONFIGURATION_STATES, { metadata: { namespace: NAMESPACE, name: 'speaker-node-1' }, status: first })
  api.put(CONFIGURATION_STATES, { metadata: { namespace: NAMESPACE, name: 'speaker-node-2' }, status: second })

  const annotations = { 'metallb.io/acknowledged-warnings': acknowledged }
  api.patch(IP_ADDRESS_POOLS, { namespace: NAMESPACE, name: 'lan' }, { metadata: { annotations } })
  return context
}

for (const { name, first, second, acknowledged, codes = [] } of [
  { name: 'only another node is in the network', first: OUTSIDE, second: INSIDE, codes: ['announcedOutsideNetwork'] },
  {
    name: "the announcer is only in the network of the pool's other addresses",
    first: buildPublished('192.0.2.16/28'),
    second: buildPublished('192.0.2.0/28'),
    codes: ['announcedOutsideNetwork'],
  },
  {
    name: 'both nodes publish the network',
    first: buildPublished('192.0.2.0/28'),
    second: buildPublished('192.0.2.0/28'),
  },
  { name: 'the announcer is in the network', first: INSIDE, second: OUTSIDE },
  { name: 'the pool is routed to all nodes', first: OUTSIDE, second: OUTSIDE },
  { name: 'the other node has not reported its networks yet', first: OUTSIDE, second: {} },
  { name: 'the announcer has not reported its networks yet', first: {}, second: INSIDE },
  {
    name: 'the pool acknowledges that both networks share a link',
    first: OUTSIDE,
    second: INSIDE,
    acknowledged: 'poolOutsideNetworks,announcedOutsideNetwork',
  },
]) {
  test(`status and explain report ${codes[0] ?? 'no problem'} if ${name}`, async () => {
    const context = createCluster(first, second, acknowledged)

    const { findings } = await readClusterStatus(context)
    const exitStatus = await context.run(() => runExplain(context, ['service', 'default/web'], { output: 'table' }))

    assert.deepEqual(
      findings.filter(needsAttention).map(({ code }) => code),
      codes,
    )
    assert.equal(exitStatus, codes.length, context.stdout)
  })
}

test('status advises nodeSelectors for a pool outside the networks of a node only if other nodes are inside', async () => {
  const listAdvising = async (second: object) => {
    const { findings } = await readClusterStatus(createCluster(OUTSIDE, second, ''))
    return findings.flatMap(({ code, message }) => (message.includes('nodeSelectors') ? code : []))
  }

  assert.deepEqual(await listAdvising(INSIDE), ['announcedOutsideNetwork', 'poolOutsideNetworks'])
  assert.deepEqual(await listAdvising(OUTSIDE), [])
})

test('status and doctor show the note about a fallback interface, and exit with 0', async () => {
  const message = 'On eth1, Layer 2 addresses are not announced.'
  const report = { ...INSIDE, conditions: [{ type: 'metallb.io/fallbackInterface', status: 'True', message }] }

  for (const runCommand of [runStatus, runDoctor]) {
    const context = createCluster(report, INSIDE)

    const exitStatus = await context.run(() => runCommand(context, { output: 'table' }))

    assert.match(context.stdout, /Note: .*On eth1/s)
    assert.equal(exitStatus, 0, context.stdout)
  }
})
