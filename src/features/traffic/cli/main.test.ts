// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runCommandLine } from '../../../../test/framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import { installFakeLiveApi } from '../../../../test/framework/fake/live-api.ts'
import { KubeError, type KubeErrorCode } from '../../../kube/api.ts'
import { PODS, SERVICES } from '../../../kube/api-resources.ts'
import { sleep } from '../../../lib/clock.ts'
import { buildUnknownRates, TrafficRateSum } from '../rates.ts'
import { formatRate } from './render.ts'

const WEB = { service: 'default/web', bytesIn: 1500, bytesOut: 2e6, packetsIn: 20, packetsOut: 30, connections: 0.5 }
const DNS = { service: 'shop/dns', bytesIn: 9000, bytesOut: 9000, packetsIn: 100, packetsOut: 100, connections: 100 }
const buildRates = (...services: readonly object[]) => ({ state: 'measured', services })
const SPEAKERS = { n1: buildRates(WEB), n2: buildRates({ ...WEB, bytesOut: 6e6 }, DNS) }

/** Creates a cluster whose speakers send these responses. `beforeBatch` may delay or fail a request. */
function createContext(
  speakers: Readonly<Record<string, unknown>> = SPEAKERS,
  beforeBatch: (nodes: readonly string[]) => unknown = () => {},
): FakeCommandContext {
  const context = new FakeCommandContext()
  const keys = ['default/web', 'default/idle', 'shop/dns', 'default/pending', 'default/foreign']
  for (const [at, [namespace = '', name = '']] of keys.map((key) => key.split('/')).entries()) {
    const annotations = name === 'foreign' ? {} : { 'metallb.io/ip-allocated-from-pool': 'lan' }
    const status = { loadBalancer: { ingress: name === 'pending' ? [] : [{ ip: `192.0.2.${at + 1}` }] } }
    context.cluster.api.put(SERVICES, {
      metadata: { namespace, name, annotations },
      spec: { type: 'LoadBalancer' },
      status,
    })
  }
  installFakeLiveApi(context.cluster, {
    nodes: Object.keys(speakers),
    async respond({ query, headers }) {
      const nodes = String(query?.['nodes']).split(',')
      assert.equal(
        headers?.['x-metallb-speaker-token'],
        nodes.map((node) => `token for metallb.io/speaker/${node}`).join(),
      )
      await beforeBatch(nodes)
      const sum = new TrafficRateSum()
      for (const node of nodes) sum.addNode(node, speakers[node])
      return sum.read()
    },
  })
  return context
}

const run = (context: FakeCommandContext, line: string) => runCommandLine(context, line.split(' '))

function throwStatus(code: KubeErrorCode, status: number): never {
  throw new KubeError({ code, status, retryAfterMs: null }, 'the reason')
}

test('top services sums the nodes, and shows only the Services of the namespace that have one of our addresses', async () => {
  const context = createContext()
  assert.equal(await run(context, 'top services'), 0)
  const expected = [
    'NAME  IN(bytes/s)  OUT(bytes/s)  IN(packets/s)  OUT(packets/s)  CONNECTIONS(new/s)',
    'idle  0            0             0              0               0',
    'web   3k           8M            40             60              1',
  ]
  assert.deepEqual([context.stdout, context.stderr], [`${expected.join('\n')}\n`, ''])
})

const CASES = [
  { line: 'top svc -A', output: /^NAMESPACE +NAME .*\ndefault +idle .*\ndefault +web .*\nshop +dns .*\n$/ },
  { line: 'top svc -A --sort-by bytes --no-headers', output: /^default +web .*\nshop +dns .*\ndefault +idle / },
  { line: 'top svc -A --sort-by packets --no-headers', output: /^shop +dns .*\ndefault +web / },
  { line: 'top svc -A --sort-by=connections --no-headers', output: /^shop +dns .*\ndefault +web / },
  { line: 'top service web -o wide', output: /NODES +BUSIEST-NODE\nweb .* 192\.0\.2\.1 +2 +n2\(75%\)\n$/ },
  { line: 'top svc/shop/dns -o jsonpath={.perSecond.connections}', output: /^100\s*$/ },
  { line: 'top svc -o yaml', output: /^items:\n {2}- service: default\/idle\n.*^isComplete: true$/ms },
  { line: 'top svc nope', status: 1, output: /^error: LoadBalancer Service "nope" not found in namespace default/ },
  { line: 'top svc pending', status: 1, output: /"pending" has no address from metallb-ts/ },
  { line: 'top svc foreign', status: 1, output: /"foreign" has no address from metallb-ts/ },
  { line: 'top svc web -A', status: 2, output: /by name across all namespaces/ },
  { line: 'top pods', status: 2, output: /unknown kind "pods"/ },
  { line: 'top svc --interval 500ms', status: 2, output: /from 1s to 30s/ },
  { line: 'top svc --sort-by cpu', status: 2, output: /name, bytes, packets, connections/ },
]
for (const { line, status = 0, output } of CASES) {
  test(`${line} exits with ${status} and prints what kubectl users expect`, async () => {
    const context = createContext()
    assert.equal(await run(context, line), status)
    assert.match(context.stdout + context.stderr, output)
  })
}

