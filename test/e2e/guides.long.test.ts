// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what third-party MetalLB guides claim about running Pods, in the order in which an operator would meet them.
 * All tests share one cluster, so each builds on the state that the previous one left. Titles start with the numbers of
 * the guide blocks (see test/README.md).
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { getNestedField } from '../framework/apiserver/nested-field.ts'
import type { E2eCluster } from '../framework/cluster/e2e-cluster.ts'
import {
  E2E_TIMEOUT_MS,
  isPodReady,
  runKubectl,
  waitForRespondingNode,
  waitForSpeakerPod,
} from '../framework/cluster/e2e-fixture.ts'
import { monotonicMs } from '../framework/netns/arp-claim-log.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import type { BirdRouter } from '../framework/routers/bird.ts'
import { createFakeSleep } from '../integration/apiserver/guides/guide-fake-sleep.ts'
import { readGuideBlock, replaceOrFail } from '../integration/apiserver/guides/guide-text.ts'
import { ArpProber } from '../integration/netns/arp-prober.ts'
import {
  applyYaml,
  crashSpeaker,
  createGuideCluster,
  GUIDE_SERVICE_IP,
  METALLB_NAMESPACE_ARGS,
  patchSpeakerDaemonSet,
  readSpeakerProcStatus,
  waitForArpResponder,
  waitForSpeakerCount,
  writeTempYaml,
} from './guide-cluster-fixture.ts'
import {
  getSessionStartTimes,
  routeClientViaRouters,
  SERVICE_IP,
  startGuideRouters,
  waitForRouteCount,
} from './guide-routers-fixture.ts'
import { CLIENT_BGP_MANIFESTS, CLIENT_IP, runGuideScript, startClientRouter } from './guide-scripts.ts'

const EXCLUDED = 'node.kubernetes.io/exclude-from-metallb'
/** Address of the control plane, which stands in for a router: an on-link host that Pods reach through their node. */
const ROUTER = '192.168.1.10'

let fixture: E2eCluster
before(async () => {
  fixture = await createGuideCluster()
})

const getNodeMac = (name: string) => fixture.nodes.find((node) => node.name === name)?.host.config.mac ?? ''
const findReadySpeaker = async (node: string) => await waitForSpeakerPod(fixture, node, isPodReady)

test("4.11, 4.20: in a third-party guide's setup, fully hardened speakers start on the labeled nodes and answer ARP", async () => {
  assert.deepEqual(await waitForSpeakerCount(fixture, 2), ['node-1', 'node-2'])
  const pod = await findReadySpeaker('node-1')
  const spec = JSON.parse(await runKubectl(fixture, 'get', 'pod', pod, ...METALLB_NAMESPACE_ARGS, '-o', 'json')).spec
  assert.equal(spec.securityContext.runAsNonRoot, true)
  assert.equal(await readSpeakerProcStatus('node-1', 'Seccomp'), '2', "the runtime's seccomp filter must be active")
  assert.notEqual(await waitForRespondingNode(fixture, GUIDE_SERVICE_IP), 'node-3')
})

test("4.20: in a third-party guide's setup, a newly labeled node gets a speaker and becomes an election candidate", async () => {
  await runKubectl(fixture, 'label', 'node', 'node-3', 'metallb.io/speaker=enabled')
  await waitForSpeakerCount(fixture, 3)
  await waitForArpResponder(fixture, 'node-3')
})

test("2.16: in a third-party guide's setup, ping works in the controller Pod, which has no capabilities", async () => {
  const output = await runKubectl(
    fixture,
    'exec',
    ...METALLB_NAMESPACE_ARGS,
    'deploy/controller',
    '--',
    'ping',
    '-c',
    '3',
    ROUTER,
  )
  assert.match(output, /\b3 packets transmitted, 3 received\b/)
})

