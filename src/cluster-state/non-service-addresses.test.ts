// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildService, withIngressIps } from '../../test/framework/builders/ipam/parsed-objects.ts'
import { buildExcludedAddresses } from '../ipam/infrastructure-addresses.ts'
import { checkNonServiceAddressConflict } from './non-service-addresses.ts'

test('checkNonServiceAddressConflict says that the address of a Service is the VIP of the API server', () => {
  const excluded = buildExcludedAddresses(null, [], {}, [{ address: '192.0.2.1', isServing: false }])

  const conflict = checkNonServiceAddressConflict(buildService('web', withIngressIps('192.0.2.1')), excluded, null)

  assert.equal(conflict?.message, '192.0.2.1 is the VIP of the API server. Give the Service another address.')
})
