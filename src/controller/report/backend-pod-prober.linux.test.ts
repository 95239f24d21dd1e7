// SPDX-License-Identifier: Apache-2.0
/** The Pods are simulated by loopback servers. An end-to-end test covers real Pods. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, Socket, type TcpSocketConnectOpts } from 'node:net'
import { after, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { buildCoreObject, buildNodeObject } from '../../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { streamList } from '../../../test/framework/fake/list-stream.ts'
import { explainBackendPods, findClosedTargetPorts } from '../../diagnostics/backend-checks.ts'
import type { KubeApi } from '../../kube/api.ts'
import { systemClock } from '../../lib/clock.ts'
import { OperationalError } from '../../lib/errors.ts'
import { getNestedField } from '../../lib/unstructured.ts'
import { parseNode } from '../../model/node/node.ts'
import { createBackendPodProber, MAX_POD_CHECKED_SERVICES_PER_QUERY } from './backend-pod-prober.ts'

/** Avoids 127.0.0.1, where other processes may be listening. */
const HOST = '127.0.32.1'
const server = createServer((socket) => socket.destroy()).listen(0, HOST)
await once(server, 'listening')
after(() => server.close())
const OPEN = Number(getNestedField(server.address(), 'port'))
const NOW = '2027-01-01T00:00:00Z'
const NODES = ['n1', 'n2'].map((name) =>
  parseNode({ ...buildNodeObject(name, { name }), spec: { unschedulable: true } }),
)

const buildPod = (status: object, spec: object = {}) => ({ metadata: { name: 'p' }, spec, status })
const buildReadyPod = (...ports: readonly object[]) => {
  return buildPod({ podIP: HOST, conditions: [{ type: 'Ready', status: 'True' }] }, { containers: [{ ports }] })
}
/** Builds a ready Pod that listens on no port. */
const buildWorkerPod = (lastTransitionTime: string) => ({
  ...buildPod({ podIP: '127.0.32.2', conditions: [{ type: 'Ready', status: 'True', lastTransitionTime }] }),
  metadata: { name: 'worker' },
})
const buildPendingPod = (message: string, spec = {}) =>
  buildPod({ conditions: [{ type: 'PodScheduled', status: 'False', message }] }, spec)
const HTTP = { name: 'http', containerPort: OPEN, protocol: 'TCP' }
const buildUdpPort = (containerPort: number) => ({ containerPort, protocol: 'UDP' })
const buildService = (name: string, port: object = {}, namespace = 'shop') => {
  const spec = { selector: { app: 'web' }, ports: [{ protocol: 'TCP', port: 2, ...port }] }
  return buildCoreObject('Service', name, { spec }, { namespace })
}
const createApi = (stream: KubeApi['stream']): KubeApi => ({ stream, request: () => assert.fail(), close() {} })

