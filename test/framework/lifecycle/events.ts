// SPDX-License-Identifier: Apache-2.0
/** Causes the events of the lifecycle test. An event ends when its function returns, which may be before the recovery. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { asRecord, getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import type { Manifest } from '../apiserver/api-client.ts'
import type { ClusterNode } from '../cluster/cluster-node.ts'
import { isNodeReady } from '../cluster/e2e-cluster.ts'
import { waitForKubeProxy } from '../cluster/e2e-fixture.ts'
import { runHelm } from '../connections/connections-fixture.ts'
import { listContainerPids, POWER_OFF_MS, setNodeDrain } from '../connections/random-disruptions.ts'
import { run } from '../netns/run-command.ts'
import {
  applyObjects,
  buildRouterConfig,
  buildWebService,
  getAlternativeAddress,
  type LifecycleFixture,
  POOLS,
  retry,
  retryKubectl,
  WORKLOADS,
  waitForRollout,
  waitForSpeakerProcess,
} from './fixture.ts'
import { RECOVERY_MS } from './oracle.ts'
import type { EventKind, LifecycleEvent } from './schedule.ts'

type Action = (fixture: LifecycleFixture, event: LifecycleEvent) => Promise<void>

/** Long enough for a speaker to start on the new node, if the chart lets it. */
const NOT_READY_MS = 15_000
/** Longer than the 10 s after which a leader that cannot renew its Lease stops working. */
const API_FAULT_MS = 11_000
/** Duration of other states that events hold, such as a drain. */
const HOLD_MS = 4000
const WEBHOOK_PORT = 8443
const SERVICES = '/api/v1/namespaces/default/services'

export const ACTIONS: Readonly<Record<EventKind, Action>> = {
  'add-node': addNode,
  'drain-node': drainNode,
  'reboot-node': rebootNode,
  'readdress-node': readdressNode,
  'remove-node': removeNode,
  'upgrade-chart': upgradeChart,
  'edit-pool': editPool,
  'create-service': createService,
  'change-services': swapTrafficPolicies,
  'roll-pods': rollPods,
  'slow-api-server': slowDownApiServer,
  'stop-api-server': stopApiServer,
  'crash-speaker': crashSpeaker,
  // The client keeps its ARP cache, because a hung speaker keeps its addresses without answering for them.
  'stall-speaker': (fixture, event) => stallSpeakers([getNode(fixture, event)], HOLD_MS),
  'stall-all-speakers': stallAllSpeakers,
  'flap-link': flapLink,
  'restart-router': restartRouter,
  'restore-backup': restoreBackup,
}

function getNode({ members }: LifecycleFixture, { node = '' }: LifecycleEvent): ClusterNode {
  return members.get(node) ?? assert.fail(`the node "${node}" is not in the cluster`)
}

/** The node is NotReady at first. Like a real network plugin, its Pod network comes up only after kube-proxy. */
async function addNode(fixture: LifecycleFixture): Promise<void> {
  const node = fixture.spareNode ?? assert.fail('the cluster has no spare node')
  const getObject = () => retry(() => fixture.server.client.get(`/api/v1/nodes/${node.name}`))
  await node.setPodNetwork({ isInstalled: false })
  node.startKubelet()
  fixture.members.set(node.name, node)
  await getObject()
  await sleep(NOT_READY_MS)
  await waitForKubeProxy({ ...fixture, nodes: [node] }, fixture.observer.listAddresses().slice(0, 1))
  assert(!isNodeReady(await getObject()), `${node.name} is Ready without a Pod network`)
  await node.setPodNetwork({ isInstalled: true })
}

/** Follows docs/guides/maintenance.md. */
async function drainNode(fixture: LifecycleFixture, event: LifecycleEvent): Promise<void> {
  const node = getNode(fixture, event)
  await retry(() => setNodeDrain(fixture, node, { isDrained: true }))
  await evictPods(fixture, node)
  await sleep(HOLD_MS)
  await retryKubectl(fixture, 'uncordon', node.name)
  await retry(() => setNodeDrain(fixture, node, { isDrained: false }))
}

async function evictPods(fixture: LifecycleFixture, { name }: ClusterNode): Promise<void> {
  await retryKubectl(fixture, 'drain', name, '--ignore-daemonsets', '--timeout=30s')
}

async function rebootNode(fixture: LifecycleFixture, event: LifecycleEvent): Promise<void> {
  const node = getNode(fixture, event)
  await node.powerOff()
  await sleep(POWER_OFF_MS)
  await node.powerOn()
}

