// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildService, withIngressIps } from '../../test/framework/builders/ipam/parsed-objects.ts'
import { describeSourceRestrictions } from './source-restrictions.ts'

test('describeSourceRestrictions names the clients that can connect', () => {
  const service = buildService('shop/web', { ...withIngressIps('192.0.2.1'), sourceRanges: ['10.0.0.0/8'] })

  assert.deepEqual(describeSourceRestrictions(service), [
    'only clients from 10.0.0.0/8 can connect, because of spec.loadBalancerSourceRanges',
  ])
})
