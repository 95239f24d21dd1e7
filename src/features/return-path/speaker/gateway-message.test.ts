// SPDX-License-Identifier: Apache-2.0
/** Tests the wording of a gateway's problem, for one pool and for several. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findGatewayProblem } from './status.ts'

for (const { name, pools, expected } of [
  {
    name: 'one pool',
    pools: ['a'],
    expected:
      'Gateway 192.0.2.1 of pool a is not used, because at most 15 gateways of each IP family are supported. Let pools share their gateways.',
  },
  {
    name: 'two pools',
    pools: ['a', 'b'],
    expected:
      'Gateway 192.0.2.1 of pools a and b is not used, because at most 15 gateways of each IP family are supported. Let pools share their gateways.',
  },
]) {
  test(`findGatewayProblem names ${name}`, () => {
    const gateway = {
      address: '192.0.2.1',
      pools,
      links: [],
      isOnLink: false,
      isAnnouncing: true,
      observation: null,
      route: null,
    }
    assert.equal(findGatewayProblem(gateway)?.message, expected)
  })
}
