// SPDX-License-Identifier: Apache-2.0
/**
 * Follows the guides for Cilium and kube-vip with a real API server, webhooks, controller and speakers. Each test
 * continues from the one before.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { delimiter, dirname } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { describeCompetingLoadBalancer } from '../../../../src/findings/competing-load-balancers.ts'
import { getNestedField, getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import { applyManifests, readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { SERVICES_PATH, waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import { LAUNCHER, MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import {
  API_SERVER_ADDRESS,
  MemberlistFixture,
  NODE_NAMES,
} from '../../../framework/apiserver/speaker-memberlist-fixture.ts'
import { waitForObject, waitForObjects } from '../../../framework/apiserver/wait-for-objects.ts'
import { mention } from '../../../framework/mention.ts'
import { runIp } from '../../../framework/netns/network-namespace.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { setWebhookEndpoints } from '../controller/controller-pod-fixture.ts'
import {
  CILIUM_CONFIGURATION,
  CILIUM_SERVICES,
  CLEANUP_FINALIZER,
  IMPORT_RBAC,
  KUBE_VIP_CONFIGURATION,
  KUBE_VIP_SERVICES,
  SERVICELB_SERVICE,
} from './other-load-balancers-objects.ts'

const COMPATIBILITY = '--compatibility=cilium,kube-vip'
const ALL_SERVICES_PATH = '/api/v1/services'
const TIMEOUT_MS = 40_000
const SERVICES = [...CILIUM_SERVICES, ...KUBE_VIP_SERVICES]
const EXPECTED = new Map(SERVICES.map(({ manifest, addresses }) => [manifest.metadata.name, addresses.join()]))

let fixture: MemberlistFixture
let client: ApiClient
let controller: MetallbProcess | undefined
const stopWatch = new AbortController()
/** Each version of a Service whose addresses differ from those that the old load balancer gave it. */
const changes: string[] = []
/** The UIDs of the Services that have had an address. A new Service has none at first. */
const assigned = new Set<string>()
/** The last resourceVersion of each Service that the watch has delivered. */
const watched = new Map<string, string>()

before(async () => {
  fixture = await MemberlistFixture.create()
  client = fixture.server.client
  await fixture.fixNodeAddresses()
  await client.delete(buildMetallbObject('L2Advertisement', 'lan', {}))
  await client.delete(buildPool('lan'))
  await applyManifests(client, [buildNamespace('mail'), ...CILIUM_CONFIGURATION, ...KUBE_VIP_CONFIGURATION])
  await applyManifests(client, [...IMPORT_RBAC, ...readInstallManifests('webhooks')])
  void recordChanges((await client.list(ALL_SERVICES_PATH)).metadata.resourceVersion)
  for (const { manifest, status } of SERVICES) {
    await client.create(manifest)
    await client.patchStatus(manifest, status)
  }
  await client.apply(buildEndpointSlice('classed', ['node-1']))
})
after(async () => {
  stopWatch.abort()
  await controller?.kill()
  await fixture.close()
})

function formatAddresses(service: unknown): string {
  return getNestedList(service, 'status', 'loadBalancer', 'ingress')
    .map((entry) => getNestedString(entry, 'ip'))
    .join()
}

async function recordChanges(resourceVersion: string): Promise<void> {
  for await (const { object } of client.watch(ALL_SERVICES_PATH, resourceVersion, stopWatch.signal)) {
    const read = (field: string) => getNestedString(object, 'metadata', field)
    const [name, addresses] = [read('name'), formatAddresses(object)]
    if (EXPECTED.has(name) && addresses !== '') assigned.add(read('uid'))
    if (assigned.has(read('uid')) && addresses !== EXPECTED.get(name)) changes.push(`${name}: ${addresses || 'none'}`)
    watched.set(name, read('resourceVersion'))
  }
}

const isOurs = (one?: Manifest) => getNestedString(one, 'metadata', 'annotations', 'metallb.io/ip-allocated-from-pool')
const isInPool = (one?: Manifest) => /^192\.168\.1\.2\d\d$/.test(formatAddresses(one))

