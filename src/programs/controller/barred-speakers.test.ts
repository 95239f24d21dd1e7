// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import { createLog } from '../../lib/log.ts'
import { BarredSpeakers, obstacleIn } from './barred-speakers.ts'

const event = (name: string, message: string) => ({ involvedObject: { name, uid: 'u' }, message })
const SECURITY =
  'Error creating: pods "speaker-x" is forbidden: violates PodSecurity "baseline:latest": host namespaces (hostNetwork=true)'
const QUOTA = 'Error creating: pods "speaker-x" is forbidden: exceeded quota: small'

const CASES: readonly (readonly [name: string, events: readonly unknown[], message: RegExp | null])[] = [
  ['nothing', [], null],
  ['ignores an event of another DaemonSet', [event('metallb-frr-k8s', SECURITY)], null],
  [
    'suggests the namespace label for a Pod Security violation',
    [event('speaker', SECURITY)],
    /run kubectl label namespace here pod-security\.kubernetes\.io\/enforce=privileged$/,
  ],
  [
    'recognizes the DaemonSet name of the Helm chart',
    [event('metallb-speaker', SECURITY)],
    /^Pod Security forbids the speakers/,
  ],
  ['quotes the Kubernetes message for any other failure', [event('speaker', QUOTA)], /exceeded quota: small$/],
  ['uses the latest event', [event('speaker', QUOTA), event('speaker', SECURITY)], /^Pod Security/],
  ['nonsense', [null, 7, { involvedObject: 'speaker' }], null],
]
for (const [name, events, message] of CASES) {
  test(`findSpeakerCreationFailure: ${name}`, () => {
    const found = obstacleIn(events, 'here')
    if (message === null) assert.equal(found, null)
    else assert.match(found?.message ?? '', message)
  })
}

test('PodSecurityCheck does not cache a failed request', async () => {
  const answers = [() => Promise.reject(new Fault({ code: 'timeout' }, 'late')), () => Promise.resolve({ items: [{}] })]
  const api = { request: () => answers.shift()?.() ?? Promise.resolve({ items: [] }) }
  const barred = new BarredSpeakers({ api, namespace: 'metallb-system', clock: systemClock, log: createLog('none') })
  await assert.rejects(barred.obstacle(), /late/)
  assert.equal(await barred.obstacle(), null)
})
