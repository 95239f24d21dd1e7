// SPDX-License-Identifier: Apache-2.0
/**
 * Fuzzes the admission webhook server. For any request body on any path, and with unvalidated objects in the cluster,
 * it must return a review or a one-line error within a CPU time limit. A bug would crash this process. FUZZ_SEED
 * reproduces a run and FUZZ_SECONDS extends it.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Agent, request } from 'node:https'
import { after, test } from 'node:test'
import { createWebhookRoute } from '../../src/controller/webhooks/routes.ts'
import type { KubeApi } from '../../src/kube/api.ts'
import { WebhookServer } from '../../src/kube/webhook-server.ts'
import { createLog } from '../../src/lib/log.ts'
import { createSelfSignedCertificate } from '../../src/lib/x509.ts'
import {
  buildBfdProfile,
  buildBgpAdvertisement,
  buildCommunity,
  buildL2Advertisement,
  buildMetallbObject,
  buildNodeObject,
  buildPeerObject,
  buildPoolObject,
  NAMESPACE,
} from '../framework/builders/model/kube-objects.ts'
import { readNormalizedCpuMs } from '../framework/cpu-budget.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'
import { generateMutatedManifest } from './manifest-mutator.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 5)
/** Minimum number of runs even on a busy machine, because a fuzzer that barely runs finds nothing. */
const MIN_RUNS = 400
const MS_PER_MB = 2000
const SLACK_MS = 500

const selector = { matchLabels: { a: 'b' }, matchExpressions: [{ key: 'c', operator: 'In', values: ['d', 'e'] }] }
const OBJECTS = [
  buildPoolObject('a', ['192.0.2.0/24', '2001:db8::1-2001:db8::ff'], {
    serviceAllocation: { serviceSelectors: [selector] },
  }),
  buildPoolObject('b', ['10.0.0.0/8'], { autoAssign: false }),
  buildL2Advertisement('l', { ipAddressPools: ['a'], preferredNodeSelectors: [{ weight: 1, preference: selector }] }),
  buildBgpAdvertisement('x', {
    communities: ['64500:1', 'vip'],
    aggregationLength: 26,
    asPrepend: { count: 2, asn: 1 },
  }),
  buildBgpAdvertisement('y', { localPref: 7, ipAddressPoolSelectors: [selector], peers: ['p'] }),
  buildPeerObject('p', { holdTime: '90s', nodeSelectors: [selector], bfdProfile: 'fast', vrf: 'red' }),
  buildPeerObject('q', { gracefulRestart: { enabled: true, restartTime: '60s' }, passwordSecret: { name: 's' } }),
  { ...buildPeerObject('r'), apiVersion: 'metallb.io/v1beta1' },
  buildMetallbObject(
    'BGPPeer',
    's',
    { myASN: 1 },
    { annotations: { 'metallb.io/conversion-data': '{"spec":{"vrf":"red"}}' } },
  ),
  buildBfdProfile('fast', { receiveInterval: 100, echoMode: true }),
  buildCommunity('c', { name: 'vip', value: 'large:1:2:3' }),
  buildNodeObject('n1', { a: 'b' }),
]
const DEEPLY_NESTED: unknown = JSON.parse(`${'['.repeat(150)}${']'.repeat(150)}`)
/** Values that the mutator substitutes for valid ones. */
const REPLACEMENT_VALUES: readonly unknown[] = [
  null,
  true,
  0,
  -1,
  1e308,
  2 ** 53,
  '',
  'x',
  '__proto__',
  '\u0000\u202e',
  '0.0.0.0/0-::',
  '9'.repeat(5000),
  [],
  {},
  [[]],
  [null],
  { '': null },
  DEEPLY_NESTED,
  Array.from({ length: 3000 }, (_, index) => `10.0.${index >> 8}.${index & 255}/32`),
  JSON.parse('{"__proto__":{"polluted":1},"constructor":{"prototype":{"polluted":1}},"toString":null}'),
]
const PATHS = ['/secret', '/', '/convert']

