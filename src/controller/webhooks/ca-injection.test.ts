// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../lib/kube-object.ts'
import { getNestedField, getNestedList, getNestedString } from '../../lib/unstructured.ts'
import { BGP_PEER_CRD_NAME, buildCaInjectionPatch, hasCaInAllBundles, parseSecretPath } from './ca-injection.ts'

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
const PATCHES: readonly (readonly [string, KubeObject, object | null])[] = [
  ['returns null if all webhooks have the bundle', buildWithBundles(base64(PEM), base64(PEM)), null],
  ['returns null if there are no webhooks', buildWithBundles(), null],
  ['returns null if the webhooks field is not a list', buildConfiguration('x'), null],
  [
    'patches a webhook without a bundle',
    buildWithBundles(base64(PEM), undefined),
    { webhooks: [{ name: 'w1', clientConfig }] },
  ],
  [
    'patches a webhook with a different bundle',
    buildWithBundles(base64(OTHER)),
    { webhooks: [{ name: 'w0', clientConfig }] },
  ],
  [
    'patches a webhook whose bundle has an extra CA',
    buildWithBundles(base64(PEM + OTHER)),
    { webhooks: [{ name: 'w0', clientConfig }] },
  ],
  [
    'patches a conversion webhook without a bundle',
    buildCrd('Webhook'),
    { spec: { conversion: { webhook: { clientConfig } } } },
  ],
  ['returns null if the conversion webhook has the bundle', buildCrd('Webhook', base64(PEM)), null],
  ['returns null for a CRD without webhook conversion', buildCrd('None'), null],
]
for (const [name, object, content] of PATCHES) {
  test(`buildCaInjectionPatch ${name}`, () => {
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

test('buildCaInjectionPatch sets a new random secret path with a new bundle or for a guessable path, and keeps it otherwise', () => {
  assert.deepEqual(
    [parseSecretPath(buildComparisonWebhook('', SECRET)), parseSecretPath(buildWithBundles(''))],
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
    paths.map((path) => parseSecretPath(buildComparisonWebhook('', path ?? ''))),
    paths,
  )
  assert.equal(new Set([...paths, SECRET, null]).size, patches.length + 2)
  assert.equal(getNestedField(getNestedList(patches.at(-1), 'webhooks')[0], 'clientConfig', 'caBundle'), undefined)
})

/** Each case has a name, the object, and whether all its bundles contain PEM. */
const TRUST: readonly (readonly [string, KubeObject, boolean])[] = [
  ['is true if every bundle contains the CA', buildWithBundles(base64(PEM), base64(OTHER + PEM)), true],
  ['is false if one bundle has only another CA', buildWithBundles(base64(PEM), base64(OTHER)), false],
  ['is false if a webhook has no bundle', buildWithBundles(undefined), false],
  ['ignores line endings', buildWithBundles(base64(PEM.replaceAll('\n', '\r\n'))), true],
  ['is true if there are no webhooks', buildWithBundles(), true],
  ['is false if the conversion webhook has no bundle', buildCrd('Webhook'), false],
  ['is true for a CRD without webhook conversion', buildCrd('None'), true],
]
for (const [name, object, expected] of TRUST) {
  test(`hasCaInAllBundles ${name}`, () => assert.equal(hasCaInAllBundles(object, PEM), expected))
}
