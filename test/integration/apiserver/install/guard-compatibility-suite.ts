// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the guard policies beside other tools: kustomize moves the installation to another namespace and renames the
 * controller's account, and a mutating webhook stamps every object. The tests run in order.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:https'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { after, test } from 'node:test'
import { connect } from '../../../../src/cli/cluster/connect.ts'
import { probeGuardPolicy } from '../../../../src/controller/report/guard-probe.ts'
import { createLog } from '../../../../src/lib/log.ts'
import { asRecord, getNestedField, getNestedString } from '../../../../src/lib/unstructured.ts'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { buildService } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

const NAMESPACE = 'networking'
const ADMISSION = '/apis/admissionregistration.k8s.io/v1'
const SECRETS = `/api/v1/namespaces/${NAMESPACE}/secrets`
const POOLS = `/apis/metallb.io/v1beta1/namespaces/${NAMESPACE}/ipaddresspools`
const RESERVATIONS = `/apis/ipam.metallb.io/v1alpha1/namespaces/${NAMESPACE}/addressreservations`
const STATUS = '/api/v1/namespaces/default/services/stamped/status'
const PASSWORDS = 'metallb-bgp-passwords'
const TIMEOUT_MS = 60_000

/** The renamed controller, the fleet controller, and another program's account with the role cluster-admin. */
export const MOVED_ACCOUNTS = ['allocator', 'fleet', 'gitops'].map((name) => createServiceAccountUser(name, NAMESPACE))

const KUSTOMIZATION = `resources: [manifests.yaml]
namespace: ${NAMESPACE}
patches:
  - target: {kind: ServiceAccount, name: controller}
    patch: '[{"op": "replace", "path": "/metadata/name", "value": "allocator"}]'
`

/** A request of `allocator` unless it names another account. It creates the object if that has a kind, and else patches it. */
type Attempt = Readonly<{ name: string; account?: string; path: string; body: object }>

const buildSecret = (name: string, type = 'Opaque') => {
  const annotations = { 'kubernetes.io/service-account.name': 'default' }
  return { apiVersion: 'v1', kind: 'Secret', type, metadata: { name, annotations } }
}
const buildPool = (name: string) => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: { name, labels: { 'app.kubernetes.io/managed-by': 'metallb-controller' } },
  spec: { addresses: ['192.0.2.0/28'] },
})
const buildStatus = (ip: string) => ({ status: { loadBalancer: { ingress: [{ ip }] } } })
const TOKEN_REQUEST = {
  path: `${SECRETS}?dryRun=All`,
  body: buildSecret(PASSWORDS, 'kubernetes.io/service-account-token'),
}
const RANK = { metadata: { annotations: { 'fleet.metallb.io/rank': '1' } } }

const ALLOWED: readonly Attempt[] = [
  { name: 'an account with all permissions create a token Secret', account: 'gitops', ...TOKEN_REQUEST },
  { name: 'the controller create the memberlist Secret', path: SECRETS, body: buildSecret('memberlist') },
  { name: 'the controller create the copy of the passwords', path: SECRETS, body: buildSecret(PASSWORDS) },
  { name: 'the controller change a password', path: `${SECRETS}/${PASSWORDS}`, body: { data: { tor: 'eA==' } } },
  { name: 'the controller assign an address', path: STATUS, body: buildStatus('192.0.2.1') },
  { name: 'the controller assign another address', path: STATUS, body: buildStatus('192.0.2.2') },
  { name: 'the fleet controller set a rank', account: 'fleet', path: STATUS, body: RANK },
  { name: 'the controller create the default pool', path: POOLS, body: buildPool('default') },
  {
    name: 'the controller change the default pool',
    path: `${POOLS}/default`,
    body: { spec: { addresses: ['192.0.2.0/27'] } },
  },
  {
    name: 'the controller create a retention record',
    path: RESERVATIONS,
    body: { apiVersion: 'ipam.metallb.io/v1alpha1', kind: 'AddressReservation', metadata: { name: 'service.a.b' } },
  },
  {
    name: 'the controller change a retention record',
    path: `${RESERVATIONS}/service.a.b`,
    body: { status: { service: 'a/b' } },
  },
]

const DENIED: readonly Attempt[] = [
  { name: 'the controller from creating a token Secret', ...TOKEN_REQUEST },
  { name: 'the controller from creating another pool', path: POOLS, body: buildPool('other') },
  { name: 'the controller from labelling a Service', path: STATUS, body: { metadata: { labels: { a: 'b' } } } },
  {
    name: 'the controller from letting the default pool replace another',
    path: `${POOLS}/default`,
    body: { metadata: { annotations: { 'metallb.io/replaces': 'lan' } } },
  },
  {
    name: 'the fleet controller from assigning an address',
    account: 'fleet',
    path: STATUS,
    body: buildStatus('192.0.2.3'),
  },
]

/** Starts and registers a webhook that sets the label `owner` and a changing annotation, also on subresources. */
async function startStampingWebhook(server: ApiServer): Promise<Server> {
  const { client, caFile } = server
  const webhook = createServer(server.readServingKeyPair(), (incoming, outgoing) => {
    void json(incoming).then((review) =>
      outgoing.setHeader('Content-Type', 'application/json').end(stampObject(review)),
    )
  })
  await once(webhook.listen(0, '127.0.0.1'), 'listening')
  const url = `https://127.0.0.1:${String(getNestedField(webhook.address(), 'port'))}/`
  await client.create({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'MutatingWebhookConfiguration',
    metadata: { name: 'stamp' },
    webhooks: [
      {
        name: 'stamp.example.org',
        clientConfig: { url, caBundle: readFileSync(caFile, 'base64') },
        rules: [
          {
            apiGroups: ['', 'metallb.io', 'ipam.metallb.io'],
            apiVersions: ['*'],
            operations: ['CREATE', 'UPDATE'],
            resources: ['*/*'],
          },
        ],
        sideEffects: 'None',
        timeoutSeconds: 30,
        admissionReviewVersions: ['v1'],
      },
    ],
  })
  return webhook
}

