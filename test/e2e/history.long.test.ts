// SPDX-License-Identifier: Apache-2.0
/**
 * Tests on a cluster with kubelets that the history tells of each outage, once the Events and all our Pods are gone. The
 * outputs are saved in build/test/history/. With METALLB_KEEP_CLUSTER=SECONDS, the cluster then stays for that long,
 * or until the script `kubectl` in that directory is deleted. The script reaches the cluster, and has the plugin.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { chromium } from 'playwright-core'
import type { Incident } from '../../src/findings/incident-history.ts'
import { BLACKOUT } from '../../src/findings/incident-text.ts'
import { getNestedString } from '../../src/lib/unstructured.ts'
import { buildWebUi } from '../../tools/build/build-ui.ts'
import { CHART_DIRECTORY } from '../../tools/generate/render-chart.ts'
import { buildShellEnv, runKubectl } from '../framework/apiserver/kubectl.ts'
import { buildService } from '../framework/apiserver/object-builders.ts'
import type { ClusterNode } from '../framework/cluster/cluster-node.ts'
import { buildE2eCluster, type E2eCluster } from '../framework/cluster/e2e-cluster.ts'
import {
  applyYaml,
  METALLB_NAMESPACE_ARGS,
  retryUntilAccepted,
  waitForLeader,
  waitForLoadBalancerIp,
} from '../framework/cluster/e2e-fixture.ts'
import { buildEchoImage } from '../framework/cluster/images.ts'
import { CLIENT_IP, startClientRouter } from '../framework/connections/client-router.ts'
import { runHelm } from '../framework/connections/connections-fixture.ts'
import { monotonicMs } from '../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../framework/netns/arp-prober.ts'
import { eventually } from '../framework/netns/poll.ts'
import { run } from '../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../framework/netns/sandbox.ts'
import { RouteMonitor } from '../framework/routers/route-monitor.ts'
import { BIRD_ECMP_CONFIG } from '../framework/routers/router-hosts.ts'

const ROOT = join(import.meta.dirname, '../..')
const OUTPUT = join(ROOT, 'build/test/history')
const MAX_GAP_ERROR_MS = 500
/** The Lease is renewed every 2 s, and a Pod is ready for its traffic some time after the speaker has started. */
const MAX_BLACKOUT_ERROR_MS = 5000
const HOLD_TIME_MS = 3000
const TIMEOUT_MS = 120_000
const SHOPS = ['shop-1', 'shop-2', 'shop-3', 'shop-4', 'shop-5', 'shop-6', 'shop-7', 'shop-8']
const ROUTED_IP = '198.51.100.1'

const CONFIGURATION = `
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: lan, namespace: metallb-system }
spec: { addresses: [192.168.1.240-192.168.1.250] }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: routed, namespace: metallb-system }
spec: { addresses: [${ROUTED_IP}/32], autoAssign: false }
---
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: { name: lan, namespace: metallb-system }
spec: { ipAddressPools: [lan] }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: routed, namespace: metallb-system }
spec: { ipAddressPools: [routed] }
---
apiVersion: metallb.io/v1beta2
kind: BGPPeer
metadata: { name: router, namespace: metallb-system }
spec: { myASN: 64500, peerASN: 64501, peerAddress: ${CLIENT_IP}, holdTime: ${HOLD_TIME_MS / 1000}s }
`

const PODS = `
apiVersion: apps/v1
kind: DaemonSet
metadata: { name: echo, namespace: default }
spec:
  selector: { matchLabels: { app: echo } }
  template:
    metadata: { labels: { app: echo } }
    spec:
      dnsPolicy: Default
      automountServiceAccountToken: false
      containers:
        - name: echo
          image: localhost/metallb-lab/echo:1
          env: [{ name: NODE, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }]
`

const DROP_BGP = `table inet cut {
  chain input { type filter hook input priority 0; tcp dport 179 drop; }
  chain output { type filter hook output priority 0; tcp sport 179 drop; }
}`

/** `ips` are the Layer 2 addresses by Service. `solo` has the policy Local and one Pod, which runs on `soloNode`. */
type Fixture = E2eCluster &
  Readonly<{ ips: ReadonlyMap<string, string>; prober: ArpProber; soloNode: ClusterNode; leaderNode: ClusterNode }>