const UNKNOWN_CASES = [
  { name: 'has the feature off', response: buildUnknownRates('disabled'), cause: /speaker\.trafficMetrics=true/ },
  { name: 'has restarted', response: buildUnknownRates('restarted'), cause: /restarted between the two samples/ },
  { name: 'has no agent', response: buildUnknownRates('unreadable', 'no agent'), cause: /counters: no agent/ },
  { name: 'omits Services', response: buildUnknownRates('partial', 'too many'), cause: /too many/ },
  { name: 'sends nonsense', response: 'nonsense', cause: /invalid response/ },
  {
    name: 'forges its reason',
    response: { state: 'unreadable', reason: 'a\u001b[2J\nFORGED', services: [] },
    cause: /: a \[2J FORGED\n$/,
  },
]
for (const { name, response, cause } of UNKNOWN_CASES) {
  test(`top services names a node that ${name}, shows no zero, and exits with 2`, async () => {
    const context = createContext({ ...SPEAKERS, n3: response })
    assert.equal(await run(context, 'top services'), 2)
    assert.match(context.stdout, /^idle( +<unknown>){5}\nweb +3k /m)
    assert.match(context.stderr, /^Warning: the rates may be too low, .* 1 of 3 nodes is unknown:\n {2}node n3: .*\n$/)
    assert.match(context.stderr, cause)
    assert.equal(await run(context, 'top svc/idle -o json'), 2)
    const { perSecond, isComplete, nodes } = JSON.parse(context.stdout)
    assert.deepEqual([perSecond, isComplete, nodes.length], [null, false, 3])
  })
}

test('top services prints no table if traffic metrics are off everywhere', async () => {
  const context = createContext({ n1: buildUnknownRates('disabled'), n2: buildUnknownRates('disabled') })
  assert.deepEqual([await run(context, 'top services'), context.stdout], [2, ''])
  assert.match(context.stderr, /^error: no node has measured .*\n {2}nodes n1 and n2: .*speaker\.trafficMetrics/)
})

test('top services also asks for a node whose speaker is not running', async () => {
  const context = createContext({ ...SPEAKERS, n3: buildUnknownRates('noResponse', 'no running Pod') })
  context.cluster.api.patch(PODS, { namespace: 'metallb-system', name: 'speaker-n3' }, { status: { phase: 'Pending' } })
  assert.equal(await run(context, 'top services'), 2)
  assert.match(context.stderr, /node n3: no running Pod/)
})

const buildSpeakers = (count: number, respond: (at: number) => unknown = () => buildRates(WEB)) =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`n${1000 + at}`, respond(at)]))

test('top services measures 200 nodes with 25 requests, six at a time', async () => {
  const requests = { total: 0, running: 0, peak: 0 }
  const context: FakeCommandContext = createContext(buildSpeakers(200), async () => {
    requests.total++
    requests.peak = Math.max(requests.peak, ++requests.running)
    await sleep(context.clock, 2000)
    requests.running--
  })
  assert.equal(await run(context, 'top svc/web -o jsonpath={.perSecond.packetsIn}'), 0)
  assert.deepEqual([Number(context.stdout), requests.total, requests.peak], [4000, 25, 6])
  assert.deepEqual(context.progress, ['measuring 200 nodes, for about 10 s'])
})

test('top services repeats a throttled request', async () => {
  let count = 0
  const context = createContext(SPEAKERS, () => count++ < 2 && throwStatus('throttled', 429))
  assert.deepEqual([await run(context, 'top services'), count], [0, 3])
})

test('top services keeps the other batches if a request fails', async () => {
  const context = createContext(buildSpeakers(10), ([first]) => first === 'n1008' && throwStatus('unavailable', 503))
  assert.equal(await run(context, 'top services'), 2)
  assert.match(context.stdout, /^web +12k /m)
  assert.match(context.stderr, /nodes n1008 and n1009: no controller is reachable/)
})

test('top services gives up early if no controller is reachable', async () => {
  let count = 0
  const context = createContext(buildSpeakers(200), () => ++count && throwStatus('unavailable', 503))
  assert.deepEqual([await run(context, 'top services'), context.stdout, count < 12], [2, '', true])
  assert.match(context.stderr, /^error: no controller is reachable.*\n$/)
})

test('top services bounds its warnings', async () => {
  const context = createContext(buildSpeakers(30, (at) => buildUnknownRates('noResponse', `cause ${at}`)))
  await run(context, 'top services')
  assert.match(context.stderr, /^(.*\n){11} {2}the traffic of 20 more nodes is unknown; -o json lists all nodes\n$/)
})

const RATES = [
  { rate: 0, expected: '0' },
  { rate: 0.033, expected: '0.03' },
  { rate: 12.345, expected: '12.3' },
  { rate: 999.6, expected: '1k' },
  { rate: 1_254_000, expected: '1.25M' },
  { rate: 125e9, expected: '125G' },
]
for (const { rate, expected } of RATES)
  test(`formatRate formats ${rate} as ${expected}`, () => assert.equal(formatRate(rate), expected))
