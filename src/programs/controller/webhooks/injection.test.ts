// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject } from '../../../lib/object.ts'
import { fieldAt, listAt, textAt } from '../../../lib/unchecked.ts'
import { CRD_NAME, injectionOf, secretPathIn, trusts } from './injection.ts'

const PEM = '-----BEGIN CERTIFICATE-----\nQUJD\n-----END CERTIFICATE-----\n'
const OTHER = '-----BEGIN CERTIFICATE-----\nREVG\n-----END CERTIFICATE-----\n'
const base64 = (text: string) => Buffer.from(text).toString('base64')

const metadata = { name: 'x', namespace: '', labels: {}, annotations: {}, resourceVersion: '7' }
const configurationOf = (webhooks: unknown): KubeObject => {
  return { apiVersion: 'admissionregistration.k8s.io/v1', kind: 'ValidatingWebhookConfiguration', metadata, webhooks }
}
const configuration = (...bundles: readonly (string | undefined)[]): KubeObject =>
  configurationOf(bundles.map((caBundle, index) => ({ name: `w${index}`, clientConfig: { caBundle } })))
const crd = (strategy: string, caBundle?: string): KubeObject => ({
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { ...metadata, name: CRD_NAME },
  spec: { conversion: { strategy, webhook: { clientConfig: { caBundle } } } },
})
const clientConfig = { caBundle: base64(PEM) }

/** Each case has a name, the object, and the expected patch content apart from metadata when the bundle is PEM. */
const PATCHES: readonly (readonly [string, KubeObject, object | null])[] = [
  ['returns null if all webhooks have the bundle', configuration(base64(PEM), base64(PEM)), null],
  ['returns null if there are no webhooks', configuration(), null],
  ['returns null if the webhooks field is not a list', configurationOf('x'), null],
  [
    'patches a webhook without a bundle',
    configuration(base64(PEM), undefined),
    { webhooks: [{ name: 'w1', clientConfig }] },
  ],
  [
    'patches a webhook with a different bundle',
    configuration(base64(OTHER)),
    { webhooks: [{ name: 'w0', clientConfig }] },
  ],
  [
    'patches a webhook whose bundle has an extra CA',
    configuration(base64(PEM + OTHER)),
    { webhooks: [{ name: 'w0', clientConfig }] },
  ],
  [
    'patches a conversion webhook without a bundle',
    crd('Webhook'),
    { spec: { conversion: { webhook: { clientConfig } } } },
  ],
  ['returns null if the conversion webhook has the bundle', crd('Webhook', base64(PEM)), null],
  ['returns null for a CRD without webhook conversion', crd('None'), null],
]
for (const [name, object, content] of PATCHES) {
  test(`buildCaInjectionPatch ${name}`, () => {
    assert.deepEqual(injectionOf(object, PEM), content && { metadata: { resourceVersion: '7' }, ...content })
    assert.equal(injectionOf(object, ''), null, 'externally managed bundles must not be patched')
  })
}

const comparison = (caBundle: string, path?: string): KubeObject => {
  return configurationOf([{ name: 'comparisonwebhook.metallb.io', clientConfig: { caBundle, service: { path } } }])
}
const pathIn = (patch: object | null) => textAt(listAt(patch, 'webhooks')[0], 'clientConfig', 'service', 'path') || null
const SECRET = `/${'0a'.repeat(16)}`

test('buildCaInjectionPatch sets a new random secret path with a new bundle or for a guessable path, and keeps it otherwise', () => {
  assert.deepEqual([secretPathIn(comparison('', SECRET)), secretPathIn(configuration(''))], [SECRET, null])
  assert.equal(injectionOf(comparison(base64(PEM), SECRET), PEM), null)
  const made = [
    injectionOf(comparison(base64(OTHER), SECRET), PEM),
    ...[undefined, '/', '/compare', `${SECRET}0`].map((path) => injectionOf(comparison(base64(PEM), path), PEM)),
    injectionOf(comparison(base64(OTHER)), ''),
  ]
  const paths = made.map(pathIn)
  assert.deepEqual(
    paths.map((path) => secretPathIn(comparison('', path ?? ''))),
    paths,
  )
  assert.equal(new Set([...paths, SECRET, null]).size, made.length + 2)
  assert.equal(fieldAt(listAt(made.at(-1), 'webhooks')[0], 'clientConfig', 'caBundle'), undefined)
})

/** Each case has a name, the object, and whether all its bundles contain PEM. */
const TRUST: readonly (readonly [string, KubeObject, boolean])[] = [
  ['is true if every bundle contains the CA', configuration(base64(PEM), base64(OTHER + PEM)), true],
  ['is false if one bundle has only another CA', configuration(base64(PEM), base64(OTHER)), false],
  ['is false if a webhook has no bundle', configuration(undefined), false],
  ['ignores line endings', configuration(base64(PEM.replaceAll('\n', '\r\n'))), true],
  ['is true if there are no webhooks', configuration(), true],
  ['is false if the conversion webhook has no bundle', crd('Webhook'), false],
  ['is true for a CRD without webhook conversion', crd('None'), true],
]
for (const [name, object, expected] of TRUST) {
  test(`hasCaInAllBundles ${name}`, () => assert.equal(trusts(object, PEM), expected))
}
