// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { type KubeApi, KubeFault, type KubeRequest } from '../../kube/api.ts'
import { createLog } from '../../lib/log.ts'
import { excludedFrom } from './old-frr.ts'
import { retireFrr } from './retire-frr.ts'

const NAME = 'metallb-frr-k8s'
const NODES = ['a', 'b', 'c']
const fault = (status: number, code: 'notFound' | 'unavailable') =>
  new KubeFault({ code, status, retryAfterMs: null }, `answer ${status}`)

/** A fake API server whose DaemonSet controller immediately deletes the Pods of excluded nodes. */
class Cluster implements KubeApi {
  readonly done: string[] = []
  daemonSet: object | null
  isAway = false

  constructor(annotations: object = { 'metallb.io/retired-by': 'metallb' }) {
    this.daemonSet = { metadata: { name: NAME, uid: 'u', resourceVersion: '1', annotations }, spec: {} }
  }

  async request({ method, path, body }: KubeRequest): Promise<unknown> {
    await Promise.resolve()
    if (this.isAway) throw fault(503, 'unavailable')
    if (this.daemonSet === null) throw fault(404, 'notFound')
    if (method === 'GET') return this.daemonSet
    this.done.push(`${method} ${path.split('/').at(-1)}`)
    if (method === 'PATCH') this.daemonSet = { ...this.daemonSet, spec: Object(body).spec }
    else if (path.endsWith(NAME)) this.daemonSet = null
    return {}
  }

  async *stream(): AsyncIterable<Buffer> {
    const excluded = excludedFrom(this.daemonSet)
    const items = NODES.flatMap((nodeName) => {
      const status = { conditions: [{ type: 'Ready', status: 'True' }] }
      // MetalLB's manifests and its Helm chart label the speaker Pods differently.
      const labels = nodeName === 'b' ? { component: 'speaker' } : { 'app.kubernetes.io/component': 'speaker' }
      const frr = { metadata: { name: `frr-${nodeName}`, ownerReferences: [{ uid: 'u' }] }, spec: { nodeName } }
      const speaker = { metadata: { name: nodeName, labels }, spec: { nodeName }, status }
      return excluded.has(nodeName) ? [speaker] : [speaker, frr]
    })
    yield Buffer.from(JSON.stringify({ kind: 'List', metadata: { resourceVersion: '1' }, items }))
  }

  close(): void {}
}

function start(api: Cluster, hasPeers = true) {
  const [clock, lines, ended] = [new SimClock(), [] as string[], new AbortController()]
  const log = createLog('info', (line) => lines.push(line))
  const options = { api, namespace: 'metallb-system', name: NAME, hasPeers: () => hasPeers, clock, log }
  return { clock, lines, ended, over: retireFrr(options, ended.signal) }
}

/**
 * The final requests. They include each node's FRRConfiguration, which would otherwise start FRR too early after a
 * rollback.
 */
const THE_END = [
  'DELETE frr-k8s-validating-webhook-configuration',
  ...NODES.map((node) => `DELETE metallb-${node}`),
  `DELETE ${NAME}-statuscleaner`,
  `DELETE ${NAME}`,
]

test('removeLegacyFrr excludes one node at a time, waits for its sessions, and then deletes the FRR resources', async () => {
  const api = new Cluster()
  const { clock, over, lines } = start(api)
  await clock.advance(9500)
  assert.deepEqual(excludedFrom(api.daemonSet), new Set(['a']))
  await clock.advance(10_000)
  assert.deepEqual(excludedFrom(api.daemonSet), new Set(['a', 'b']))
  await clock.advance(25_000)
  await over
  assert.deepEqual(api.done, [...Array<string>(3).fill(`PATCH ${NAME}`), ...THE_END])
  assert.match(lines.at(-1) ?? '', /all have left/)
})

test('removeLegacyFrr does not wait between nodes if there are no BGPPeers', async () => {
  const api = new Cluster()
  const { clock, over } = start(api, false)
  await clock.advance(5000)
  await over
  assert.equal(api.daemonSet, null)
})

test('removeLegacyFrr leaves a DaemonSet without the retired-by annotation alone', async () => {
  const api = new Cluster({})
  await start(api).over
  assert.deepEqual(api.done, [])
})

test('removeLegacyFrr logs and retries API errors, and resumes under the next leader', async () => {
  const api = new Cluster()
  api.isAway = true
  const first = start(api)
  await first.clock.advance(1000)
  assert.match(first.lines.at(-1) ?? '', /will be retried/)
  api.isAway = false
  await first.clock.advance(6000)
  assert.deepEqual(excludedFrom(api.daemonSet), new Set(['a']))
  first.ended.abort()
  await first.over
  const next = start(api)
  await next.clock.advance(40_000)
  await next.over
  assert.deepEqual(api.done.slice(-THE_END.length), THE_END)
})
