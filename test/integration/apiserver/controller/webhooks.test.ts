// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the webhooks of one and of three controllers, called by a real API server through the Service of the manifests.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { type TestContext, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSelfSignedCertificate } from '../../../../src/lib/x509.ts'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildMetallbObject,
  buildNamespace,
  buildPool,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { pollUntil, SLOW_POLLING } from '../../../framework/netns/poll.ts'
import {
  ControllerPod,
  createPodNetwork,
  POD_BRIDGE_ADDRESS,
  setWebhookEndpoints,
  WEBHOOK_PORT,
} from './controller-pod-fixture.ts'
import { ADMISSION_STEPS, type AdmissionStep } from './webhook-admission-steps.ts'
import { testWebhookDisclosure } from './webhook-disclosure-suite.ts'
import { testWebhookWarnings } from './webhook-warnings-suite.ts'

const LEASE = '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-controller'
const SECRETS = '/api/v1/namespaces/metallb-system/secrets'
const CONFIGURATIONS = '/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations'
const CRDS = '/apis/apiextensions.k8s.io/v1/customresourcedefinitions'
const V1BETA1 = '/apis/metallb.io/v1beta1/namespaces/metallb-system/bgppeers'
const V1BETA2 = '/apis/metallb.io/v1beta2/namespaces/metallb-system/bgppeers'
const HOST = 'metallb-webhook-service.metallb-system.svc'

let server: ApiServer
let client: ApiClient
const pods: ControllerPod[] = []

test('the controller serves its webhooks through scaling, certificate rotation and failures', async (t) => {
  await startCluster(t)
  await testAdmission(t)
  await testCertificate(t)
  await testWebhookWarnings(t, server, waitFor)
  await testWebhookDisclosure(t, { client, pods }, waitFor)
  await testConversion(t)
  await testCertificateRotation(t)
  await testControllerFailures(t)
})

test('the manifests have one validating webhook per kind with MetalLB’s names, plus webhooks for cross-object checks and Service warnings', () => {
  const configuration = readInstallManifests('webhooks').find(({ kind }) => kind.startsWith('Validating'))
  const webhooks = getNestedField(configuration, 'webhooks')
  assert.ok(Array.isArray(webhooks))
  assert.deepEqual(
    webhooks.map((webhook) => String(getNestedField(webhook, 'name')).replace('validationwebhook.metallb.io', '')),
    [
      'bfdprofile',
      'bgpadvertisement',
      'bgppeers',
      'community',
      'ipaddresspool',
      'l2advertisement',
      'comparisonwebhook.metallb.io',
      'servicewarningwebhook.metallb.io',
    ],
  )
})

async function startCluster(t: TestContext): Promise<void> {
  createPodNetwork()
  server = await startApiServer({ address: POD_BRIDGE_ADDRESS })
  t.after(async () => {
    await Promise.all(pods.map((pod) => pod.stop()))
    await server.stop()
  })
  client = server.client
  await client.apply(buildNamespace())
  await applyCrds(client)
  await applyManifests(client, readInstallManifests('rbac'))
  await applyManifests(client, readInstallManifests('webhooks').map(withFailurePolicyFail))
  await createNode(client, 'n1', { address: '10.0.0.1' })
  await createNode(client, 'n2', { address: '10.0.0.2' })
}

/** Sets `failurePolicy: Fail`, an option for users, so that no failed webhook call goes unnoticed in these tests. */
function withFailurePolicyFail(object: Manifest): Manifest {
  const webhooks = getNestedField(object, 'webhooks')
  if (!Array.isArray(webhooks)) return object
  return { ...object, webhooks: webhooks.map((webhook) => ({ ...Object(webhook), failurePolicy: 'Fail' })) }
}

/** Scales up to `count` replicas and adds them to the Service's endpoints once they are ready. */
async function scale(count: number): Promise<void> {
  while (pods.length < count) {
    pods.push(await ControllerPod.start(pods.length + 1, server.createKubeconfig('controller')))
  }
  await waitFor(async () => (await Promise.all(pods.map((pod) => pod.getReadinessStatus()))).every((it) => it === 200))
  await setWebhookEndpoints(client, pods)
  await waitFor(async () => (await dryRunCreate(buildPool('bad', 'x'))).includes('denied the request'))
}

