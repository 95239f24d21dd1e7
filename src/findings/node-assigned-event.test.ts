// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildNodeAssignedAnnotations, parseNodeAssignedEvent } from './node-assigned-event.ts'

const MOVE = { time: '2027-03-01T09:00:00.250Z', from: 'node-2', cause: 'drained', message: 'node-2 is drained' }
const ANNOUNCER = { node: 'node-1', protocol: 'layer2', move: MOVE } as const

const parse = (annotations: Readonly<Record<string, string>>) =>
  parseNodeAssignedEvent({ involvedObject: { namespace: 'shop', name: 'web' }, metadata: { annotations } })

test('parseNodeAssignedEvent reads the move that a speaker writes', () => {
  assert.deepEqual(parse(buildNodeAssignedAnnotations(ANNOUNCER)), [{ ...MOVE, service: 'shop/web', node: 'node-1' }])
})

for (const [name, annotations] of Object.entries({
  'a first announcement': buildNodeAssignedAnnotations({ ...ANNOUNCER, move: undefined }),
  'an invalid node name': buildNodeAssignedAnnotations({ ...ANNOUNCER, node: 'a\nb' }),
  'an invalid time': buildNodeAssignedAnnotations({ ...ANNOUNCER, move: { ...MOVE, time: 'today' } }),
  'a negative gap': buildNodeAssignedAnnotations({ ...ANNOUNCER, move: { ...MOVE, gapMilliseconds: -1 } }),
  'invalid JSON': { ...buildNodeAssignedAnnotations(ANNOUNCER), 'metallb.io/move': '{' },
  "MetalLB's Event": {},
})) {
  test(`parseNodeAssignedEvent finds no move in ${name}`, () => {
    assert.deepEqual(parse(annotations), [])
  })
}
