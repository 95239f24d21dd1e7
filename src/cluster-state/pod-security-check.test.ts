// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CoreV1Event } from '@kubernetes/client-node'
import { systemClock } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Json } from '../lib/kube-json.ts'
import { createLog } from '../lib/log.ts'
import { findSpeakerCreationFailure, PodSecurityCheck } from './pod-security-check.ts'

const buildEvent = (name: string, message: string) => ({ involvedObject: { name, uid: 'u' }, message })
const SECURITY =
  'Error creating: pods "speaker-x" is forbidden: violates PodSecurity "baseline:latest": host namespaces (hostNetwork=true)'
const QUOTA = 'Error creating: pods "speaker-x" is forbidden: exceeded quota: small'

const CASES: readonly Readonly<{ name: string; events: readonly unknown[]; message: RegExp | null }>[] = [
  { name: 'no Events', events: [], message: null },
  { name: 'ignores an event of another DaemonSet', events: [buildEvent('metallb-frr-k8s', SECURITY)], message: null },
  {
    name: 'suggests the namespace label for a Pod Security violation, and a restart that ends the backoff',
    events: [buildEvent('speaker', SECURITY)],
    message:
      /Run: kubectl label namespace here pod-security\.kubernetes\.io\/enforce=privileged --overwrite && kubectl -n here rollout restart daemonset\/speaker$/,
  },
  {
    name: 'recognizes the DaemonSet name of the Helm chart',
    events: [buildEvent('metallb-speaker', SECURITY)],
    message: /^Pod Security forbids the speakers, so no address is announced\. Run: /,
  },
  {
    name: 'quotes the Kubernetes message for any other failure',
    events: [buildEvent('speaker', QUOTA)],
    message: /exceeded quota: small$/,
  },
  {
    name: 'uses the latest event',
    events: [buildEvent('speaker', QUOTA), buildEvent('speaker', SECURITY)],
    message: /^Pod Security/,
  },
  { name: 'malformed input', events: [null, 7, { involvedObject: 'speaker' }], message: null },
]
for (const { name, events, message } of CASES) {
  test(`findSpeakerCreationFailure uses Events to explain why speaker Pods cannot be created: ${name}`, () => {
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- one case is malformed on purpose
    const found = findSpeakerCreationFailure(events as readonly Json<CoreV1Event>[], 'here')
    if (message === null) assert.equal(found, null)
    else assert.match(found?.message ?? '', message)
  })
}

test('the check for Pod Security violations of speaker Pods does not cache a failed API request', async () => {
  const responses = [
    () => Promise.reject(new OperationalError({ code: 'timeout' }, 'late')),
    () => Promise.resolve({ items: [{}] }),
  ]
  const api = { request: () => responses.shift()?.() ?? Promise.resolve({ items: [] }) }
  const check = new PodSecurityCheck({ api, namespace: 'metallb-system', clock: systemClock, log: createLog('none') })
  await assert.rejects(check.getCreationFailure(), /late/)
  assert.equal(await check.getCreationFailure(), null)
})
