// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import { test } from 'node:test'
import { waitUntil } from '../../../../../test/framework/netns/poll.ts'
import { type Clock, systemClock } from '../../../../lib/clock.ts'
import type { KubeObject } from '../../../../lib/kube-object.ts'
import { createLog } from '../../../../lib/log.ts'
import { ClusterConnectivityTracker } from './connectivity.ts'
import { readRemoteMemberStatuses } from './read-member-status.ts'
import { RemoteClusterManager } from './remote-cluster-manager.ts'

/** A clock that runs five times as fast. Request timeouts are not affected. */
const fastClock: Clock = {
  monotonicMs: () => systemClock.monotonicMs() * 5,
  wallMs: () => systemClock.wallMs(),
  after: (delayMs, fire) => systemClock.after(delayMs / 5, fire),
}

type Handler = (response: ServerResponse) => void
const sendEmptyList: Handler = (response) => response.end('{"metadata": {"resourceVersion": "1"}, "items": []}')
const createErrorHandler =
  (status: number): Handler =>
  (response) =>
    response.writeHead(status).end(JSON.stringify({ kind: 'Status', message: 'no' }))

/** Streams an endless list, except for requests with `limit=1`. */
const sendEndlessList: Handler = (response) => {
  if (response.req.url?.includes('limit=1')) return sendEmptyList(response)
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
async function startApiServer(resource: string, handler: Handler) {
  const broken = { handler }
  const server = createServer(({ url = '' }: IncomingMessage, response) => {
    if (url.includes('/leases/')) response.end(JSON.stringify({ spec: { renewTime: new Date().toISOString() } }))
    else if (url.includes(`/${resource}`)) broken.handler(response)
    else if (url.includes('watch=1')) response.flushHeaders()
    else sendEmptyList(response)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = server.address()
  assert.ok(address !== null && typeof address === 'object')
  return { broken, server, url: `http://127.0.0.1:${address.port}` }
}

function buildSecret(url: string): KubeObject {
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

const CASES: readonly (readonly [string, string, Handler, string, RegExp])[] = [
  [
    'listing pools is forbidden',
    'ipaddresspools',
    createErrorHandler(403),
    'credentialsRefused',
    /denied access to its .+: no \(status 403\)\. Restore its RBAC/,
  ],
  [
    'listing pools fails with status 500',
    'ipaddresspools',
    createErrorHandler(500),
    'clusterUnreachable',
    /cannot be read: no \(status 500\)$/,
  ],
  [
    'listing pools gets no response',
    'ipaddresspools',
    () => {},
    'clusterUnreachable',
    /cannot be read: no response from [\d.:]+ within 1 s$/,
  ],
  [
    'the list of pools never ends',
    'ipaddresspools',
    sendEndlessList,
    'clusterUnreachable',
    /cannot be read: it sends more than 16 MiB$/,
  ],
  [
    'listing GlobalServices fails with status 500',
    'globalservices',
    createErrorHandler(500),
    'clusterUnreachable',
    /cannot be read: no \(status 500\)$/,
  ],
]

test('RemoteClusterManager does not block reconciling on a cluster whose Lease is renewed but whose objects are unreadable', {
  concurrency: true,
}, async (t) => {
  const check = async ([, resource, handler, code, message]: (typeof CASES)[number]) => {
    const { broken, server, url } = await startApiServer(resource, handler)
    const common = { self: 'a', namespace: 'metallb-system', clock: fastClock, log: createLog('none') }
    const remotes = new RemoteClusterManager({ ...common, onChange: () => {} })
    const connectivity = new ClusterConnectivityTracker(fastClock, common.log)

    try {
      remotes.applyEvents([{ type: 'applied', object: buildSecret(url) }])
      await waitUntil(() => message.test(remotes.getProblem('b')?.message ?? ''))
      await waitUntil(() => remotes.hasSynced)
      connectivity.update(remotes)
      assert.equal(remotes.getProblem('b')?.code, code)
      assert.deepEqual([remotes.get('b')?.isAlive, connectivity.all.get('b')?.isReachable], [false, false])

      broken.handler = sendEmptyList
      await waitUntil(() => remotes.get('b')?.isAlive === true && remotes.getProblem('b') === null)
    } finally {
      remotes.close()
      server.closeAllConnections()
      server.close()
    }
  }

  await Promise.all(CASES.map((one) => t.test(one[0], () => check(one))))
})

test('readRemoteMemberStatuses drops the address of a cluster without the GlobalService, because it may have been reassigned', async () => {
  const { server, url } = await startApiServer('globalservices', sendEmptyList)
  const common = { self: 'a', namespace: 'metallb-system', clock: fastClock, log: createLog('none') }
  const remotes = new RemoteClusterManager({ ...common, onChange: () => {} })
  const allowlist = { services: [], nodes: [], findProtectedNetworks: () => [] }
  const known = [{ family: 'ipv4', bits: 1n }] as const
  const query = {
    probeAddresses: new Map(),
    key: 'default/shop',
    fingerprints: {},
    shared: [],
    addresses: new Map([['b', known]]),
  }
  const readAddresses = () => readRemoteMemberStatuses({ remotes, allowlist }, query, ['b']).addresses.get('b')

  try {
    remotes.applyEvents([{ type: 'applied', object: buildSecret(url) }])
    assert.deepEqual(readAddresses(), known, 'the last known address must be kept until the cluster is read')

    await waitUntil(() => remotes.get('b')?.isAlive === true)
    assert.deepEqual(readAddresses(), [])
  } finally {
    remotes.close()
    server.closeAllConnections()
    server.close()
  }
})
