// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of the warning about nodes that would drop forwarded connections. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { explainTargetsBlockedByRpFilter } from './forwarding-targets.ts'

const CASES = [
  {
    name: 'one node',
    nodes: ['n2'],
    expected:
      'Connections to 192.0.2.1 are not forwarded to n2. They arrive on eth1, where no address of that node is known. That node would drop them, because the interface of its InternalIP has a strict reverse-path filter. Set rp_filter=2 on that interface there, or give the nodes addresses in one network on that interface, with the memberlist enabled.',
  },
  {
    name: 'two nodes',
    nodes: ['n2', 'n3'],
    expected:
      'Connections to 192.0.2.1 are not forwarded to n2 and n3. They arrive on eth1, where no address of those nodes is known. Those nodes would drop them, because the interface of their InternalIP has a strict reverse-path filter. Set rp_filter=2 on that interface there, or give the nodes addresses in one network on that interface, with the memberlist enabled.',
  },
]
for (const { name, nodes, expected } of CASES) {
  test(`explainTargetsBlockedByRpFilter names ${name}`, () => {
    assert.equal(explainTargetsBlockedByRpFilter('192.0.2.1', nodes, ['eth1']), expected)
  })
}
