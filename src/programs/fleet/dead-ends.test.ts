// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LEADS_TO } from '../../model/fleet.ts'
import { DeadEnds } from './dead-ends.ts'

const BALANCER = 'metallb-system/balancer'
const SITE = 'shop/site'
const metadata = { name: 'balancer', namespace: 'metallb-system', labels: {}, annotations: { [LEADS_TO]: SITE } }
const OBJECT = { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata }
const OUTCOME = { choices: [], targets: [] }

test('DeadEnds fails a balancer while a GlobalService behind it is missing in the local cluster', () => {
  const local = new Set([SITE])
  const deadEnds = new DeadEnds('metallb-system', (key) => local.has(key))
  assert.equal(deadEnds.whyNot(BALANCER, OBJECT), '')
  deadEnds.take(SITE, OUTCOME)
  assert.deepEqual(deadEnds.take(SITE, OUTCOME), [])
  local.delete(SITE)
  assert.deepEqual(deadEnds.take(SITE, null), [BALANCER])
  assert.match(deadEnds.whyNot(BALANCER, OBJECT), /shop\/site, which does not exist in this cluster/)
  local.add(SITE)
  assert.deepEqual(deadEnds.take(SITE, OUTCOME), [BALANCER])
  assert.equal(deadEnds.whyNot(BALANCER, OBJECT), '')
})
