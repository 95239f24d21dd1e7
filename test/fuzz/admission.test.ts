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
import { AdmissionServer } from '../../src/kube/admission.ts'
import type { KubeApi } from '../../src/kube/api.ts'
import { makeCertificate } from '../../src/lib/certificate.ts'
import { createLog } from '../../src/lib/log.ts'
import { routeOf } from '../../src/programs/controller/webhooks/routes.ts'
import { bgp, community, l2, metallb, NAMESPACE, node, peer, pool, profile } from '../model/objects.ts'
import { mutate, randomOf } from './mutations.ts'
import { workMs } from './work.ts'

const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const SECONDS = Number(process.env['FUZZ_SECONDS'] ?? 5)
/** Minimum number of runs even on a busy machine, because a fuzzer that barely runs finds nothing. */
const LEAST_RUNS = 400
const MS_PER_MB = 2000
const SLACK_MS = 500

const selector = { matchLabels: { a: 'b' }, matchExpressions: [{ key: 'c', operator: 'In', values: ['d', 'e'] }] }
const OBJECTS = [
  pool('a', ['192.0.2.0/24', '2001:db8::1-2001:db8::ff'], { serviceAllocation: { serviceSelectors: [selector] } }),
  pool('b', ['10.0.0.0/8'], { autoAssign: false }),
  l2('l', { ipAddressPools: ['a'], preferredNodeSelectors: [{ weight: 1, preference: selector }] }),
  bgp('x', { communities: ['64500:1', 'vip'], aggregationLength: 26, asPrepend: { count: 2, asn: 1 } }),
  bgp('y', { localPref: 7, ipAddressPoolSelectors: [selector], peers: ['p'] }),
  peer('p', { holdTime: '90s', nodeSelectors: [selector], bfdProfile: 'fast', vrf: 'red' }),
  peer('q', { gracefulRestart: { enabled: true, restartTime: '60s' }, passwordSecret: { name: 's' } }),
  { ...peer('r'), apiVersion: 'metallb.io/v1beta1' },
  metallb('BGPPeer', 's', { myASN: 1 }, { annotations: { 'metallb.io/conversion-data': '{"spec":{"vrf":"red"}}' } }),
  profile('fast', { receiveInterval: 100, echoMode: true }),
  community('c', { name: 'vip', value: 'large:1:2:3' }),
  node('n1', { a: 'b' }),
]
const DEEP: unknown = JSON.parse(`${'['.repeat(150)}${']'.repeat(150)}`)
/** Values that the mutator substitutes for valid ones. */
const VALUES: readonly unknown[] = [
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
  DEEP,
  Array.from({ length: 3000 }, (_, index) => `10.0.${index >> 8}.${index & 255}/32`),
  JSON.parse('{"__proto__":{"polluted":1},"constructor":{"prototype":{"polluted":1}},"toString":null}'),
]
const PATHS = ['/secret', '/', '/convert']

const random = randomOf(SEED)
const below = (limit: number): number => Math.floor(random() * limit)
const pick = <T>(values: readonly T[]): T | undefined => values[below(values.length)]

/** Returns a copy in which about one value in 70 is replaced, removed, or moved to another key. */
function twist(value: unknown, chance = 0.015): unknown {
  if (random() < chance) return pick(VALUES)
  if (Array.isArray(value)) return value.map((item) => twist(item, chance))
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).flatMap(([key, inner]): [string, unknown][] => {
    if (random() < chance / 2) return []
    return [[random() < chance / 2 ? JSON.stringify(pick(VALUES)).slice(0, 40) : key, twist(inner, chance)]]
  })
  return Object.fromEntries(entries)
}

function review(path: string): unknown {
  const object = pick(OBJECTS)
  if (path === '/convert') {
    const versions = ['metallb.io/v1beta1', 'metallb.io/v1beta2']
    const asked = { uid: 'u', desiredAPIVersion: pick(versions), objects: [pick(OBJECTS), object] }
    return { apiVersion: 'apiextensions.k8s.io/v1', kind: 'ConversionReview', request: asked }
  }
  const operation = pick(['CREATE', 'UPDATE', 'DELETE'])
  const asked = { uid: 'u', operation, namespace: NAMESPACE, object, oldObject: pick([object, pick(OBJECTS), null]) }
  return { apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request: asked }
}

