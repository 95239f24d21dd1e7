// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  DEFAULT_CHECK_OPTIONS,
  runWarningCases,
  toLoadedManifests,
} from '../../../test/framework/builders/check/warning-fixture.ts'
import {
  buildCoreObject,
  buildNamespaceObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { collectProblems } from './collect-problems.ts'

const POOL = buildPoolObject('public', ['203.0.113.0/28'], {
  serviceAllocation: { namespaceSelectors: [{ matchLabels: { exposure: 'public' } }] },
})
const HOLDER = buildCoreObject(
  'Service',
  'admin',
  {
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
    status: { loadBalancer: { ingress: [{ ip: '203.0.113.1' }] } },
  },
  { namespace: 'payroll' },
)

runWarningCases(collectProblems, ['poolNotForService'], {
  cases: [
    {
      name: 'check warns about a Service with an address of a pool whose namespaceSelectors match nothing',
      objects: [POOL, HOLDER, buildNamespaceObject('payroll')],
      expected: ['IPAddressPool/public spec.serviceAllocation.namespaceSelectors poolNotForService'],
    },
    {
      name: 'check accepts a Service with an address of a pool that selects its Namespace',
      objects: [POOL, HOLDER, buildNamespaceObject('payroll', { exposure: 'public' })],
      expected: [],
    },
    {
      name: 'check does not judge a Service with an address if the labels of its Namespace are unknown',
      objects: [POOL, HOLDER],
      expected: [],
    },
  ],
})

test('check names the Service that would not get its address again', () => {
  const manifests = toLoadedManifests([POOL, HOLDER, buildNamespaceObject('payroll')])

  const warning = collectProblems(manifests, DEFAULT_CHECK_OPTIONS).find(({ code }) => code === 'poolNotForService')

  assert.equal(
    warning?.message,
    'These selectors match no Namespace, but Service payroll/admin has 203.0.113.1 from this pool. The Service would not get that address again, and loses it once the pool admits only other namespaces. Add payroll to spec.serviceAllocation.namespaces, in the same edit as the namespaces of all other such Services.',
  )
})
