// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what third-party MetalLB guides claim about running Pods, in the order in which an operator would meet them.
 * All tests share one cluster, so each builds on the state that the previous one left. Titles start with the numbers of
 * the guide blocks (../cluster/guide-blocks.ts).
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { fieldAt } from '../../lab/cluster/field.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import type { Bird } from '../../lab/routers/bird.ts'
import { until } from '../../lab/wait.ts'
import { answererOf, isPodReady, kubectl, PATIENCE_MS, type Scene, speakerOn } from '../../lab/whole-cluster/scene.ts'
import { makeSleep } from '../cluster/guide-sleep.ts'
import { corrected, guide } from '../cluster/guide-text.ts'
import { Prober } from '../lab/failover-prober.ts'
import {
  ADDRESS,
  answersFrom,
  applyText,
  crashSpeaker,
  fileOf,
  openGuideCluster,
  patchSpeaker,
  SYSTEM,
  speakerStatus,
  speakersOn,
} from './guide-cluster.ts'
import { goByRouters, hasRoutes, openRouters, SERVICE_IP, sessionsOf } from './guide-routers.ts'
import { CLIENT, CLIENT_ROUTES, runScript, startClientRouter } from './guide-scripts.ts'

const EXCLUDED = 'node.kubernetes.io/exclude-from-metallb'
/** Address of the control plane, which stands in for a router: an on-link host that Pods reach through their node. */
const ROUTER = '192.168.1.10'

let scene: Scene
before(async () => {
  scene = await openGuideCluster()
})

const macOf = (name: string) => scene.nodes.find((node) => node.name === name)?.host.plan.mac ?? ''
const anySpeakerOn = async (node: string) => await speakerOn(scene, node, isPodReady)

test('4.11, 4.20: fully hardened speakers start on the labeled nodes and answer ARP', async () => {
  assert.deepEqual(await speakersOn(scene, 2), ['node-1', 'node-2'])
  const pod = await anySpeakerOn('node-1')
  const spec = JSON.parse(await kubectl(scene, 'get', 'pod', pod, ...SYSTEM, '-o', 'json')).spec
  assert.equal(spec.securityContext.runAsNonRoot, true)
  assert.equal(await speakerStatus('node-1', 'Seccomp'), '2', "the runtime's seccomp filter must be active")
  assert.notEqual(await answererOf(scene, ADDRESS), 'node-3')
})

test('4.20: a newly labeled node gets a speaker and becomes an election candidate', async () => {
  await kubectl(scene, 'label', 'node', 'node-3', 'metallb.io/speaker=enabled')
  await speakersOn(scene, 3)
  await answersFrom(scene, 'node-3')
})

test('2.16: ping works in the controller Pod, which has no capabilities', async () => {
  const said = await kubectl(scene, 'exec', ...SYSTEM, 'deploy/controller', '--', 'ping', '-c', '3', ROUTER)
  assert.match(said, /\b3 packets transmitted, 3 received\b/)
})

test('4.19: tcpdump in the speaker Pod shows the ARP request and reply, and no interface has the Service address', async () => {
  const pod = await anySpeakerOn('node-3')
  const inside = ['--kubeconfig', scene.server.kubeconfig, 'exec', ...SYSTEM, pod, '--']
  const dump = spawn(scene.server.kubectl, [...inside, 'tcpdump', '-i', 'eth0', 'arp'])
  let said = ''
  for (const stream of [dump.stdout, dump.stderr]) stream.setEncoding('utf8').on('data', (text) => (said += text))
  const hasSaid = async (words: RegExp) =>
    await until(
      () => (words.test(said) ? true : undefined),
      () => `expected tcpdump to print ${words}: ${said}`,
      PATIENCE_MS,
    )
  await hasSaid(/listening on eth0/)
  await answersFrom(scene, 'node-3')
  const ip = ADDRESS.replaceAll('.', '\\.')
  await hasSaid(new RegExp(`Request who-has ${ip} .*tell ${CLIENT.replaceAll('.', '\\.')}`))
  await hasSaid(new RegExp(`Reply ${ip} is-at ${macOf('node-3')}`))
  dump.kill()
  const addresses = await kubectl(scene, 'exec', ...SYSTEM, pod, '--', 'ip', 'addr', 'show', 'eth0')
  assert.match(addresses, /inet 192\.168\.1\.13\/24/)
  assert.ok(!addresses.includes(ADDRESS), addresses)
})

