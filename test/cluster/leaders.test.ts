// SPDX-License-Identifier: Apache-2.0
/**
 * Tests leader election between controller processes against a real API server: who leads, takeover times, and late
 * writes.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, afterEach, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds } from '../../lab/cluster/apply.ts'
import type { AuditEvent } from '../../lab/cluster/audit.ts'
import { namespace, pool, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { createPod } from '../../lab/cluster/pod.ts'
import type { ClusterProgram } from '../../lab/cluster/program.ts'
import { scratchDirectory } from '../../lab/cluster/scratch.ts'
import { until } from '../../lab/wait.ts'
import { bundle } from '../../tools/bundle.ts'
import {
  addressOf,
  allServed,
  assertSound,
  HOME,
  holdings,
  ipOf,
  rightsIn,
  SERVICES,
  startController,
  startLeader,
  writesSince,
} from './controller-stage.ts'
import { HoldingProxy } from './holding-proxy.ts'

/** Time limit from the leader's death until another replica has assigned an address to a new Service. */
const AFTER_CRASH_MS = 5000
/**
 * Time limit from a container's start until it has assigned an address, if the previous container of its Pod was the
 * leader.
 */
const AFTER_RESTART_MS = 2000
/**
 * Time limit for a takeover after the leader releases its Lease. It allows for a busy machine, but is below the
 * takeover time after a crash.
 */
const AFTER_RELEASE_MS = 2000
const AFTER_LATE_WRITE_MS = 1000
const isWriteOf = (name: string) => (request: string) => request === `PATCH ${SERVICES}/${name}/status`
const isStatus = (request: string) => /\/service(?:l2|bgp)statuses/.test(request)
let server: ApiServer
const running: ClusterProgram[] = []
const proxies: HoldingProxy[] = []

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await apply(server.client, [namespace(), ...rightsIn('metallb-system'), pool('a', '192.0.2.1-192.0.2.8')])
})
afterEach(async () => {
  for (const controller of running.splice(0)) await controller.kill()
  for (const proxy of proxies.splice(0)) proxy.close()
  for (const name of (await holdings(server)).keys()) await server.client.delete(service(name))
  await server.client.send('DELETE', '/apis/coordination.k8s.io/v1/namespaces/metallb-system/leases/metallb-controller')
})
after(async () => await server.stop())

async function openProxy(): Promise<HoldingProxy> {
  const started = await HoldingProxy.start(server)
  proxies.push(started)
  return started
}

async function leader(kubeconfig: string = server.kubeconfigFor('controller')): Promise<ClusterProgram> {
  const controller = await startLeader(kubeconfig)
  running.push(controller)
  return controller
}

async function standby(kubeconfig: string = server.kubeconfigFor('controller')): Promise<ClusterProgram> {
  const controller = startController(kubeconfig)
  running.push(controller)
  await controller.said('ready')
  return controller
}

test('one of three controllers leads, and another takes over within 5 s of a kill and promptly after SIGTERM', async (context) => {
  const first = await leader()
  const others = [await standby(), await standby()]
  await server.client.create(service('web'))
  const ip = await addressOf(server, 'web')
  await sleep(2500)
  let since = performance.now()
  await first.kill()
  await server.client.create(service('late'))
  await addressOf(server, 'late')
  const afterCrashMs = performance.now() - since
  const second = await Promise.any(others.map(async (other) => (await other.said('leading'), other)))
  const third = others.find((other) => other !== second)
  assert.ok(third)
  await third.happened(() => (leadersIn(third).length === 2 ? true : undefined), {
    what: 'it did not log the new leader',
  })
  assert.equal(
    third.lines.some(({ msg }) => msg === 'leading'),
    false,
    'only one controller leads',
  )
  since = performance.now()
  const stopping = second.stop()
  await third.said('leading')
  const afterReleaseMs = performance.now() - since
  assert.equal(await stopping, 0)
  context.diagnostic(
    `take-over ${(afterCrashMs / 1000).toFixed(1)} s after a kill, ${afterReleaseMs.toFixed(0)} ms after SIGTERM`,
  )
  assert.ok(afterCrashMs <= AFTER_CRASH_MS, `took over ${afterCrashMs} ms after a kill`)
  assert.ok(afterReleaseMs <= AFTER_RELEASE_MS, `took over ${afterReleaseMs} ms after SIGTERM`)
  assert.equal((await holdings(server)).get('web'), ip)
})