/** Waits until all replicas serve the certificate in the Secret and the API server trusts it. */
async function waitForCertificateInSync(): Promise<void> {
  await waitFor(async () => {
    const served = await Promise.all(pods.map((pod) => pod.getCertificateFingerprint()))
    const { 'tls.crt': stored } = decodeSecretData(await client.get(`${SECRETS}/metallb-webhook-cert`))
    return served.every((fingerprint) => fingerprint === getFingerprint(stored))
  })
  await waitFor(async () => (await dryRunCreate(buildPool('fine', '10.77.0.0/24'))) === '')
}

async function waitFor(holds: () => Promise<boolean>): Promise<void> {
  await pollUntil(
    async () => (await holds()) || undefined,
    () => `timed out waiting for the condition; ${pods.map(({ program }) => program.formatLogTail()).join('\n')}`,
    SLOW_POLLING,
  )
}

/** Creates an object as a dry run. Returns the API server's error message, or '' if the object is admitted. */
async function dryRunCreate(object: Manifest): Promise<string> {
  const collection = (await client.resolvePath(object)).replace(/\/[^/]*$/, '')
  const { status, body } = await client.send('POST', `${collection}?dryRun=All`, { body: object })
  return status < 300 ? '' : String(getNestedField(body, 'message'))
}

async function runStep({ method, object }: AdmissionStep): Promise<{ status: number; message: string }> {
  const path = await client.resolvePath(object)
  const merge = { body: { spec: object['spec'] }, type: 'application/merge-patch+json' }
  const { status, body } =
    method === 'POST'
      ? await client.send('POST', path.replace(/\/[^/]*$/, ''), { body: object })
      : await client.send(method, path, method === 'PATCH' ? merge : undefined)
  return { status, message: status < 300 ? '' : String(getNestedField(body, 'message')) }
}

async function testAdmission(t: TestContext): Promise<void> {
  for (const count of [1, 3]) {
    await t.test(`webhooks (replicas: ${count}): the controllers become ready and the API server calls them`, () =>
      scale(count),
    )

    for (const step of ADMISSION_STEPS) {
      await t.test(
        `with ${count} controller replicas, the webhooks admit or deny as expected: ${step.method} ${step.object.kind} ${step.name}`,
        async () => {
          const { status, message } = await runStep(step)
          if (step.denial === '') assert.equal(message, '')
          else assert.ok(message.includes(step.denial) && message.includes('denied the request'), message)
          assert.equal(step.denial === '' ? status < 300 : status === 403, true, `${status}`)
        },
      )
    }
  }

  await t.test('the controller logs a line containing bgp for admitted and denied BGP objects', () => {
    const logged = new Set(
      pods.flatMap(({ program }) => program.lines.map(({ msg, object }) => `${msg} ${String(object)}`)),
    )
    assert.ok(logged.has('bgp object admitted BGPPeer/metallb-system/p'))
    assert.ok(logged.has('bgp object refused BGPPeer/metallb-system/q'))
  })
}

async function testCertificate(t: TestContext): Promise<void> {
  await t.test(
    "the webhook certificate Secret has MetalLB's keys, and all replicas serve the same certificate",
    async () => {
      const secret = await client.get(`${SECRETS}/metallb-webhook-cert`)
      const data = getNestedField(secret, 'data')
      assert.deepEqual(Object.keys(data ?? {}).toSorted(), ['ca.crt', 'ca.key', 'tls.crt', 'tls.key'])
      const [authority, serving] = ['ca.crt', 'tls.crt'].map(
        (key) => new X509Certificate(decode(getNestedField(data, key))),
      )
      assert.equal(authority?.subject, 'O=metallb\nCN=cert')
      assert.equal(serving?.checkHost(HOST), HOST)
      for (const pod of pods) assert.equal(await pod.getCertificateFingerprint(), serving?.fingerprint256)
      const made = pods.flatMap(({ program }) =>
        program.lines.filter(({ msg }) => msg === 'renewed the webhook certificate'),
      )
      assert.equal(made.length, 1)
    },
  )

  await t.test(
    'the controller injects the CA bundle into every webhook and the CRD conversion, as field manager MetalLB',
    async () => {
      const authority = getNestedField(await client.get(`${SECRETS}/metallb-webhook-cert`), 'data', 'ca.crt')
      const configuration = await client.get(`${CONFIGURATIONS}/metallb-webhook-configuration`)
      const webhooks = getNestedField(configuration, 'webhooks')
      assert.ok(Array.isArray(webhooks))
      assert.deepEqual(
        webhooks.map((webhook) => getNestedField(webhook, 'clientConfig', 'caBundle')),
        Array.from({ length: 8 }, () => authority),
      )
      const crd = await client.get(`${CRDS}/bgppeers.metallb.io`)
      assert.equal(getNestedField(crd, 'spec', 'conversion', 'webhook', 'clientConfig', 'caBundle'), authority)
      for (const object of [configuration, crd]) {
        const managed = getNestedField(object.metadata, 'managedFields')
        assert.ok(Array.isArray(managed) && managed.some((entry) => getNestedField(entry, 'manager') === 'MetalLB'))
      }
    },
  )
}

