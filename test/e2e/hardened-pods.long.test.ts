// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the plain manifests with the -debug images and a hardened speaker Pod: failover, the tools in the containers,
 * and the names, labels, events and log fields that operators' scripts rely on.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { electL2OwnerNode } from '../../src/plan/l2-election.ts'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { writeDebugKustomization } from '../framework/apiserver/debug-kustomization.ts'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { getNestedField } from '../framework/apiserver/nested-field.ts'
import { buildE2eCluster, CONTROL_PLANE, type E2eCluster } from '../framework/cluster/e2e-cluster.ts'
import {
  applyDemoManifest,
  applyYaml,
  E2E_TIMEOUT_MS,
  isPodReady,
  METALLB_NAMESPACE_ARGS,
  retryUntilAccepted,
  waitForClusterObject,
  waitForLoadBalancerIp,
  waitForRespondingNode,
  waitForSpeakerPod,
} from '../framework/cluster/e2e-fixture.ts'
import { CLIENT_IP, peerWithClient } from '../framework/connections/client-router.ts'
import { monotonicMs } from '../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../framework/netns/arp-prober.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { readFileIfExists } from '../framework/netns/read-file-if-exists.ts'
import { run } from '../framework/netns/run-command.ts'
import { getSandboxDirectory } from '../framework/netns/sandbox.ts'

const NODES = ['node-1', 'node-2', 'node-3']
const POOL = Array.from({ length: 11 }, (_, at) => `192.168.1.${240 + at}`)
/** A pool address that node-3 wins as soon as it has a speaker. */
const SERVICE_IP = POOL.find((ip) => electL2OwnerNode({ candidates: NODES, ads: [], ip }) === 'node-3') ?? ''
/** A restarted speaker that has opened its port but is slow to become ready is left to the memberlist. */
const MAX_CRASH_GAP_MS = 9000
const EDGE_LABEL = 'example.org/edge'
/** Includes settings for FRR, which a patch that was written for MetalLB may still have. */
const HARDENING_PATCH = `
spec:
  template:
    spec:
      nodeSelector: { ${EDGE_LABEL}: "true" }
      securityContext: { fsGroup: 2000, runAsGroup: 2000, runAsUser: 2000, runAsNonRoot: true }
      volumes: [{ name: leftover, emptyDir: {} }]
      containers:
        - name: speaker
          env: [{ name: FRR_LOGGING_LEVEL, value: errors }, { name: FRR_CONFIG_FILE, value: /nonexistent }]
          volumeMounts: [{ name: leftover, mountPath: /var/run/frr }]
`
const NON_ROOT_PATCH = `
spec:
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template: { spec: { containers: [{ name: speaker, securityContext: { runAsNonRoot: true, runAsUser: 2000 } }] } }
`
/** A Service without real backends. The tests only check which node answers ARP for its address. */
const SERVICE = `
apiVersion: v1
kind: Service
metadata:
  name: shop
  namespace: default
  annotations: { metallb.io/loadBalancerIPs: ${SERVICE_IP}, metallb.io/data-path-probes: "false" }
spec: { type: LoadBalancer, ports: [{ port: 80 }] }
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: { name: shop-1, namespace: default, labels: { kubernetes.io/service-name: shop } }
addressType: IPv4
ports: [{ port: 80 }]
endpoints: [{ addresses: [${CLIENT_IP}], conditions: { ready: true } }]
`
const PENDING_SERVICE = `
apiVersion: v1
kind: Service
metadata: { name: waits, namespace: default }
spec: { type: LoadBalancer, loadBalancerIP: 192.0.2.1, ports: [{ port: 80 }] }
`