/** Waits until the controller has taken over every Service, and asserts that none ever had another address. */
async function assertNoAddressChanged(): Promise<void> {
  const services = await waitForObjects(client, ALL_SERVICES_PATH, {
    holds: (all) => changes.length > 0 || EXPECTED.keys().every((name) => isOurs(all.get(name))),
    what: 'every Service has a pool',
  })
  const getVersion = (name: string) => Number(getNestedString(services.get(name), 'metadata', 'resourceVersion'))
  const hasCaughtUp = () => EXPECTED.keys().every((name) => Number(watched.get(name)) >= getVersion(name)) || undefined
  await pollUntil(hasCaughtUp, () => 'the watch has not delivered every change', TIMEOUT_MS)
  assert.deepEqual(changes, [])
}

/** Runs a shell command as an administrator, and returns its output. Throws if it fails. */
async function runAsAdmin(command: string): Promise<string> {
  const { kubectl, kubeconfig } = fixture.server
  const PATH = [dirname(kubectl), dirname(LAUNCHER), process.env['PATH']].join(delimiter)
  const env = { ...process.env, PATH, KUBECONFIG: kubeconfig }
  return (await promisify(execFile)('bash', ['-o', 'pipefail', '-c', command], { env })).stdout
}

/** Polls `doctor` until it reports exactly `count` findings with this code, and returns them. */
async function waitForFindings(code: string, count: number): Promise<readonly unknown[]> {
  let output = ''
  const attempt = async () => {
    output = await runAsAdmin('kubectl metallb doctor -o json || true')
    const found = getNestedList(JSON.parse(output), 'findings').filter((one) => getNestedString(one, 'code') === code)
    return found.length === count ? found : undefined
  }
  return await pollUntil(attempt, () => `doctor does not report ${code} ${count} times: ${output}`, TIMEOUT_MS)
}

test('no address changes in the switch, although the controller starts before the pools exist', async () => {
  const kubeconfig = fixture.server.createKubeconfig('controller')
  const flags = ['--kubeconfig', kubeconfig, '--namespace=metallb-system', '--run-dir', createScratchDirectory('run')]
  const directory = createScratchDirectory('import')

  await assert.rejects(runAsAdmin('kubectl metallb import --as nobody'), { code: 2, stdout: '' })
  await runAsAdmin(`kubectl metallb import --as importer > ${directory}/pools.yaml`)

  await client.create(SERVICELB_SERVICE.manifest)
  await client.patchStatus(SERVICELB_SERVICE.manifest, SERVICELB_SERVICE.status)
  controller = new MetallbProcess(['controller', ...flags, COMPATIBILITY])
  await controller.waitForLog(({ msg }) => mention('outside all pools').test(msg))
  await Promise.all(NODE_NAMES.map((node) => fixture.startSpeaker(node, [COMPATIBILITY])))

  // The guides rely on `check` to use the controller's setting before there is a pool.
  const checked = await runAsAdmin(`kubectl get services -A -o yaml | kubectl metallb check ${directory}/pools.yaml -`)
  assert.doesNotMatch(checked, /foreignAddressAnnotation/)

  // The pools must also pass the webhooks.
  await setWebhookEndpoints(client, [{ address: API_SERVER_ADDRESS }])
  const isDenied = async () => {
    const body = buildPool('invalid', 'x')
    const path = '/apis/metallb.io/v1beta1/namespaces/metallb-system/ipaddresspools?dryRun=All'
    return JSON.stringify((await client.send('POST', path, { body })).body).includes('denied the request') || undefined
  }
  await pollUntil(isDenied, () => 'the API server does not call the webhooks', TIMEOUT_MS)

  await runAsAdmin(`kubectl apply -f ${directory}/pools.yaml`)
  await assertNoAddressChanged()
})

async function waitForArpReply(address: string): Promise<void> {
  const macs = NODE_NAMES.map((node) => fixture.getMac(node))
  const attempt = async () => {
    await fixture.client.triggerNeighborLookup(address)
    const entry = await fixture.client.run(['ip', 'neighbor', 'show', address])
    return macs.find((mac) => entry.includes(mac))
  }
  await pollUntil(attempt, () => `no node answers for ${address}`, TIMEOUT_MS)
}

