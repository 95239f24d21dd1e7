// SPDX-License-Identifier: Apache-2.0
/** Tests connection retry with kube-proxy in iptables mode. */
import '../../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runRetryScenario } from './connection-retry-scenario.ts'

test('connection retry with kube-proxy in iptables mode', (t) => runRetryScenario(t, 'iptables'))
