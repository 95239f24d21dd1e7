// SPDX-License-Identifier: Apache-2.0
/** Checks on random configurations with typos and restrictions that no suggested fix widens access. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { applyObjectEdit } from '../../diagnostics/suggested-object-edit.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { getNestedField } from '../../lib/unstructured.ts'
import { ServiceDryRunner } from './service-dry-run.ts'
import { type Fix, findFix } from './suggest-fix.ts'

const pickList = (...words: string[]) => fc.constantFrom(...words).map((word) => [word])
const pickSelectors = (key: string, ...values: string[]) =>
  fc.constantFrom(...values).map((value) => [{ matchLabels: { [key]: value } }])
const OPTIONAL = { requiredKeys: [], noNullPrototype: true }

const CLUSTER = fc.record({
  advertisements: fc.array(
    fc.record(
      {
        ipAddressPools: pickList('private', 'privat', 'public', 'gone'),
        nodeSelectors: pickSelectors('role', 'edge', 'egde', 'storage'),
        serviceSelectors: pickSelectors('app', 'web', 'wbe'),
        interfaces: pickList('eth1'),
      },
      OPTIONAL,
    ),
    { maxLength: 2 },
  ),
  pool: fc.record({ serviceAllocation: fc.record({ namespaces: pickList('shop', 'bank') }, OPTIONAL) }, OPTIONAL),
  annotations: fc.record({ 'metallb.io/address-pool': fc.constant('private') }, OPTIONAL),
  externalTrafficPolicy: fc.constantFrom('Cluster', 'Local'),
})

async function findFixForWeb(objects: readonly KubeObject[]): Promise<Fix | null> {
  const controller = await startController(objects)
  const { view } = controller
  const endpoints = [{ nodeName: 'inner', canServe: true, addresses: 1 }]
  const fix = await findFix(
    view,
    'shop/web',
    new ServiceDryRunner({ view, key: 'shop/web', endpoints, speakers: { standings: new Map() } }),
  )
  await controller.stop()
  return fix
}

/** Returns the restrictions in a spec, with the one typo corrected that a fix may correct. */
function formatRestrictions({ spec }: KubeObject): string {
  const fields = ['nodeSelectors', 'serviceSelectors', 'interfaces', 'serviceAllocation', 'loadBalancerSourceRanges']
  return JSON.stringify(fields.map((field) => getNestedField(spec, field))).replace('egde', 'edge')
}

test('findFix keeps every restriction, and the requested pool', async () => {
  const editedKinds = new Set<string>()
  const property = fc.property(CLUSTER, async ({ advertisements, pool, annotations, externalTrafficPolicy }) => {
    const spec = {
      type: 'LoadBalancer',
      ports: [{ port: 80 }],
      loadBalancerSourceRanges: ['10.0.0.0/8'],
      externalTrafficPolicy,
    }
    const existing = advertisements.map((fields, index) => buildL2Advertisement(`ad-${index}`, fields))

    const fix = await findFixForWeb([
      buildPoolObject('private', ['192.0.2.0/28'], pool),
      buildPoolObject('public', ['198.51.100.0/28']),
      buildNodeObject('outer', { role: 'edge' }),
      buildNodeObject('inner'),
      ...existing,
      buildCoreObject('Service', 'web', { spec }, { namespace: 'shop', labels: { app: 'web' }, annotations }),
    ])

    for (const edit of fix?.edits ?? []) {
      editedKinds.add(`${'isNew' in edit ? 'new ' : ''}${edit.object.kind}`)
      const before = 'isNew' in edit ? existing : [edit.object]
      const after = formatRestrictions(applyObjectEdit(edit))
      assert.ok(before.length === 0 || before.map(formatRestrictions).includes(after), JSON.stringify(edit))
    }
    if (fix && 'metallb.io/address-pool' in annotations) {
      assert.match(fix.outcome.service.ingress[0]?.ip ?? '', /^192\.0\.2\./)
    }
  })

  await fc.assert(property, { numRuns: 150, seed: 1 })
  assert.deepEqual([...editedKinds].toSorted(), ['L2Advertisement', 'new L2Advertisement'])
})
