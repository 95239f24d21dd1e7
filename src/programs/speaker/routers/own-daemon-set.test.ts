// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { refused, ScriptedApi } from '../../../../test/sim/scripted-api.ts'
import { type KubeApi, KubeFault, type KubeFaultCode, type KubeRequest } from '../../../kube/api.ts'
import { createLog } from '../../../lib/log.ts'
import { isDaemonSetDeleted, isLastWith } from './own-daemon-set.ts'

const owner = (kind: string, name = 'speaker') => ({ apiVersion: 'apps/v1', kind, name, uid: 'u1', controller: true })
const pod = (...ownerReferences: readonly object[]) => ({
  metadata: { name: 'speaker-x', deletionTimestamp: '2026-01-01T00:00:00Z', ownerReferences },
})
const OURS = pod(owner('DaemonSet'))
const set = (more: object = {}) => ({ metadata: { name: 'speaker', uid: 'u1', ...more } })
const GOING = { deletionTimestamp: '2026-01-01T00:00:00Z' }

async function outcomeOf(answers: readonly (KubeFault | object)[], podName = 'speaker-x') {
  const api = new ScriptedApi()
  api.answers.push(...answers)
  const lines: string[] = []
  const log = createLog('info', (line) => lines.push(line))
  const clock = new SimClock()
  const deleted = await isDaemonSetDeleted({ api, namespace: 'metallb-system', podName, clock, log })
  assert.equal(clock.waiting, 0)
  return { deleted, lines, paths: api.requests.map(({ method, path }) => `${method} ${path}`) }
}

const POD_PATH = 'GET /api/v1/namespaces/metallb-system/pods/speaker-x'
const SET_PATH = 'GET /apis/apps/v1/namespaces/metallb-system/daemonsets/speaker'

test('isDaemonSetDeleted requests only the Pod and its owning DaemonSet', async () => {
  const { deleted, paths, lines } = await outcomeOf([pod(owner('Other', 'x'), owner('DaemonSet')), set()])
  assert.deepEqual([deleted, paths, lines], [false, [POD_PATH, SET_PATH], []])
})

const ANSWERS: readonly (readonly [string, readonly (KubeFault | object)[], boolean])[] = [
  ['is false if the DaemonSet exists', [OURS, set()], false],
  ['is true if the DaemonSet has a deletionTimestamp', [OURS, set(GOING)], true],
  ['is true if the DaemonSet is not found', [OURS, refused('notFound')], true],
  ['is false if a new DaemonSet has the same name', [OURS, set({ uid: 'u2' })], false],
  ['is false if a new DaemonSet of the same name is being deleted', [OURS, set({ uid: 'u2', ...GOING })], false],
  ['is false if the Pod has no owner', [pod()], false],
  ['is false if the Pod is owned by a ReplicaSet', [pod(owner('ReplicaSet'))], false],
  ['is false if the response is not a Pod', [[]], false],
  ['is false if ownerReferences is not a list', [{ metadata: { ownerReferences: 'DaemonSet' } }], false],
  ['is false if the response is not a DaemonSet', [OURS, [GOING]], false],
  ['is false if deletionTimestamp is not a string', [OURS, set({ deletionTimestamp: 7 })], false],
]
for (const [name, answers, expected] of ANSWERS) {
  test(`isDaemonSetDeleted ${name}`, async () => {
    const { deleted, lines } = await outcomeOf(answers)
    assert.deepEqual([deleted, lines], [expected, []])
  })
}

const withContainers = (...names: readonly string[]) => ({
  ...set(),
  spec: { template: { spec: { containers: names.map((name) => ({ name })) } } },
})
const SUCCESSORS: readonly (readonly [string, readonly (KubeFault | object)[], boolean])[] = [
  ['is false if the Pod template still has the container', [OURS, withContainers('speaker', 'connections')], false],
  ['is true if the container was removed from the Pod template', [OURS, withContainers('speaker')], true],
  ['is true if the DaemonSet is not found', [OURS, refused('notFound')], true],
  ['is true if the request is forbidden', [refused('forbidden')], true],
  ['is true if the request is unauthorized', [refused('unauthorized')], true],
  ['is false if the API server is unavailable', [refused('unavailable')], false],
]
for (const [name, answers, expected] of SUCCESSORS) {
  test(`isLastPodWithContainer ${name}`, async () => {
    const api = new ScriptedApi()
    api.answers.push(...answers)
    const place = { api, namespace: 'metallb-system', clock: new SimClock(), log: createLog('info', () => {}) }
    assert.equal(await isLastWith('connections', { ...place, podName: 'speaker-x' }), expected)
  })
}

test('isDaemonSetDeleted sends no request if the Pod name is unknown', async () => {
  const { deleted, paths } = await outcomeOf([], '')
  assert.deepEqual([deleted, paths], [false, []])
})

test('isDaemonSetDeleted returns false and logs once on any API error', async () => {
  const codes: readonly KubeFaultCode[] = [
    'forbidden',
    'unavailable',
    'timeout',
    'unauthorized',
    'throttled',
    'invalid',
  ]
  for (const code of codes) {
    for (const answers of [[refused(code)], [OURS, refused(code)]]) {
      const { deleted, lines } = await outcomeOf(answers)
      assert.deepEqual([deleted, lines.length], [false, 1], code)
    }
  }
  const { deleted, lines } = await outcomeOf([refused('notFound')])
  assert.deepEqual([deleted, lines.length], [false, 1], 'the Pod is not found')
})

/**
 * An API client that responds to the first request with `first`, if given. All other requests hang until they are
 * aborted.
 */
class SilentApi implements KubeApi {
  readonly #first: object | null
  asked = 0

  constructor(first: object | null) {
    this.#first = first
  }

  request({ signal }: KubeRequest): Promise<unknown> {
    if (this.#first && this.asked++ === 0) return Promise.resolve(this.#first)
    return new Promise((_, reject) => {
      const fault = new KubeFault({ code: 'aborted', status: 0, retryAfterMs: null }, 'aborted')
      signal?.addEventListener('abort', () => reject(fault))
    })
  }

  async *stream(): AsyncGenerator<Buffer> {}

  close(): void {}
}

for (const [name, first] of [
  ['the Pod request hangs', null],
  ['the DaemonSet request hangs', OURS],
] as const) {
  test(`isDaemonSetDeleted times out after 500 ms if ${name}`, async () => {
    const clock = new SimClock()
    const lines: string[] = []
    const options = { namespace: 'metallb-system', podName: 'speaker-x', clock }
    const log = createLog('info', (line) => lines.push(line))
    let isAnswered = false
    const ask = async () => {
      const deleted = await isDaemonSetDeleted({ ...options, api: new SilentApi(first), log })
      isAnswered = true
      return deleted
    }
    const asking = ask()
    await clock.advance(499)
    assert.equal(isAnswered, false)
    await clock.advance(1)
    assert.equal(await asking, false)
    assert.match(lines.join(), /no answer within 500 ms/)
  })
}
