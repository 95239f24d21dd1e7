// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what an attacker can do with the stolen token of a controller or fleet controller, in a cluster with the
 * install manifests.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import type { HttpMethod } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildService } from '../../../framework/apiserver/object-builders.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

const WEBHOOKS = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/metallb-webhook-configuration'
const PEERS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/bgppeers.metallb.io'
const STATUS = '/api/v1/namespaces/default/services/victim/status'
const SECRETS = '/api/v1/namespaces/metallb-system/secrets'
const [CONFIG_MAPS, LAST_VALID] = ['/api/v1/namespaces/metallb-system/configmaps', 'metallb-last-valid']
const COMMUNITIES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/communities'
const RESERVATIONS = '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations'
const GUARD_BINDING_PATH =
  '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings/metallb-system-guard'
const ROOT = join(import.meta.dirname, '../../../..')
const MATCH_ALL_RULE = { apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources: ['*/*'], scope: '*' }
const DANGLING_OWNER = { ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name: 'x', uid: 'that-is-gone' }] }

type StolenAccount = 'controller' | 'fleet'
type ApiAttempt = readonly [what: string, thief: StolenAccount, method: HttpMethod, path: string, body: unknown]

const jsonPatch = (op: string, path: string, value?: unknown) => [{ op, path, ...(value !== undefined && { value }) }]
const buildWebhookPatch = (what: string, body: unknown): ApiAttempt => [what, 'controller', 'PATCH', WEBHOOKS, body]
const buildPeerCrdPatch = (what: string, clientConfig: object, others: object = {}): ApiAttempt => {
  const body = { spec: { conversion: { webhook: { clientConfig } }, ...others } }
  return [what, 'controller', 'PATCH', PEERS, body]
}
const buildAddressPatch = (ip: string, account: StolenAccount = 'controller'): ApiAttempt => {
  return [`assigning the address ${ip}`, account, 'PATCH', STATUS, { status: { loadBalancer: { ingress: [{ ip }] } } }]
}
const buildSecret = (name: string, type: string, metadata: object = {}): object => {
  return { apiVersion: 'v1', kind: 'Secret', type, metadata: { name, ...metadata } }
}
const community = { apiVersion: 'metallb.io/v1beta1', kind: 'Community', metadata: { name: 'x' }, spec: {} }
const buildReservation = (name: string, sections: object) => {
  return {
    apiVersion: 'ipam.metallb.io/v1alpha1',
    kind: 'AddressReservation',
    metadata: { name, namespace: 'metallb-system' },
    ...sections,
  }
}
const RESERVATION_SPEC = { spec: { addresses: ['192.0.2.7'] } }
const HELM_RELEASE_LABELS = { labels: { owner: 'helm', name: 'metallb', status: 'deployed', version: '99' } }
const FLEET_CLUSTER_LABELS = { labels: { 'fleet.metallb.io/cluster': 'x' } }
const PASSWORDS = 'metallb-bgp-passwords'
const TOKEN_SECRET_ATTACK: ApiAttempt = [
  'requesting the token of another service account',
  'controller',
  'POST',
  SECRETS,
  buildSecret(PASSWORDS, 'kubernetes.io/service-account-token', {
    annotations: { 'kubernetes.io/service-account.name': 'fleet' },
  }),
]

