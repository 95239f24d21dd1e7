// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Clock, systemClock } from '../../../lib/clock.ts'
import { createLog } from '../../../lib/log.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { ClusterStates } from '../cluster-states.ts'
import { hear } from './hear.ts'
import { OtherClusters } from './other-clusters.ts'

/** Time passes five times as fast, except for the time limits of requests. */
const hurried: Clock = {
  monotonicMs: () => systemClock.monotonicMs() * 5,
  wallMs: () => systemClock.wallMs(),
  after: (delayMs, fire) => systemClock.after(delayMs / 5, fire),
}

type Answer = (response: ServerResponse) => void
const listed: Answer = (response) => response.end('{"metadata": {"resourceVersion": "1"}, "items": []}')
const refusal =
  (status: number): Answer =>
  (response) =>
    response.writeHead(status).end(JSON.stringify({ kind: 'Status', message: 'no' }))

/** A list without end, except for who asks for one object. */
const endless: Answer = (response) => {
  if (response.req.url?.includes('limit=1')) return listed(response)
  const items = Buffer.from(`{"metadata":{"name":"p"},"spec":{"addresses":["${'x'.repeat(1000)}"]}},`.repeat(1000))
  const send = () => {
    while (!response.destroyed && response.write(items));
  }
  response.on('drain', send).write('{"items":[')
  send()
}

/** An API server whose Lease is renewed all the time. `answer` is for lists of this resource; others are empty. */
async function cluster(resource: string, answer: Answer) {
  const broken = { answer }
  const server = createServer(({ url = '' }: IncomingMessage, response) => {
    if (url.includes('/leases/')) response.end(JSON.stringify({ spec: { renewTime: new Date().toISOString() } }))
    else if (url.includes(`/${resource}`)) broken.answer(response)
    else if (url.includes('watch=1')) response.flushHeaders()
    else listed(response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = server.address()
  assert.ok(address !== null && typeof address === 'object')
  return { broken, server, url: `http://127.0.0.1:${address.port}` }
}

function secretFor(url: string): KubeObject {
  const config = {
    clusters: [{ name: 'b', cluster: { server: url } }],
    contexts: [{ name: 'b', context: { cluster: 'b', user: '' } }],
    'current-context': 'b',
  }
  const labels = { 'fleet.metallb.io/cluster': 'b' }
  const metadata = { name: 'cluster-b', namespace: 'metallb-system', labels, annotations: {} }
  const kubeconfig = Buffer.from(JSON.stringify(config)).toString('base64')
  return { apiVersion: 'v1', kind: 'Secret', metadata, data: { kubeconfig } }
}

async function until(holds: () => boolean): Promise<void> {
  const endMs = performance.now() + 20_000
  while (!holds()) {
    assert.ok(performance.now() < endMs, `this never came true: ${String(holds)}`)
    await sleep(20)
  }
}

const CASES: readonly (readonly [string, string, Answer, string, RegExp])[] = [
  [
    'pools are refused',
    'ipaddresspools',
    refusal(403),
    'credentialsRefused',
    /does not let us read .+: no \(status 403\)$/,
  ],
  ['pools are an error', 'ipaddresspools', refusal(500), 'clusterUnreachable', /cannot be read: no \(status 500\)$/],
  ['pools never arrive', 'ipaddresspools', () => {}, 'clusterUnreachable', /cannot be read: nothing came for 1 s$/],
  ['pools never end', 'ipaddresspools', endless, 'clusterUnreachable', /cannot be read: it sends more than 16 MiB$/],
  [
    'GlobalServices are an error',
    'globalservices',
    refusal(500),
    'clusterUnreachable',
    /cannot be read: no \(status 500\)$/,
  ],
]

test('a cluster whose Lease lives, but whose objects cannot be read, delays no decision for ever', {
  concurrency: true,
}, async (t) => {
  const check = async ([, resource, answer, code, message]: (typeof CASES)[number]) => {
    const { broken, server, url } = await cluster(resource, answer)
    const common = { self: 'a', namespace: 'metallb-system', clock: hurried, log: createLog('none') }
    const others = new OtherClusters({ ...common, onChange: () => {} })
    const states = new ClusterStates(hurried, common.log)
    try {
      others.take([{ type: 'applied', object: secretFor(url) }])
      await until(() => message.test(others.problemOf('b')?.message ?? ''))
      await until(() => others.isSettled)
      states.compare(others)
      assert.equal(others.problemOf('b')?.code, code)
      assert.deepEqual([others.get('b')?.isAlive, states.all.get('b')?.isReached], [false, false])
      broken.answer = listed
      await until(() => others.get('b')?.isAlive === true && others.problemOf('b') === null)
    } finally {
      others.close()
      server.closeAllConnections()
      server.close()
    }
  }
  await Promise.all(CASES.map((one) => t.test(one[0], () => check(one))))
})

test('a cluster without the GlobalService gets no more clients: somebody else there may have the address now', async () => {
  const { server, url } = await cluster('globalservices', listed)
  const common = { self: 'a', namespace: 'metallb-system', clock: hurried, log: createLog('none') }
  const others = new OtherClusters({ ...common, onChange: () => {} })
  const borders = { services: [], nodes: [], around: () => [] }
  const known = [{ family: 'ipv4', bits: 1n }] as const
  const asked = { key: 'default/shop', fingerprints: {}, shared: [], addresses: new Map([['b', known]]) }
  const addresses = () => hear({ others, borders }, asked, ['b']).addresses.get('b')
  try {
    others.take([{ type: 'applied', object: secretFor(url) }])
    assert.deepEqual(addresses(), known, 'as long as nobody knows')
    await until(() => others.get('b')?.isAlive === true)
    assert.deepEqual(addresses(), [])
  } finally {
    others.close()
    server.closeAllConnections()
    server.close()
  }
})