test('a crashed leader that restarts in the same Pod reacquires the Lease ahead of a standby and allocates within 2 s', async (context) => {
  const pod = { program: 'controller', name: 'controller-a', node: 'node-1', address: '10.0.0.1' } as const
  await createPod(server, pod)
  const dist = scratchDirectory('dist')
  await bundle(dist) // Use the bundle, as an image does, because it starts faster than the sources.
  const container = { launcher: join(dist, 'metallb'), env: { METALLB_NODE: process.execPath } }
  const flags = [...HOME, '--pod-name', pod.name]
  const start = () => startController(server.kubeconfigFor('controller'), flags, container)
  let current = start()
  running.push(current)
  await current.said('leading')
  const other = await standby()
  for (const name of ['first', 'second', 'third']) {
    await sleep(1200) // The leader renews the Lease during this time.
    await current.kill()
    await server.client.create(service(name))
    const since = performance.now()
    current = start()
    running.push(current)
    await addressOf(server, name)
    const tookMs = performance.now() - since
    context.diagnostic(`${tookMs.toFixed(0)} ms after its start`)
    assert.ok(tookMs <= AFTER_RESTART_MS, `${tookMs} ms`)
  }
  const own = await current.said('leading') // It logs this once it has reconciled all existing Services.
  assert.deepEqual([own['leader'], leadersIn(other)[0]], [pod.name, pod.name])
  assert.deepEqual([current, other].map(hasLed), [true, false])
})

/** Returns the leader's Pod name from each log line in which this controller reports another leader. */
const leadersIn = ({ lines }: ClusterProgram) =>
  lines.flatMap((line) => (line.msg.startsWith('another controller leads') ? [line['leader']] : []))
const hasLed = ({ lines }: ClusterProgram) => lines.some(({ msg }) => msg === 'leading')
const isListOfServices = ({ verb, objectRef, user, stage }: AuditEvent) =>
  verb === 'list' &&
  objectRef?.resource === 'services' &&
  user.username.endsWith(':controller') &&
  stage === 'ResponseComplete'

test('a controller that leads from its start lists Services only once', async () => {
  const since = server.auditEvents().length
  await leader()
  assert.equal(server.auditEvents().slice(since).filter(isListOfServices).length, 1)
})

test('a late write from a paused former leader is corrected within 1 s, and the former leader writes nothing after resuming', async (context) => {
  const [slow, other] = [await openProxy(), await openProxy()]
  const first = await leader(slow.kubeconfig)
  await standby(other.kubeconfig)
  const second = running[1]
  assert.ok(second)
  const sent = slow.hold(isWriteOf('z'))
  await sleep(1000 - (Date.now() % 1000)) // Give both Services the same creation timestamp, so that a sorts first.
  await server.client.create(service('z'))
  await sent
  await sleep(300) // Let the pool counters, which are sent in parallel, arrive.
  first.pause()
  await server.client.create(service('a'))
  const held = other.hold(isWriteOf('z'))
  await second.said('leading', AFTER_CRASH_MS)
  assert.equal(await addressOf(server, 'a'), '192.0.2.1')
  await held
  slow.release()
  const place = { path: SERVICES, name: 'z' }
  await observed(server.client, place, (z) => ipOf(z) === '192.0.2.1', 'the late write lands')
  const since = performance.now()
  other.release()
  await observed(server.client, place, (z) => ipOf(z) === '192.0.2.2', 'z gets another address')
  const tookMs = performance.now() - since
  context.diagnostic(`corrected ${tookMs.toFixed(0)} ms after it arrived`)
  assert.ok(tookMs <= AFTER_LATE_WRITE_MS, `took ${tookMs} ms`)
  assert.equal(ipOf(await server.client.get(`${SERVICES}/a`)), '192.0.2.1', 'the earlier holder keeps the address')
  const written = slow.forwarded.filter((request) => !request.startsWith('GET')).length
  await server.client.create(service('later'))
  first.resume()
  await first.said('following')
  assert.equal(await addressOf(server, 'later'), '192.0.2.3')
  await sleep(3000)
  assert.deepEqual(
    slow.forwarded
      .filter((request) => !request.startsWith('GET'))
      .slice(written)
      .filter((request) => !request.includes('/leases')),
    [],
  )
  assertSound(await holdings(server), 8, 'at the end')
})

test('a leader that cannot renew its Lease stops writing before another controller takes over', async () => {
  const slow = await openProxy()
  const first = await leader(slow.kubeconfig)
  const second = await standby()
  await slow.hold((request) => request.includes('/leases'))
  const [gaveUp, tookOver] = await Promise.all([first.said('following'), second.said('leading')])
  assert.ok(Date.parse(gaveUp.ts) < Date.parse(tookOver.ts), `${gaveUp.ts} is not before ${tookOver.ts}`)
  const since = server.auditEvents().length
  slow.release()
  await sleep(1000)
  assert.deepEqual(writesSince(server, since), [])
})

const NAMES_REFUSED = 'refused'

/**
 * Installs an admission policy that denies all status updates of the Service `refused`, and waits until it is enforced.
 */
