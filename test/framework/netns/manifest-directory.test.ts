// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { applyManifestFile, readServices } from './manifest-directory.ts'

const renderService = (ports: string, type = 'LoadBalancer') =>
  `{kind: Service, metadata: {name: web}, spec: {type: ${type}, ports: ${ports}}}`
const renderSlice = (ports: string, ready: boolean | null, namespace = 'default') =>
  `{kind: EndpointSlice, metadata: {name: web-1, namespace: ${namespace}, labels: {kubernetes.io/service-name: web}},
    ports: ${ports}, endpoints: [{addresses: [10.0.0.1], nodeName: node-1, conditions: {ready: ${ready}}, targetRef: {name: pod}}]}`
const buildBackend = (port: number) => ({ pod: 'pod', node: 'node-1', ip: '10.0.0.1', port })
const NAMED = '[{name: a, port: 80}, {name: b, port: 53, protocol: UDP}]'

const CASES: Readonly<{
  name: string
  documents: string[]
  ports: { protocol: string; port: number; backends: object[] }[] | undefined
}>[] = [
  {
    name: 'readServices matches a single unnamed port',
    documents: [renderService('[{port: 80}]'), renderSlice('[{port: 8080}]', true)],
    ports: [{ protocol: 'TCP', port: 80, backends: [buildBackend(8080)] }],
  },
  {
    name: 'readServices matches multiple ports by name',
    documents: [renderService(NAMED), renderSlice('[{name: b, port: 5353}, {name: a, port: 8080}]', null)],
    ports: [
      { protocol: 'TCP', port: 80, backends: [buildBackend(8080)] },
      { protocol: 'UDP', port: 53, backends: [buildBackend(5353)] },
    ],
  },
  {
    name: 'readServices excludes a Pod that is not ready',
    documents: [renderService('[{port: 80}]'), renderSlice('[{port: 80}]', false)],
    ports: [{ protocol: 'TCP', port: 80, backends: [] }],
  },
  {
    name: 'readServices ignores an EndpointSlice in another namespace',
    documents: [renderService('[{port: 80}]'), renderSlice('[{port: 80}]', true, 'shop')],
    ports: [{ protocol: 'TCP', port: 80, backends: [] }],
  },
  {
    name: 'readServices ignores a Service that is not of type LoadBalancer',
    documents: [renderService('[{port: 80}]', 'ClusterIP')],
    ports: undefined,
  },
  {
    name: 'readServices names an endpoint without a targetRef after its address',
    documents: [
      renderService('[{port: 80}]'),
      '{kind: EndpointSlice, metadata: {name: web-1, labels: {kubernetes.io/service-name: web}}, ports: [{port: 80}], endpoints: [{addresses: [10.0.0.1], nodeName: node-1}]}',
    ],
    ports: [{ protocol: 'TCP', port: 80, backends: [{ ...buildBackend(80), pod: '10.0.0.1' }] }],
  },
  {
    name: 'readServices skips objects with missing required fields',
    documents: [
      renderService('[{port: 80}]'),
      '{kind: EndpointSlice}',
      '{kind: EndpointSlice, metadata: {labels: {kubernetes.io/service-name: web}}, ports: [{port: 80}], endpoints: [{}, null]}',
      '[]',
    ],
    ports: [{ protocol: 'TCP', port: 80, backends: [] }],
  },
  {
    name: 'readServices skips invalid YAML',
    documents: ['{kind: Service', renderService('[{port: 80}]')],
    ports: [{ protocol: 'TCP', port: 80, backends: [] }],
  },
]
for (const { name, documents, ports } of CASES) {
  test(name, (context) => {
    const directory = mkdtempSync(join(tmpdir(), 'lab-manifests-'))
    context.after(() => rmSync(directory, { recursive: true }))
    for (const [index, text] of documents.entries()) writeFileSync(join(directory, `${index}.yaml`), text)
    assert.deepEqual(readServices(directory)[0]?.ports, ports)
  })
}

test('applyManifestFile copies a manifest into the watched directory', (context) => {
  const parent = mkdtempSync(join(tmpdir(), 'lab-manifests-'))
  context.after(() => rmSync(parent, { recursive: true }))
  const source = join(parent, 'web.yaml')
  writeFileSync(source, renderService('[{port: 80}]'))
  const directory = mkdtempSync(join(parent, 'd'))
  applyManifestFile(source, directory)
  assert.deepEqual(
    readServices(directory).map((found) => found.name),
    ['web'],
  )
})