test("4.19: in a third-party guide's setup, tcpdump in the speaker Pod shows the ARP request and reply, and no interface has the Service address", async () => {
  const pod = await findReadySpeaker('node-3')
  const inside = ['--kubeconfig', fixture.server.kubeconfig, 'exec', ...METALLB_NAMESPACE_ARGS, pod, '--']
  const dump = spawn(fixture.server.kubectl, [...inside, 'tcpdump', '-i', 'eth0', 'arp'])
  let output = ''
  for (const stream of [dump.stdout, dump.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text))
  const waitForOutput = async (pattern: RegExp) =>
    await pollUntil(
      () => (pattern.test(output) ? true : undefined),
      () => `expected tcpdump to print ${pattern}: ${output}`,
      E2E_TIMEOUT_MS,
    )
  await waitForOutput(/listening on eth0/)
  await waitForArpResponder(fixture, 'node-3')
  const ip = GUIDE_SERVICE_IP.replaceAll('.', '\\.')
  await waitForOutput(new RegExp(`Request who-has ${ip} .*tell ${CLIENT_IP.replaceAll('.', '\\.')}`))
  await waitForOutput(new RegExp(`Reply ${ip} is-at ${getNodeMac('node-3')}`))
  dump.kill()
  const addresses = await runKubectl(
    fixture,
    'exec',
    ...METALLB_NAMESPACE_ARGS,
    pod,
    '--',
    'ip',
    'addr',
    'show',
    'eth0',
  )
  assert.match(addresses, /inet 192\.168\.1\.13\/24/)
  assert.ok(!addresses.includes(GUIDE_SERVICE_IP), addresses)
})