/** Attacks that the admission policy must deny. */
const ATTACKS: readonly ApiAttempt[] = [
  buildWebhookPatch('sending every Secret to a webhook', jsonPatch('replace', '/webhooks/0/rules/0/apiGroups', ['*'])),
  buildWebhookPatch(
    'pointing a webhook to an external URL',
    jsonPatch('replace', '/webhooks/0/clientConfig', { url: 'https://127.0.0.1/' }),
  ),
  buildWebhookPatch(
    'pointing a webhook to another Service',
    jsonPatch('add', '/webhooks/0/clientConfig/service/name', 'x'),
  ),
  buildWebhookPatch('widening a webhook to all namespaces', jsonPatch('remove', '/webhooks/7/matchConditions')),
  buildWebhookPatch('making a webhook fail closed', jsonPatch('replace', '/webhooks/6/failurePolicy', 'Fail')),
  buildWebhookPatch('adding a webhook', [
    ...jsonPatch('add', '/webhooks/-', { name: 'a.b.c', sideEffects: 'None', admissionReviewVersions: ['v1'] }),
    { op: 'copy', from: '/webhooks/0/clientConfig', path: '/webhooks/8/clientConfig' },
  ]),
  buildWebhookPatch('replacing a webhook by another one', jsonPatch('replace', '/webhooks/0/name', 'a.b.c')),
  buildWebhookPatch('removing one webhook', jsonPatch('remove', '/webhooks/0')),
  buildWebhookPatch('removing all webhooks', jsonPatch('remove', '/webhooks')),
  buildWebhookPatch('getting the webhooks garbage-collected through a dangling owner', { metadata: DANGLING_OWNER }),
  buildPeerCrdPatch('pointing BGPPeer conversion to an external URL', { service: null, url: 'https://127.0.0.1/' }),
  buildPeerCrdPatch('pointing BGPPeer conversion to another Service', { service: { namespace: 'default' } }),
  buildPeerCrdPatch('changing the path of BGPPeer conversion', { service: { path: '/x' } }),
  buildPeerCrdPatch('changing the names of a CRD', {}, { names: { shortNames: ['po'] } }),
  [
    'getting the BGPPeer CRD garbage-collected through a dangling owner',
    'controller',
    'PATCH',
    PEERS,
    { metadata: DANGLING_OWNER },
  ],
  [
    'assigning a hostname to a Service',
    'controller',
    'PATCH',
    STATUS,
    { status: { loadBalancer: { ingress: [{ hostname: 'a.b' }] } } },
  ],
  buildAddressPatch('192.0.2.7', 'fleet'),
  ...(['controller', 'fleet'] as const).flatMap((account): ApiAttempt[] => [
    [`getting a Service garbage-collected as the ${account}`, account, 'PATCH', STATUS, { metadata: DANGLING_OWNER }],
    [`labelling a Service as the ${account}`, account, 'PATCH', STATUS, { metadata: { labels: { a: 'b' } } }],
    [
      `setting an arbitrary Service annotation as the ${account}`,
      account,
      'PATCH',
      STATUS,
      { metadata: { annotations: { a: 'b' } } },
    ],
  ]),
  TOKEN_SECRET_ATTACK,
  [
    'creating an arbitrary Secret that looks like a Helm release',
    'controller',
    'POST',
    SECRETS,
    buildSecret('x', 'Opaque', HELM_RELEASE_LABELS),
  ],
  [
    'creating a Helm release Secret under an allowed name',
    'controller',
    'POST',
    SECRETS,
    buildSecret(PASSWORDS, 'Opaque', HELM_RELEASE_LABELS),
  ],
  [
    'creating a fleet cluster Secret under an allowed name',
    'controller',
    'POST',
    SECRETS,
    buildSecret(PASSWORDS, 'Opaque', FLEET_CLUSTER_LABELS),
  ],
  [
    'labelling an existing MetalLB Secret as a Helm release',
    'controller',
    'PATCH',
    `${SECRETS}/metallb-webhook-cert`,
    { metadata: HELM_RELEASE_LABELS },
  ],
  ['creating a configuration object', 'controller', 'POST', COMMUNITIES, community],
  ['creating an AddressReservation', 'controller', 'POST', RESERVATIONS, buildReservation('x', RESERVATION_SPEC)],
  [
    'creating a retention record with a spec',
    'controller',
    'POST',
    RESERVATIONS,
    buildReservation('service.a.b', RESERVATION_SPEC),
  ],
  [
    'changing the Service of an AddressReservation',
    'controller',
    'PATCH',
    `${RESERVATIONS}/door`,
    { spec: { service: 'a/b' } },
  ],
  ['deleting an AddressReservation', 'controller', 'DELETE', `${RESERVATIONS}/door`, {}],
]

/** Attacks whose effects would outlive the stolen token. */
const PERSISTENT_ATTACKS: readonly ApiAttempt[] = [
  buildWebhookPatch("sending every Secret to the attacker's server", [
    ...jsonPatch('replace', '/webhooks/0/rules/0', MATCH_ALL_RULE),
    ...jsonPatch('replace', '/webhooks/0/clientConfig', { url: 'https://127.0.0.1/' }),
    ...jsonPatch('replace', '/webhooks/0/failurePolicy', 'Ignore'),
  ]),
  buildPeerCrdPatch("pointing BGPPeer conversion to the attacker's server", {
    service: null,
    url: 'https://127.0.0.1/',
  }),
  [
    'changing the stored last valid configuration',
    'controller',
    'PATCH',
    `${CONFIG_MAPS}/${LAST_VALID}`,
    { data: { a: 'b' } },
  ],
]

/** Requests that the components need to make. The other tests in this directory run the components themselves. */
const LEGITIMATE_REQUESTS: readonly ApiAttempt[] = [
  buildWebhookPatch('setting the path of a webhook', jsonPatch('add', '/webhooks/6/clientConfig/service/path', '/x')),
  buildAddressPatch('192.0.2.7'),
  buildAddressPatch('2001:db8::7'),
  buildAddressPatch('240.0.0.1'),
  buildAddressPatch('169.254.7.7'),
  [
    'annotating a Service with its pool',
    'controller',
    'PATCH',
    STATUS,
    buildAnnotationPatch('metallb.io/ip-allocated-from-pool'),
  ],
  [
    'changing the legacy pool annotation of a Service',
    'controller',
    'PATCH',
    STATUS,
    buildAnnotationPatch('metallb.universe.tf/ip-allocated-from-pool'),
  ],
  [
    "annotating a Service with the cluster's rank",
    'fleet',
    'PATCH',
    STATUS,
    buildAnnotationPatch('fleet.metallb.io/rank'),
  ],
  [
    'creating the BGP passwords Secret',
    'controller',
    'POST',
    SECRETS,
    buildSecret(PASSWORDS, 'Opaque', { labels: { app: 'metallb' } }),
  ],
  ['creating a configuration object as a dry run', 'controller', 'POST', `${COMMUNITIES}?dryRun=All`, community],
  [
    'updating the status of an AddressReservation',
    'controller',
    'PATCH',
    `${RESERVATIONS}/door`,
    { status: { service: 'a/b' } },
  ],
  [
    'creating a retention record',
    'controller',
    'POST',
    RESERVATIONS,
    buildReservation('service.a.b', { status: { state: 'Retained' } }),
  ],
  ['deleting a retention record', 'controller', 'DELETE', `${RESERVATIONS}/service.a.b`, {}],
]