test("a speaker answers ARP requests for a Service of Cilium's class", () =>
  waitForArpReply(EXPECTED.get('classed') ?? ''))

for (const { name, annotation } of [
  { name: 'pinned', annotation: 'metallb.io/announce-without-endpoints' },
  { name: 'vip-copied', annotation: 'kube-vip.io/allow-reconcile-without-endpoints' },
]) {
  test(`${annotation} announces a Service without endpoints, and ends the alarm`, async () => {
    const waitForAlarm = (isExpected: boolean) => {
      let codes: readonly string[] = []
      const attempt = async () => {
        codes = getNestedList(JSON.parse(await runAsAdmin('kubectl metallb doctor -o json || true')), 'findings')
          .filter((one) => getNestedList(one, 'concerns').includes(`Service default/${name}`))
          .map((one) => getNestedString(one, 'code'))
          .filter((code) => code !== 'leftoverCondition')
        return codes.join() === (isExpected ? 'noEndpoints' : '') || undefined
      }
      return pollUntil(attempt, () => `doctor reports [${codes.join()}] for ${name}`, TIMEOUT_MS)
    }

    await runAsAdmin(`kubectl set selector service ${name} app=none`)
    await waitForAlarm(true)

    await runAsAdmin(`kubectl annotate --warnings-as-errors service ${name} ${annotation}=true`)
    await waitForArpReply(EXPECTED.get(name) ?? '')
    await waitForAlarm(false)

    // Cilium's leftover condition still sets the exit status.
    const explanation = await runAsAdmin(`kubectl metallb explain service default/${name} || true`)
    assert.match(explanation, mention('announced by node', 'even without', 'ready endpoint'))
    assert.doesNotMatch(explanation, /app=none/, 'the selector that matches no Pod is not blamed')
  })
}

test("doctor's command removes Cilium's condition, and keeps ours", async () => {
  const [finding] = await waitForFindings('leftoverCondition', 1)
  assert.equal(getNestedList(finding, 'concerns').length, CILIUM_SERVICES.length)
  await runAsAdmin(getNestedString(finding, 'fix'))
  await waitForFindings('leftoverCondition', 0)
  const conditions = getNestedList(await client.get(`${SERVICES_PATH}/classed`), 'status', 'conditions')
  assert.ok(conditions.some((one) => getNestedString(one, 'type') === 'metallb.io/AddressAssigned'))
})

test("doctor's command removes the addresses that kube-vip has left on an interface, and no other", async () => {
  const list = () => runAsAdmin('ip -n node-2 -brief address show scope global')
  const original = await list()
  // kube-vip adds a deprecated address, whose prefix length is configurable. In BGP mode it uses lo.
  runIp('-n', 'node-2', 'address', 'add', '192.168.1.245/32', 'dev', 'eth0', 'preferred_lft', '0')
  runIp('-n', 'node-2', 'address', 'add', '192.168.1.246/24', 'dev', 'eth0', 'preferred_lft', '0')
  runIp('-n', 'node-2', 'address', 'add', '192.168.1.247/32', 'dev', 'lo')
  runIp('-n', 'node-2', 'address', 'add', '2001:db8:f::9/128', 'dev', 'eth0', 'nodad')
  const readFix = async () => {
    const fix = getNestedString((await waitForFindings('leftoverAddress', 1))[0], 'fix')
    return fix.split(' && ').length === 4 ? fix : undefined
  }
  const fix = await pollUntil(readFix, () => 'doctor does not report all four addresses', TIMEOUT_MS)
  await runAsAdmin(`ip netns exec node-2 sh -c '${fix}'`)
  assert.equal(await list(), original)
  await waitForFindings('leftoverAddress', 0)
})

