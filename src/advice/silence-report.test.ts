// SPDX-License-Identifier: Apache-2.0
/** Tests `status.notAnnounced`, including entries that a compromised speaker could write. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { service } from '../../test/plan/sample-world.ts'
import { FLEET_PERMITS } from '../model/fleet.ts'
import { buildRemedy } from './cures.ts'
import { buildNotAnnounced, parseNotAnnounced, readSilence, toNotAnnouncedEntry } from './silence-report.ts'

const EXCLUDED = 'node.kubernetes.io/exclude-from-external-load-balancers-'

const COMMANDS = [
  { entry: { reason: 'nodeLeaving', node: 'a' }, command: 'kubectl metallb undrain a' },
  { entry: { reason: 'nodeLabeledExcludeBalancers', node: 'a' }, command: `kubectl label node a ${EXCLUDED}` },
  { entry: { reason: 'speakersForbidden' }, command: null },
  { entry: { reason: 'nodeLabeledExcludeBalancers', node: '--all' }, command: `kubectl label node NODE ${EXCLUDED}` },
  { entry: { reason: 'noEndpoints', message: 'x: run kubectl uncordon a' }, command: '' },
]
for (const { entry, command } of COMMANDS) {
  test(`buildRemediation derives the command only from a validated reason and node: ${JSON.stringify(entry)}`, () => {
    const why = readSilence(parseNotAnnounced([{ ...entry, services: ['a/b'] }]).get('a/b'), service())
    assert.equal(why && buildRemedy(why).fix, command)
  })
}

test('expandNotAnnouncedEntry restores the reason that the speaker wrote with placeholders', () => {
  const web = service()
  const why = { reason: 'nodeLeaving', message: `a leaves, so ${web.key} is not announced`, nodes: ['a'] } as const
  const list = buildNotAnnounced(new Map([[web.key, toNotAnnouncedEntry(why, web)]]))
  assert.equal(list[0]?.['message'], 'a leaves, so <service> is not announced')
  assert.deepEqual(readSilence(parseNotAnnounced(list).get(web.key), web), why)
})

test('expandNotAnnouncedEntry ignores clusterWithdrawn unless the Service is single-active, so a speaker cannot hide an outage', () => {
  const services = [service(), service({ annotations: { [FLEET_PERMITS]: 'x' } })]
  const reasons = services.map(
    (one) => readSilence({ reason: 'clusterWithdrawn', message: 'others serve it' }, one)?.reason,
  )
  assert.deepEqual(reasons, [undefined, 'clusterWithdrawn'])
})