const random = createSeededRandom(SEED)
const randomBelow = (limit: number): number => Math.floor(random() * limit)
const pick = <T>(values: readonly T[]): T | undefined => values[randomBelow(values.length)]

/** Returns a copy in which about one value in 70 is replaced, removed, or moved to another key. */
function mutateValue(value: unknown, chance = 0.015): unknown {
  if (random() < chance) return pick(REPLACEMENT_VALUES)
  if (Array.isArray(value)) return value.map((item) => mutateValue(item, chance))
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).flatMap(([key, inner]): [string, unknown][] => {
    if (random() < chance / 2) return []
    return [
      [random() < chance / 2 ? JSON.stringify(pick(REPLACEMENT_VALUES)).slice(0, 40) : key, mutateValue(inner, chance)],
    ]
  })
  return Object.fromEntries(entries)
}

function buildReview(path: string): unknown {
  const object = pick(OBJECTS)
  if (path === '/convert') {
    const versions = ['metallb.io/v1beta1', 'metallb.io/v1beta2']
    const reviewRequest = { uid: 'u', desiredAPIVersion: pick(versions), objects: [pick(OBJECTS), object] }
    return { apiVersion: 'apiextensions.k8s.io/v1', kind: 'ConversionReview', request: reviewRequest }
  }
  const operation = pick(['CREATE', 'UPDATE', 'DELETE'])
  const reviewRequest = {
    uid: 'u',
    operation,
    namespace: NAMESPACE,
    object,
    oldObject: pick([object, pick(OBJECTS), null]),
  }
  return { apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request: reviewRequest }
}

function buildBody(path: string): Buffer {
  const text = Buffer.from(JSON.stringify(random() < 0.9 ? mutateValue(buildReview(path)) : buildReview(path)) ?? '')
  const kind = random()
  if (kind < 0.7) return text
  if (kind < 0.8) return text.subarray(0, randomBelow(text.length))
  if (kind < 0.85) return generateMutatedManifest(random)
  const offset = randomBelow(text.length)
  return Buffer.concat([
    text.subarray(0, offset),
    Buffer.from([randomBelow(256), randomBelow(256)]),
    text.subarray(offset + randomBelow(20)),
  ])
}

/** Fake API server whose stored objects may be as malformed as the requests. */
const api: KubeApi = {
  async request({ path }) {
    const plural = path.split('/').at(-1)
    const items = OBJECTS.filter(({ kind }) => `${kind.toLowerCase().replace(/y$/, 'ie')}s` === plural)
    return { metadata: {}, items: random() < 0.5 ? items : mutateValue(items, 0.02) }
  },
  async *stream() {},
  close() {},
}
const validity = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 }
const identity = await createSelfSignedCertificate({ commonName: 'cert', dnsNames: ['localhost'] }, validity)
const cluster = { api, namespace: NAMESPACE, log: createLog('none') }
const server = new WebhookServer({
  getRoute: (path) => createWebhookRoute(path, path === '/secret', cluster),
  identity,
  tls: { minVersion: 'TLSv1.3' },
  port: 0,
  host: '127.0.0.1',
  onFailure: () => undefined,
})
const port = await server.listen()
const agent = new Agent({ keepAlive: true, ca: identity.cert, servername: 'localhost' })
after(async () => {
  agent.destroy()
  await server.close()
})

/**
 * A bug in the server would crash a daemon. Here it must reject the pending request, which would otherwise never get a
 * response.
 */
const uncaughtException = new Promise<never>((_, reject) => {
  process.once('uncaughtExceptionMonitor', reject)
})
uncaughtException.catch(() => undefined)

async function postOrFail(path: string, body: Buffer): Promise<{ status: number; text: string }> {
  return await Promise.race([uncaughtException, post(path, body)])
}