const FULL = {
  myASN: 64500,
  dynamicASN: 'external',
  interface: 'eth1',
  peerPort: 1179,
  holdTime: '90s',
  keepaliveTime: '30s',
  connectTime: '10s',
  routerID: '10.0.0.1',
  sourceAddress: '10.0.0.1',
  nodeSelectors: [{ matchExpressions: [{ key: 'rack', operator: 'In', values: ['a'] }] }],
  passwordSecret: { name: 'bgp', key: 'password' },
  bfdProfile: 'fast',
  ebgpMultiHop: true,
  enableGracefulRestart: true,
  gracefulRestart: { enabled: true, restartTime: '60s' },
  localASN: 64999,
  passive: true,
  ttlSecurityHops: 3,
  vrf: 'red',
  disableMP: true,
  dualStackAddressFamily: true,
}

async function testConversion(t: TestContext): Promise<void> {
  await t.test('a v1beta2 BGPPeer with every field set survives reads and patches through v1beta1', async () => {
    await client.create(buildMetallbObject('BGPPeer', 'full', FULL, 'v1beta2'))
    const before = await client.get(`${V1BETA2}/full`)
    assert.deepEqual(getNestedField(before, 'spec'), FULL)
    const seen = await client.get(`${V1BETA1}/full`)
    assert.deepEqual([getNestedField(seen, 'spec', 'peerASN'), getNestedField(seen, 'spec', 'peerAddress')], [0, ''])
    assert.deepEqual(Object.keys(seen.metadata.annotations ?? {}), ['metallb.io/conversion-data'])
    const merge = 'application/merge-patch+json'
    await client.request('PATCH', `${V1BETA1}/full`, { body: { metadata: { labels: { a: 'b' } } }, type: merge })
    const labelled = await client.get(`${V1BETA2}/full`)
    assert.deepEqual(getNestedField(labelled, 'spec'), FULL)
    assert.deepEqual([labelled.metadata.labels, labelled.metadata.annotations], [{ a: 'b' }, undefined])
    await client.request('PATCH', `${V1BETA1}/full`, {
      body: { spec: { holdTime: '30s', keepaliveTime: '10s' } },
      type: merge,
    })
    const edited = await client.get(`${V1BETA2}/full`)
    assert.deepEqual(getNestedField(edited, 'spec'), { ...FULL, holdTime: '30s', keepaliveTime: '10s' })
    await client.request('DELETE', `${V1BETA1}/full`)
  })

  await t.test(
    'a v1beta1 BGPPeer keeps its timers unset after conversion, and both API versions list all peers',
    async () => {
      const spec = { myASN: 64500, peerASN: 64501, peerAddress: '10.9.0.9' }
      await client.create(buildMetallbObject('BGPPeer', 'old', spec))
      await client.create(
        buildMetallbObject('BGPPeer', 'new', { ...spec, peerAddress: '10.9.0.8', vrf: 'red' }, 'v1beta2'),
      )
      const defaults = { peerPort: 179, disableMP: false, dualStackAddressFamily: false }
      assert.deepEqual(getNestedField(await client.get(`${V1BETA2}/old`), 'spec'), { ...spec, ...defaults })
      for (const path of [V1BETA1, V1BETA2]) {
        const { items } = await client.list(path)
        assert.deepEqual(
          items.map(({ metadata }) => metadata.name),
          ['new', 'old'],
        )
      }
      for (const name of ['old', 'new']) await client.request('DELETE', `${V1BETA2}/${name}`)
    },
  )
}

