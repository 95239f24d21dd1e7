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

/** A clock that runs five times as fast. Request timeouts are not affected. */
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

/** Streams an endless list, except for requests with `limit=1`. */
const endless: Answer = (response) => {
  if (response.req.url?.includes('limit=1')) return listed(response)
  const items = Buffer.from(`{"metadata":{"name":"p"},"spec":{"addresses":["${'x'.repeat(1000)}"]}},`.repeat(1000))
  const send = () => {
    while (!response.destroyed && response.write(items));
  }
  response.on('drain', send).write('{"items":[')
  send()
}

/**
 * Starts a fake API server whose Lease is always freshly renewed. `handler` serves lists of `resource`; all other lists
 * are empty.
 */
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
    assert.ok(performance.now() < endMs, `timed out waiting for ${String(holds)}`)
    await sleep(20)
  }
}

const CASES: readonly (readonly [string, string, Answer, string, RegExp])[] = [
  [
    'listing pools is forbidden',
    'ipaddresspools',
    refusal(403),
    'credentialsRefused',
    /does not let us read .+: no \(status 403\)$/,
  ],
  [
    'listing pools fails with status 500',
    'ipaddresspools',
    refusal(500),
    'clusterUnreachable',
    /cannot be read: no \(status 500\)$/,
  ],
  [
    'listing pools gets no response',
    'ipaddresspools',
    () => {},
    'clusterUnreachable',
    /cannot be read: nothing came for 1 s$/,
  ],
  [
    'the list of pools never ends',
    'ipaddresspools',
    endless,
    'clusterUnreachable',
    /cannot be read: it sends more than 16 MiB$/,
  ],
  [
    'listing GlobalServices fails with status 500',
    'globalservices',
    refusal(500),
    'clusterUnreachable',
    /cannot be read: no \(status 500\)$/,
  ],
]

test('RemoteClusterManager does not block reconciling on a cluster whose Lease is renewed but whose objects are unreadable', {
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

test('readRemoteMemberStatuses drops the address of a cluster without the GlobalService, because it may have been reassigned', async () => {
  const { server, url } = await cluster('globalservices', listed)
  const common = { self: 'a', namespace: 'metallb-system', clock: hurried, log: createLog('none') }
  const others = new OtherClusters({ ...common, onChange: () => {} })
  const borders = { services: [], nodes: [], around: () => [] }
  const known = [{ family: 'ipv4', bits: 1n }] as const
  const asked = { key: 'default/shop', fingerprints: {}, shared: [], addresses: new Map([['b', known]]) }
  const addresses = () => hear({ others, borders }, asked, ['b']).addresses.get('b')
  try {
    others.take([{ type: 'applied', object: secretFor(url) }])
    assert.deepEqual(addresses(), known, 'the last known address must be kept until the cluster is read')
    await until(() => others.get('b')?.isAlive === true)
    assert.deepEqual(addresses(), [])
  } finally {
    others.close()
    server.closeAllConnections()
    server.close()
  }
})
