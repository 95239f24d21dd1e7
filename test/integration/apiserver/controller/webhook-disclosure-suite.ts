// SPDX-License-Identifier: Apache-2.0
/** Tests what an unauthenticated Pod can learn by calling the webhook port as if it were the API server. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:https'
import type { TestContext } from 'node:test'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildMetallbObject, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { type ControllerPod, WEBHOOK_PORT } from './controller-pod-fixture.ts'

const PATHS = [
  '/validate-metallb-io-v1beta1-ipaddresspool',
  '/validate-metallb-io-v1beta2-bgppeer',
  '/warn-ipaddresspool-deletion',
  '/',
]
const buildPeer = (name: string, fields: object) => {
  return buildMetallbObject('BGPPeer', name, { myASN: 64500, peerASN: 64501, ...fields }, 'v1beta2')
}
const profile = buildMetallbObject('BFDProfile', 'used', {})
const secret = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'known', namespace: 'metallb-system' } }
const EXISTING_OBJECTS = [
  buildPool('used', '10.66.0.0/24'),
  profile,
  secret,
  buildPeer('there', { peerAddress: '10.9.9.1', bfdProfile: 'used' }),
]

/** Admission requests, each named after what it would disclose if it got the same response as the API server. */
const DISCLOSURE_CASES: readonly Readonly<{ disclosure: string; operation: string; object: Manifest }>[] = [
  { disclosure: 'the Services of other tenants', operation: 'DELETE', object: buildPool('used') },
  { disclosure: 'the addresses of a pool', operation: 'CREATE', object: buildPool('new', '10.66.0.7/32') },
  {
    disclosure: 'whether a Secret exists',
    operation: 'CREATE',
    object: buildPeer('new', { peerAddress: '10.9.9.2', passwordSecret: { name: 'known' } }),
  },
  {
    disclosure: 'that a Secret does not exist',
    operation: 'CREATE',
    object: buildPeer('new', { peerAddress: '10.9.9.2', passwordSecret: { name: 'x' } }),
  },
  {
    disclosure: 'the router of another peer',
    operation: 'CREATE',
    object: buildPeer('new', { peerAddress: '10.9.9.1' }),
  },
  { disclosure: 'which peer uses a BFDProfile', operation: 'DELETE', object: profile },
]

/**
 * Runs the cases as subtests of `t`. Controllers must be serving webhooks. `waitFor` polls a predicate
 * until it is true.
 */
export async function testWebhookDisclosure(
  t: TestContext,
  { client, pods }: Readonly<{ client: ApiClient; pods: readonly ControllerPod[] }>,
  waitFor: (holds: () => Promise<boolean>) => Promise<void>,
): Promise<void> {
  const callWebhookDirectly = async (path: string, operation: string, object: Manifest): Promise<unknown> => {
    const [pod] = pods
    const [before, now] = operation === 'DELETE' ? [object, null] : [null, object]
    const admissionRequest = { uid: 'u', operation, namespace: 'metallb-system', object: now, oldObject: before }
    const target = { host: pod?.address, port: WEBHOOK_PORT, path, method: 'POST', rejectUnauthorized: false }
    const review = { apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request: admissionRequest }
    const [response] = await once(request(target).end(JSON.stringify(review)), 'response')
    const chunks: Buffer[] = []
    for await (const chunk of response) chunks.push(chunk)
    return getNestedField(JSON.parse(Buffer.concat(chunks).toString()), 'response')
  }
  const dryRunViaApiServer = async (operation: string, object: Manifest) => {
    const path = await client.resolvePath(object)
    const [method, target] =
      operation === 'DELETE' ? (['DELETE', path] as const) : (['POST', path.replace(/\/[^/]*$/, '')] as const)
    return await client.send(method, `${target}?dryRun=All`, { body: operation === 'DELETE' ? {} : object })
  }

  await t.test('the webhooks deny an overlapping pool when the request comes through the API server', async () => {
    for (const object of EXISTING_OBJECTS) await client.create(object)
    await client.create(buildService('tenant', {}, { annotations: { 'metallb.io/address-pool': 'used' } }))
    await waitFor(async () => (await dryRunViaApiServer('CREATE', buildPool('new', '10.66.0.7/32'))).status === 403)
  })

  for (const { disclosure, operation, object } of DISCLOSURE_CASES) {
    await t.test(`the webhooks do not disclose ${disclosure} to a Pod that calls them directly`, async () => {
      for (const path of PATHS) {
        assert.deepEqual(await callWebhookDirectly(path, operation, object), { uid: 'u', allowed: true }, path)
      }
    })
  }

  await t.test(
    'the webhooks tell a client that bypasses the API server whether an object is valid on its own',
    async () => {
      assert.equal(getNestedField(await callWebhookDirectly('/', 'CREATE', buildPool('new', 'x')), 'allowed'), false)
      for (const object of EXISTING_OBJECTS.toReversed()) await client.delete(object)
      await client.delete(buildService('tenant'))
    },
  )

  await t.test(
    'the webhook that compares an object with other objects has a random secret path, and each MetalLB webhook keeps its standard path',
    async () => {
      const path = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/metallb-webhook-configuration'
      const webhooks = [getNestedField(await client.get(path), 'webhooks')].flat()
      const paths = webhooks.map((webhook) => String(getNestedField(webhook, 'clientConfig', 'service', 'path')))
      assert.match(paths[6] ?? '', /^\/[0-9a-f]{32}$/)
      assert.equal(paths.filter((one) => one.startsWith('/validate-metallb-io-v1beta')).length, 6)
    },
  )
}
