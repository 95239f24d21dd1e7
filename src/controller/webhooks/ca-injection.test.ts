// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../lib/kube-object.ts'
import { getNestedField, getNestedList, getNestedString } from '../../lib/unstructured.ts'
import { BGP_PEER_CRD_NAME, buildCaInjectionPatch, hasCaInAllBundles, parseWebhookAuthUrlPath } from './ca-injection.ts'

const PEM = '-----BEGIN CERTIFICATE-----\nQUJD\n-----END CERTIFICATE-----\n'
const OTHER = '-----BEGIN CERTIFICATE-----\nREVG\n-----END CERTIFICATE-----\n'
const base64 = (text: string) => Buffer.from(text).toString('base64')

const metadata = { name: 'x', namespace: '', labels: {}, annotations: {}, resourceVersion: '7' }
const buildConfiguration = (webhooks: unknown): KubeObject => {
  return { apiVersion: 'admissionregistration.k8s.io/v1', kind: 'ValidatingWebhookConfiguration', metadata, webhooks }
}
const buildWithBundles = (...bundles: readonly (string | undefined)[]): KubeObject =>
  buildConfiguration(bundles.map((caBundle, index) => ({ name: `w${index}`, clientConfig: { caBundle } })))
const buildCrd = (strategy: string, caBundle?: string): KubeObject => ({
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { ...metadata, name: BGP_PEER_CRD_NAME },
  spec: { conversion: { strategy, webhook: { clientConfig: { caBundle } } } },
})
const clientConfig = { caBundle: base64(PEM) }

/** Each case has a name, the object, and the expected patch content apart from metadata when the bundle is PEM. */
const PATCHES: readonly Readonly<{ name: string; object: KubeObject; content: object | null }>[] = [
  {
    name: 'returns null if all webhooks have the bundle',
    object: buildWithBundles(base64(PEM), base64(PEM)),
    content: null,
  },
  { name: 'returns null if there are no webhooks', object: buildWithBundles(), content: null },
  { name: 'returns null if the webhooks field is not a list', object: buildConfiguration('x'), content: null },
  {
    name: 'patches a webhook without a bundle',
    object: buildWithBundles(base64(PEM), undefined),
    content: { webhooks: [{ name: 'w1', clientConfig }] },
  },
  {
    name: 'patches a webhook with a different bundle',
    object: buildWithBundles(base64(OTHER)),
    content: { webhooks: [{ name: 'w0', clientConfig }] },
  },
  {
    name: 'patches a webhook whose bundle has an extra CA',
    object: buildWithBundles(base64(PEM + OTHER)),
    content: { webhooks: [{ name: 'w0', clientConfig }] },
  },
  {
    name: 'patches a conversion webhook without a bundle',
    object: buildCrd('Webhook'),
    content: { spec: { conversion: { webhook: { clientConfig } } } },
  },
  {
    name: 'returns null if the conversion webhook has the bundle',
    object: buildCrd('Webhook', base64(PEM)),
    content: null,
  },
  { name: 'returns null for a CRD without webhook conversion', object: buildCrd('None'), content: null },
]
for (const { name, object, content } of PATCHES) {
  test(`when injecting the CA bundle into webhook configurations, buildCaInjectionPatch ${name}`, () => {
    assert.deepEqual(buildCaInjectionPatch(object, PEM), content && { metadata: { resourceVersion: '7' }, ...content })
    assert.equal(buildCaInjectionPatch(object, ''), null, 'externally managed bundles must not be patched')
  })
}

const buildComparisonWebhook = (caBundle: string, path?: string): KubeObject => {
  return buildConfiguration([{ name: 'comparisonwebhook.metallb.io', clientConfig: { caBundle, service: { path } } }])
}
const getPatchedPath = (patch: object | null) =>
  getNestedString(getNestedList(patch, 'webhooks')[0], 'clientConfig', 'service', 'path') || null
const SECRET = `/${'0a'.repeat(16)}`

test('the webhook CA injection sets a new random secret URL path if the CA bundle changes or the path is guessable, else keeps it', () => {
  assert.deepEqual(
    [parseWebhookAuthUrlPath(buildComparisonWebhook('', SECRET)), parseWebhookAuthUrlPath(buildWithBundles(''))],
    [SECRET, null],
  )
  assert.equal(buildCaInjectionPatch(buildComparisonWebhook(base64(PEM), SECRET), PEM), null)
  const patches = [
    buildCaInjectionPatch(buildComparisonWebhook(base64(OTHER), SECRET), PEM),
    ...[undefined, '/', '/compare', `${SECRET}0`].map((path) =>
      buildCaInjectionPatch(buildComparisonWebhook(base64(PEM), path), PEM),
    ),
    buildCaInjectionPatch(buildComparisonWebhook(base64(OTHER)), ''),
  ]
  const paths = patches.map(getPatchedPath)
  assert.deepEqual(
    paths.map((path) => parseWebhookAuthUrlPath(buildComparisonWebhook('', path ?? ''))),
    paths,
  )
  assert.equal(new Set([...paths, SECRET, null]).size, patches.length + 2)
  assert.equal(getNestedField(getNestedList(patches.at(-1), 'webhooks')[0], 'clientConfig', 'caBundle'), undefined)
})

/** Each case has a name, the object, and whether all its bundles contain PEM. */
const TRUST: readonly Readonly<{ name: string; object: KubeObject; expected: boolean }>[] = [
  {
    name: 'is true if every bundle contains the CA',
    object: buildWithBundles(base64(PEM), base64(OTHER + PEM)),
    expected: true,
  },
  {
    name: 'is false if one bundle has only another CA',
    object: buildWithBundles(base64(PEM), base64(OTHER)),
    expected: false,
  },
  { name: 'is false if a webhook has no bundle', object: buildWithBundles(undefined), expected: false },
  { name: 'ignores line endings', object: buildWithBundles(base64(PEM.replaceAll('\n', '\r\n'))), expected: true },
  { name: 'is true if there are no webhooks', object: buildWithBundles(), expected: true },
  { name: 'is false if the conversion webhook has no bundle', object: buildCrd('Webhook'), expected: false },
  { name: 'is true for a CRD without webhook conversion', object: buildCrd('None'), expected: true },
]
for (const { name, object, expected } of TRUST) {
  test(`the check that all webhook CA bundles contain the CA (hasCaInAllBundles) ${name}`, () =>
    assert.equal(hasCaInAllBundles(object, PEM), expected))
}