function bodyFor(path: string): Buffer {
  const text = Buffer.from(JSON.stringify(random() < 0.9 ? twist(review(path)) : review(path)) ?? '')
  const kind = random()
  if (kind < 0.7) return text
  if (kind < 0.8) return text.subarray(0, below(text.length))
  if (kind < 0.85) return mutate(random)
  const at = below(text.length)
  return Buffer.concat([text.subarray(0, at), Buffer.from([below(256), below(256)]), text.subarray(at + below(20))])
}

/** Fake API server whose stored objects may be as malformed as the requests. */
const api: KubeApi = {
  async request({ path }) {
    const plural = path.split('/').at(-1)
    const items = OBJECTS.filter(({ kind }) => `${kind.toLowerCase().replace(/y$/, 'ie')}s` === plural)
    return { metadata: {}, items: random() < 0.5 ? items : twist(items, 0.02) }
  },
  async *stream() {},
  close() {},
}
const period = { notBeforeMs: Date.now() - 60_000, notAfterMs: Date.now() + 3_600_000 }
const identity = await makeCertificate({ commonName: 'cert', dnsNames: ['localhost'] }, period)
const cluster = { api, namespace: NAMESPACE, log: createLog('none'), losses: () => [] }
const server = new AdmissionServer({
  routeOf: (path) => routeOf(path, path === '/secret', cluster),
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
const bug = new Promise<never>((_, reject) => {
  process.once('uncaughtExceptionMonitor', reject)
})
bug.catch(() => undefined)

async function ask(path: string, body: Buffer): Promise<{ status: number; text: string }> {
  return await Promise.race([bug, exchange(path, body)])
}

async function exchange(path: string, body: Buffer): Promise<{ status: number; text: string }> {
  const sent = request({ host: '127.0.0.1', port, path, method: 'POST', agent })
  sent.end(body)
  const [response] = await once(sent, 'response')
  let text = ''
  for await (const chunk of response.setEncoding('utf8')) text += chunk
  return { status: response.statusCode, text }
}

function check(status: number, text: string): void {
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
  const answers = new Map<number, number>()
  for (let run = 0; performance.now() < stopAt || run < LEAST_RUNS; run++) {
    const path = pick(PATHS) ?? ''
    const body = bodyFor(path)
    const start = workMs()
    try {
      const { status, text } = await ask(path, body)
      check(status, text)
      answers.set(status, (answers.get(status) ?? 0) + 1)
      const allowedMs = SLACK_MS + (body.length / 2 ** 20) * MS_PER_MB
      assert.ok(workMs() - start <= allowedMs, `${body.length} bytes: ${Math.round(workMs() - start)} ms`)
      assert.equal(Reflect.get({}, 'polluted'), undefined, 'Object.prototype must not be polluted')
    } catch (thrown) {
      throw new Error(`seed ${SEED}, run ${run}: ${path} ${body.toString('latin1').slice(0, 5000)}`, { cause: thrown })
    }
  }
  context.diagnostic(JSON.stringify([...answers]))
  assert.ok(
    (answers.get(200) ?? 0) > 100 && (answers.get(400) ?? 0) > 20,
    'too few responses with status 200 or 400 for a meaningful run',
  )
})

/** Well-formed objects of one MB or more that are expensive to validate. */
const DENSE: readonly (readonly [string, object])[] = [
  [
    'a pool with 100,000 addresses',
    pool(
      'z',
      Array.from({ length: 100_000 }, (_, i) => `10.${i >> 16}.${(i >> 8) & 255}.${i & 255}/32`),
    ),
  ],
  [
    'a pool with 100,000 overlapping ranges',
    pool(
      'z',
      Array.from({ length: 100_000 }, () => '10.0.0.0/8'),
    ),
  ],
  [
    'an L2Advertisement with 50,000 pool names',
    l2('z', { ipAddressPools: Array.from({ length: 50_000 }, (_, i) => `pool-${i}`) }),
  ],
  [
    'a Community with 50,000 entries',
    community('z', ...Array.from({ length: 50_000 }, (_, i) => ({ name: `c${i % 7}`, value: 'x' }))),
  ],
]
for (const [what, object] of DENSE) {
  test(`the webhook server validates ${what} within ${MS_PER_MB} ms of CPU time per MB`, async () => {
    const asked = { uid: 'u', operation: 'CREATE', namespace: NAMESPACE, object }
    const body = Buffer.from(
      JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', request: asked }),
    )
    const start = workMs()
    const { status, text } = await ask('/secret', body)
    check(status, text)
    assert.ok(workMs() - start <= SLACK_MS + (body.length / 2 ** 20) * MS_PER_MB, `${Math.round(workMs() - start)} ms`)
    assert.ok(text.length < 2 ** 20, `the response has ${text.length} bytes`)
  })
}