/** Changes the address of a running node, as DHCP would, and the routes to its Pods, as the network plugin would. */
async function readdressNode(fixture: LifecycleFixture, event: LifecycleEvent): Promise<void> {
  const node = getNode(fixture, event)
  await node.changeAddress(getAlternativeAddress(node.address))
  const route = ['ip', 'route', 'replace', node.config.podSubnet, 'via', node.address]
  await run(route)
  for (const other of [...fixture.nodes, fixture.spareNode]) if (other !== node) await other?.host.run(route)
  await retry(async () => {
    const addresses = getNestedList(
      await fixture.server.client.get(`/api/v1/nodes/${node.name}`),
      'status',
      'addresses',
    )
    const isReported = addresses.some((item) => getNestedString(item, 'address') === node.address)
    assert(isReported, `the kubelet of ${node.name} does not report ${node.address}`)
  })
  node.restartProxy()
}

async function removeNode(fixture: LifecycleFixture, event: LifecycleEvent): Promise<void> {
  const node = getNode(fixture, event)
  await evictPods(fixture, node)
  await waitForSpeakerProcess(node) // `powerOff` expects a Pod, and an upgrade may be replacing the last one.
  fixture.members.delete(node.name)
  await node.powerOff()
  await retryKubectl(fixture, 'delete', 'node', node.name, '--ignore-not-found')
}

/** Replaces all speakers and controllers. */
async function upgradeChart(fixture: LifecycleFixture, { id }: LifecycleEvent): Promise<void> {
  const values = `--set-string=speaker.podAnnotations.event=${id},controller.podAnnotations.event=${id}`
  await runExclusively(() => runHelm(fixture, 'upgrade', ...fixture.release, values))
  await waitForRollout(fixture, WORKLOADS.speaker)
  await waitForRollout(fixture, WORKLOADS.controller)
}

let lastExclusiveWork: Promise<unknown> = Promise.resolve()

/** Keeps the API server up while Helm runs, because an interrupted upgrade locks its release. The rollout may overlap. */
async function runExclusively(work: () => Promise<unknown>): Promise<void> {
  lastExclusiveWork = lastExclusiveWork.then(work)
  await lastExclusiveWork
}

/** The Services of the pool must keep their IPv4 address, and need a new IPv6 address. */
async function editPool(fixture: LifecycleFixture, { variant }: LifecycleEvent): Promise<void> {
  fixture.pools.revise(POOLS[variant])
  await applyObjects(fixture, fixture.pools.build(POOLS[variant]))
}

/** Returns when the Service has its addresses or is overdue, which the oracle reports. */
async function createService(fixture: LifecycleFixture, { id, variant }: LifecycleEvent): Promise<void> {
  const name = `new-${id}`
  await applyObjects(fixture, buildWebService(name, POOLS[variant], id % 2 === 0 ? 'Cluster' : 'Local'))
  const overdueMs = performance.now() + RECOVERY_MS + 1000
  while (!fixture.observer.hasAddresses(name) && performance.now() < overdueMs) await sleep(100)
}

/** Swaps the policies of a pool's first two Services, so that both policies stay in use. */
async function swapTrafficPolicies(fixture: LifecycleFixture, { variant }: LifecycleEvent): Promise<void> {
  const pool = POOLS[variant]
  for (const name of [`${pool}-0`, `${pool}-1`]) {
    const service = await retry(() => fixture.server.client.get(`${SERVICES}/${name}`))
    const isLocal = getNestedString(service, 'spec', 'externalTrafficPolicy') === 'Local'
    await applyObjects(fixture, buildWebService(name, pool, isLocal ? 'Cluster' : 'Local'))
  }
}

async function rollPods(fixture: LifecycleFixture, { id }: LifecycleEvent): Promise<void> {
  await retryKubectl(fixture, 'set', 'env', ...WORKLOADS.web, `EVENT=${id}`)
  await waitForRollout(fixture, WORKLOADS.web)
}

/**
 * Delays writes by 3 or 4 s with an admission webhook that hangs and fails open, and creates a Service meanwhile. Only
 * the writes of Pods are delayed, because the kubelets of this cluster give up on a heartbeat after 2 s.
 */
async function slowDownApiServer(fixture: LifecycleFixture, event: LifecycleEvent): Promise<void> {
  const listener = createServer((socket) => socket.on('error', () => {}).resume()).listen(WEBHOOK_PORT, '127.0.0.1')
  await once(listener, 'listening')
  const webhook = {
    name: 'hangs.example.com',
    admissionReviewVersions: ['v1'],
    sideEffects: 'None',
    failurePolicy: 'Ignore',
    timeoutSeconds: 3 + event.variant,
    clientConfig: { url: `https://127.0.0.1:${WEBHOOK_PORT}/` },
    rules: [{ apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources: ['*/*'] }],
    matchConditions: [{ name: 'pods', expression: '"system:serviceaccounts" in request.userInfo.groups' }],
  }
  const configuration = {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'hangs' },
    webhooks: [webhook],
  }
  await applyObjects(fixture, configuration)
  await sleep(API_FAULT_MS)
  await createService(fixture, event)
  await fixture.server.client.delete(configuration)
  listener.close()
}

