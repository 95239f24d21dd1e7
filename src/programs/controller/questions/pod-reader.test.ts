// SPDX-License-Identifier: Apache-2.0
/** The Pods are servers on loopback. test/cluster-whole/mistakes.long.test.ts has real ones. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { after, test } from 'node:test'
import { core, node } from '../../../../test/model/objects.ts'
import { podFacts } from '../../../advice/pods.ts'
import { systemClock } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { fieldAt } from '../../../lib/unchecked.ts'
import { parseNode } from '../../../model/node.ts'
import { MOST_SERVICES, podReader } from './pod-reader.ts'

/** Not 127.0.0.1, where other programs may listen. */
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
const service = (name: string, port: object = {}) => {
  const spec = { selector: { app: 'web' }, ports: [{ protocol: 'TCP', port: 2, ...port }] }
  return core('Service', name, { spec }, { namespace: 'shop' })
}

const CASES: [name: string, pods: readonly object[], port: object, said: RegExp][] = [
  ['all is well', [ready(), pod({})], { targetPort: OPEN }, /^true 1 of 2 is ready,true a Pod answers on port \d+$/],
  ['a port by its name', [ready(HTTP)], { targetPort: 'http' }, /true a Pod answers on port http$/],
  ['a name that no Pod has', [ready(HTTP)], { targetPort: 'web' }, /false no Pod has a port with the name "web"/],
  [
    'the Pods listen on another port',
    [ready(HTTP)],
    { targetPort: 1 },
    /false no Pod answers on port 1, but on port \d+/,
  ],
  ['they listen on the port of the Service', [ready()], { port: OPEN, targetPort: 1 }, /false .* but on port \d+/],
  ['UDP is not tried', [ready()], { protocol: 'UDP' }, /^true 1 of 1 is ready$/],
  [
    'a name in place of an address is not looked up',
    [{ ...ready(), status: { ...ready().status, podIP: 'localhost' } }],
    {},
    /ready$/,
  ],
  ['no Pod', [], {}, /^false no Pod has the labels app=web/],
  [
    'an image is missing',
    [pod({ containerStatuses: [{ state: { waiting: { reason: 'ErrImagePull' } } }] })],
    {},
    /p is in ErrImagePull/,
  ],
  [
    'its node is cordoned',
    [pending('2 node(s) were unschedulable', { nodeSelector: { name: 'n2' } })],
    {},
    /^false its Pod p is Pending: n2 is cordoned: run kubectl uncordon n2$/,
  ],
  ['no node has room', [pending('2 Insufficient cpu')], {}, /the scheduler says "2 Insufficient cpu"$/],
]
for (const [name, items, port, said] of CASES) {
  test(name, async () => {
    const behind = (await podReader({ request: async () => ({ items }) }, systemClock)([service('web', port)])).get(
      'shop/web',
    )
    assert.ok(behind)
    assert.match(
      podFacts(behind, NODES)
        .map(({ holds, text }) => `${holds} ${text}`)
        .join(),
      said,
    )
  })
}

test('many Services and many questions cause few requests', async () => {
  let requests = 0
  const read = podReader({ request: async () => void requests++ }, systemClock)
  const services = Array.from({ length: 1000 }, (_, at) => service(`web-${at}`))
  await Promise.all(Array.from({ length: 20 }, () => read(services)))
  assert.equal(requests, MOST_SERVICES)
})

test('without the right to list Pods, nothing is said', async () => {
  const read = podReader({ request: () => Promise.reject(new Fault({ code: 'forbidden' }, 'no')) }, systemClock)
  assert.equal((await read([service('web')])).size, 0)
})
