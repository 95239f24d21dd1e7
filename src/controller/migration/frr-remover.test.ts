// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { type KubeApi, KubeError, type KubeRequest } from '../../kube/api.ts'
import { parseDaemonSetExcludedNodes } from '../../kube/frr-k8s.ts'
import { createLog } from '../../lib/log.ts'
import { removeLegacyFrr } from './frr-remover.ts'

const NAME = 'metallb-frr-k8s'
const NODES = ['a', 'b', 'c']
const createError = (status: number, code: 'notFound' | 'unavailable') =>
  new KubeError({ code, status, retryAfterMs: null }, `answer ${status}`)

/** A fake API server whose DaemonSet controller immediately deletes the Pods of excluded nodes. */
class FakeCluster implements KubeApi {
  readonly done: string[] = []
  daemonSet: object | null
  isUnavailable = false
  areSpeakersReady = true
  /** Whether each node still runs MetalLB's speaker, beside which ours stands by. */
  hasPredecessors = false

  constructor(annotations: object = { 'metallb.io/retired-by': 'metallb' }) {
    this.daemonSet = { metadata: { name: NAME, uid: 'u', resourceVersion: '1', annotations }, spec: {} }
  }

  async request({ method, path, body }: KubeRequest): Promise<unknown> {
    await Promise.resolve()
    if (this.isUnavailable) throw createError(503, 'unavailable')
    if (this.daemonSet === null) throw createError(404, 'notFound')
    if (method === 'GET') return this.daemonSet
    this.done.push(`${method} ${path.split('/').at(-1)}`)
    if (method === 'PATCH') this.daemonSet = { ...this.daemonSet, spec: Object(body).spec }
    else if (path.endsWith(NAME)) this.daemonSet = null
    return {}
  }

  async *stream(): AsyncIterable<Buffer> {
    const excluded = parseDaemonSetExcludedNodes(this.daemonSet ?? {})
    const items = NODES.flatMap((nodeName) => {
      const status = { conditions: [{ type: 'Ready', status: this.areSpeakersReady ? 'True' : 'False' }] }
      const labels = { component: 'speaker', 'app.kubernetes.io/component': 'speaker' }
      const frr = { metadata: { name: `frr-${nodeName}`, ownerReferences: [{ uid: 'u' }] }, spec: { nodeName } }
      const ownerReferences = [{ kind: 'DaemonSet', name: 'speaker' }]
      const metadata = { name: nodeName, labels, ownerReferences, creationTimestamp: '2027-01-02T00:00:00Z' }
      const speaker = { metadata, spec: { nodeName }, status }
      const upstream = {
        metadata: { labels: { component: 'speaker' }, ownerReferences, creationTimestamp: '2027-01-01T00:00:00Z' },
        spec: { nodeName },
        status: { ...status, phase: 'Running' },
      }
      const speakers = this.hasPredecessors ? [upstream, speaker] : [speaker]
      return excluded.has(nodeName) ? speakers : [...speakers, frr]
    })
    yield Buffer.from(JSON.stringify({ kind: 'List', metadata: { resourceVersion: '1' }, items }))
  }

  close(): void {}
}

function start(api: FakeCluster, hasPeers = true) {
  const [clock, lines, abort] = [new SimClock(), [] as string[], new AbortController()]
  const log = createLog('info', (line) => lines.push(line))
  const options = { api, namespace: 'metallb-system', name: NAME, hasPeers: () => hasPeers, clock, log }
  return { clock, lines, ended: abort, finished: removeLegacyFrr(options, abort.signal) }
}

/**
 * The final requests. They include each node's FRRConfiguration, which would otherwise start FRR too early after a
 * rollback.
 */
const CLEANUP_REQUESTS = [
  'DELETE frr-k8s-validating-webhook-configuration',
  ...NODES.map((node) => `DELETE metallb-${node}`),
  `DELETE ${NAME}-statuscleaner`,
  `DELETE ${NAME}`,
]

test("removeLegacyFrr removes MetalLB's FRR from one node at a time, waits for the node's BGP sessions, then deletes the FRR resources", async () => {
  const api = new FakeCluster()
  const { clock, finished, lines } = start(api)
  await clock.advance(9500)
  assert.deepEqual(parseDaemonSetExcludedNodes(api.daemonSet ?? {}), new Set(['a']))
  await clock.advance(10_000)
  assert.deepEqual(parseDaemonSetExcludedNodes(api.daemonSet ?? {}), new Set(['a', 'b']))
  await clock.advance(55_000)
  await finished
  assert.deepEqual(api.done, [...Array<string>(3).fill(`PATCH ${NAME}`), ...CLEANUP_REQUESTS])
  assert.match(lines.at(-1) ?? '', /removed from all nodes/)
})

test("the node-by-node removal of MetalLB's FRR Pods does not wait between nodes if there are no BGPPeers", async () => {
  const api = new FakeCluster()
  const { clock, finished } = start(api, false)
  await clock.advance(35_000)
  await finished
  assert.equal(api.daemonSet, null)
})

test("removeLegacyFrr leaves FRR on a node while our speaker only stands by beside MetalLB's", async () => {
  const api = Object.assign(new FakeCluster(), { hasPredecessors: true })
  const { clock } = start(api)
  await clock.advance(60_000)
  assert.deepEqual(api.done, [])

  api.hasPredecessors = false
  await clock.advance(2000)
  assert.deepEqual(api.done, [`PATCH ${NAME}`])
})

const DELETION_DELAY_CASES = [
  { name: 'the speakers are ready', unreadyAtMs: 2500, isUnavailable: false },
  { name: 'the speakers are ready again', unreadyAtMs: 20_000, isUnavailable: false },
  { name: 'it sees the ready speakers at the end of an API outage', unreadyAtMs: 2500, isUnavailable: true },
]
for (const { name, unreadyAtMs, isUnavailable } of DELETION_DELAY_CASES) {
  test(`removeLegacyFrr deletes nothing for 30 s after ${name}`, async () => {
    const api = new FakeCluster()
    const { clock } = start(api, false)
    await clock.advance(unreadyAtMs)
    Object.assign(api, { areSpeakersReady: false, isUnavailable })
    await clock.advance(60_000)
    Object.assign(api, { areSpeakersReady: true, isUnavailable: false })
    await clock.advance(30_000)
    assert.deepEqual(api.done.slice(NODES.length), [])
    await clock.advance(6000)
    assert.deepEqual(api.done.slice(NODES.length), CLEANUP_REQUESTS)
  })
}

test('removeLegacyFrr leaves a DaemonSet alone until it has the retired-by annotation again', async () => {
  const api = new FakeCluster({})
  const { clock, finished } = start(api)

  await clock.advance(60_000)
  assert.deepEqual(api.done, [])

  api.daemonSet = new FakeCluster().daemonSet
  await clock.advance(70_000)
  await finished
  assert.equal(api.daemonSet, null)
})

test('removeLegacyFrr logs and retries API errors, and resumes under the next leader', async () => {
  const api = new FakeCluster()
  api.isUnavailable = true
  const first = start(api)
  await first.clock.advance(1000)
  assert.match(first.lines.at(-1) ?? '', /will be retried/)
  api.isUnavailable = false
  await first.clock.advance(6000)
  assert.deepEqual(parseDaemonSetExcludedNodes(api.daemonSet ?? {}), new Set(['a']))
  first.ended.abort()
  await first.finished
  const next = start(api)
  await next.clock.advance(70_000)
  await next.finished
  assert.deepEqual(api.done.slice(-CLEANUP_REQUESTS.length), CLEANUP_REQUESTS)
})