async function testCertificateRotation(t: TestContext): Promise<void> {
  await t.test(
    'the controller rotates a webhook certificate that expires soon and keeps both CAs in the bundle',
    async () => {
      const old = await createExpiringCertificate()
      await putSecret(old)
      await waitForCaBundle(
        (authorities) => authorities.includes(getFingerprint(old['ca.crt'])) && authorities.length === 2,
      )
      const secret = await client.get(`${SECRETS}/metallb-webhook-cert`)
      assert.notEqual(decodeSecretData(secret)['tls.crt'], old['tls.crt'])
      await waitForCertificateInSync()
      assert.equal(await dryRunCreate(buildPool('fine', '10.77.0.0/24')), '')
    },
  )

  await t.test('the controller refills an emptied certificate Secret and publishes the new CA', async () => {
    const before = decodeSecretData(await client.get(`${SECRETS}/metallb-webhook-cert`))
    const body = { data: null }
    await client.request('PATCH', `${SECRETS}/metallb-webhook-cert`, { body, type: 'application/merge-patch+json' })
    const target = { path: SECRETS, name: 'metallb-webhook-cert' }
    const filled = await waitForObject(
      client,
      target,
      (secret) => decodeSecretData(secret)['ca.key'] !== '',
      'the Secret is refilled',
    )
    assert.notEqual(decodeSecretData(filled)['ca.key'], before['ca.key'])
    await waitFor(async () => (await dryRunCreate(buildPool('bad', 'x'))).includes('denied the request'))
  })

  const path = `${CONFIGURATIONS}/metallb-webhook-configuration`
  const type = 'application/json-patch+json'

  await t.test('the controller gives way to another one that keeps injecting its own CA', async () => {
    const value = Buffer.from('the CA of MetalLB 0.13').toString('base64')
    const body = [{ op: 'replace', path: '/webhooks/3/clientConfig/caBundle', value }]

    let injections = 0
    for (let round = 0; round < 20; round++) {
      if (getNestedField(await client.get(path), 'webhooks', 3, 'clientConfig', 'caBundle') !== value) {
        await client.request('PATCH', path, { body, type })
        injections++
      }
      await sleep(100)
    }

    // Each replica may restore the bundle once.
    assert.ok(injections <= 1 + pods.length, `the CA was injected ${injections} times`)
  })

  await t.test('the controller restores a removed caBundle', async () => {
    await client.request('PATCH', path, { body: [{ op: 'remove', path: '/webhooks/3/clientConfig/caBundle' }], type })
    // The Secret that an earlier test has refilled may still change.
    await waitFor(async () => {
      const [object, secret] = [await client.get(path), await client.get(`${SECRETS}/metallb-webhook-cert`)]
      return (
        getNestedField(object, 'webhooks', 3, 'clientConfig', 'caBundle') === getNestedField(secret, 'data', 'ca.crt')
      )
    })
  })
}

/** Errors that requests may get if they are in flight when a server dies. */
const CONNECTION_CUT_PATTERN = /: (EOF|read: connection reset by peer)$/m

