// SPDX-License-Identifier: Apache-2.0
/** The Pods are simulated by loopback servers. An end-to-end test covers real Pods. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { after, test } from 'node:test'
import { core, node } from '../../../../test/model/objects.ts'
import { SimClock } from '../../../../test/sim/clock.ts'
import { streamList } from '../../../../test/sim/list-stream.ts'
import { podFacts } from '../../../advice/pods.ts'
import type { KubeApi } from '../../../kube/api.ts'
import { systemClock } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { fieldAt } from '../../../lib/unchecked.ts'
import { parseNode } from '../../../model/node.ts'
import { MOST_SERVICES, podReader } from './pod-reader.ts'

/** Avoids 127.0.0.1, where other processes may be listening. */
const HOST = '127.0.32.1'
const server = createServer((socket) => socket.destroy()).listen(0, HOST)
await once(server, 'listening')
after(() => server.close())
const OPEN = Number(fieldAt(server.address(), 'port'))
const NODES = ['n1', 'n2'].map((name) => parseNode({ ...node(name, { name }), spec: { unschedulable: true } }))

const pod = (status: object, spec: object = {}) => ({ metadata: { name: 'p' }, spec, status })
const ready = (...ports: readonly object[]) => {
  return pod({ podIP: HOST, conditions: [{ type: 'Ready', status: 'True' }] }, { containers: [{ ports }] })
}
const pending = (message: string, spec = {}) =>
  pod({ conditions: [{ type: 'PodScheduled', status: 'False', message }] }, spec)
const HTTP = { name: 'http', containerPort: OPEN, protocol: 'TCP' }
const service = (name: string, port: object = {}, namespace = 'shop') => {
  const spec = { selector: { app: 'web' }, ports: [{ protocol: 'TCP', port: 2, ...port }] }
  return core('Service', name, { spec }, { namespace })
}
const createApi = (stream: KubeApi['stream']): KubeApi => ({ stream, request: () => assert.fail(), close() {} })

const CASES: [name: string, pods: readonly object[], port: object, said: RegExp][] = [
  [
    'Pod check reports ready Pods and an open target port',
    [ready(), pod({})],
    { targetPort: OPEN },
    /^true 1 of 2 is ready,true a Pod answers on port \d+$/,
  ],
  ['Pod check resolves a named target port', [ready(HTTP)], { targetPort: 'http' }, /true a Pod answers on port http$/],
  [
    'Pod check reports a target port name that no Pod declares',
    [ready(HTTP)],
    { targetPort: 'web' },
    /false no Pod has a port with the name "web"/,
  ],
  [
    'Pod check reports that the Pods listen on a different port than the target port',
    [ready(HTTP)],
    { targetPort: 1 },
    /false no Pod answers on port 1, but on port \d+/,
  ],
  [
    'Pod check reports that the Pods listen on the Service port instead of the target port',
    [ready()],
    { port: OPEN, targetPort: 1 },
    /false .* but on port \d+/,
  ],
  ['Pod check does not probe UDP ports', [ready()], { protocol: 'UDP' }, /^true 1 of 1 is ready$/],
  [
    'Pod check does not resolve a hostname in podIP',
    [{ ...ready(), status: { ...ready().status, podIP: 'localhost' } }],
    {},
    /ready$/,
  ],
  ['Pod check reports that no Pod matches the selector', [], {}, /^false no Pod has the labels app=web/],
  [
    'Pod check reports an image pull error',
    [pod({ containerStatuses: [{ state: { waiting: { reason: 'ErrImagePull' } } }] })],
    {},
    /p is in ErrImagePull/,
  ],
  [
    'Pod check reports a Pod that is pending on a cordoned node',
    [pending('2 node(s) were unschedulable', { nodeSelector: { name: 'n2' } })],
    {},
    /^false its Pod p is Pending: n2 is cordoned: run kubectl uncordon n2$/,
  ],
  [
    "Pod check quotes the scheduler's message for an unschedulable Pod",
    [pending('2 Insufficient cpu')],
    {},
    /the scheduler says "2 Insufficient cpu"$/,
  ],
]
for (const [name, items, port, said] of CASES) {
  test(name, async () => {
    const behind = (
      await podReader(
        createApi(() => streamList(items)),
        systemClock,
      )([service('web', port)])
    ).get('shop/web')
    assert.ok(behind)
    assert.match(
      podFacts(behind, NODES)
        .map(({ holds, text }) => `${holds} ${text}`)
        .join(),
      said,
    )
  })
}

test('PodReader bounds the number of requests for many Services and concurrent queries', async () => {
  let requests = 0
  const read = podReader(
    createApi(() => (requests++, streamList([]))),
    systemClock,
  )
  const services = Array.from({ length: 1000 }, (_, at) => service(`web-${at}`))
  await Promise.all(Array.from({ length: 20 }, () => read(services)))
  assert.equal(requests, MOST_SERVICES)
})

test('PodReader returns no results without permission to list Pods', async () => {
  const read = podReader(
    createApi(() => {
      throw new Fault({ code: 'forbidden' }, 'no')
    }),
    systemClock,
  )
  assert.equal((await read([service('web')])).size, 0)
})

const createServices = (namespace: string, count: number) =>
  Array.from({ length: count }, (_, at) => service(`web-${at}`, {}, namespace))

test('PodReader bounds the cached size of Pods that are huge in every field', async () => {
  const huge = 'x'.repeat(100_000)
  const status = {
    podIP: huge,
    conditions: [{ type: 'PodScheduled', status: 'False', message: huge }],
    containerStatuses: [{ state: { waiting: { reason: huge } } }],
  }
  const ports = [{ ...HTTP, name: huge }, ...Array.from({ length: 1000 }, () => HTTP)]
  const item = { ...pod(status, { nodeSelector: { [huge]: huge }, containers: [{ ports }] }), metadata: { name: huge } }
  const api = createApi(() =>
    streamList(
      Array.from({ length: 15 }, () => item),
      'next',
    ),
  )
  const backends = (await podReader(api, new SimClock())([service('web')])).get('shop/web')
  assert.deepEqual([backends?.pods.length, backends?.isAll], [10, false])
  assert.ok(JSON.stringify(backends).length < 30_000)
})

test('PodReader does not let many Services in one namespace displace a Service in another', async () => {
  const read = podReader(
    createApi(() => streamList([])),
    new SimClock(),
  )
  const found = await read([...createServices('tenant', 1000), service('web')])
  assert.ok(found.has('shop/web'))
  assert.equal(found.size, MOST_SERVICES)
})

test('PodReader aborts slow lists in one namespace and does not let them delay another', async () => {
  const clock = new SimClock()
  const slow: AbortSignal[] = []
  const api = createApi(async function* ({ path, signal }) {
    if (signal && path.includes('/tenant/')) {
      slow.push(signal)
      await once(signal, 'abort')
      throw new Fault({ code: 'aborted' }, 'aborted')
    }
    yield* streamList([])
  })
  const read = podReader(api, clock)
  const starved = read(createServices('tenant', MOST_SERVICES))
  assert.ok((await read([service('web')])).has('shop/web'))
  assert.equal(slow.length, 2)
  await clock.advance(5000)
  assert.equal((await starved).size, 0)
  assert.deepEqual(
    slow.map(({ aborted }) => aborted),
    [true, true, false, false],
  )
})
