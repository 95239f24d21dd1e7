// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeAssignedAnnotations, parseNodeAssignedEvent } from './node-assigned-event.ts'

const AT = '2027-03-01T09:00:00Z'
const EVENT = { involvedObject: { namespace: 'shop', name: 'web' }, lastTimestamp: AT }
const MOVE = { service: 'shop/web', node: 'node-1', protocol: 'bgp' }

const parse = (node: string, fields = {}) =>
  parseNodeAssignedEvent({
    ...EVENT,
    ...fields,
    metadata: { annotations: buildNodeAssignedAnnotations({ node, protocol: 'bgp' }) },
  })

test('parseNodeAssignedEvent reads the annotations that a speaker writes', () => {
  assert.deepEqual(parse('node-1', { count: 1, firstTimestamp: AT }), [{ ...MOVE, at: AT }])
})

test('parseNodeAssignedEvent returns the last and the first move of a repeated Event', () => {
  const firstTimestamp = '2027-03-01T08:30:00Z'
  const [last, first] = [AT, firstTimestamp].map((at) => ({ ...MOVE, at }))
  assert.deepEqual(parse('node-1', { count: 2, firstTimestamp }), [last, first])
  assert.deepEqual(parse('node-1', { count: 5, firstTimestamp }), [last, first])
})

test('parseNodeAssignedEvent ignores an invalid node name, and the message', () => {
  assert.deepEqual(parse('a\nb'), [])
  assert.deepEqual(
    parseNodeAssignedEvent({ ...EVENT, metadata: {}, message: 'announcing from node "a" with protocol "bgp"' }),
    [],
  )
})