test('1.20: the PodDisruptionBudget allows evicting one of three controllers, but not a second', async () => {
  await kubectl(scene, 'apply', '-f', fileOf(scene, guide('1.20-disruption-budgets.yaml')))
  const budget = '/apis/policy/v1/namespaces/metallb-system/poddisruptionbudgets/controller-pdb'
  const { client } = scene.server
  await until(
    async () => (fieldAt(await client.get(budget), 'status', 'disruptionsAllowed') === 1 ? true : undefined),
    () => 'expected the PodDisruptionBudget to allow one disruption',
    PATIENCE_MS,
  )
  const pods = '/api/v1/namespaces/metallb-system/pods'
  const names = (await client.list(`${pods}?labelSelector=component=controller`)).items.map(
    ({ metadata }) => metadata.name,
  )
  assert.equal(names.length, 3)
  const evict = async (name = '') => {
    const metadata = { name, namespace: 'metallb-system' }
    const body = { apiVersion: 'policy/v1', kind: 'Eviction', metadata }
    return await client.send('POST', `${pods}/${name}/eviction`, { body })
  }
  assert.equal((await evict(names[0])).status, 201)
  const { status, body } = await evict(names[1])
  assert.equal(status, 429)
  assert.match(String(fieldAt(body, 'message')), /disruption budget/)
})

/**
 * Measures a failover that `work` triggers, as a client sees it: the next responder, and the time since the old node's
 * last ARP reply. A negative gap means that the old node kept replying until its successor started, so there was no
 * outage regardless of machine load.
 */
async function failOver(from: string, work: () => Promise<void>): Promise<{ next: string; silenceMs: number }> {
  const prober = new Prober(scene.client, [ADDRESS])
  const { record } = prober
  const mac = macOf(from)
  try {
    await prober.ready()
    await prober.settled(mac)
    const fromMs = monotonicMs()
    await work()
    await prober.takenOver(mac, fromMs)
    await prober.caughtUp()
    const first = record.firstByAnother(ADDRESS, mac, fromMs)
    assert(first)
    const last = record.of(ADDRESS, fromMs).findLast((claim) => claim.kind === 'answer' && claim.mac === mac)
    const next = scene.nodes.find(({ name }) => macOf(name) === first.mac)?.name ?? ''
    return { next, silenceMs: first.atMs - (last?.atMs ?? fromMs) }
  } finally {
    await prober.stop()
  }
}

test('1.11: another speaker answers ARP within a second after the leading speaker crashes', async () => {
  const { next, silenceMs } = await failOver('node-3', () => crashSpeaker('node-3'))
  assert.notEqual(next, '')
  assert.ok(silenceMs < 1000, `${silenceMs} ms`)
  await answersFrom(scene, 'node-3')
})

test("1.9, 1.11: excluding the leader's node removes its speaker without an outage, and the successor logs that it leads", async () => {
  const since = `--since-time=${new Date().toISOString()}`
  const { next, silenceMs } = await failOver('node-3', async () => {
    await kubectl(scene, 'label', 'node', 'node-3', `${EXCLUDED}=true`)
    assert.deepEqual(await speakersOn(scene, 2), ['node-1', 'node-2'])
  })
  assert.ok(silenceMs < 0, `${next} answered ${silenceMs} ms after the last answer of node-3`)
  await answersFrom(scene, next)
  const said = await kubectl(scene, 'logs', ...SYSTEM, await anySpeakerOn(next), since)
  assert.match(said, /announcing .* leader for /)
  await kubectl(scene, 'label', 'node', 'node-3', `${EXCLUDED}-`)
  await speakersOn(scene, 3)
  await answersFrom(scene, 'node-3')
})

const NON_ROOT = `
spec:
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template: { spec: { containers: [{ name: speaker, securityContext: { runAsNonRoot: true, runAsUser: 65534 } }] } }
`

test('4.11: a speaker forced to run as non-root is ready, logs the missing CAP_NET_RAW, sends BGP routes and answers no ARP', async () => {
  await patchSpeaker(scene, NON_ROOT)
  const former = await anySpeakerOn('node-3')
  await kubectl(scene, 'delete', 'pod', former, ...SYSTEM)
  const pod = await speakerOn(scene, 'node-3', (one) => isPodReady(one) && fieldAt(one, 'metadata', 'name') !== former)
  const said = await kubectl(scene, 'logs', ...SYSTEM, pod)
  assert.equal(said.split('\n').filter((line) => line.includes('CAP_NET_RAW')).length, 1, said)
  assert.notEqual(await answererOf(scene, ADDRESS), 'node-3')
  const { address } = scene.nodes[2]?.host.plan ?? { address: '' }
  const router = await startClientRouter(scene, [address])
  await applyText(scene, CLIENT_ROUTES)
  await until(
    async () => (await router.routes()).find(({ prefix }) => prefix === `${ADDRESS}/32`),
    async () =>
      `expected the router to receive ${ADDRESS} from node-3: ${JSON.stringify(await router.session(address))}`,
    PATIENCE_MS,
  )
  assert.notEqual(await answererOf(scene, ADDRESS), 'node-3')
})