test("doctor's command removes only the cleanup finalizer, and only from our Services", async () => {
  const setFinalizers = (name: string, ...finalizers: readonly string[]) =>
    runAsAdmin(`kubectl patch service ${name} --type merge -p '${JSON.stringify({ metadata: { finalizers } })}'`)
  const getFinalizers = async (name: string) =>
    getNestedField(await client.get(`${SERVICES_PATH}/${name}`), 'metadata', 'finalizers')
  await client.create(buildService('deleted'))
  await waitForAddress(fixture.server, 'deleted')
  await client.create(buildService('cloud', { loadBalancerClass: 'example.org/cloud' }))
  for (const name of ['cloud', 'automatic', 'deleted']) await setFinalizers(name, CLEANUP_FINALIZER)
  await client.delete(buildService('deleted'))
  const [finding] = await waitForFindings('leftoverFinalizer', 1)
  assert.match(getNestedString(finding, 'message'), mention('is blocking'))
  // Another controller changes the list after doctor has printed its command.
  await setFinalizers('automatic', 'example.org/backup', CLEANUP_FINALIZER)
  await runAsAdmin(getNestedString(finding, 'fix'))
  assert.deepEqual(await getFinalizers('automatic'), ['example.org/backup'])
  assert.deepEqual(await getFinalizers('cloud'), [CLEANUP_FINALIZER])
  assert.equal((await client.send('GET', `${SERVICES_PATH}/deleted`)).status, 404)
  await waitForFindings('leftoverFinalizer', 0)
})

test("doctor's command turns off a Cilium that keeps overwriting the status of a Service of its class", async () => {
  await client.create(buildService('contended', { loadBalancerClass: 'io.cilium/l2-announcer' }))
  const path = `${SERVICES_PATH}/contended`
  const body = { status: { loadBalancer: { ingress: [{ ip: '10.0.0.1' }] } } }
  const patch = { body, type: 'application/merge-patch+json' }
  const overwrite = async () => {
    const current = await client.get(path)
    if (!['', '10.0.0.1'].includes(formatAddresses(current))) {
      await client.request('PATCH', `${path}/status?fieldManager=cilium-operator-lb-ipam`, patch)
    }
    return JSON.stringify(current).includes('OtherLoadBalancer') || undefined
  }
  await pollUntil(overwrite, () => 'the controller does not leave the Service to Cilium', TIMEOUT_MS)
  const [finding] = await waitForFindings('otherLoadBalancer', 1)
  assert.match(await runAsAdmin(getNestedString(finding, 'fix')), /cilium-operator restarted/)
  const config = await client.get('/api/v1/namespaces/kube-system/configmaps/cilium-config')
  assert.deepEqual(getNestedField(config, 'data'), { 'enable-lb-ipam': 'false' })
})

for (const { manager, query, expected } of [
  { manager: 'kube-vip', query: 'daemonset kube-vip-ds -o jsonpath={..env[1].value}', expected: 'false' },
  {
    manager: 'kube-vip-cloud-provider',
    query: 'deployment kube-vip-cloud-provider -o jsonpath={.spec.replicas}',
    expected: '0',
  },
]) {
  test(`the command that doctor suggests for ${manager} changes its workload`, async () => {
    await runAsAdmin(describeCompetingLoadBalancer(manager, false).fix)
    assert.equal(await runAsAdmin(`kubectl -n kube-system get ${query}`), expected)
  })
}

test("a Service with the nodes' addresses, as ServiceLB leaves it, moves into a pool", async () => {
  await waitForObject(client, { path: SERVICES_PATH, name: 'traefik' }, isInPool, 'traefik has a pool address')
  // The grace period for addresses outside the pools has now ended.
  await assertNoAddressChanged()
})

test('each Service that requests an address gets it again after it is deleted and recreated', async () => {
  assert.doesNotMatch(await runAsAdmin('kubectl get ipaddresspools -A -o json'), /retainFor/)
  const manifests = SERVICES.filter(({ isRequested }) => isRequested).map(({ manifest }) => manifest)
  for (const manifest of manifests) await client.delete(manifest)
  for (const manifest of manifests.toReversed()) await client.create(manifest)
  await assertNoAddressChanged()
  assert.equal(assigned.size, SERVICES.length + manifests.length)
})
