// SPDX-License-Identifier: Apache-2.0
/** Tests that `check` and `simulate` predict what the daemons do with objects that exceed their size limits. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../test/framework/builders/model/kube-objects.ts'
import { parseSimulateArgs } from '../../test/framework/run-simulate.ts'
import { runCheck } from './check/main.ts'
import { runSimulate } from './simulate/main.ts'

const ADDRESS = '192.0.2.100'
const ADDRESSES = ['192.0.2.100-192.0.2.120']
const POOL = buildPoolObject('lan', ADDRESSES)
const SHARING_KEY = { 'metallb.io/allow-shared-ip': 'voip' }
const ASSIGNED_STATUS = { loadBalancer: { ingress: [{ ip: ADDRESS }] } }

type ServiceParts = Readonly<{
  labels?: Record<string, string>
  annotations?: Record<string, string>
  spec?: object
  status?: object
}>

function buildService(name: string, { spec, status = {}, ...metadata }: ServiceParts = {}) {
  const sections = { spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec }, status }
  return buildCoreObject('Service', name, sections, { namespace: 'default', ...metadata })
}

function buildList<Item>(length: number, buildItem: (index: number) => Item): Item[] {
  return Array.from({ length }, (_, index) => buildItem(index))
}

function buildMap(size: number): Record<string, string> {
  return Object.fromEntries(buildList(size, (index) => [`key-${index}`, 'value']))
}

/** Builds two Services that share an address. The second has `portCount` ports. */
function buildSharingServices(portCount: number) {
  const common = { annotations: SHARING_KEY, status: ASSIGNED_STATUS }
  const ports = buildList(portCount, (index) => ({ name: `p${index}`, port: 10_000 + index, protocol: 'UDP' }))

  return [
    buildService('control', { ...common, spec: { loadBalancerIP: ADDRESS } }),
    buildService('media', { ...common, spec: { loadBalancerIP: ADDRESS, ports } }),
  ]
}

/** Runs both commands on the objects, and returns what they print. */
async function runCommands(t: TestContext, objects: readonly object[]): Promise<{ check: string; simulate: string }> {
  const directory = mkdtempSync(join(tmpdir(), 'size-limits-'))
  t.after(() => rmSync(directory, { recursive: true }))

  const path = join(directory, 'cluster.yaml')
  const documents = [buildL2Advertisement('all'), ...objects].map((object) => JSON.stringify(object))
  writeFileSync(path, documents.join('\n---\n'))

  const checked = await runCheck([path], {
    output: 'text',
    strict: false,
    lbClass: [],
    podNetwork: [],
    serviceNetwork: [],
  })
  const simulated = await runSimulate(parseSimulateArgs([path, '-o', 'table']))
  return { check: checked.text, simulate: [...simulated.chunks].join('') }
}

const OVERSIZED_OBJECTS: Readonly<Record<string, readonly object[]>> = {
  'the labels of a Service': [POOL, buildService('web', { labels: buildMap(129) })],
  'the annotations of a Service': [
    POOL,
    buildService('web', { annotations: { 'metallb.io/allow-shared-ip': 'k'.repeat(9000) }, status: ASSIGNED_STATUS }),
  ],
  'the selector of a Local Service with a sharing key': [
    POOL,
    buildService('web', { annotations: SHARING_KEY, spec: { externalTrafficPolicy: 'Local', selector: buildMap(65) } }),
  ],
  'the addresses of a Service of another class': [
    POOL,
    buildService('web', {
      spec: { loadBalancerClass: 'example.org/gateway' },
      status: { loadBalancer: { ingress: buildList(257, (index) => ({ ip: `2001:db8::${index + 1}` })) } },
    }),
  ],
  'the labels of a Namespace that a pool selects': [
    buildPoolObject('lan', ADDRESSES, { serviceAllocation: { namespaceSelectors: [{ matchLabels: buildMap(1) }] } }),
    buildCoreObject('Namespace', 'default', {}, { namespace: '', labels: buildMap(129) }),
    buildService('web'),
  ],
  'the annotations of a GlobalService': [
    POOL,
    {
      apiVersion: 'fleet.metallb.io/v1alpha1',
      kind: 'GlobalService',
      metadata: { name: 'web', namespace: 'default', annotations: { 'metallb.io/note': 'n'.repeat(9000) } },
      spec: { hostnames: ['web.example.org'] },
    },
  ],
}

for (const [field, objects] of Object.entries(OVERSIZED_OBJECTS)) {
  test(`check and simulate report objectTooLarge for ${field}`, async (t) => {
    const { check, simulate } = await runCommands(t, objects)

    assert.match(check, /objectTooLarge/)
    assert.match(simulate, /objectTooLarge/)
  })
}

test('check and simulate warn that a Service with 1,001 ports loses its shared address', async (t) => {
  const { check, simulate } = await runCommands(t, [POOL, ...buildSharingServices(1001)])

  assert.match(check, /objectTooLarge/)
  assert.match(check, /cannot share one/)
  assert.match(simulate, /default\/control +192\.0\.2\.100/)
  assert.match(simulate, /default\/media +<pending>/)
})

test('check and simulate let a Service with 1,000 ports share its address', async (t) => {
  const { check, simulate } = await runCommands(t, [POOL, ...buildSharingServices(1000)])

  assert.doesNotMatch(check, /objectTooLarge/)
  assert.match(simulate, /default\/media +192\.0\.2\.100/)
})

test('check and simulate accept an oversized field on which no decision depends', async (t) => {
  const { check, simulate } = await runCommands(t, [POOL, buildService('web', { spec: { selector: buildMap(65) } })])

  assert.doesNotMatch(check, /objectTooLarge/)
  assert.match(simulate, /default\/web +192\.0\.2\.100/)
})

test('simulate does not announce a Local Service from a node beyond the size limit of its EndpointSlice', async (t) => {
  const longNodeNames = buildList(300, (index) => `${index}`.padStart(250, 'n'))
  const lastNode = longNodeNames.at(-1) ?? assert.fail()
  const slice = {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'web', namespace: 'default', labels: { 'kubernetes.io/service-name': 'web' } },
    addressType: 'IPv4',
    endpoints: longNodeNames.map((nodeName) => ({ addresses: ['10.244.0.1'], nodeName })),
  }
  const service = buildService('web', { spec: { externalTrafficPolicy: 'Local' } })

  const { check, simulate } = await runCommands(t, [POOL, buildNodeObject(lastNode), service, slice])

  assert.match(simulate, /default\/web +192\.0\.2\.100 +lan +not announced/)
  for (const output of [check, simulate]) assert.match(output, /EndpointSlice.*65536 characters.*objectTooLarge/s)
})