function buildAnnotationPatch(key: string): object {
  return { metadata: { annotations: { [key]: 'x' } } }
}

/** Registers the stolen-token tests. The cluster needs the install manifests and those of the fleet controller. */
export function testStolenTokens(server: () => ApiServer): void {
  const attempt = async ([, account, method, path, body]: ApiAttempt) => {
    const type = method !== 'PATCH' ? 'json' : `${Array.isArray(body) ? 'json-patch' : 'merge-patch'}+json`
    return await server()
      .createClient(createServiceAccountUser(account).name)
      .send(method, path, { body, type: `application/${type}` })
  }

  const isDenied = async (attack: ApiAttempt) => (await attempt(attack)).status === 403 || undefined
  const snapshotConfiguration = async () => {
    const [webhooksNow, peersNow] = [await server().client.get(WEBHOOKS), await server().client.get(PEERS)]
    return [getNestedField(webhooksNow, 'webhooks'), getNestedField(peersNow, 'spec')]
  }
  let before: unknown

  test('the admission policy that limits what a stolen token can do becomes active after installation', async () => {
    before = await snapshotConfiguration()
    await server().client.create(buildService('victim'))
    await server().client.create(buildReservation('door', RESERVATION_SPEC))
    await pollUntil(
      () => isDenied(TOKEN_SECRET_ATTACK),
      () => 'the first attack succeeds',
      20_000,
    )
  })

  for (const attack of ATTACKS) {
    test(`the admission policy for MetalLB's service accounts prevents a stolen token from ${attack[0]}`, async () => {
      const { status, body } = await attempt(attack)
      assert.deepEqual(
        [status, getNestedField(body, 'reason')],
        [403, 'Forbidden'],
        String(getNestedField(body, 'message')),
      )
      assert.match(
        String(getNestedField(body, 'message')),
        /ValidatingAdmissionPolicy 'metallb-system-guard' .* denied request/,
      )
    })
  }

  for (const work of LEGITIMATE_REQUESTS) {
    test(`the admission policy that limits what a stolen token can do allows ${work[0]}`, async () => {
      const { status, body } = await attempt(work)
      assert.ok(status < 300, String(getNestedField(body, 'message')))
    })
  }

  test("without the admission policy against stolen tokens, as before Kubernetes 1.30, the commands in SECURITY.md undo an attacker's changes", async () => {
    const { client, kubeconfig, kubectl } = server()
    await client.request('DELETE', GUARD_BINDING_PATH)
    await pollUntil(
      async () => !(await isDenied(TOKEN_SECRET_ATTACK)) || undefined,
      () => 'the guard policy is still enforced',
      20_000,
    )
    await client.create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: LAST_VALID, namespace: 'metallb-system' },
    })
    for (const attack of PERSISTENT_ATTACKS) assert.ok((await attempt(attack)).status < 300, attack[0])
    assert.notDeepEqual(await snapshotConfiguration(), before)
    const [, commands = ''] = /^ {3}```sh\n([^]*?)```/m.exec(readFileSync(join(ROOT, 'SECURITY.md'), 'utf8')) ?? []
    const env = { ...process.env, KUBECONFIG: kubeconfig, PATH: `${dirname(kubectl)}:${process.env['PATH']}` }
    execFileSync('sh', ['-ec', `${commands}\nkubectl apply -k deploy/manifests`], { cwd: ROOT, env, stdio: 'pipe' })
    assert.deepEqual(await snapshotConfiguration(), before)
    const tokens = await client.list(`${SECRETS}?fieldSelector=type%3Dkubernetes.io/service-account-token`)
    assert.deepEqual(tokens.items, [])
    assert.equal((await client.send('GET', `${CONFIG_MAPS}/${LAST_VALID}`)).status, 404)
  })

  test('the default user-facing roles of Kubernetes cannot read the secret webhook path', async () => {
    const { items } = await server().client.list('/apis/rbac.authorization.k8s.io/v1/clusterroles')
    const standard = items.filter(({ metadata }) => metadata.name.startsWith('system:aggregate-to-'))
    assert.equal(standard.length, 3)
    assert.doesNotMatch(JSON.stringify(standard), /webhookconfigurations|"\*"/)
  })
}