async function post(path: string, body: Buffer): Promise<{ status: number; text: string }> {
  const sent = request({ host: '127.0.0.1', port, path, method: 'POST', agent })
  sent.end(body)
  const [response] = await once(sent, 'response')
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) text += chunk
  return { status: response.statusCode, text }
}

function assertValidResponse(status: number, text: string): void {
  if (status !== 200) {
    assert.equal(status, 400)
    assert.match(text, /^[^\n]+\n$/)
    assert.doesNotMatch(text, /\bat .*\.ts|Error:/)
    return
  }
  const { kind, response } = JSON.parse(text)
  if (kind === 'AdmissionReview') assert.equal(typeof response.allowed, 'boolean')
  else assert.ok(['Success', 'Failure'].includes(response.result.status))
}

test(`the webhook server returns a review or a one-line error for every mutated request (seed ${SEED}, ${SECONDS} s)`, async (context) => {
  const stopAt = performance.now() + SECONDS * 1000
  const statusCounts = new Map<number, number>()

  for (let run = 0; performance.now() < stopAt || run < MIN_RUNS; run++) {
    const path = pick(PATHS) ?? ''
    const body = buildBody(path)

    const start = readNormalizedCpuMs()
    try {
      const { status, text } = await postOrFail(path, body)
      assertValidResponse(status, text)
      statusCounts.set(status, (statusCounts.get(status) ?? 0) + 1)
      const allowedMs = SLACK_MS + (body.length / 2 ** 20) * MS_PER_MB
      assert.ok(
        readNormalizedCpuMs() - start <= allowedMs,
        `${body.length} bytes: ${Math.round(readNormalizedCpuMs() - start)} ms`,
      )
      assert.equal(Reflect.get({}, 'polluted'), undefined, 'Object.prototype must not be polluted')
    } catch (error) {
      throw new Error(`seed ${SEED}, run ${run}: ${path} ${body.toString('latin1').slice(0, 5000)}`, { cause: error })
    }
  }

  context.diagnostic(JSON.stringify([...statusCounts]))
  assert.ok(
    (statusCounts.get(200) ?? 0) > 100 && (statusCounts.get(400) ?? 0) > 20,
    'too few responses with status 200 or 400 for a meaningful run',
  )
})

/** Well-formed objects of one MB or more that are expensive to validate. */
const LARGE_OBJECTS: readonly Readonly<{ description: string; object: object }>[] = [
  {
    description: 'a pool with 100,000 addresses',
    object: buildPoolObject(
      'z',
      Array.from({ length: 100_000 }, (_, i) => `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}/32`),
    ),
  },
  {
    description: 'a pool with 100,000 overlapping ranges',
    object: buildPoolObject(
      'z',
      Array.from({ length: 100_000 }, () => '10.0.0.0/8'),
    ),
  },
  {
    description: 'an L2Advertisement with 50,000 pool names',
    object: buildL2Advertisement('z', { ipAddressPools: Array.from({ length: 50_000 }, (_, i) => `pool-${i}`) }),
  },
  {
    description: 'a Community with 50,000 entries',
    object: buildCommunity('z', ...Array.from({ length: 50_000 }, (_, i) => ({ name: `c${i % 7}`, value: 'x' }))),
  },
]
for (const { description, object } of LARGE_OBJECTS) {
  test(`the webhook server validates ${description} within ${MS_PER_MB} ms of CPU time per MB`, async () => {
    const reviewRequest = { uid: 'u', operation: 'CREATE', namespace: NAMESPACE, object }
    const body = Buffer.from(
      JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request: reviewRequest }),
    )
    const start = readNormalizedCpuMs()
    const { status, text } = await postOrFail('/secret', body)
    assertValidResponse(status, text)
    assert.ok(
      readNormalizedCpuMs() - start <= SLACK_MS + (body.length / 2 ** 20) * MS_PER_MB,
      `${Math.round(readNormalizedCpuMs() - start)} ms`,
    )
    assert.ok(text.length < 2 ** 20, `the response has ${text.length} bytes`)
  })
}