const CASES: Readonly<{ name: string; items: readonly object[]; port: object; expected: RegExp }>[] = [
  {
    name: 'Pod check reports ready Pods and an open target port',
    items: [buildReadyPod(), buildPod({})],
    port: { targetPort: OPEN },
    expected: /^true 1 of 2 is ready,true a Pod answers on port \d+$/,
  },
  {
    name: 'Pod check names the one of five ready Pods that does not listen',
    items: [...Array.from({ length: 4 }, () => buildReadyPod()), buildWorkerPod('2020-01-01T00:00:00Z')],
    port: { targetPort: OPEN },
    expected: /false Pod worker is ready, but refuses connections on port \d+.*spec\.selector/,
  },
  {
    name: 'Pod check gives a Pod that has just become ready time to listen',
    items: [buildWorkerPod(NOW), buildReadyPod()],
    port: { targetPort: OPEN },
    expected: /true a Pod answers on port \d+$/,
  },
  {
    name: 'Pod check ignores a Pod without the named target port, which is no endpoint',
    items: [buildWorkerPod('2020-01-01T00:00:00Z'), buildReadyPod(HTTP)],
    port: { targetPort: 'http' },
    expected: /true a Pod answers on port http$/,
  },
  {
    name: 'Pod check points to the readiness probe of a Pod that is not ready',
    items: [buildPod({})],
    port: {},
    expected: /p is not ready\. Check its readiness probe/,
  },
  {
    name: 'Pod check resolves a named target port',
    items: [buildReadyPod(HTTP)],
    port: { targetPort: 'http' },
    expected: /true a Pod answers on port http$/,
  },
  {
    name: 'Pod check reports a target port name that no Pod declares',
    items: [buildReadyPod(HTTP)],
    port: { targetPort: 'web' },
    expected: /false No Pod has a port named "web"/,
  },
  {
    name: 'Pod check reports that the Pods listen on a different port than the target port',
    items: [buildReadyPod(HTTP)],
    port: { targetPort: 1 },
    expected: /false No Pod answers on port 1, but one answers on port \d+/,
  },
  {
    name: 'Pod check reports that the Pods listen on the Service port instead of the target port',
    items: [buildReadyPod()],
    port: { port: OPEN, targetPort: 1 },
    expected: /false .* but one answers on port \d+/,
  },
  {
    name: 'Pod check does not probe UDP ports',
    items: [buildReadyPod()],
    port: { protocol: 'UDP' },
    expected: /^true 1 of 1 is ready$/,
  },
  {
    name: 'Pod check reports a UDP target port if the Pods declare only another one',
    items: [buildReadyPod(buildUdpPort(8080))],
    port: { protocol: 'UDP', port: 53 },
    expected: /false No Pod declares port 53\/UDP/,
  },
  {
    name: 'Pod check reports a UDP target port name that no Pod declares',
    items: [buildReadyPod()],
    port: { protocol: 'UDP', targetPort: 'dns' },
    expected: /false No Pod declares port "dns"\/UDP/,
  },
  ...[
    { name: 'a declared UDP port', items: [buildReadyPod(buildUdpPort(8080), buildUdpPort(53))] },
    { name: 'Pods that declare only TCP ports', items: [buildReadyPod(HTTP)] },
    {
      name: 'a UDP port that is declared without its protocol',
      items: [buildReadyPod(buildUdpPort(8080), { containerPort: 53, protocol: 'TCP' })],
    },
    { name: 'one Pod that declares no ports', items: [buildReadyPod(buildUdpPort(8080)), buildReadyPod()] },
    {
      name: 'a Pod with more UDP ports than are read',
      items: [buildReadyPod(...Array.from({ length: 30 }, (_, at) => buildUdpPort(30 + at)))],
    },
  ].map(({ name, items }) => ({
    name: `Pod check raises no alarm for ${name}`,
    items,
    port: { protocol: 'UDP', port: 53 },
    expected: /^true [^,]+ ready$/,
  })),
  {
    name: 'Pod check does not resolve a hostname in podIP',
    items: [{ ...buildReadyPod(), status: { ...buildReadyPod().status, podIP: 'localhost' } }],
    port: {},
    expected: /ready$/,
  },
  {
    name: 'Pod check reports that no Pod matches the selector',
    items: [],
    port: {},
    expected: /^false No Pod in namespace shop has the labels app=web\. Start such a Pod, .* spec\.selector\.$/,
  },
  {
    name: 'Pod check reports an image pull error',
    items: [buildPod({ containerStatuses: [{ state: { waiting: { reason: 'ErrImagePull' } } }] })],
    port: {},
    expected: /p is in ErrImagePull/,
  },
  {
    name: 'Pod check reports a Pod that is pending on a cordoned node',
    items: [buildPendingPod('2 node(s) were unschedulable', { nodeSelector: { name: 'n2' } })],
    port: {},
    expected: /^false Its Pod p is Pending, because n2 is cordoned\. Run: kubectl uncordon n2$/,
  },
  {
    name: "Pod check quotes the scheduler's message for an unschedulable Pod",
    items: [buildPendingPod('2 Insufficient cpu')],
    port: {},
    expected: /The scheduler says "2 Insufficient cpu"\.$/,
  },
]
for (const { name, items, port, expected } of CASES) {
  test(name, async () => {
    const backends = (
      await createBackendPodProber(
        createApi(() => streamList(items)),
        { ...systemClock, wallMs: () => Date.parse(NOW) },
      )([buildService('web', port)])
    ).get('shop/web')
    assert.ok(backends)
    assert.match(
      explainBackendPods(backends, NODES, { namespace: 'shop', clusterFamilies: ['ipv4'] })
        .map(({ ok, text }) => `${ok} ${text}`)
        .join(),
      expected,
    )
  })
}

const stall = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 350)

test('BackendPodProber finds an open port although the process stalls for longer than the connect timeout', async (t) => {
  const connect = t.mock.method(Socket.prototype, 'connect', function (this: Socket, options: TcpSocketConnectOpts) {
    connect.mock.restore()
    return this.connect(options).once('connectionAttempt', stall)
  })
  const read = createBackendPodProber(
    createApi(() => streamList([buildReadyPod()])),
    new SimClock(),
  )
  await setImmediate() // From here, the event loop runs its timers before it polls the socket.
  const backends = await read([buildService('web', { targetPort: OPEN })])
  assert.match(JSON.stringify(backends.get('shop/web')), /"result":"open"/)
})

