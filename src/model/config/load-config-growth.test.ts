// SPDX-License-Identifier: Apache-2.0
/** Checks that ten times the objects cause about ten times the reads, and not a hundred times. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildHostnameSelector,
  buildL2Advertisement,
  buildNamespaceObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { ReadCounter } from '../../../test/framework/builders/model/read-counter.ts'
import { buildLintWarnings } from '../../admission/lint-warnings.ts'
import { compareStrings } from '../../lib/compare.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { runToCompletion } from '../../lib/steps.ts'
import { loadConfig } from './load-config.ts'

type Shape = (index: number) => readonly KubeObject[]

/** Returns a shape in which each tenant's Namespace and pool have `labels`, which `selector` matches. */
const selectTenantBy =
  (describe: (tenant: string) => Readonly<{ labels: Record<string, string>; selector: object }>): Shape =>
  (index) => {
    const tenant = `tenant-${index}`
    const { labels, selector } = describe(tenant)
    return [
      buildNamespaceObject(tenant, labels),
      buildPoolObject(
        tenant,
        [`10.0.${index}.0/24`],
        { serviceAllocation: { namespaceSelectors: [selector] } },
        labels,
      ),
      buildL2Advertisement(tenant, { ipAddressPoolSelectors: [selector] }),
      buildBgpAdvertisement(tenant, { ipAddressPoolSelectors: [selector], localPref: 100 + index }),
    ]
  }

const SHAPES: Readonly<{ name: string; build: Shape }>[] = [
  {
    name: 'tenants that are selected by a label value',
    build: selectTenantBy((tenant) => ({ labels: { tenant }, selector: { matchLabels: { tenant } } })),
  },
  {
    name: 'tenants whose selectors start with a label that all of them have',
    build: selectTenantBy((tenant) => ({
      labels: { stage: 'production', tenant },
      selector: { matchLabels: { stage: 'production', tenant } },
    })),
  },
  {
    name: 'tenants that are selected by a label key',
    build: selectTenantBy((key) => ({
      labels: { [key]: '' },
      selector: { matchExpressions: [{ key, operator: 'Exists' }] },
    })),
  },
  {
    name: 'nodes that each have a BGPPeer of their own',
    build: (index) => [
      buildNodeObject(`node-${index}`),
      buildPeerObject(`peer-${index}`, { nodeSelectors: [buildHostnameSelector(`node-${index}`)] }),
    ],
  },
  {
    name: 'nodes and advertisements that all have the same exclusion',
    build: (index) => [
      buildNodeObject(`node-${index}`),
      buildL2Advertisement(`lan-${index}`, {
        nodeSelectors: [{ matchExpressions: [{ key: 'edge', operator: 'DoesNotExist' }] }],
      }),
    ],
  },
]

const NEW_POOL = buildPoolObject('new', ['192.0.2.0/24'])

const JOBS: Readonly<{ unit: string; run(objects: readonly KubeObject[]): unknown }>[] = [
  { unit: 'loadConfig', run: (objects) => loadConfig(objects, { namespace: NAMESPACE }) },
  {
    unit: 'buildLintWarnings',
    run: (objects) => runToCompletion(buildLintWarnings(NEW_POOL, { objects, namespace: NAMESPACE, nodeNetworks: [] })),
  },
]

/** Returns how often `run` reads the objects of a shape or their labels. */
function countReads(build: Shape, size: number, run: (objects: readonly KubeObject[]) => unknown): number {
  const counter = new ReadCounter()
  const objects = Array.from({ length: size }, (_, index) => build(index)).flat()
  // An API server lists objects by name. Sorting them would add a logarithmic factor.
  const sorted = objects.toSorted((a, b) => compareStrings(a.metadata.name, b.metadata.name))
  const counted = sorted.map(({ metadata, ...sections }) =>
    counter.wrap({ ...sections, metadata: { ...metadata, labels: counter.wrap(metadata.labels) } }),
  )

  run(counted)
  return counter.count
}

for (const { unit, run } of JOBS) {
  for (const { name, build } of SHAPES) {
    test(`${unit} reads at most 12 times as much with ten times as many ${name}`, () => {
      const growth = countReads(build, 100, run) / countReads(build, 10, run)

      assert.ok(growth <= 12, `the reads grew ${growth} times`)
    })
  }
}
