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
import type { Method } from '../../lab/cluster/api-client.ts'
import type { ApiServer } from '../../lab/cluster/api-server.ts'
import { serviceAccount } from '../../lab/cluster/credentials.ts'
import { fieldAt } from '../../lab/cluster/field.ts'
import { service } from '../../lab/cluster/objects.ts'
import { until } from '../../lab/wait.ts'

const WEBHOOKS = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/metallb-webhook-configuration'
const PEERS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/bgppeers.metallb.io'
const STATUS = '/api/v1/namespaces/default/services/victim/status'
const SECRETS = '/api/v1/namespaces/metallb-system/secrets'
const [CONFIG_MAPS, LAST_VALID] = ['/api/v1/namespaces/metallb-system/configmaps', 'metallb-last-valid']
const COMMUNITIES = '/apis/metallb.io/v1beta1/namespaces/metallb-system/communities'
const RESERVATIONS = '/apis/ipam.metallb.io/v1alpha1/namespaces/metallb-system/addressreservations'
const GUARD = '/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicybindings/metallb-system-guard'
const ROOT = join(import.meta.dirname, '../..')
const EVERYTHING = { apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources: ['*/*'], scope: '*' }
const NOBODY = { ownerReferences: [{ apiVersion: 'v1', kind: 'Pod', name: 'x', uid: 'that-is-gone' }] }

type Thief = 'controller' | 'fleet'
type Attempt = readonly [what: string, thief: Thief, method: Method, path: string, body: unknown]

const jsonPatch = (op: string, path: string, value?: unknown) => [{ op, path, ...(value !== undefined && { value }) }]
const webhooks = (what: string, body: unknown): Attempt => [what, 'controller', 'PATCH', WEBHOOKS, body]
const peers = (what: string, clientConfig: object, others: object = {}): Attempt => {
  const body = { spec: { conversion: { webhook: { clientConfig } }, ...others } }
  return [what, 'controller', 'PATCH', PEERS, body]
}
const address = (ip: string, thief: Thief = 'controller'): Attempt => {
  return [`assigning the address ${ip}`, thief, 'PATCH', STATUS, { status: { loadBalancer: { ingress: [{ ip }] } } }]
}
const secret = (name: string, type: string, metadata: object = {}): object => {
  return { apiVersion: 'v1', kind: 'Secret', type, metadata: { name, ...metadata } }
}
const community = { apiVersion: 'metallb.io/v1beta1', kind: 'Community', metadata: { name: 'x' }, spec: {} }
const reservation = (name: string, sections: object) => {
  return {
    apiVersion: 'ipam.metallb.io/v1alpha1',
    kind: 'AddressReservation',
    metadata: { name, namespace: 'metallb-system' },
    ...sections,
  }
}
const DOOR = { spec: { addresses: ['192.0.2.7'] } }
const RELEASE = { labels: { owner: 'helm', name: 'metallb', status: 'deployed', version: '99' } }
const CLUSTER = { labels: { 'fleet.metallb.io/cluster': 'x' } }
const PASSWORDS = 'metallb-bgp-passwords'
const TOKEN: Attempt = [
  'requesting the token of another service account',
  'controller',
  'POST',
  SECRETS,
  secret(PASSWORDS, 'kubernetes.io/service-account-token', {
    annotations: { 'kubernetes.io/service-account.name': 'fleet' },
  }),
]

