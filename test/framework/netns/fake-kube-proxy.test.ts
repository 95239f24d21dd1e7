// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { renderKubeProxyRules, type ServiceFrontend } from './fake-kube-proxy.ts'

const buildBackend = (ip: string, port = 80) => ({ pod: `pod-${ip}`, node: 'node-1', ip, port })
const buildHttpFrontend = (...backends: ReturnType<typeof buildBackend>[]): ServiceFrontend => ({
  ip: '192.0.2.1',
  protocol: 'TCP',
  port: 80,
  backends,
})

const CASES: Readonly<{ name: string; frontends: ServiceFrontend[]; rules: string[] }>[] = [
  { name: 'renderKubeProxyRules generates no DNAT or reject rules without Services', frontends: [], rules: [] },
  {
    name: 'renderKubeProxyRules balances round-robin across two Pods and rejects other ports',
    frontends: [buildHttpFrontend(buildBackend('10.0.0.1'), buildBackend('10.0.0.2', 8080))],
    rules: [
      'ip daddr 192.0.2.1 tcp dport 80 dnat ip to numgen inc mod 2 map { 0 : 10.0.0.1 . 80, 1 : 10.0.0.2 . 8080 }',
      'ip daddr { 192.0.2.1 } meta l4proto tcp reject with tcp reset',
    ],
  },
  {
    name: 'renderKubeProxyRules rejects connections to a Service without Pods',
    frontends: [buildHttpFrontend()],
    rules: ['ip daddr { 192.0.2.1 } meta l4proto tcp reject with tcp reset'],
  },
  {
    name: 'renderKubeProxyRules generates two DNAT rules and one reject rule for Services that share an address',
    frontends: [
      buildHttpFrontend(buildBackend('10.0.0.1')),
      { ...buildHttpFrontend(buildBackend('10.0.0.1', 53)), protocol: 'UDP', port: 53 },
    ],
    rules: [
      'ip daddr 192.0.2.1 tcp dport 80 dnat ip to numgen inc mod 1 map { 0 : 10.0.0.1 . 80 }',
      'ip daddr 192.0.2.1 udp dport 53 dnat ip to numgen inc mod 1 map { 0 : 10.0.0.1 . 53 }',
      'ip daddr { 192.0.2.1 } meta l4proto tcp reject with tcp reset',
    ],
  },
]
for (const { name, frontends, rules } of CASES) {
  test(name, () => {
    const lines = renderKubeProxyRules(frontends).split('\n')
    assert.deepEqual(
      lines.map((line) => line.trim()).filter((line) => line.startsWith('ip daddr')),
      rules,
    )
  })
}
