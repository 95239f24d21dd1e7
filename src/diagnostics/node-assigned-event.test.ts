// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeAssignedAnnotations, parseNodeAssignedEvent } from './node-assigned-event.ts'

const AT = '2027-03-01T09:00:00Z'
const EVENT = { involvedObject: { namespace: 'shop', name: 'web' }, lastTimestamp: AT }

const parse = (node: string) =>
  parseNodeAssignedEvent({
    ...EVENT,
    metadata: { annotations: buildNodeAssignedAnnotations({ node, protocol: 'bgp' }) },
  })

test('parseNodeAssignedEvent reads the annotations that a speaker writes', () => {
  assert.deepEqual(parse('node-1'), { at: AT, service: 'shop/web', node: 'node-1', protocol: 'bgp' })
})

test('parseNodeAssignedEvent ignores an invalid node name, and the message', () => {
  assert.equal(parse('a\nb'), null)
  assert.equal(
    parseNodeAssignedEvent({ ...EVENT, metadata: {}, message: 'announcing from node "a" with protocol "bgp"' }),
    null,
  )
})
