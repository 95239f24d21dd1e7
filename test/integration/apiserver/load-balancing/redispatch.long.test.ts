// SPDX-License-Identifier: Apache-2.0
/** Tests redispatch with kube-proxy in nftables mode. */
import '../../../framework/netns/enter-sandbox.ts'
import { before, test } from 'node:test'
import { runFaultScenario } from './redispatch-fault-scenario.ts'
import { runFirewallScenario } from './redispatch-firewall-scenario.ts'
import { RedispatchCluster } from './redispatch-fixture.ts'

let fixture: RedispatchCluster

before(async () => {
  fixture = await RedispatchCluster.start('nftables')
})

test('redispatch with kube-proxy in nftables mode', (t) => runFaultScenario(t, fixture))

test('redispatch behind firewalls with kube-proxy in nftables mode', (t) => runFirewallScenario(t, fixture))