let fixture: E2eCluster
before(async () => {
  const directory = getSandboxDirectory()
  assert(directory, 'this file must run in a sandbox')
  fixture = await buildE2eCluster(directory, (line) => process.stdout.write(`${line}\n`), { kind: '-debug' })
  await runKubectl(fixture, 'label', 'nodes', 'node-1', 'node-2', `${EDGE_LABEL}=true`)
  await runKubectl(fixture, 'apply', '-k', writeDebugKustomization(join(directory, 'debug')))
  await runInNamespace('patch', 'ds/speaker', '--patch', HARDENING_PATCH)
  await runInNamespace('rollout', 'status', 'deploy/controller', '--timeout=3m')
  await retryUntilAccepted(() => applyDemoManifest(fixture, 'pool.yaml'))
  await applyYaml(fixture, SERVICE)
  assert.equal(await waitForLoadBalancerIp(fixture, 'shop'), SERVICE_IP)
})

const runInNamespace = (...args: readonly string[]) => runKubectl(fixture, ...METALLB_NAMESPACE_ARGS, ...args)
const listFields = (kinds: string, component: string, path: string) =>
  runInNamespace('get', kinds, `--selector=app=metallb,component=${component}`, `-o=jsonpath={.items[*].${path}}`)
const isNonRoot = (pod: unknown) => getNestedField(pod, 'spec', 'containers', 0, 'securityContext', 'runAsNonRoot')
const getNodeMac = (name: string) => fixture.nodes.find((node) => node.name === name)?.host.config.mac ?? ''
const findReadySpeaker = async (node: string) => await waitForSpeakerPod(fixture, node, isPodReady)

/** Waits until `count` speakers are up to date and ready, and returns the names of their nodes. */
async function waitForSpeakerCount(count: number): Promise<string[]> {
  const resource = { path: '/apis/apps/v1/namespaces/metallb-system/daemonsets', name: 'speaker' }
  const isSettled = (object: unknown) => {
    const status = (field: string) => getNestedField(object, 'status', field)
    const isObserved = status('observedGeneration') === getNestedField(object, 'metadata', 'generation')
    return isObserved && ['numberReady', 'updatedNumberScheduled'].every((field) => status(field) === count)
  }
  await waitForClusterObject(fixture, resource, isSettled, `${count} speakers are ready`)
  const query = 'labelSelector=component=speaker'
  const { items } = await fixture.server.client.list(`/api/v1/namespaces/metallb-system/pods?${query}`)
  const activePods = items.filter(({ metadata }) => getNestedField(metadata, 'deletionTimestamp') === undefined)
  return activePods.map((pod) => String(getNestedField(pod, 'spec', 'nodeName'))).toSorted()
}

/** Waits until the given node answers ARP for the Service's address. */
async function waitForArpResponder(node: string): Promise<void> {
  await pollUntil(
    async () => ((await waitForRespondingNode(fixture, SERVICE_IP)) === node ? true : undefined),
    () => `expected ${node} to answer ARP for ${SERVICE_IP}`,
    E2E_TIMEOUT_MS,
  )
}

const isSpeaker = (pid: string) => readFileIfExists(`/proc/${pid}/cmdline`)?.split('\0').includes('speaker') ?? false

/** Returns the PID of a node's speaker, which runs in the node's network namespace. */
async function findSpeakerPid(node: string): Promise<string> {
  const pids = (await run(['ip', 'netns', 'pids', node])).split('\n').filter((pid) => pid !== '' && isSpeaker(pid))
  const [pid] = pids
  assert.ok(pid !== undefined && pids.length === 1, `expected exactly one speaker on ${node}`)
  return pid
}

/** Polls until `read` returns text that matches the pattern. */
async function waitForMatch(read: () => string | Promise<string>, pattern: RegExp): Promise<void> {
  await pollUntil(
    async () => pattern.test(await read()) || undefined,
    async () => `expected ${pattern} in: ${await read()}`,
    E2E_TIMEOUT_MS,
  )
}

/**
 * Measures a failover that `work` triggers, as a client sees it: the next responder, and the time since the old node's
 * last ARP reply. A negative gap means that the old node kept replying until its successor started, so there was no
 * outage regardless of machine load.
 */
