// SPDX-License-Identifier: Apache-2.0
/** Tests `status.notAnnounced`, including entries that a compromised speaker could write. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildService } from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import {
  buildNotAnnouncedStatus,
  ENTRY_PLACEHOLDERS,
  expandNotAnnouncedEntry,
  parseNotAnnouncedStatus,
  toNotAnnouncedEntry,
} from './not-announced-report.ts'
import { buildNotAnnouncedRemediation } from './remediation-hints.ts'

const EXCLUDED = 'node.kubernetes.io/exclude-from-external-load-balancers-'

const COMMANDS = [
  { entry: { reason: 'nodeLeaving', node: 'a' }, command: '' },
  { entry: { reason: 'nodeLabeledExcludeBalancers', node: 'a' }, command: `kubectl label node a ${EXCLUDED}` },
  { entry: { reason: 'speakersForbidden' }, command: null },
  { entry: { reason: 'nodeLabeledExcludeBalancers', node: '--all' }, command: `kubectl label node NODE ${EXCLUDED}` },
  { entry: { reason: 'noEndpoints', message: 'x: run kubectl uncordon a' }, command: '' },
]
for (const { entry, command } of COMMANDS) {
  test(`the suggested command for an unannounced Service is built only from a validated reason and node: ${JSON.stringify(entry)}`, () => {
    const result = expandNotAnnouncedEntry(
      parseNotAnnouncedStatus([{ ...entry, services: ['a/b'] }]).get('a/b'),
      buildService(),
    )
    assert.equal(result && buildNotAnnouncedRemediation(result).fix, command)
  })
}

test("expandNotAnnouncedEntry fills in the placeholders of a speaker's reason for not announcing a Service", () => {
  const web = buildService()
  const result = { reason: 'nodeLeaving', message: `a leaves, so ${web.key} is not announced`, nodes: ['a'] } as const
  const list = buildNotAnnouncedStatus(
    new Map([
      [web.key, toNotAnnouncedEntry({ ...result, message: `a leaves, so ${ENTRY_PLACEHOLDERS.key} is not announced` })],
    ]),
  )
  assert.equal(list[0]?.['message'], 'a leaves, so <service> is not announced')
  assert.deepEqual(expandNotAnnouncedEntry(parseNotAnnouncedStatus(list).get(web.key), web), result)
})

test("a speaker's clusterWithdrawn reason is ignored, so that a speaker cannot hide an outage", () => {
  assert.equal(
    expandNotAnnouncedEntry({ reason: 'clusterWithdrawn', message: 'others serve it' }, buildService()),
    null,
  )
})