/** What the client has seen of an outage: the gap of each Service that had one. */
type Outage = Readonly<{ cause: string; subject: string; gapsMs: ReadonlyMap<string, number>; maxErrorMs: number }>

/** With a single replica, no controller runs for the whole outage of its node. */
async function createFixture(): Promise<Fixture> {
  const directory = getSandboxDirectory() ?? assert.fail('this file must run in a sandbox')
  const cluster = await buildE2eCluster(directory, () => {}, { archives: [await buildEchoImage(directory)] })
  const { client } = cluster.server
  const addresses = cluster.nodes.map(({ address }) => address)
  await startClientRouter(cluster, addresses, BIRD_ECMP_CONFIG)

  await applyYaml(cluster, PODS)
  await runHelm(
    cluster,
    'install',
    'metallb',
    CHART_DIRECTORY,
    '--create-namespace',
    '--wait',
    '--set=controller.replicas=1',
  )
  await retryUntilAccepted(() => applyYaml(cluster, CONFIGURATION))

  const leader = await client.get(`/api/v1/namespaces/metallb-system/pods/${await waitForLeader(cluster)}`)
  const leaderNode = cluster.nodes.find(({ name }) => name === getNestedString(leader, 'spec', 'nodeName'))
  const soloNode = cluster.nodes.find((node) => node !== leaderNode)
  assert.ok(leaderNode && soloNode)
  await runKubectl(cluster, 'label', 'pods', `--field-selector=spec.nodeName=${soloNode.name}`, 'solo=yes')

  const ports = [{ port: 80, targetPort: 8080 }]
  const spec = { selector: { app: 'echo' }, ports }
  await client.create(buildService('dns', spec, { annotations: { 'metallb.io/address-pool': 'routed' } }))

  const ips = new Map<string, string>()
  for (const name of [...SHOPS, 'solo']) {
    const isSolo = name === 'solo'
    await client.create(
      buildService(name, isSolo ? { selector: { solo: 'yes' }, ports, externalTrafficPolicy: 'Local' } : spec),
    )
    ips.set(name, await waitForLoadBalancerIp(cluster, name))
  }

  const prober = new ArpProber(cluster.client, [...ips.values()], 20_000)
  await prober.waitUntilReady()
  return { ...cluster, ips, prober, soloNode, leaderNode }
}

async function runPlugin({ server }: Fixture, ...args: readonly string[]): Promise<string> {
  return await run([join(ROOT, 'bin/metallb'), ...args, '--kubeconfig', server.kubeconfig])
}

async function waitUntilHealthy(fixture: Fixture): Promise<void> {
  await runPlugin(fixture, 'status', '--wait', `--timeout=${TIMEOUT_MS / 1000}s`)
}

async function listIncidents(fixture: Fixture): Promise<readonly Incident[]> {
  const { incidents }: { incidents: Incident[] } = JSON.parse(await runPlugin(fixture, 'history', '-o', 'json'))
  return incidents.toReversed()
}

/** Cuts the power of a node until Kubernetes has taken its Pods out of their Services. */
async function cutPower(fixture: Fixture, node: ClusterNode): Promise<Outage> {
  const { ips, prober } = fixture
  const owned = [...ips].filter(([, ip]) => prober.record.findLastReply(ip)?.mac === node.host.config.mac)
  const fromMs = monotonicMs()

  await node.powerOff()
  await runKubectl(
    fixture,
    'wait',
    'pods',
    `--field-selector=spec.nodeName=${node.name}`,
    '--for=condition=Ready=false',
    '--timeout=1m',
  )
  await sleep(2000)
  await node.powerOn({ uptimeSeconds: 3600 })

  const hasReturned = (ip: string) => {
    const reply = prober.record.findLastReply(ip)
    return reply?.mac === node.host.config.mac && monotonicMs() - reply.atMs < 1000
  }
  await eventually(() => assert.ok(owned.every(([, ip]) => hasReturned(ip))), TIMEOUT_MS)
  await waitUntilHealthy(fixture)

  const span = { fromMs, toMs: monotonicMs() }
  const gapsMs = new Map(owned.map(([name, ip]) => [name, prober.record.measureMaxReplyGapMs(ip, span)]))
  return { cause: 'speakerDied', subject: node.name, gapsMs, maxErrorMs: MAX_GAP_ERROR_MS }
}

