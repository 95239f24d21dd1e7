// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { type KubeApi, KubeError, type KubeErrorCode, type KubeRequest } from '../../kube/api.ts'
import { createLog } from '../../lib/log.ts'
import { parseIp } from '../../net/ip.ts'
import { createNodeDiscovery, type SpeakerDiscovery, SpeakerPodDiscovery } from './discovery.ts'

const LOCAL = { node: 'node-1', address: '192.0.2.1' }
const MINUTE_MS = 60_000

function buildNode(name: string, ...addresses: readonly string[]) {
  return { name, addresses: addresses.flatMap((text) => parseIp(text) ?? []) }
}
const NODES = [
  buildNode('node-1', '192.0.2.1', '2001:db8::1'),
  buildNode('node-2', '192.0.2.2', '2001:db8::2'),
  buildNode('node-3', '2001:db8::3', '192.0.2.3', '192.0.2.33'),
  buildNode('node-4'),
]

function buildPod(nodeName: string, status: object): object {
  return { metadata: { name: `speaker-${nodeName}`, namespace: 'metallb-system' }, spec: { nodeName }, status }
}
const buildDualStackStatus = (ip: string, other: string) => ({
  phase: 'Running',
  podIP: ip,
  podIPs: [{ ip }, { ip: other }],
})

type FakeResponse = readonly unknown[] | KubeErrorCode | 'hangs' | 'is cut'

/** A fake API server that serves the given Pod list responses in order, and then repeats the last one. */
class FakePodApi implements KubeApi {
  readonly requests: KubeRequest[] = []
  readonly #responses: FakeResponse[]

  constructor(responses: readonly FakeResponse[]) {
    this.#responses = [...responses]
  }

  request(): Promise<never> {
    return assert.fail('list requests must use stream()')
  }

