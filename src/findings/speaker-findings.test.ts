// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildConfigurationStateStatus } from '../daemon/configuration-state-status.ts'
import { parseConfigurationState } from '../model/configuration-state.ts'
import type { Finding } from './finding.ts'
import { buildSpeakerFindingsStatus, MAX_OBJECT_NAMES_PER_FINDING, parseSpeakerFinding } from './speaker-findings.ts'

const buildStatus = (finding: Finding) =>
  buildConfigurationStateStatus({ type: 'valid', summary: '', findings: [finding], currentStatus: null, wallMs: 0 })
const WARNING = { severity: 'warning', message: 'any wording', fix: '' } as const

const CASES = [
  { ...WARNING, code: 'mtuMismatch', fix: 'ip link set dev eth0 mtu 1500' },
  { ...WARNING, code: 'poolInsideNetwork', pools: ['a', 'b', 'c', 'd'] },
  { ...WARNING, code: 'healthCheckNeverPassed', concerns: ['Service shop/web'] },
  { ...WARNING, code: 'speakerUnreachable', severity: 'error', peerNodes: ['n2', 'fd00::1'], cause: 'KeyMismatch' },
  { ...WARNING, code: 'noCarrier' },
] as const
for (const finding of CASES) {
  test(`parseSpeakerFinding reads back the diagnostic finding ${finding.code} as the speaker wrote it`, () => {
    assert.deepEqual(
      parseSpeakerFinding(parseConfigurationState({ status: buildStatus(finding) }), finding.code),
      finding,
    )
  })
}

test("parseSpeakerFinding still reports a speaker's diagnostic finding whose details the API server has pruned", () => {
  const status = { ...buildStatus(CASES[0]), findings: undefined }
  const { message, fix } = parseSpeakerFinding(parseConfigurationState({ status }), 'mtuMismatch') ?? {}
  assert.deepEqual([message, fix], ['any wording. Run: ip link set dev eth0 mtu 1500', ''])
})

test("the details of a speaker's diagnostic finding stay within the size limits of the CRD", () => {
  const pools = Array.from({ length: 1000 }, (_, at) => `p${at}`)
  const huge: Finding = {
    ...WARNING,
    code: 'poolInsideNetwork',
    message: 'x'.repeat(5000),
    fix: 'y'.repeat(5000),
    pools,
  }
  assert.deepEqual(buildSpeakerFindingsStatus([huge]), [
    { code: huge.code, message: 'x'.repeat(1000), pools: pools.slice(0, MAX_OBJECT_NAMES_PER_FINDING) },
  ])
})

const PATCH = `kubectl -n metallb-system patch ipaddresspool dmz --type merge -p '{"spec":{"gateways":["192.0.2.1"]}}'`
const PATCH_CASES = [
  { name: 'two patches of gateways', fix: `${PATCH} && ${PATCH}`, isKept: true },
  { name: 'a further command', fix: `${PATCH} && rm -rf /`, isKept: false },
  { name: 'a patch of another field', fix: PATCH.replace(']}}', '],"addresses":[]}}'), isKept: false },
  { name: 'a flag as the name of the pool', fix: PATCH.replace('dmz', '--all'), isKept: false },
  { name: 'a quote in the address', fix: PATCH.replace('192.0.2.1', "'$(id)'"), isKept: false },
]
for (const { name, fix, isKept } of PATCH_CASES) {
  test(`parseSpeakerFinding ${isKept ? 'keeps' : 'drops'} the command of asymmetricReturnPath with ${name}`, () => {
    const status = buildStatus({ ...WARNING, code: 'asymmetricReturnPath', fix })
    assert.equal(
      parseSpeakerFinding(parseConfigurationState({ status }), 'asymmetricReturnPath')?.fix,
      isKept ? fix : '',
    )
  })
}