async function refuseStatus(): Promise<void> {
  const api = { apiVersion: 'admissionregistration.k8s.io/v1', metadata: { name: NAMES_REFUSED } }
  const rule = { apiGroups: [''], apiVersions: ['v1'], resources: ['services/status'], operations: ['UPDATE'] }
  const validations = [{ expression: `object.metadata.name != '${NAMES_REFUSED}'` }]
  const spec = { matchConstraints: { resourceRules: [rule] }, validations }
  await apply(server.client, [
    { ...api, kind: 'ValidatingAdmissionPolicy', spec },
    {
      ...api,
      kind: 'ValidatingAdmissionPolicyBinding',
      spec: { policyName: NAMES_REFUSED, validationActions: ['Deny'] },
    },
  ])
  // Use a class that no controller here handles.
  const probe = service(NAMES_REFUSED, { loadBalancerClass: 'example.com/nobody' })
  await server.client.create(probe)
  const content = { body: { metadata: { annotations: { a: 'b' } } }, type: 'application/merge-patch+json' }
  const path = `${SERVICES}/${NAMES_REFUSED}/status?dryRun=All`
  const isRefused = async () => (await server.client.send('PATCH', path, content)).status >= 400 || undefined
  await until(isRefused, () => 'the policy is not enforced', 30_000)
  await server.client.delete(probe)
}

/** Stops the first controller gracefully. Returns the milliseconds until the second one became leader. */
async function handedOver(first: ClusterProgram, second: ClusterProgram): Promise<number> {
  const since = performance.now()
  const stopping = first.stop()
  await second.said('leading')
  const tookMs = performance.now() - since
  assert.equal(await stopping, 0)
  return tookMs
}

test('a status write that the API server always denies does not delay a leader handover', async () => {
  await refuseStatus()
  const first = await leader()
  const second = await standby()
  await server.client.create(service(NAMES_REFUSED))
  await first.said('status write failed, will be retried')
  const tookMs = await handedOver(first, second)
  assert.ok(tookMs <= AFTER_RELEASE_MS, `took over ${tookMs} ms after SIGTERM`)
})

test('stalled event writes do not delay a leader handover, and assigned addresses are kept', async () => {
  const slow = await openProxy()
  const first = await leader(slow.kubeconfig)
  const second = await standby()
  const arrived = slow.hold((request) => request.startsWith('POST /api/v1/namespaces/default/events'))
  for (const name of ['a', 'b', 'c', 'd', 'e', 'f']) await server.client.create(service(name))
  await arrived
  const held = await allServed(server, 8)
  const tookMs = await handedOver(first, second)
  assert.ok(tookMs <= AFTER_RELEASE_MS, `took over ${tookMs} ms after SIGTERM`)
  assert.deepEqual(await holdings(server), held)
})

test('the leader completes an in-flight status write before it releases the Lease', async () => {
  const slow = await openProxy()
  const first = await leader(slow.kubeconfig)
  const second = await standby()
  const sent = slow.hold(isWriteOf('web'))
  await server.client.create(service('web'))
  await sent
  const taking = handedOver(first, second)
  await sleep(1000)
  const isLeading = () => second.lines.some(({ msg }) => msg === 'leading')
  assert.equal(isLeading(), false, 'the second controller is still waiting')
  slow.release()
  await taking
  const landed = slow.forwarded.findLastIndex(isWriteOf('web'))
  const released = slow.forwarded.findLastIndex((request) => request.startsWith('PUT') && request.includes('/leases/'))
  assert.ok(landed >= 0 && landed < released, slow.forwarded.join('\n'))
})

function sharing(name: string, ...numbers: readonly number[]) {
  const ports = numbers.map((port) => ({ name: `p${port}`, port }))
  return service(name, { ports }, { annotations: { 'metallb.io/allow-shared-ip': 'k' } })
}

test('a Service that claims a port of another Service on a shared address while no controller leads is moved, although it is older', async () => {
  const first = await leader()
  for (const object of [sharing('greedy', 81), sharing('web', 80)]) await server.client.apply(object)
  const shared = new Map([
    ['greedy', '192.0.2.1'],
    ['web', '192.0.2.1'],
  ])
  assert.deepEqual(await allServed(server, 2), shared)
  await first.kill()
  await server.client.apply(sharing('greedy', 81, 80))
  await leader()
  const place = { path: SERVICES, name: 'greedy' }
  await observed(server.client, place, (greedy) => ipOf(greedy) === '192.0.2.2', 'greedy has another address')
  assert.equal(await addressOf(server, 'web'), '192.0.2.1')
})

test('only the leader reads ServiceL2Status and ServiceBGPStatus objects, and it allocates without waiting for them', async () => {
  const [slow, idle] = [await openProxy(), await openProxy()]
  const held = slow.hold(isStatus)
  const controller = await leader(slow.kubeconfig)
  await standby(idle.kubeconfig)
  await server.client.create(service('web'))
  assert.equal(await addressOf(server, 'web'), '192.0.2.1')
  await held
  assert.deepEqual(idle.forwarded.filter(isStatus), [])
  assert.equal(await controller.stop(), 0)
})