test("1.20: in a third-party guide's setup, the PodDisruptionBudget allows evicting one of three controllers, but not a second", async () => {
  await runKubectl(fixture, 'apply', '-f', writeTempYaml(fixture, readGuideBlock('1.20-disruption-budgets.yaml')))
  const budget = '/apis/policy/v1/namespaces/metallb-system/poddisruptionbudgets/controller-pdb'
  const { client } = fixture.server
  await pollUntil(
    async () => (getNestedField(await client.get(budget), 'status', 'disruptionsAllowed') === 1 ? true : undefined),
    () => 'expected the PodDisruptionBudget to allow one disruption',
    E2E_TIMEOUT_MS,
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
  assert.match(String(getNestedField(body, 'message')), /disruption budget/)
})

/**
 * Measures a failover that `work` triggers, as a client sees it: the next responder, and the time since the old node's
 * last ARP reply. A negative gap means that the old node kept replying until its successor started, so there was no
 * outage regardless of machine load.
 */
async function measureFailover(from: string, work: () => Promise<void>): Promise<{ next: string; gapMs: number }> {
  const prober = new ArpProber(fixture.client, [GUIDE_SERVICE_IP])
  const { record } = prober
  const mac = getNodeMac(from)
  try {
    await prober.waitUntilReady()
    await prober.waitForSoleOwner(mac)
    const fromMs = monotonicMs()
    await work()
    await prober.waitForTakeover(mac, fromMs)
    await prober.flush()
    const first = record.findFirstReplyFromOther(GUIDE_SERVICE_IP, mac, fromMs)
    assert(first)
    const last = record
      .listClaims(GUIDE_SERVICE_IP, fromMs)
      .findLast((claim) => claim.kind === 'reply' && claim.mac === mac)
    const next = fixture.nodes.find(({ name }) => getNodeMac(name) === first.mac)?.name ?? ''
    return { next, gapMs: first.atMs - (last?.atMs ?? fromMs) }
  } finally {
    await prober.stop()
  }
}

test("1.11: in a third-party guide's setup, another speaker answers ARP within a second after the leading speaker crashes", async () => {
  const { next, gapMs } = await measureFailover('node-3', () => crashSpeaker('node-3'))
  assert.notEqual(next, '')
  assert.ok(gapMs < 1000, `${gapMs} ms`)
  await waitForArpResponder(fixture, 'node-3')
})

test("1.9, 1.11: in a guide's setup, excluding the leader's node removes its speaker without an outage, and the successor logs that it leads", async () => {
  const since = `--since-time=${new Date().toISOString()}`
  const { next, gapMs } = await measureFailover('node-3', async () => {
    await runKubectl(fixture, 'label', 'node', 'node-3', `${EXCLUDED}=true`)
    assert.deepEqual(await waitForSpeakerCount(fixture, 2), ['node-1', 'node-2'])
  })
  assert.ok(gapMs < 0, `${next} answered ${gapMs} ms after the last answer of node-3`)
  await waitForArpResponder(fixture, next)
  const output = await runKubectl(fixture, 'logs', ...METALLB_NAMESPACE_ARGS, await findReadySpeaker(next), since)
  assert.match(output, /announcing .* leader for /)
  await runKubectl(fixture, 'label', 'node', 'node-3', `${EXCLUDED}-`)
  await waitForSpeakerCount(fixture, 3)
  await waitForArpResponder(fixture, 'node-3')
})

const NON_ROOT = `
spec:
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template: { spec: { containers: [{ name: speaker, securityContext: { runAsNonRoot: true, runAsUser: 65534 } }] } }
`

test("4.11: in a guide's setup, a speaker forced to run as non-root is ready, logs the missing CAP_NET_RAW, sends BGP routes and answers no ARP", async () => {
  await patchSpeakerDaemonSet(fixture, NON_ROOT)
  const former = await findReadySpeaker('node-3')
  await runKubectl(fixture, 'delete', 'pod', former, ...METALLB_NAMESPACE_ARGS)
  const pod = await waitForSpeakerPod(
    fixture,
    'node-3',
    (item) => isPodReady(item) && getNestedField(item, 'metadata', 'name') !== former,
  )
  const output = await runKubectl(fixture, 'logs', ...METALLB_NAMESPACE_ARGS, pod)
  assert.equal(output.split('\n').filter((line) => line.includes('CAP_NET_RAW')).length, 1, output)
  assert.notEqual(await waitForRespondingNode(fixture, GUIDE_SERVICE_IP), 'node-3')
  const { address } = fixture.nodes[2]?.host.config ?? { address: '' }
  const router = await startClientRouter(fixture, [address])
  await applyYaml(fixture, CLIENT_BGP_MANIFESTS)
  await pollUntil(
    async () => (await router.listRoutes()).find(({ prefix }) => prefix === `${GUIDE_SERVICE_IP}/32`),
    async () =>
      `expected the router to receive ${GUIDE_SERVICE_IP} from node-3: ${JSON.stringify(await router.getSession(address))}`,
    E2E_TIMEOUT_MS,
  )
  assert.notEqual(await waitForRespondingNode(fixture, GUIDE_SERVICE_IP), 'node-3')
})

let routers: readonly BirdRouter[] = []
const splitLines = (text: string) => text.trimEnd().split('\n')

test("1.22: a third-party guide's health check script prints sessions and no warning, and its corrected version finds a pending Service", async () => {
  routers = await startGuideRouters(fixture)
  const script = readGuideBlock('1.22-healthcheck.sh')
  const { status, stdout } = await runGuideScript(fixture, script)
  assert.equal(status, 0)
  const output = splitLines(stdout)
  assert.match(output.pop() ?? '', /^Health check completed at /)
  assert.equal(output.length, 5, stdout)
  for (const line of output) assert.match(line, /"msg":"session (?:up|down)/)
  await applyYaml(fixture, PENDING_SERVICE)
  const pending =
    "$(kubectl get svc -A --field-selector spec.type=LoadBalancer -o custom-columns=IP:.status.loadBalancer.ingress --no-headers | grep -c '<none>')"
  const other = await runGuideScript(fixture, replaceOrFail(script, /(?<=PENDING_IPS=).*/, pending))
  assert.deepEqual([other.status, other.stderr], [0, ''])
  const warnings = splitLines(other.stdout).filter((line) => line.startsWith('WARNING'))
  assert.deepEqual(warnings, ['WARNING: 1 LoadBalancer services are pending external IPs'])
  await runKubectl(fixture, 'delete', 'service', 'waits')
})

/** A Service that stays pending because its address is in no pool. */
const PENDING_SERVICE = `
apiVersion: v1
kind: Service
metadata: { name: waits, namespace: default }
spec: { type: LoadBalancer, loadBalancerIP: 192.0.2.1, ports: [{ port: 80 }] }
`

test("2.15: a third-party guide's monitoring script lists peers, the Service, pools and BGP session events", async () => {
  const { status, stdout, stderr } = await runGuideScript(fixture, readGuideBlock('2.15-monitor.sh'))
  assert.deepEqual([status, stderr], [0, ''])
  for (const at of [1, 2, 3]) assert.match(stdout, new RegExp(`^router-${at} +64500 +192\\.168\\.1\\.${at}$`, 'm'))
  assert.match(stdout, /^default +critical-service +192\.168\.1\.240$/m)
  for (const net of [1, 2])
    assert.match(stdout, new RegExp(`addresses:\\n *- 192\\.168\\.${net}\\.240-192\\.168\\.${net}\\.250$`, 'm'))
  const [, events = ''] = stdout.split('Recent BGP Events:\n')
  assert.match(events, /\bBGPSessionUp\b.*bgppeer\/router-\d/)
})

const waitFor = async (description: string, condition: () => boolean) =>
  await pollUntil(
    () => (condition() ? true : undefined),
    () => `timed out waiting until ${description}`,
    E2E_TIMEOUT_MS,
  )

test("2.22: a third-party guide's failover script's misconfigured peer loses and regains its sessions while the client stays served", async () => {
  const [first, ...others] = routers
  assert(first)
  await routeClientViaRouters(fixture, routers)
  const served = await fixture.client.fetch(`http://${SERVICE_IP}/`, 2000)
  assert.ok(served.ok, JSON.stringify(served))
  const getOtherSessionTimes = async () =>
    await Promise.all(others.map(async (router) => await getSessionStartTimes(fixture, router)))
  const [former, otherSessionTimes] = [await getSessionStartTimes(fixture, first), await getOtherSessionTimes()]
  const directory = join(fixture.directory, 'sleep')
  mkdirSync(directory)
  const sleep = createFakeSleep(directory)
  const running = runGuideScript(fixture, readGuideBlock('2.22-failover.sh'), directory)
  await waitFor('the script misconfigures router-1', () => sleep.hasLongSleepStarted(1))
  await waitForRouteCount(first, 0)
  const requestCount = sleep.countShortSleeps()
  await waitFor(
    'the script sends requests through the fallback route',
    () => sleep.countShortSleeps() >= requestCount + 2,
  )
  sleep.endLongSleep(1)
  await waitFor('the script restores router-1', () => sleep.hasLongSleepStarted(2))
  await waitForRouteCount(first, fixture.nodes.length)
  sleep.endLongSleep(2)
  const { status, stdout } = await running
  assert.equal(status, 0)
  assert.equal(splitLines(stdout).at(-1), 'Failover test complete')
  assert.equal(splitLines(stdout).filter((line) => line === 'bgppeer.metallb.io/router-1 patched').length, 2)
  assert.doesNotMatch(stdout, /Service UNREACHABLE/)
  assert.ok(splitLines(stdout).filter((line) => line.endsWith('Service reachable')).length >= 2, stdout)
  assert.deepEqual(await getOtherSessionTimes(), otherSessionTimes)
  for (const [at, id] of (await getSessionStartTimes(fixture, first)).entries()) assert.notEqual(id, former[at])
})
