// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildStandingField } from '../../../test/framework/builders/diagnostics/standings.ts'
import { buildL2Advertisement, NAMESPACE } from '../../../test/framework/builders/model/kube-objects.ts'
import { createDiagnosedCluster } from '../../../test/framework/fake/diagnosed-cluster.ts'
import { CONFIGURATION_STATES, L2_ADVERTISEMENTS, PODS } from '../../kube/api-resources.ts'
import { runExplain } from './main.ts'

const LABELS = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
const FORWARDS = { forwardedConnections: 0, ...buildStandingField({ forwardsConnections: true }) }
const AGENT_MISSING = { type: 'metallb.io/nftablesAgentMissing', status: 'True', message: 'no agent' }
const NO_FAILOVER_TIME = /^Node node-1 (?!.*takes over after)/

for (const { name, status, advertisement = {}, env = [], expected } of [
  {
    name: 'names speaker.handover if an upgrade would break connections',
    status: {},
    expected: /an upgrade moves its addresses too .*speaker\.handover=true/,
  },
  {
    name: 'does not name speaker.handover if the speaker has it',
    status: {},
    env: [{ name: 'METALLB_HANDOVER', value: 'true' }],
    expected: /^(?!.*speaker\.handover).*takes over after 4\.7 s/,
  },
  {
    name: 'does not name speaker.handover if the speaker forwards connections',
    status: FORWARDS,
    expected: /^(?!.*speaker\.handover).*takes over after 0\.5 s/,
  },
  {
    name: 'gives a failover time of 0.5 s if the speaker forwards connections',
    status: FORWARDS,
    expected: /takes over after 0\.5 s .*because connection forwarding keeps connections open/,
  },
  {
    name: 'gives a failover time of 4.7 s if forwarding is not configured',
    status: {},
    expected: /takes over after 4\.7 s.*Connection forwarding is off/,
  },
  {
    name: 'says that moving an address can break open connections, because not every data plane resets them',
    status: { autoForwarding: { offReason: 'Calico runs in eBPF mode' } },
    expected: /^(?!.*resets).*moving an address can break open connections/,
  },
  {
    name: 'gives the reason why the speaker has left forwarding off',
    status: { autoForwarding: { offReason: 'kube-proxy uses IPVS' } },
    expected: /takes over after 4\.7 s.*Connection forwarding is off: kube-proxy uses IPVS/,
  },
  {
    name: 'gives a failover time of 0.5 s if the node has kept its rules after the agent has stopped',
    status: { ...FORWARDS, forwardedConnections: undefined, conditions: [AGENT_MISSING] },
    expected: /takes over after 0\.5 s/,
  },
  {
    name: 'says that the failover time is not known if the speaker has published no standing',
    status: { standing: undefined },
    expected: /^(?!.*takes over after).*is not known/,
  },
  {
    name: 'gives no failover time if no L2Advertisement selects the node',
    status: FORWARDS,
    advertisement: { nodeSelectors: [{ matchLabels: { rack: 'b' } }] },
    expected: NO_FAILOVER_TIME,
  },
]) {
  test(`explain node ${name}`, async () => {
    const context = createDiagnosedCluster()
    const { api } = context.cluster
    api.put(L2_ADVERTISEMENTS, buildL2Advertisement('lan', advertisement))
    api.put(CONFIGURATION_STATES, {
      metadata: { namespace: NAMESPACE, name: 'speaker-node-1' },
      status: { ...buildStandingField(), ...status },
    })
    api.put(PODS, {
      metadata: { namespace: NAMESPACE, name: 'speaker-node-1', labels: LABELS },
      spec: { nodeName: 'node-1', containers: [{ name: 'speaker', env }] },
      status: { phase: 'Running' },
    })
    await context.run(() => runExplain(context, ['node', 'node-1'], { output: 'table' }))
    assert.match(context.stdout.replaceAll(/\s+/g, ' '), expected)
  })
}