/** Makes the router deaf to BGP until it has had no route for some seconds. */
async function cutSessions(fixture: Fixture): Promise<Outage> {
  const { client } = fixture
  const { changes } = new RouteMonitor(client, ROUTED_IP)

  await client.run(['nft', '-f', '-'], DROP_BGP)
  await eventually(() => assert.equal(changes.at(-1)?.count, 0))
  const lostMs = changes.at(-1)?.atMs ?? Number.NaN
  await sleep(8000)
  await client.run(['nft', 'delete', 'table', 'inet', 'cut'])

  const returned = await eventually(
    () => changes.find(({ atMs }) => atMs > lostMs) ?? assert.fail('no route'),
    TIMEOUT_MS,
  )
  await waitUntilHealthy(fixture)

  const gapsMs = new Map([['dns', returned.atMs - lostMs]])
  return { cause: 'noSession', subject: 'router', gapsMs, maxErrorMs: HOLD_TIME_MS }
}

/** Cuts the power of all nodes, and returns the time for which the client got no reply at all. */
async function cutAllPower(fixture: Fixture): Promise<number> {
  const { ips, nodes, prober } = fixture
  const fromMs = monotonicMs()

  await Promise.all(nodes.map((node) => node.powerOff()))
  await sleep(15_000)
  const bootMs = monotonicMs()
  await Promise.all(nodes.map((node) => node.powerOn()))

  const hasReturned = (ip: string) => (prober.record.findLastReply(ip)?.atMs ?? 0) > bootMs
  await eventually(() => assert.ok(ips.values().every(hasReturned)), TIMEOUT_MS)
  await waitUntilHealthy(fixture)

  const span = { fromMs, toMs: monotonicMs() }
  return Math.min(...ips.values().map((ip) => prober.record.measureMaxReplyGapMs(ip, span)))
}

async function listBlackouts(fixture: Fixture): Promise<readonly Incident[]> {
  return (await listIncidents(fixture)).filter(({ kind, cause }) => kind === 'failure' && cause === BLACKOUT)
}

async function saveOutputs(fixture: Fixture): Promise<void> {
  const commands = {
    'history.txt': ['history'],
    'history.json': ['history', '-o', 'json'],
    'history-service.txt': ['history', 'service', 'solo'],
    'status.txt': ['status'],
    'explain-service.txt': ['explain', 'service', 'solo'],
  }
  for (const [file, args] of Object.entries(commands)) {
    writeFileSync(join(OUTPUT, file), await runPlugin(fixture, ...args))
  }

  await buildWebUi()
  await runPlugin(fixture, 'ui', '-o', join(OUTPUT, 'ui.html'))
}

/** Keeps the cluster for a person who wants to look at it. */
async function keepCluster({ server, directory }: Fixture, seconds: number): Promise<void> {
  const script = join(OUTPUT, 'kubectl')
  const enter = `${join(ROOT, 'test/framework/netns/enter')} ${basename(directory)} client`
  const env = `env 'PATH=${buildShellEnv(server)['PATH']}' KUBECONFIG=${server.kubeconfig}`
  writeFileSync(script, `#!/bin/sh\nexec ${enter} ${env} kubectl "$@"\n`, { mode: 0o755 })

  for (let elapsed = 0; elapsed < seconds && existsSync(script); elapsed++) await sleep(1000)
  rmSync(script, { force: true })
}

