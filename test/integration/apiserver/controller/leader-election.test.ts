// SPDX-License-Identifier: Apache-2.0
/**
 * Tests leader election between controller processes against a real API server: who leads, takeover times, and late
 * writes.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildBundle } from '../../../../tools/build/bundle.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import type { AuditEvent } from '../../../framework/apiserver/audit-log.ts'
import {
  assertValidAllocations,
  buildRbacManifests,
  getIngressIp,
  listAssignedAddresses,
  listControllerWrites,
  NAMESPACE_FLAGS,
  SERVICES_PATH,
  startController,
  startLeader,
  waitForAddress,
  waitForAllAssigned,
} from '../../../framework/apiserver/controller-fixture.ts'
import { createPod } from '../../../framework/apiserver/emulated-pod.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildNamespace, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'
import { RequestDelayingProxy } from './request-delaying-proxy.ts'

/**
 * Time limit from the leader's death until another replica has assigned an address to a new Service. It tells the Lease
 * of 4 s that `startController` sets from the default of 15 s.
 */
const MAX_CRASH_TAKEOVER_MS = 10_000
/** Time limit for a takeover after SIGTERM. It is below the timeouts of an API request and of the shutdown. */
const MAX_RELEASE_TAKEOVER_MS = 8000
/** Flags for a Lease that does not expire during a test, so that a takeover proves that the leader released it. */
const LONG_LEASE_FLAGS = [...NAMESPACE_FLAGS, '--leader-elect-lease-duration=1m']
const isWriteOf = (name: string) => (request: string) => request === `PATCH ${SERVICES_PATH}/${name}/status`
const isStatus = (request: string) => /\/service(?:l2|bgp)statuses/.test(request)
let server: ApiServer
const running: MetallbProcess[] = []
const proxies: RequestDelayingProxy[] = []

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [
    buildNamespace(),
    ...buildRbacManifests('metallb-system'),
    buildPool('a', '192.0.2.1-192.0.2.8'),
  ])
})
afterEach(async () => {
  for (const controller of running.splice(0)) await controller.kill()
  for (const proxy of proxies.splice(0)) proxy.close()
  for (const name of (await listAssignedAddresses(server)).keys()) await server.client.delete(buildService(name))
  await server.client.send('DELETE', '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-controller')
})
after(async () => await server.stop())

async function startProxy(): Promise<RequestDelayingProxy> {
  const started = await RequestDelayingProxy.start(server)
  proxies.push(started)
  return started
}

async function runLeader(
  kubeconfig: string = server.createKubeconfig('controller'),
  flags: readonly string[] = NAMESPACE_FLAGS,
): Promise<MetallbProcess> {
  const controller = await startLeader(kubeconfig, flags)
  running.push(controller)
  return controller
}

async function runStandby(kubeconfig: string = server.createKubeconfig('controller')): Promise<MetallbProcess> {
  const controller = startController(kubeconfig)
  running.push(controller)
  await controller.waitForLog('ready')
  return controller
}

test('with a Lease of 4 s, one of three controllers leads, and another takes over within 10 s of a kill', async (context) => {
  const first = await runLeader()
  const others = [await runStandby(), await runStandby()]
  await server.client.create(buildService('web'))
  const ip = await waitForAddress(server, 'web')
  await sleep(2500)

  const since = performance.now()
  await first.kill()
  await server.client.create(buildService('late'))
  await waitForAddress(server, 'late')
  const afterCrashMs = performance.now() - since

  const second = await Promise.any(others.map(async (other) => (await other.waitForLog('leading'), other)))
  const third = others.find((other) => other !== second)
  assert.ok(third)
  await third.waitUntil(() => (getObservedLeaders(third).length === 2 ? true : undefined), {
    what: 'it did not log the new leader',
  })
  assert.equal(
    third.lines.some(({ msg }) => msg === 'leading'),
    false,
    'only one controller leads',
  )

  context.diagnostic(`take-over ${(afterCrashMs / 1000).toFixed(1)} s after a kill`)
  assert.ok(afterCrashMs <= MAX_CRASH_TAKEOVER_MS, `took over ${afterCrashMs} ms after a kill`)
  assert.equal((await listAssignedAddresses(server)).get('web'), ip)
})

test('a crashed leader that restarts in the same Pod reacquires the Lease ahead of a standby', async (context) => {
  const pod = { component: 'controller', name: 'controller-a', node: 'node-1', address: '10.0.0.1' } as const
  await createPod(server, pod)
  const dist = createScratchDirectory('dist')
  await buildBundle(dist) // Use the bundle, as an image does, because it starts faster than the sources.
  const container = { launcher: join(dist, 'metallb'), env: { METALLB_NODE: process.execPath } }
  const flags = [...NAMESPACE_FLAGS, '--pod-name', pod.name]
  const start = () => startController(server.createKubeconfig('controller'), flags, container)

  let current = start()
  running.push(current)
  await current.waitForLog('leading')
  const other = await runStandby()

  for (const name of ['first', 'second', 'third']) {
    await sleep(1200) // The leader renews the Lease during this time.
    await current.kill()
    await server.client.create(buildService(name))
    const since = performance.now()
    current = start()
    running.push(current)
    await waitForAddress(server, name)
    context.diagnostic(`${(performance.now() - since).toFixed(0)} ms after its start`)
  }

  const leadingLine = await current.waitForLog('leading') // It logs this once it has reconciled all existing Services.
  assert.deepEqual([leadingLine['leader'], getObservedLeaders(other)[0]], [pod.name, pod.name])
  assert.deepEqual([current, other].map(hasLed), [true, false])
})