let routers: readonly Bird[] = []
const linesOf = (text: string) => text.trimEnd().split('\n')

test('1.22: the health check script prints sessions and no warning, and its corrected version finds a pending Service', async () => {
  routers = await openRouters(scene)
  const script = guide('1.22-healthcheck.sh')
  const { status, stdout } = await runScript(scene, script)
  assert.equal(status, 0)
  const said = linesOf(stdout)
  assert.match(said.pop() ?? '', /^Health check completed at /)
  assert.equal(said.length, 5, stdout)
  for (const line of said) assert.match(line, /"msg":"session (?:up|down)/)
  await applyText(scene, WAITING)
  const pending =
    "$(kubectl get svc -A --field-selector spec.type=LoadBalancer -o custom-columns=IP:.status.loadBalancer.ingress --no-headers | grep -c '<none>')"
  const other = await runScript(scene, corrected(script, /(?<=PENDING_IPS=).*/, pending))
  assert.deepEqual([other.status, other.stderr], [0, ''])
  const warnings = linesOf(other.stdout).filter((line) => line.startsWith('WARNING'))
  assert.deepEqual(warnings, ['WARNING: 1 LoadBalancer services are pending external IPs'])
  await kubectl(scene, 'delete', 'service', 'waits')
})

/** A Service that stays pending because its address is in no pool. */
const WAITING = `
apiVersion: v1
kind: Service
metadata: { name: waits, namespace: default }
spec: { type: LoadBalancer, loadBalancerIP: 192.0.2.1, ports: [{ port: 80 }] }
`

test('2.15: the monitoring script lists peers, the Service, pools and BGP session events', async () => {
  const { status, stdout, stderr } = await runScript(scene, guide('2.15-monitor.sh'))
  assert.deepEqual([status, stderr], [0, ''])
  for (const at of [1, 2, 3]) assert.match(stdout, new RegExp(`^router-${at} +64500 +192\\.168\\.1\\.${at}$`, 'm'))
  assert.match(stdout, /^default +critical-service +192\.168\.1\.240$/m)
  for (const net of [1, 2])
    assert.match(stdout, new RegExp(`addresses:\\n *- 192\\.168\\.${net}\\.240-192\\.168\\.${net}\\.250$`, 'm'))
  const [, events = ''] = stdout.split('Recent BGP Events:\n')
  assert.match(events, /\bBGPSessionUp\b.*bgppeer\/router-\d/)
})

const becomes = async (what: string, holds: () => boolean) =>
  await until(
    () => (holds() ? true : undefined),
    () => `timed out waiting until ${what}`,
    PATIENCE_MS,
  )

test("2.22: the failover script's misconfigured peer loses and regains its sessions while the client stays served", async () => {
  const [first, ...others] = routers
  assert(first)
  await goByRouters(scene, routers)
  const served = await scene.client.fetch(`http://${SERVICE_IP}/`, 2000)
  assert.ok(served.ok, JSON.stringify(served))
  const idsOf = async () => await Promise.all(others.map(async (router) => await sessionsOf(scene, router)))
  const [former, kept] = [await sessionsOf(scene, first), await idsOf()]
  const directory = join(scene.directory, 'sleep')
  mkdirSync(directory)
  const sleep = makeSleep(directory)
  const running = runScript(scene, guide('2.22-failover.sh'), directory)
  await becomes('the script misconfigures router-1', () => sleep.begun(1))
  await hasRoutes(first, 0)
  const asked = sleep.asked()
  await becomes('the script sends requests through the fallback route', () => sleep.asked() >= asked + 2)
  sleep.end(1)
  await becomes('the script restores router-1', () => sleep.begun(2))
  await hasRoutes(first, scene.nodes.length)
  sleep.end(2)
  const { status, stdout } = await running
  assert.equal(status, 0)
  assert.equal(linesOf(stdout).at(-1), 'Failover test complete')
  assert.equal(linesOf(stdout).filter((line) => line === 'bgppeer.metallb.io/router-1 patched').length, 2)
  assert.doesNotMatch(stdout, /Service UNREACHABLE/)
  assert.ok(linesOf(stdout).filter((line) => line.endsWith('Service reachable')).length >= 2, stdout)
  assert.deepEqual(await idsOf(), kept)
  for (const [at, id] of (await sessionsOf(scene, first)).entries()) assert.notEqual(id, former[at])
})