  async *stream(request: KubeRequest): AsyncGenerator<Buffer> {
    this.requests.push(request)
    const response = (this.#responses.length > 1 ? this.#responses.shift() : this.#responses[0]) ?? []
    switch (response) {
      case 'hangs':
        return await new Promise<never>(() => {})
      case 'is cut':
        return yield Buffer.from('{"items": [')
      default:
    }
    if (typeof response === 'string') throw new KubeError({ code: response, status: 0, retryAfterMs: null }, response)
    yield Buffer.from(JSON.stringify({ kind: 'PodList', metadata: { resourceVersion: '7' }, items: response }))
  }

  close(): void {}
}

function createFixture(responses: readonly FakeResponse[], local = LOCAL, nodes = NODES) {
  const api = new FakePodApi(responses)
  const clock = new SimClock()
  const lines: string[] = []
  const log = createLog('all', (line) => lines.push(JSON.parse(line).msg))
  const selector = { namespace: 'metallb-system', labels: 'app=metallb,component=speaker' }
  const discovery = new SpeakerPodDiscovery({ api, ...selector, nodes: () => nodes, port: 7946, local, clock, log })
  return { api, clock, lines, discovery }
}

const formatPeers = async (discovery: SpeakerDiscovery) =>
  (await discovery.listPeers()).map(({ address, port }) => `${address} ${port}`)

const RUNNING = [
  buildPod('node-1', buildDualStackStatus('192.0.2.1', '2001:db8::1')),
  buildPod('node-2', buildDualStackStatus('192.0.2.2', '2001:db8::2')),
  buildPod('node-3', { phase: 'Running', podIP: '192.0.2.3' }),
]

const LISTS: readonly Readonly<{
  name: string
  items: readonly unknown[]
  local: typeof LOCAL
  expected: readonly string[]
}>[] = [
  {
    name: 'returns all Pods except the local one',
    items: RUNNING,
    local: LOCAL,
    expected: ['192.0.2.2 7946', '192.0.2.3 7946'],
  },
  {
    name: 'excludes the local address under another node name',
    items: RUNNING,
    local: { ...LOCAL, node: 'other' },
    expected: ['192.0.2.2 7946', '192.0.2.3 7946'],
  },
  { name: 'no Pods', items: [], local: LOCAL, expected: [] },
  {
    name: 'returns only addresses of the local IP family',
    items: RUNNING,
    local: { ...LOCAL, address: '2001:db8::1' },
    expected: ['2001:db8::2 7946', '2001:db8::3 7946'],
  },
  {
    name: 'skips terminated Pods',
    items: [
      buildPod('node-2', { phase: 'Failed', podIP: '192.0.2.2' }),
      buildPod('node-3', { phase: 'Succeeded', podIP: '192.0.2.3' }),
    ],
    local: LOCAL,
    expected: [],
  },
  {
    name: 'uses the Node address for a Pod without an IP',
    items: [buildPod('node-3', { phase: 'Pending' })],
    local: LOCAL,
    expected: ['192.0.2.3 7946'],
  },
  {
    name: 'skips a Pod without an IP on an unknown Node',
    items: [buildPod('node-9', { phase: 'Pending' })],
    local: LOCAL,
    expected: [],
  },
  {
    name: 'deduplicates Pods with the same address',
    items: [RUNNING[1], RUNNING[1]],
    local: LOCAL,
    expected: ['192.0.2.2 7946'],
  },
  {
    name: 'tolerates malformed Pods',
    items: [
      'x',
      null,
      {},
      buildPod('node-3', { podIP: 7, podIPs: 'x' }),
      buildPod('node-2', { podIP: 'no', podIPs: [3, { ip: 'no' }] }),
    ],
    local: LOCAL,
    expected: ['192.0.2.3 7946', '192.0.2.2 7946'],
  },
]
for (const { name, items, local, expected } of LISTS) {
  test(`speaker discovery derives the memberlist peers from the list of speaker Pods: ${name}`, async () => {
    const { discovery, lines } = createFixture([items], local)
    assert.deepEqual(await formatPeers(discovery), expected)
    assert.deepEqual(lines, [])
  })
}

test('SpeakerPodDiscovery lists Pods by label in its namespace on first use and then every five minutes', async () => {
  const { api, clock, discovery } = createFixture([RUNNING, RUNNING.slice(0, 2)])
  await Promise.all([discovery.listPeers(), discovery.listPeers()])
  const [request] = api.requests
  assert.equal(request?.path, '/api/v1/namespaces/metallb-system/pods')
  assert.equal(request?.query?.['labelSelector'], 'app=metallb,component=speaker')
  await clock.advance(5 * MINUTE_MS - 1)
  assert.deepEqual(await formatPeers(discovery), ['192.0.2.2 7946', '192.0.2.3 7946'])
  assert.equal(api.requests.length, 1)
  await clock.advance(1)
  assert.deepEqual(await formatPeers(discovery), ['192.0.2.2 7946'])
  assert.equal(api.requests.length, 2)
})

test('SpeakerPodDiscovery forgets the Pod of a deleted Node without listing the Pods again', async () => {
  const nodes = NODES.slice(0, 3)
  const { api, discovery } = createFixture([RUNNING], LOCAL, nodes)
  await discovery.listPeers()
  nodes.pop()
  assert.deepEqual([await formatPeers(discovery), api.requests.length], [['192.0.2.2 7946'], 1])
})

test('SpeakerPodDiscovery follows a Node to its new address without listing the Pods again', async () => {
  const nodes = NODES.slice(0, 3)
  const { discovery } = createFixture([RUNNING], LOCAL, nodes)
  await discovery.listPeers()
  nodes[1] = buildNode('node-2', '192.0.2.22')
  assert.deepEqual(await formatPeers(discovery), ['192.0.2.22 7946', '192.0.2.3 7946'])
})

test('SpeakerPodDiscovery follows a Node to its new address if the Pods were listed before the Nodes were known', async () => {
  const nodes: typeof NODES = []
  const { discovery } = createFixture([RUNNING], LOCAL, nodes)
  await discovery.listPeers()
  nodes.push(...NODES)
  await discovery.listPeers()
  nodes[1] = buildNode('node-2', '192.0.2.22')
  assert.deepEqual(await formatPeers(discovery), ['192.0.2.22 7946', '192.0.2.3 7946'])
})

test('SpeakerPodDiscovery returns all Pods while no Node is known', async () => {
  const { discovery } = createFixture([RUNNING], LOCAL, [])
  assert.deepEqual(await formatPeers(discovery), ['192.0.2.2 7946', '192.0.2.3 7946'])
})

const ALL_NODES = ['192.0.2.2 7946', '192.0.2.3 7946']
const FAILURES: readonly Readonly<{ code: KubeErrorCode | 'is cut'; expected: readonly string[] }>[] = [
  { code: 'unavailable', expected: ['cannot list speaker Pods; falling back to the Node addresses'] },
  {
    code: 'forbidden',
    expected: ['cannot list speaker Pods (missing RBAC permission to list pods); falling back to the Node addresses'],
  },
  { code: 'invalid', expected: ['cannot list speaker Pods; falling back to the Node addresses'] },
  { code: 'is cut', expected: ['cannot list speaker Pods; falling back to the Node addresses'] },
  { code: 'aborted', expected: [] },
]
for (const { code, expected } of FAILURES) {
  test(`SpeakerPodDiscovery falls back to Nodes if listing Pods fails with ${code}, retries after 10 s and logs at most once`, async () => {
    const { api, clock, lines, discovery } = createFixture([code])
    assert.deepEqual(await formatPeers(discovery), ALL_NODES)
    await clock.advance(9999)
    assert.deepEqual(await formatPeers(discovery), ALL_NODES)
    assert.equal(api.requests.length, 1)
    await clock.advance(1)
    assert.deepEqual(await formatPeers(discovery), ALL_NODES)
    assert.equal(api.requests.length, 2)
    assert.deepEqual(lines, expected)
  })
}

test('SpeakerPodDiscovery keeps the last Pod list while the API server is unavailable, and logs the recovery', async () => {
  const { clock, lines, discovery } = createFixture([RUNNING.slice(0, 2), 'unavailable', 'timeout', RUNNING])
  assert.deepEqual(await formatPeers(discovery), ['192.0.2.2 7946'])
  await clock.advance(5 * MINUTE_MS)
  assert.deepEqual(await formatPeers(discovery), ['192.0.2.2 7946'])
  await clock.advance(10_000)
  assert.deepEqual(await formatPeers(discovery), ['192.0.2.2 7946'])
  await clock.advance(10_000)
  assert.deepEqual(await formatPeers(discovery), ALL_NODES)
  const line = 'cannot list speaker Pods; using the previously listed Pods'
  assert.deepEqual(lines, [line, line, 'speaker Pods can be listed again'])
})

test('SpeakerPodDiscovery waits at most one second for a hanging API server and sends no second request', async () => {
  const { api, clock, discovery } = createFixture(['hangs'])
  let peers: readonly string[] | undefined
  const pending = formatPeers(discovery).then((all) => (peers = all))
  await clock.advance(999)
  assert.equal(peers, undefined)
  await clock.advance(1)
  await pending
  assert.deepEqual(peers, ALL_NODES)
  const again = formatPeers(discovery)
  await clock.advance(1000)
  assert.deepEqual(await again, ALL_NODES)
  assert.equal(api.requests.length, 1)
})

const BY_NODES: readonly Readonly<{ name: string; local: typeof LOCAL; expected: readonly string[] }>[] = [
  { name: 'returns all Nodes except the local one', local: LOCAL, expected: ALL_NODES },
  {
    name: 'excludes the local address under another node name',
    local: { ...LOCAL, node: 'other' },
    expected: ALL_NODES,
  },
  {
    name: 'returns only addresses of the local IP family',
    local: { ...LOCAL, address: '2001:db8::1' },
    expected: ['2001:db8::2 7946', '2001:db8::3 7946'],
  },
]
for (const { name, local, expected } of BY_NODES) {
  test(`when listing memberlist peers from Node objects, speaker discovery ${name}`, async () => {
    assert.deepEqual(await formatPeers(createNodeDiscovery({ nodes: () => NODES, port: 7946, local })), expected)
  })
}
