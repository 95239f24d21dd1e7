// SPDX-License-Identifier: Apache-2.0
/** Tests what the chart renders from the value `objects` without a cluster, as for Argo CD. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { CONFIG_RESOURCES, formatApiVersion } from '../../src/kube/api-resources.ts'
import { renderChart } from '../../tools/generate/render-chart.ts'
import type { Manifest } from '../framework/apiserver/api-client.ts'
import { mention } from '../framework/mention.ts'
import { renderParentChart } from '../framework/parent-chart.ts'

const POOL = { apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata: { name: 'lan' }, spec: {} }
const PEER = { apiVersion: 'metallb.io/v1beta2', kind: 'BGPPeer', metadata: { name: 'lan' }, spec: {} }
const CHART_ANNOTATIONS = {
  'argocd.argoproj.io/sync-options': 'Prune=false',
  'helm.metallb.io/release': 'metallb',
  'helm.sh/resource-policy': 'keep',
  'kustomize.toolkit.fluxcd.io/prune': 'disabled',
}

const render = (values: object, ...flags: readonly string[]) => renderChart(JSON.stringify(values), ...flags)
const split = (text: string) => new Set(text.trimEnd().split('\n---\n'))

function renderObjects(objects: readonly unknown[], ...flags: readonly string[]): Manifest[] {
  const text = render({ objects }, '--show-only=templates/objects.yaml', ...flags)
  return parseAllDocuments(text).map((document) => document.toJS())
}

test('the chart renders the same without objects, with null and with an emptied list', () => {
  const expected = render({})

  assert.equal(render({ objects: null }), expected)
  assert.equal(render({}, '--set=objects={}'), expected)
  assert.doesNotMatch(expected, /helm\.metallb\.io|templates\/objects\.yaml/)
})

test("the chart renders each kind as an ordinary object in the release's namespace, which no tool prunes", () => {
  const objects = CONFIG_RESOURCES.map((resource) => ({
    apiVersion: formatApiVersion(resource),
    kind: resource.kind,
    metadata: { name: 'a' },
  }))

  const rendered = renderObjects(objects, '--namespace=lb')

  const metadata = { name: 'a', namespace: 'lb', annotations: CHART_ANNOTATIONS }
  assert.deepEqual(new Set(rendered), new Set(objects.map((object) => ({ ...object, metadata }))))
})

test('the chart keeps the spec, labels and annotations of an entry, and evaluates no template', () => {
  const spec = { myASN: 4_200_000_001, password: '{{ fail "evaluated" }}\n---\nyes', holdTime: '90', disableMP: false }
  const labels = { rack: '01' }
  const annotations = { note: '{{ .Release.Name }}' }

  const [peer] = renderObjects([{ ...PEER, metadata: { name: 'a', labels, annotations }, spec }])

  assert.deepEqual(peer?.['spec'], spec)
  assert.deepEqual(peer.metadata.labels, labels)
  assert.deepEqual(peer.metadata.annotations, { ...annotations, ...CHART_ANNOTATIONS })
})

test("the chart adds Prune=false to an entry's own sync options", () => {
  const annotations = { 'argocd.argoproj.io/sync-options': 'Validate=false, Prune=false' }

  const [pool] = renderObjects([{ ...POOL, metadata: { name: 'a', annotations } }])

  assert.equal(pool?.metadata.annotations?.['argocd.argoproj.io/sync-options'], 'Prune=false,Validate=false')
})

test("the chart drops the server's fields of an exported object, but leaves a misspelled field to the API server", () => {
  const metadata = { name: 'lan', namespace: 'metallb-system' }
  const exported = { ...POOL, metadata: { ...metadata, uid: 'a', resourceVersion: '7' }, status: {}, sepc: {} }

  const rendered = renderObjects([exported])

  assert.deepEqual(rendered, [{ ...POOL, metadata: { ...metadata, annotations: CHART_ANNOTATIONS }, sepc: {} }])
})

test('objects changes no permission and no workload, and without a cluster no webhook', () => {
  const values = { crds: { validationFailurePolicy: 'Fail' } }

  const changed = split(render({ ...values, objects: [POOL, PEER] })).difference(split(render(values)))

  const kinds = [...changed].map((document) => /^kind: (.*)/m.exec(document)?.[1] ?? '')
  assert.deepEqual(kinds.toSorted(), ['BGPPeer', 'IPAddressPool', 'Service'])
})

test('a parent chart can set objects', () => {
  assert.match(renderParentChart(JSON.stringify({ metallb: { objects: [POOL] } })), /^kind: IPAddressPool$/m)
})

test('the chart accepts a pool named default without addresses, and such a peer with them', () => {
  const metadata = { name: 'default' }

  assert.equal(renderObjects([{ ...POOL, metadata }]).length, 1)
  assert.equal(renderObjects([{ ...PEER, metadata }], '--set=addresses={192.0.2.0/28}').length, 1)
})

const withMetadata = (metadata: unknown) => ({ ...POOL, metadata })
const REJECTED_ENTRIES = [
  { name: 'another kind', entry: { ...POOL, kind: 'Secret' }, error: mention('Secret', 'not supported', 'kubectl') },
  { name: 'text', entry: 'kind: IPAddressPool', error: mention('kind is missing') },
  { name: 'an old version', entry: { ...PEER, apiVersion: POOL.apiVersion }, error: mention('metallb.io/v1beta2') },
  { name: 'another namespace', entry: withMetadata({ name: 'a', namespace: 'b' }), error: mention('metallb-system') },
  { name: 'no metadata', entry: withMetadata(null), error: mention('metadata.name is missing') },
  { name: 'a number as its name', entry: withMetadata({ name: 7 }), error: mention('7', 'quotes') },
  { name: 'a list of labels', entry: withMetadata({ name: 'a', labels: ['b'] }), error: mention('labels', 'maps') },
  { name: "an earlier entry's name", entry: PEER, error: mention('BGPPeer lan', 'objects[1]') },
  {
    name: 'the annotation of a hook',
    entry: withMetadata({ name: 'a', annotations: { 'helm.sh/hook': 'post-upgrade' } }),
    error: mention('remove', 'helm.sh/hook'),
  },
  ...['IPAddressPool', 'L2Advertisement'].map((kind) => ({
    name: `the name of the controller's ${kind}`,
    entry: { ...withMetadata({ name: 'default' }), kind },
    error: mention(`${kind} default`, 'addresses'),
  })),
]
for (const { name, entry, error } of REJECTED_ENTRIES) {
  test(`the chart rejects an entry with ${name}, and names its index`, () => {
    assert.throws(
      () => render({ addresses: ['192.0.2.0/28'], objects: [POOL, PEER, entry] }),
      (thrown) => {
        const [, message = ''] = String(thrown).split('): objects[2]: ')
        assert.match(message, error, String(thrown))
        return true
      },
    )
  })
}