/** Attacks that the admission policy must deny. */
const ATTACKS: readonly Attempt[] = [
  webhooks('sending every Secret to a webhook', jsonPatch('replace', '/webhooks/0/rules/0/apiGroups', ['*'])),
  webhooks(
    'pointing a webhook to an external URL',
    jsonPatch('replace', '/webhooks/0/clientConfig', { url: 'https://127.0.0.1/' }),
  ),
  webhooks('pointing a webhook to another Service', jsonPatch('add', '/webhooks/0/clientConfig/service/name', 'x')),
  webhooks('widening a webhook to all namespaces', jsonPatch('remove', '/webhooks/7/matchConditions')),
  webhooks('making a webhook fail closed', jsonPatch('replace', '/webhooks/6/failurePolicy', 'Fail')),
  webhooks('adding a webhook', [
    ...jsonPatch('add', '/webhooks/-', { name: 'a.b.c', sideEffects: 'None', admissionReviewVersions: ['v1'] }),
    { op: 'copy', from: '/webhooks/0/clientConfig', path: '/webhooks/8/clientConfig' },
  ]),
  webhooks('replacing a webhook by another one', jsonPatch('replace', '/webhooks/0/name', 'a.b.c')),
  webhooks('removing one webhook', jsonPatch('remove', '/webhooks/0')),
  webhooks('removing all webhooks', jsonPatch('remove', '/webhooks')),
  webhooks('getting the webhooks garbage-collected through a dangling owner', { metadata: NOBODY }),
  peers('pointing BGPPeer conversion to an external URL', { service: null, url: 'https://127.0.0.1/' }),
  peers('pointing BGPPeer conversion to another Service', { service: { namespace: 'default' } }),
  peers('changing the path of BGPPeer conversion', { service: { path: '/x' } }),
  peers('changing the names of a CRD', {}, { names: { shortNames: ['po'] } }),
  [
    'getting the BGPPeer CRD garbage-collected through a dangling owner',
    'controller',
    'PATCH',
    PEERS,
    { metadata: NOBODY },
  ],
  ...['127.0.0.1', '127.000.000.001', '::1', '0:0:0:0:0:0:0:1', '::ffff:127.0.0.1', '::ffff:7f00:1', '::127.0.0.1'].map(
    (ip) => address(ip),
  ),
  ...['169.254.169.254', '::ffff:169.254.169.254', 'fe80::1', 'FE80::1', 'febf::1'].map((ip) => address(ip)),
  ...['0.0.0.0', '0.1.2.3', '::', '224.0.0.1', '255.255.255.255', 'ff02::1'].map((ip) => address(ip)),
  ...['100.100.100.200', '168.63.129.16', '192.0.0.192', '240.0.0.1', '168.063.129.016'].map((ip) => address(ip)),
  ...['fd00:ec2::254', 'FD00:0EC2:0:0:0:0:0:254', 'fd20:ce::0:254', 'fd20:ce::0.0.2.84'].map((ip) => address(ip)),
  ...['64:ff9b::a9fe:a9fe', '2002:7f00:1::1', '2001:0:53aa:64c::80ff:fffe'].map((ip) => address(ip)),
  [
    'assigning a hostname to a Service',
    'controller',
    'PATCH',
    STATUS,
    { status: { loadBalancer: { ingress: [{ hostname: 'a.b' }] } } },
  ],
  address('192.0.2.7', 'fleet'),
  ...(['controller', 'fleet'] as const).flatMap((thief): Attempt[] => [
    [`getting a Service garbage-collected as the ${thief}`, thief, 'PATCH', STATUS, { metadata: NOBODY }],
    [`labelling a Service as the ${thief}`, thief, 'PATCH', STATUS, { metadata: { labels: { a: 'b' } } }],
    [
      `setting an arbitrary Service annotation as the ${thief}`,
      thief,
      'PATCH',
      STATUS,
      { metadata: { annotations: { a: 'b' } } },
    ],
  ]),
  TOKEN,
  [
    'creating an arbitrary Secret that looks like a Helm release',
    'controller',
    'POST',
    SECRETS,
    secret('x', 'Opaque', RELEASE),
  ],
  [
    'creating a Helm release Secret under an allowed name',
    'controller',
    'POST',
    SECRETS,
    secret(PASSWORDS, 'Opaque', RELEASE),
  ],
  [
    'creating a fleet cluster Secret under an allowed name',
    'controller',
    'POST',
    SECRETS,
    secret(PASSWORDS, 'Opaque', CLUSTER),
  ],
  [
    'labelling an existing MetalLB Secret as a Helm release',
    'controller',
    'PATCH',
    `${SECRETS}/metallb-webhook-cert`,
    { metadata: RELEASE },
  ],
  ['creating a configuration object', 'controller', 'POST', COMMUNITIES, community],
  ['creating an AddressReservation', 'controller', 'POST', RESERVATIONS, reservation('x', DOOR)],
  ['creating a retention record with a spec', 'controller', 'POST', RESERVATIONS, reservation('service.a.b', DOOR)],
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
const LASTING: readonly Attempt[] = [
  webhooks("sending every Secret to the attacker's server", [
    ...jsonPatch('replace', '/webhooks/0/rules/0', EVERYTHING),
    ...jsonPatch('replace', '/webhooks/0/clientConfig', { url: 'https://127.0.0.1/' }),
    ...jsonPatch('replace', '/webhooks/0/failurePolicy', 'Ignore'),
  ]),
  peers("pointing BGPPeer conversion to the attacker's server", { service: null, url: 'https://127.0.0.1/' }),
  [
    'changing the stored last valid configuration',
    'controller',
    'PATCH',
    `${CONFIG_MAPS}/${LAST_VALID}`,
    { data: { a: 'b' } },
  ],
]

/** Requests that the components need to make. The other tests in this directory run the components themselves. */
const WORK: readonly Attempt[] = [
  webhooks('setting the path of a webhook', jsonPatch('add', '/webhooks/6/clientConfig/service/path', '/x')),
  address('192.0.2.7'),
  address('2001:db8::7'),
  ['annotating a Service with its pool', 'controller', 'PATCH', STATUS, annotated('metallb.io/ip-allocated-from-pool')],
  ["annotating a Service with the cluster's rank", 'fleet', 'PATCH', STATUS, annotated('fleet.metallb.io/rank')],
  [
    'creating the BGP passwords Secret',
    'controller',
    'POST',
    SECRETS,
    secret(PASSWORDS, 'Opaque', { labels: { app: 'metallb' } }),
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
    reservation('service.a.b', { status: { state: 'Kept' } }),
  ],
  ['deleting a retention record', 'controller', 'DELETE', `${RESERVATIONS}/service.a.b`, {}],
]

function annotated(key: string): object {
  return { metadata: { annotations: { [key]: 'x' } } }
}

/** Registers the stolen-token tests. The cluster needs the install manifests and those of the fleet controller. */
export function testStolenTokens(server: () => ApiServer): void {
  const attempt = async ([, thief, method, path, body]: Attempt) => {
    const type = method !== 'PATCH' ? 'json' : `${Array.isArray(body) ? 'json-patch' : 'merge-patch'}+json`
    return await server()
      .clientFor(serviceAccount(thief).name)
      .send(method, path, { body, type: `application/${type}` })
  }

  const isRefused = async (attack: Attempt) => (await attempt(attack)).status === 403 || undefined
  const configuration = async () => {
    const [webhooksNow, peersNow] = [await server().client.get(WEBHOOKS), await server().client.get(PEERS)]
    return [fieldAt(webhooksNow, 'webhooks'), fieldAt(peersNow, 'spec')]
  }
  let before: unknown

  test('the guard admission policy becomes active after installation', async () => {
    before = await configuration()
    await server().client.create(service('victim'))
    await server().client.create(reservation('door', DOOR))
    await until(
      () => isRefused(TOKEN),
      () => 'the first attack succeeds',
      20_000,
    )
  })

  for (const attack of ATTACKS) {
    test(`the guard admission policy prevents a stolen token from ${attack[0]}`, async () => {
      const { status, body } = await attempt(attack)
      assert.deepEqual([status, fieldAt(body, 'reason')], [403, 'Forbidden'], String(fieldAt(body, 'message')))
      assert.match(
        String(fieldAt(body, 'message')),
        /ValidatingAdmissionPolicy 'metallb-system-guard' .* denied request/,
      )
    })
  }

  test('the guard admission policy lets the controller keep a forbidden address that a Service already has', async () => {
    const status = { loadBalancer: { ingress: [{ ip: '240.0.0.1' }] } }
    await server().client.patchStatus(service('victim'), status)
    const ingress = [...status.loadBalancer.ingress, { ip: '2001:db8::7' }]
    const answer = await attempt(['', 'controller', 'PATCH', STATUS, { status: { loadBalancer: { ingress } } }])
    assert.ok(answer.status < 300, String(fieldAt(answer.body, 'message')))
  })

  for (const work of WORK) {
    test(`the guard admission policy allows ${work[0]}`, async () => {
      const { status, body } = await attempt(work)
      assert.ok(status < 300, String(fieldAt(body, 'message')))
    })
  }

  test("without the guard policy, as before Kubernetes 1.30, the commands in SECURITY.md undo an attacker's changes", async () => {
    const { client, kubeconfig, kubectl } = server()
    await client.request('DELETE', GUARD)
    await until(
      async () => !(await isRefused(TOKEN)) || undefined,
      () => 'the guard policy is still enforced',
      20_000,
    )
    await client.create({
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: LAST_VALID, namespace: 'metallb-system' },
    })
    for (const attack of LASTING) assert.ok((await attempt(attack)).status < 300, attack[0])
    assert.notDeepEqual(await configuration(), before)
    const [, commands = ''] = /^ {3}```sh\n([^]*?)```/m.exec(readFileSync(join(ROOT, 'SECURITY.md'), 'utf8')) ?? []
    const env = { ...process.env, KUBECONFIG: kubeconfig, PATH: `${dirname(kubectl)}:${process.env['PATH']}` }
    execFileSync('sh', ['-ec', `${commands}\nkubectl apply -k deploy/manifests`], { cwd: ROOT, env, stdio: 'pipe' })
    assert.deepEqual(await configuration(), before)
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