function stampObject(review: unknown): string {
  const uid = getNestedString(review, 'request', 'uid')
  const patch = Object.entries({ labels: { owner: 'platform' }, annotations: { 'example.org/request': uid } }).map(
    ([field, added]) => {
      const value = { ...asRecord(getNestedField(review, 'request', 'object', 'metadata', field)), ...added }
      return { op: 'add', path: `/metadata/${field}`, value }
    },
  )
  const response = {
    uid,
    allowed: true,
    patchType: 'JSONPatch',
    patch: Buffer.from(JSON.stringify(patch)).toString('base64'),
  }
  return JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', response })
}

/** Registers the tests. They move the installation, so register them last. The server needs MOVED_ACCOUNTS and the CRDs. */
export function testGuardCompatibility(server: () => ApiServer): void {
  let webhook: Server | undefined
  after(() => webhook?.close().closeAllConnections())

  const send = ({ account = 'allocator', path, body }: Omit<Attempt, 'name'>) => {
    const client = server().createClient(createServiceAccountUser(account, NAMESPACE).name)
    if ('kind' in body) return client.send('POST', path, { body })
    return client.send('PATCH', path, { body, type: 'application/merge-patch+json' })
  }
  const waitForResponse = async (attempt: Omit<Attempt, 'name'>, expected: RegExp) => {
    let text = ''
    const matches = async () => expected.test((text = JSON.stringify((await send(attempt)).body))) || undefined
    await pollUntil(matches, () => `expected ${expected} in ${text}`, TIMEOUT_MS)
  }
  const probe = async () => {
    const { api } = connect({ kubeconfig: server().createKubeconfig('allocator', NAMESPACE) }, {})
    return await probeGuardPolicy({ api, namespace: NAMESPACE, log: createLog('none') }).finally(() => api.close())
  }

  test('the guard policies apply to a controller that kustomize has moved and renamed', async () => {
    const { kubectl, kubeconfig, client } = server()
    const directory = createScratchDirectory('kustomize')
    const values = readFileSync(join(import.meta.dirname, '../../../../deploy/manifests/values.yaml'), 'utf8')
    const manifests = renderChart(values, '--set=crds.enabled=false,fleet.enabled=true,addresses={192.0.2.0/28}')
    writeFileSync(join(directory, 'manifests.yaml'), manifests)
    writeFileSync(join(directory, 'kustomization.yaml'), KUSTOMIZATION)
    const run = (...args: string[]) => execFileSync(kubectl, ['--kubeconfig', kubeconfig, ...args])
    run('apply', '-k', directory)
    run('create', 'clusterrolebinding', 'gitops', '--clusterrole=cluster-admin', `--serviceaccount=${NAMESPACE}:gitops`)
    await client.request('DELETE', `${ADMISSION}/validatingwebhookconfigurations/metallb-webhook-configuration`)
    await client.create(buildService('stamped'))
    await waitForResponse(TOKEN_REQUEST, /'metallb-system-guard' .* denied/)
    await waitForResponse({ path: `${POOLS}?dryRun=All`, body: buildPool('other') }, /guard-default-pool' .* denied/)
  })

  test('probeGuardPolicy finds that the guard policy applies', async () => assert.equal(await probe(), true))

  test('a mutating webhook starts to label the objects in the cluster', async () => {
    webhook = await startStampingWebhook(server())
    await waitForResponse({ account: 'gitops', ...TOKEN_REQUEST }, /"owner":"platform"/)
  })

  for (const attempt of ALLOWED) {
    test(`beside a mutating webhook, the guard policies let ${attempt.name}`, async () => {
      const { body } = await send(attempt)
      assert.equal(getNestedString(body, 'metadata', 'labels', 'owner'), 'platform', getNestedString(body, 'message'))
    })
  }

  for (const attempt of DENIED) {
    test(`beside a mutating webhook, the guard policies prevent ${attempt.name}`, async () => {
      const { status, body } = await send(attempt)
      assert.match(getNestedString(body, 'message'), /'metallb-system-guard.* denied request/)
      assert.equal(status, 403, 'an expression that cannot be evaluated would give 422')
    })
  }

  test("the guard policies do not let the controller adopt a user's pool named default", async () => {
    const body = { metadata: { labels: { 'app.kubernetes.io/managed-by': 'somebody' } } }
    await send({ account: 'gitops', path: `${POOLS}/default`, body })
    const { status } = await send({ path: `${POOLS}/default`, body: { metadata: buildPool('default').metadata } })
    assert.equal(status, 403)
  })

  test('probeGuardPolicy notices that the binding of the guard policy is gone', async () => {
    await server().client.request('DELETE', `${ADMISSION}/validatingadmissionpolicybindings/metallb-system-guard`)
    await pollUntil(
      async () => (await probe()) === false || undefined,
      () => 'the dry run is still denied',
      TIMEOUT_MS,
    )
  })
}