/** The API server hangs, and is then restarted. */
async function stopApiServer({ server, members }: LifecycleFixture): Promise<void> {
  await runExclusively(async () => {
    server.pause()
    await sleep(API_FAULT_MS)
    await server.restart()
  })
  // The backoff of kube-proxy's informers would leave its rules outdated for most of the time that Services have to recover.
  for (const node of members.values()) node.restartProxy()
}

async function crashSpeaker(fixture: LifecycleFixture, event: LifecycleEvent): Promise<void> {
  await flushNeighborCache(fixture)
  signalAll(listContainerPids(getNode(fixture, event), 'speaker'), 'SIGKILL')
}

/** The speakers stall together again and again, as virtual machines on an overloaded host do. */
async function stallAllSpeakers(fixture: LifecycleFixture, { variant }: LifecycleEvent): Promise<void> {
  for (let stall = 0; stall < 10; stall++) {
    await flushNeighborCache(fixture)
    await stallSpeakers([...fixture.members.values()], 500)
    await sleep(variant === 0 ? 100 : 500)
  }
}

async function stallSpeakers(nodes: readonly ClusterNode[], durationMs: number): Promise<void> {
  const pids = nodes.flatMap((node) => listContainerPids(node, 'speaker'))
  signalAll(pids, 'SIGSTOP')
  await sleep(durationMs)
  signalAll(pids, 'SIGCONT')
}

/** Makes the client depend on the speakers' replies, like a new client. Pending lookups keep their queued packets. */
async function flushNeighborCache({ client }: LifecycleFixture): Promise<void> {
  await client.run(['ip', 'neigh', 'flush', 'dev', 'eth0', 'nud', 'reachable', 'nud', 'stale', 'nud', 'delay'])
}

function signalAll(pids: readonly number[], signal: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal)
    } catch {
      // An upgrade has replaced this speaker.
    }
  }
}

/** Takes the node's switch port down three times. */
async function flapLink(fixture: LifecycleFixture, event: LifecycleEvent): Promise<void> {
  const { name } = getNode(fixture, event)
  for (const state of ['down', 'up', 'down', 'up', 'down', 'up']) {
    await sleep(event.variant === 0 ? 700 : 2000)
    await run(['ip', 'link', 'set', name, state])
  }
}

async function restartRouter(fixture: LifecycleFixture): Promise<void> {
  await fixture.router.stop()
  await sleep(HOLD_MS)
  await fixture.router.start(buildRouterConfig(fixture))
}

/**
 * Deletes all Services and pools, and restores them in one of the two orders of docs/guides/backup.md: the pools first
 * while the controllers are stopped, or the Services first while they run, as Velero does.
 */
async function restoreBackup(fixture: LifecycleFixture, { variant }: LifecycleEvent): Promise<void> {
  const { client } = fixture.server
  const { items } = await client.list(`${SERVICES}?fieldSelector=spec.type=LoadBalancer`)
  const services = items.map(({ metadata: { name, annotations = {} }, spec, status }) => {
    const { selector, ports, type, ipFamilyPolicy, externalTrafficPolicy, allocateLoadBalancerNodePorts } =
      asRecord(spec)
    const object: Manifest = {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name, annotations },
      spec: { selector, ports, type, ipFamilyPolicy, externalTrafficPolicy, allocateLoadBalancerNodePorts },
    }
    return { object, status }
  })
  const pools = POOLS.map((pool) => fixture.pools.build(pool))
  for (const object of [...services.map((service) => service.object), ...pools]) await client.delete(object)
  await sleep(HOLD_MS)
  const restoreServices = async () => {
    for (const { object, status } of services) await client.patchStatus(await client.create(object), status)
  }
  if (variant === 0) {
    await runWithoutControllers(fixture, async () => {
      await applyObjects(fixture, ...pools)
      await restoreServices()
    })
  } else {
    await restoreServices()
    await sleep(HOLD_MS)
    await applyObjects(fixture, ...pools)
  }
}

/** Excludes an upgrade, which would start the controllers again. */
async function runWithoutControllers(fixture: LifecycleFixture, work: () => Promise<void>): Promise<void> {
  const pods = ['pod', '--namespace=metallb-system', '--selector=app.kubernetes.io/component=controller']
  await runExclusively(async () => {
    await retryKubectl(fixture, 'scale', ...WORKLOADS.controller, '--replicas=0')
    await retryKubectl(fixture, 'wait', '--for=delete', ...pods)
    await work()
    await retryKubectl(fixture, 'scale', ...WORKLOADS.controller, '--replicas=2')
  })
}
