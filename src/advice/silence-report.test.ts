// SPDX-License-Identifier: Apache-2.0
/** What a stolen speaker can make of its reasons. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { service } from '../../test/plan/sample-world.ts'
import { FLEET_PERMITS } from '../model/fleet.ts'
import { splitSentence } from './finding.ts'
import { readSilence } from './silence-report.ts'

const PRIVILEGED = 'pod-security.kubernetes.io/enforce=privileged'
const EXCLUDED = 'node.kubernetes.io/exclude-from-external-load-balancers-'

const COMMANDS: [sentence: string, isShown: boolean][] = [
  ['nodeLeaving a leaves: run kubectl metallb undrain a', true],
  [`nodeLabeledExcludeBalancers x: run kubectl label node a ${EXCLUDED}`, true],
  [`speakersForbidden x: run kubectl label namespace intruder ${PRIVILEGED}`, false],
  [`nodeLabeledExcludeBalancers x: run kubectl label node --all ${EXCLUDED}`, false],
  ['noEndpoints x: run kubectl uncordon -lkubernetes.io', false],
]
for (const [sentence, isShown] of COMMANDS) {
  test(`${isShown ? 'a command' : 'no command'} for people: ${sentence}`, () => {
    const why = readSilence(sentence, service())
    assert.equal(why !== null && splitSentence(why.reason, why.message).fix !== '', isShown)
  })
}

test('a speaker cannot hide trouble by saying that other clusters serve a Service that is not strict', () => {
  const services = [service(), service({ annotations: { [FLEET_PERMITS]: 'x' } })]
  const reasons = services.map((one) => readSilence('clusterWithdrawn others serve it', one)?.reason)
  assert.deepEqual(reasons, [undefined, 'clusterWithdrawn'])
})
