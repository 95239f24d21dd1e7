// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../../net/ip.ts'
import { describeUnexpectedSource } from './source-address.ts'

const NODE = { name: 'node-1', addresses: [parseIp('192.0.2.1') ?? assert.fail()] }

test('describeUnexpectedSource points to spec.sourceAddress for an address that the Node lacks', () => {
  assert.equal(
    describeUnexpectedSource('192.0.2.2', NODE),
    '. The connection came from 192.0.2.2, which is not an address of Node node-1. Set spec.sourceAddress, or add this address as a neighbor on the router',
  )
})

test('describeUnexpectedSource says nothing about an address of the Node', () => {
  assert.equal(describeUnexpectedSource('192.0.2.1', NODE), '')
})