/** Returns the leader's Pod name from each log line in which this controller reports another leader. */
const getObservedLeaders = ({ lines }: MetallbProcess) =>
  lines.flatMap((line) => (line.msg.startsWith('another controller is the leader') ? [line['leader']] : []))
const hasLed = ({ lines }: MetallbProcess) => lines.some(({ msg }) => msg === 'leading')
const isListOfServices = ({ verb, objectRef, user, stage }: AuditEvent) =>
  verb === 'list' &&
  objectRef?.resource === 'services' &&
  user.username.endsWith(':controller') &&
  stage === 'ResponseComplete'

test('a controller that leads from its start lists Services only once', async () => {
  const since = server.readAuditEvents().length
  await runLeader()
  assert.equal(server.readAuditEvents().slice(since).filter(isListOfServices).length, 1)
})

test('a late write from a paused former leader is corrected, and the former leader writes nothing after resuming', async (context) => {
  const [slow, other] = [await startProxy(), await startProxy()]
  const first = await runLeader(slow.kubeconfig)
  await runStandby(other.kubeconfig)
  const second = running[1]
  assert.ok(second)

  // The first leader gives z the first address, but its write hangs.
  const sent = slow.hold(isWriteOf('z'))
  await sleep(1000 - (Date.now() % 1000)) // Give both Services the same creation timestamp, so that a sorts first.
  await server.client.create(buildService('z'))
  await sent
  await sleep(300) // Let the pool counters, which are sent in parallel, arrive.

  // The second leader sees that address as free, and gives it to a.
  first.pause()
  await server.client.create(buildService('a'))
  const held = other.hold(isWriteOf('z'))
  await second.waitForLog('leading', MAX_CRASH_TAKEOVER_MS)
  assert.equal(await waitForAddress(server, 'a'), '192.0.2.1')
  await held

  slow.release()
  const target = { path: SERVICES_PATH, name: 'z' }
  await waitForObject(server.client, target, (z) => getIngressIp(z) === '192.0.2.1', 'the late write lands')

  const since = performance.now()
  other.release()
  await waitForObject(server.client, target, (z) => getIngressIp(z) === '192.0.2.2', 'z gets another address')
  const tookMs = performance.now() - since
  context.diagnostic(`corrected ${tookMs.toFixed(0)} ms after it arrived`)
  assert.equal(
    getIngressIp(await server.client.get(`${SERVICES_PATH}/a`)),
    '192.0.2.1',
    'the earlier holder keeps the address',
  )

  // The former leader resumes.
  const written = slow.forwarded.filter((request) => !request.startsWith('GET')).length
  await server.client.create(buildService('later'))
  first.resume()
  await first.waitForLog('following')
  assert.equal(await waitForAddress(server, 'later'), '192.0.2.3')
  await sleep(3000)
  assert.deepEqual(
    slow.forwarded
      .filter((request) => !request.startsWith('GET'))
      .slice(written)
      .filter((request) => !request.includes('/leases')),
    [],
  )
  assertValidAllocations(await listAssignedAddresses(server), 8, 'at the end')
})

test('a leader that cannot renew its Lease stops writing before another controller takes over', async () => {
  const slow = await startProxy()
  const first = await runLeader(slow.kubeconfig)
  const second = await runStandby()
  await slow.hold((request) => request.includes('/leases'))
  const [gaveUp, tookOver] = await Promise.all([first.waitForLog('following'), second.waitForLog('leading')])
  assert.ok(Date.parse(gaveUp.ts) < Date.parse(tookOver.ts), `${gaveUp.ts} is not before ${tookOver.ts}`)
  const since = server.readAuditEvents().length
  slow.release()
  await sleep(1000)
  assert.deepEqual(listControllerWrites(server, since), [])
})

const DENIED_SERVICE_NAME = 'refused'

/**
 * Installs an admission policy that denies all status updates of the Service `refused`, and waits until it is enforced.
 */