test('BackendPodProber bounds the number of requests for many Services and concurrent queries', async () => {
  let requests = 0
  const read = createBackendPodProber(
    createApi(() => (requests++, streamList([]))),
    systemClock,
  )
  const services = Array.from({ length: 1000 }, (_, at) => buildService(`web-${at}`))
  await Promise.all(Array.from({ length: 20 }, () => read(services)))
  assert.equal(requests, MAX_POD_CHECKED_SERVICES_PER_QUERY)
})

test('BackendPodProber returns no results without permission to list Pods', async () => {
  const read = createBackendPodProber(
    createApi(() => {
      throw new OperationalError({ code: 'forbidden' }, 'no')
    }),
    systemClock,
  )
  assert.equal((await read([buildService('web')])).size, 0)
})

const createServices = (namespace: string, count: number) =>
  Array.from({ length: count }, (_, at) => buildService(`web-${at}`, {}, namespace))

test('BackendPodProber limits the size of a cached Pod even if every field of the Pod is huge', async () => {
  const huge = 'x'.repeat(100_000)
  const status = {
    podIP: huge,
    conditions: [{ type: 'PodScheduled', status: 'False', message: huge }],
    containerStatuses: [{ state: { waiting: { reason: huge } } }],
  }
  const ports = [{ ...HTTP, name: huge }, ...Array.from({ length: 1000 }, () => HTTP)]
  const item = {
    ...buildPod(status, { nodeSelector: { [huge]: huge }, containers: [{ ports }] }),
    metadata: { name: huge },
  }
  const api = createApi(() =>
    streamList(
      Array.from({ length: 15 }, () => item),
      'next',
    ),
  )

  const backends = (await createBackendPodProber(api, new SimClock())([buildService('web')])).get('shop/web')

  assert.deepEqual([backends?.pods.length, backends?.isComplete], [10, false])
  assert.ok(JSON.stringify(backends).length < 30_000)
})

test('BackendPodProber runs four Pod list requests at once, and aborts a slow one after 5 s', async () => {
  const clock = new SimClock()
  const slow: AbortSignal[] = []
  const api = createApi(async function* ({ path, signal }) {
    if (signal && path.includes('/tenant/')) {
      slow.push(signal)
      await once(signal, 'abort')
      throw new OperationalError({ code: 'aborted' }, 'aborted')
    }
    yield* streamList([])
  })
  const read = createBackendPodProber(api, clock)

  const starved = read(createServices('tenant', 5))
  await clock.advance(1000)
  assert.equal(slow.length, 4)

  await clock.advance(4000)
  assert.equal((await starved).size, 0)
  assert.deepEqual(
    slow.map(({ aborted }) => aborted),
    [true, true, true, true, false],
  )

  assert.ok((await read([buildService('web')])).has('shop/web'))
})

for (const { name, ports, expected } of [
  { name: 'an idle TCP port beside a working one', ports: [{ port: 1 }, { port: OPEN }], expected: ['warning'] },
  {
    name: 'an idle TCP port beside a UDP port',
    ports: [{ port: 1 }, { port: 53, protocol: 'UDP' }],
    expected: ['warning'],
  },
  { name: 'a Service all of whose ports are closed', ports: [{ port: 1 }, { port: 2 }], expected: ['error', 'error'] },
  {
    name: 'an undeclared UDP port if the Service uses all declared ones',
    ports: [53, 67].map((port) => ({ port, protocol: 'UDP' })),
    expected: [],
  },
]) {
  test(`Pod check reports ${expected.join(' and ') || 'nothing'} for ${name}`, async () => {
    const spec = { selector: { app: 'web' }, ports: ports.map((port) => ({ protocol: 'TCP', ...port })) }
    const api = createApi(() => streamList([buildReadyPod(HTTP, buildUdpPort(53))]))
    const service = buildCoreObject('Service', 'web', { spec }, { namespace: 'shop' })
    const backends = (await createBackendPodProber(api, systemClock)([service])).get('shop/web')
    assert.ok(backends)
    assert.deepEqual(
      findClosedTargetPorts('shop/web', backends).map(({ severity }) => severity),
      expected,
    )
  })
}
