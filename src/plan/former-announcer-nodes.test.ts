// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { updateFormerAnnouncerNodes } from './former-announcer-nodes.ts'

const OLD = { key: 'default/old', externalTrafficPolicy: 'Local' } as const

/** Before each case, nodes a and b announce the address for OLD. */
const CASES = [
  { name: 'records no former node during a rolling update', service: OLD, nodes: ['b', 'c'], former: [] },
  {
    name: 'records the nodes that the new Service does not use after an address move',
    service: { ...OLD, key: 'default/new' },
    nodes: ['b', 'c'],
    former: ['a'],
  },
  {
    name: 'records the dropped nodes after a change of the traffic policy',
    service: { ...OLD, externalTrafficPolicy: 'Cluster' },
    nodes: ['b'],
    former: ['a'],
  },
  {
    name: 'records the former nodes after a selector change replaces all nodes',
    service: OLD,
    nodes: ['c'],
    former: ['a', 'b'],
  },
] as const
for (const { name, service, nodes, former } of CASES) {
  test(`when tracking the nodes that formerly announced an address, updateFormerAnnouncerNodes ${name}`, () => {
    const withoutEndpoints = updateFormerAnnouncerNodes(updateFormerAnnouncerNodes(undefined, OLD, ['a', 'b']), OLD, [])
    const changed = updateFormerAnnouncerNodes(withoutEndpoints, service, nodes)
    assert.deepEqual(updateFormerAnnouncerNodes(changed, service, nodes)?.former, former)
  })
}