async function denyStatusUpdates(): Promise<void> {
  const api = { apiVersion: 'admissionregistration.k8s.io/v1', metadata: { name: DENIED_SERVICE_NAME } }
  const rule = { apiGroups: [''], apiVersions: ['v1'], resources: ['services/status'], operations: ['UPDATE'] }
  const validations = [{ expression: `object.metadata.name != '${DENIED_SERVICE_NAME}'` }]
  const spec = { matchConstraints: { resourceRules: [rule] }, validations }
  await applyManifests(server.client, [
    { ...api, kind: 'ValidatingAdmissionPolicy', spec },
    {
      ...api,
      kind: 'ValidatingAdmissionPolicyBinding',
      spec: { policyName: DENIED_SERVICE_NAME, validationActions: ['Deny'] },
    },
  ])
  // Use a class that no controller here handles.
  const probe = buildService(DENIED_SERVICE_NAME, { loadBalancerClass: 'example.com/nobody' })
  await server.client.create(probe)
  const content = { body: { metadata: { annotations: { a: 'b' } } }, type: 'application/merge-patch+json' }
  const path = `${SERVICES_PATH}/${DENIED_SERVICE_NAME}/status?dryRun=All`
  const isDenied = async () => (await server.client.send('PATCH', path, content)).status >= 400 || undefined
  await pollUntil(isDenied, () => 'the policy is not enforced', 30_000)
  await server.client.delete(probe)
}

/** Stops the first controller gracefully. Returns the milliseconds until the second one became leader. */
async function measureLeaderChange(first: MetallbProcess, second: MetallbProcess): Promise<number> {
  const since = performance.now()
  const stopping = first.stop()
  await second.waitForLog('leading')
  const tookMs = performance.now() - since
  assert.equal(await stopping, 0)
  return tookMs
}

test('a status write that the API server always denies does not delay a leader change', async () => {
  await denyStatusUpdates()
  const first = await runLeader(server.createKubeconfig('controller'), LONG_LEASE_FLAGS)
  const second = await runStandby()
  await server.client.create(buildService(DENIED_SERVICE_NAME))
  await first.waitForLog('status write failed, will be retried')
  const tookMs = await measureLeaderChange(first, second)
  assert.ok(tookMs <= MAX_RELEASE_TAKEOVER_MS, `took over ${tookMs} ms after SIGTERM`)
})

test('stalled event writes do not delay a leader change, and assigned addresses are kept', async () => {
  const slow = await startProxy()
  const first = await runLeader(slow.kubeconfig, LONG_LEASE_FLAGS)
  const second = await runStandby()
  const arrived = slow.hold((request) => request.startsWith('POST /api/v1/namespaces/default/events'))
  for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) await server.client.create(buildService(name))
  await arrived
  const held = await waitForAllAssigned(server, 8)
  const tookMs = await measureLeaderChange(first, second)
  assert.ok(tookMs <= MAX_RELEASE_TAKEOVER_MS, `took over ${tookMs} ms after SIGTERM`)
  assert.deepEqual(await listAssignedAddresses(server), held)
})

test('the leader completes an in-flight status write before it releases the Lease', async () => {
  const slow = await startProxy()
  const first = await runLeader(slow.kubeconfig)
  const second = await runStandby()
  const sent = slow.hold(isWriteOf('web'))
  await server.client.create(buildService('web'))
  await sent
  const leaderChange = measureLeaderChange(first, second)
  await sleep(1000)
  const isLeading = () => second.lines.some(({ msg }) => msg === 'leading')
  assert.equal(isLeading(), false, 'the second controller is still waiting')
  slow.release()
  await leaderChange
  const landed = slow.forwarded.findLastIndex(isWriteOf('web'))
  const released = slow.forwarded.findLastIndex((request) => request.startsWith('PUT') && request.includes('/leases/'))
  assert.ok(landed >= 0 && landed < released, slow.forwarded.join('\n'))
})

function buildSharingService(name: string, ...numbers: readonly number[]) {
  const ports = numbers.map((port) => ({ name: `p${port}`, port }))
  return buildService(name, { ports }, { annotations: { 'metallb.io/allow-shared-ip': 'k' } })
}

test('a Service that claims a port of another Service on a shared address while no controller leads is moved, although it is older', async () => {
  const first = await runLeader()
  for (const object of [buildSharingService('greedy', 81), buildSharingService('web', 80)]) {
    await server.client.apply(object)
  }
  const shared = new Map([
    ['greedy', '192.0.2.1'],
    ['web', '192.0.2.1'],
  ])
  assert.deepEqual(await waitForAllAssigned(server, 2), shared)

  await first.kill()
  await server.client.apply(buildSharingService('greedy', 81, 80))
  await runLeader()

  const target = { path: SERVICES_PATH, name: 'greedy' }
  await waitForObject(
    server.client,
    target,
    (greedy) => getIngressIp(greedy) === '192.0.2.2',
    'greedy has another address',
  )
  assert.equal(await waitForAddress(server, 'web'), '192.0.2.1')
})

test('only the leader reads ServiceL2Status and ServiceBGPStatus objects, and it allocates without waiting for them', async () => {
  const [slow, idle] = [await startProxy(), await startProxy()]
  const held = slow.hold(isStatus)
  const controller = await runLeader(slow.kubeconfig)
  await runStandby(idle.kubeconfig)
  await server.client.create(buildService('web'))
  assert.equal(await waitForAddress(server, 'web'), '192.0.2.1')
  await held
  assert.deepEqual(idle.forwarded.filter(isStatus), [])
  assert.equal(await controller.stop(), 0)
})