test('the history outlives the Events and all our Pods, and tells of each outage', async (t) => {
  rmSync(OUTPUT, { recursive: true, force: true })
  mkdirSync(OUTPUT, { recursive: true })
  const fixture = await createFixture()
  await waitUntilHealthy(fixture)
  assert.deepEqual(await listIncidents(fixture), [], 'an installation is no incident')

  const outages = [
    await cutPower(fixture, fixture.soloNode),
    await cutSessions(fixture),
    await cutPower(fixture, fixture.leaderNode),
  ]
  await eventually(async () => {
    const ended = (await listIncidents(fixture)).filter(({ kind, end }) => kind === 'failure' && end)
    assert.ok(ended.length >= outages.length)
  })

  const blackoutMs = await cutAllPower(fixture)
  await eventually(async () => assert.equal((await listBlackouts(fixture)).length, 1), TIMEOUT_MS)

  await runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, 'delete', 'pods', '--all')
  await waitUntilHealthy(fixture)
  for (const namespace of ['default', 'metallb-system']) {
    await runKubectl(fixture, 'delete', '--raw', `/api/v1/namespaces/${namespace}/events`)
  }
  await saveOutputs(fixture)
  const incidents = (await listIncidents(fixture)).filter(({ kind, cause }) => kind !== 'planned' && cause !== BLACKOUT)

  await t.test('history names each cause, and no other failure', async () => {
    assert.deepEqual(
      incidents.map(({ cause, node, peer }) => `${cause} ${node ?? peer}`),
      outages.map(({ cause, subject }) => `${cause} ${subject}`),
    )

    const table = await runPlugin(fixture, 'history')
    for (const { message } of incidents) assert.ok(table.includes(message), table)
  })

  await t.test("each gap is close to the client's", (step) => {
    assert.ok(outages[0]?.gapsMs.has('solo'))

    for (const [index, { gapsMs, maxErrorMs }] of outages.entries()) {
      const services = incidents[index]?.services.filter(({ effect }) => effect !== 'rerouted') ?? []
      assert.notEqual(services.length, 0)
      assert.deepEqual(services.map(({ name }) => basename(name)).toSorted(), [...gapsMs.keys()].toSorted())

      for (const { name, gapMilliseconds = Number.NaN } of services) {
        const seenMs = Math.round(gapsMs.get(basename(name)) ?? Number.NaN)
        const figures = `${name}: recorded ${gapMilliseconds} ms, the client saw ${seenMs} ms`
        step.diagnostic(figures)
        assert.ok(Math.abs(gapMilliseconds - seenMs) <= maxErrorMs, figures)
      }
    }
  })

  await t.test(
    'the power loss of all nodes has all Services, and about the duration that the client saw',
    async (step) => {
      const [blackout, ...others] = await listBlackouts(fixture)
      const { start, end = '', services } = blackout ?? assert.fail()
      assert.deepEqual(others, [], 'the deletion of the Pods is planned')

      const recordedMs = Date.parse(end) - Date.parse(start)
      const figures = `recorded ${recordedMs} ms, the client saw ${Math.round(blackoutMs)} ms`
      step.diagnostic(figures)

      assert.ok(Math.abs(recordedMs - blackoutMs) <= MAX_BLACKOUT_ERROR_MS, figures)
      assert.deepEqual(services.map(({ name }) => basename(name)).toSorted(), ['dns', ...SHOPS, 'solo'])
      assert.match(
        await runPlugin(fixture, 'history', 'node', fixture.soloNode.name),
        /about .* no speaker was running/,
      )
    },
  )

  await t.test(
    "a dead node's incident says how long its Pods stayed, and that the controller did not mark them",
    () => {
      for (const incident of incidents.filter(({ cause }) => cause === 'speakerDied')) {
        assert.ok(incident.podsStayedMilliseconds)
        assert.deepEqual([incident.podsStayedThroughout, incident.marksDeadNodePods], [undefined, false])
      }
    },
  )

  await t.test('the page names each cause in a browser', async (step) => {
    // The tests run as root, where Chromium has no sandbox.
    const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
    step.after(() => browser.close())
    const page = await browser.newPage({ viewport: { width: 1280, height: 800 } })
    await page.goto(pathToFileURL(join(OUTPUT, 'ui.html')).href)
    await page.locator('#last-failure', { hasText: 'no speaker was running' }).waitFor()
    await page.screenshot({ path: join(OUTPUT, 'ui.png'), fullPage: true })

    for (const { message, services } of incidents) {
      await page.locator(`.track a[title*="${message}"]`).first().click()
      await page.locator('#answer .verdict', { hasText: message }).waitFor()
      for (const { name } of services) await page.locator('#answer .affected', { hasText: name }).first().waitFor()
    }
  })

  const keepSeconds = Number(process.env['METALLB_KEEP_CLUSTER'] ?? 0)
  if (keepSeconds > 0) await keepCluster(fixture, keepSeconds)
})