async function measureFailover(from: string, work: () => Promise<void>): Promise<{ next: string; gapMs: number }> {
  const prober = new ArpProber(fixture.client, [SERVICE_IP])
  const { record } = prober
  const mac = getNodeMac(from)
  try {
    await prober.waitUntilReady()
    await prober.waitForSoleOwner(mac)
    const fromMs = monotonicMs()
    await work()
    await prober.waitForTakeover(mac, fromMs)
    await prober.flush()
    const first = record.findFirstReplyFromOther(SERVICE_IP, mac, fromMs)
    assert(first)
    const last = record.listClaims(SERVICE_IP, fromMs).findLast((claim) => claim.kind === 'reply' && claim.mac === mac)
    const next = fixture.nodes.find(({ name }) => getNodeMac(name) === first.mac)?.name ?? ''
    return { next, gapMs: first.atMs - (last?.atMs ?? fromMs) }
  } finally {
    await prober.stop()
  }
}

test('hardened Pods announce, fail over and can be inspected with kubectl', async (t) => {
  await t.test('speakers start on the selected nodes and answer ARP although the Pod has runAsNonRoot', async () => {
    assert.deepEqual(await waitForSpeakerCount(2), ['node-1', 'node-2'])
    const status = readFileIfExists(`/proc/${await findSpeakerPid('node-1')}/status`) ?? ''
    assert.match(status, /^Gid:\s+2000\b/m, "the Pod's security context must apply")
    assert.match(status, /^Seccomp:\s+2$/m, "the runtime's seccomp filter must be active")
    assert.notEqual(await waitForRespondingNode(fixture, SERVICE_IP), 'node-3')
  })

  await t.test('a newly selected node gets a speaker that wins the election', async () => {
    await runKubectl(fixture, 'label', 'node', 'node-3', `${EDGE_LABEL}=true`)
    await waitForSpeakerCount(3)
    await waitForArpResponder('node-3')
  })

  await t.test("the workloads have MetalLB's names, labels and containers", async () => {
    assert.equal(await listFields('deployments', 'controller', 'metadata.name'), 'controller')
    assert.equal(await listFields('daemonsets', 'speaker', 'metadata.name'), 'speaker')
    assert.equal(await listFields('pods', 'controller', 'spec.containers[*].name'), 'controller')
    assert.equal(await listFields('pods', 'speaker', 'spec.containers[*].name'), 'speaker speaker speaker')
  })

  await t.test('a Service whose address is in no pool has no ingress in its status', async () => {
    await applyYaml(fixture, PENDING_SERVICE)
    await runKubectl(fixture, 'wait', 'service/waits', '--for=jsonpath={.status.conditions[0].status}=False')
    assert.equal(await runKubectl(fixture, 'get', 'service/waits', '-o=jsonpath={.status.loadBalancer}'), '{}')
  })

  await t.test('ping works in a controller, which has no capabilities', async () => {
    assert.match(await runInNamespace('exec', 'deploy/controller', '--', 'ping', '-c1', CONTROL_PLANE), / 1 received/)
  })

  await t.test('tcpdump in a speaker shows the ARP request and the reply', async (step) => {
    const { kubectl, kubeconfig } = fixture.server
    const exec = ['--kubeconfig', kubeconfig, ...METALLB_NAMESPACE_ARGS, 'exec', await findReadySpeaker('node-3')]
    const dump = spawn(kubectl, [...exec, '--', 'tcpdump', '--interface=eth0', `arp host ${SERVICE_IP}`])
    step.after(() => dump.kill())
    let output = ''
    for (const stream of [dump.stdout, dump.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text))
    await waitForMatch(() => output, /listening on eth0/)
    await waitForArpResponder('node-3')
    await waitForMatch(() => output, new RegExp(`Request who-has ${SERVICE_IP} .*tell ${CLIENT_IP}`))
    await waitForMatch(() => output, new RegExp(`Reply ${SERVICE_IP} is-at ${getNodeMac('node-3')}`))
  })

  await t.test('no interface of the announcing node has the address', async () => {
    const addresses = await runInNamespace('exec', await findReadySpeaker('node-3'), '--', 'ip', '-brief', 'address')
    assert.match(addresses, /^eth0.* 192\.168\.1\.13\/24/m)
    assert.ok(!addresses.includes(SERVICE_IP), addresses)
  })

  await t.test(
    'a crashed speaker keeps its address for the grace period, and answers after its restart',
    async (step) => {
      const prober = new ArpProber(fixture.client, [SERVICE_IP])
      step.after(() => prober.stop())
      const mac = getNodeMac('node-3')
      await prober.waitForSoleOwner(mac)
      const fromMs = monotonicMs()
      process.kill(Number(await findSpeakerPid('node-3')), 'SIGKILL')
      await sleep(DETECTOR_GRACE_MS)
      await prober.waitForSoleOwner(mac, 1000, E2E_TIMEOUT_MS)
      const takeoverMs =
        prober.record.findFirstReplyFromOther(SERVICE_IP, mac, fromMs)?.atMs ?? Number.POSITIVE_INFINITY
      assert.ok(takeoverMs - fromMs >= DETECTOR_GRACE_MS, `another node answered after ${takeoverMs - fromMs} ms`)
      const gapMs = prober.record.measureMaxReplyGapMs(SERVICE_IP, { fromMs, toMs: monotonicMs() })
      assert.ok(gapMs < MAX_CRASH_GAP_MS, `${gapMs} ms`)
    },
  )

  await t.test('deselecting the announcing node causes no outage, and its successor logs that it leads', async () => {
    const since = `--since-time=${new Date().toISOString()}`
    const { next, gapMs } = await measureFailover('node-3', async () => {
      await runKubectl(fixture, 'label', 'node', 'node-3', `${EDGE_LABEL}-`)
      assert.deepEqual(await waitForSpeakerCount(2), ['node-1', 'node-2'])
    })
    assert.ok(gapMs < 0, `${next} answered ${gapMs} ms after the last answer of node-3`)
    await waitForArpResponder(next)
    const log = await runInNamespace('logs', await findReadySpeaker(next), since)
    const announcements = log.split('\n').filter((line) => line.includes('"event":"serviceAnnounced"'))
    assert.match(announcements.join('\n'), /"protocol":"layer2"/, log)
  })

  await t.test('a non-root speaker logs the missing CAP_NET_RAW and announces only by BGP', async () => {
    await runInNamespace('patch', 'ds/speaker', '--patch', NON_ROOT_PATCH)
    await runKubectl(fixture, 'label', 'node', 'node-3', `${EDGE_LABEL}=true`)
    const name = await waitForSpeakerPod(fixture, 'node-3', (pod) => isPodReady(pod) && isNonRoot(pod) === true)
    const log = await runInNamespace('logs', name)
    assert.equal(log.split('\n').filter((line) => line.includes('CAP_NET_RAW')).length, 1, log)
    await peerWithClient(fixture, SERVICE_IP)
    assert.notEqual(await waitForRespondingNode(fixture, SERVICE_IP), 'node-3')
  })

  await t.test('the speakers log a new session with its peer', async () => {
    const log = await runInNamespace('logs', '--selector=component=speaker', '--tail=30')
    const lines = log.split('\n').filter((line) => line.includes('"event":"sessionUp"'))
    assert.equal(lines.length, NODES.length, log)
    for (const line of lines) {
      assert.partialDeepStrictEqual(JSON.parse(line), { level: 'info', bgpPeer: 'client' })
    }
  })

  await t.test('the BGPPeer gets a BGPSessionUp event', async () => {
    await waitForMatch(() => runInNamespace('events', '--for=bgppeer/client'), /Normal +BGPSessionUp/)
  })
})