async function testControllerFailures(t: TestContext): Promise<void> {
  await t.test(
    'when the leader is killed, only webhook calls to its Pod fail, and none after it is removed from the endpoints',
    async (context) => {
      const leader = pods.find(({ program }) => program.lines.some(({ msg }) => msg === 'leading'))
      assert.ok(leader)
      const others = pods.filter((pod) => pod !== leader)
      await waitForCertificateInSync()

      const failures: { message: string; begunAtMs: number; atMs: number }[] = []
      let calls = 0
      const ended = new AbortController()
      const callRepeatedly = async () => {
        for (; !ended.signal.aborted; calls++) {
          const begunAtMs = performance.now()
          const message = await dryRunCreate(buildPool('fine', '10.77.0.0/24'))
          if (message !== '') failures.push({ message, begunAtMs, atMs: performance.now() })
        }
      }
      const calling = [callRepeatedly(), callRepeatedly(), callRepeatedly(), callRepeatedly()]
      const waitForMoreCalls = (more: number, enough = calls + more) => waitFor(async () => calls >= enough)
      await waitForMoreCalls(50)
      assert.ok(failures.length === 0, failures[0]?.message)

      const killedAtMs = performance.now()
      await leader.program.kill()
      await waitForMoreCalls(50)
      await setWebhookEndpoints(client, others)
      // The Lease would stay valid for another 15 s, which leader-election.test.ts covers.
      await client.send('DELETE', LEASE)
      await Promise.any(others.map(({ program }) => program.waitForLog('leading')))
      const takeoverAtMs = performance.now()
      await waitForMoreCalls(50)
      ended.abort()
      await Promise.all(calling)

      context.diagnostic(`${calls} calls, of which ${failures.length} failed`)
      for (const { message, begunAtMs, atMs } of failures) {
        assert.ok(
          message.includes(`${leader.address}:${WEBHOOK_PORT}`) ||
            (begunAtMs < killedAtMs && CONNECTION_CUT_PATTERN.test(message)),
          message,
        )
        assert.ok(atMs < takeoverAtMs, `a call failed after the takeover: ${message}`)
      }

      for (const other of others) assert.equal(await other.getReadinessStatus(), 200)
      pods.splice(pods.indexOf(leader), 1)
      await leader.stop()
    },
  )

  await t.test(
    'without a controller, writes are rejected with failurePolicy Fail and accepted with the installed default',
    async () => {
      await Promise.all(pods.splice(0).map((pod) => pod.stop()))
      assert.match(await dryRunCreate(buildPool('fine', '10.77.0.0/24')), /failed calling webhook/)
      await applyManifests(client, readInstallManifests('webhooks'))
      await waitFor(async () => (await dryRunCreate(buildPool('fine', '10.77.0.0/24'))) === '')
    },
  )

  await t.test(
    'without a controller, validationFailurePolicy=Fail blocks neither a deletion nor the removal of its finalizer',
    async (context) => {
      const objects = [buildMetallbObject('BFDProfile', 'held', {}), buildPool('held', '10.78.0.0/24')]
      await applyManifests(client, readInstallManifests('webhooks'))
      await waitFor(async () => (await dryRunCreate(buildPool('fine', '10.77.0.0/24'))) === '')
      for (const object of objects) {
        const metadata = { ...object.metadata, finalizers: ['example.org/backup'] }
        await client.apply({ ...object, metadata })
      }
      await applyManifests(
        client,
        renderChart('crds: {validationFailurePolicy: Fail}', '--show-only', 'templates/webhooks.yaml'),
      )
      context.after(() => applyManifests(client, readInstallManifests('webhooks')))
      await waitFor(async () => (await dryRunCreate(buildPool('fine', '10.77.0.0/24'))) !== '')
      for (const object of objects) {
        const path = await client.resolvePath(object)
        await client.request('DELETE', path)
        await client.apply(object)
        assert.equal((await client.send('GET', path)).status, 404)
      }
    },
  )
}

// ── certificates ──
type PemFiles = Readonly<Record<string, string>>

function decode(value: unknown): string {
  return typeof value === 'string' ? Buffer.from(value, 'base64').toString() : ''
}

function decodeSecretData(secret: Manifest | undefined): PemFiles {
  const keys = ['ca.crt', 'ca.key', 'tls.crt', 'tls.key']
  return Object.fromEntries(keys.map((key) => [key, decode(getNestedField(secret, 'data', key))]))
}

async function putSecret(pem: PemFiles): Promise<void> {
  const data = Object.fromEntries(
    Object.entries(pem).map(([key, value]) => [key, Buffer.from(value).toString('base64')]),
  )
  const type = 'application/merge-patch+json'
  await client.request('PATCH', `${SECRETS}/metallb-webhook-cert`, { body: { data }, type })
}

/** Creates a certificate that expires in 80 days. */
async function createExpiringCertificate(): Promise<PemFiles> {
  const validity = { notBeforeMs: Date.now() - 7_200_000, notAfterMs: Date.now() + 80 * 86_400_000 }
  const { cert, key } = await createSelfSignedCertificate({ commonName: 'cert', dnsNames: [HOST] }, validity)
  return { 'ca.crt': cert, 'ca.key': key, 'tls.crt': cert, 'tls.key': key }
}

function listCaFingerprints(pem: string): string[] {
  return (pem.match(/-----BEGIN[^-]*-----[^-]*-----END[^-]*-----/g) ?? []).map(getFingerprint)
}

function getFingerprint(pem: string | undefined): string {
  return new X509Certificate(pem ?? '').fingerprint256
}

/** Waits until the fingerprints of the CAs in the webhooks' caBundle satisfy the predicate. */
async function waitForCaBundle(holds: (authorities: readonly string[]) => boolean): Promise<void> {
  const matches = (object?: Manifest) =>
    holds(listCaFingerprints(decode(getNestedField(object, 'webhooks', 0, 'clientConfig', 'caBundle'))))
  await waitForObject(
    client,
    { path: CONFIGURATIONS, name: 'metallb-webhook-configuration' },
    matches,
    'the caBundle has the expected CAs',
  )
}
