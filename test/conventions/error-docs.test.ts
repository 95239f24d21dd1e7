// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that every user-visible error code has exactly one section in docs/errors.md, and that every section documents
 * an existing code.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WEBHOOK_DENIAL_CODES } from '../../src/admission/denial-codes.ts'
import { STALE_CONFIG_CODE } from '../../src/daemon/config-problem-logger.ts'
import { DOCTOR_FINDING_CODES, OTHER_LOAD_BALANCER_REASON } from '../../src/diagnostics/doctor-codes.ts'
import { FINDING_CODES } from '../../src/diagnostics/lint/acknowledged-codes.ts'
import { LINT_CODES } from '../../src/diagnostics/lint/codes.ts'
import { SPEAKER_FINDING_SEVERITIES } from '../../src/diagnostics/speaker-finding-codes.ts'
import { GLOBAL_SERVICE_PROBLEM_CODES } from '../../src/fleet/global-service-problems.ts'
import { MEMBER_PROBLEM_CODES } from '../../src/fleet/member-problems.ts'
import { GLOBAL_SERVICE_VALIDATION_CODES } from '../../src/fleet/parse-global-service.ts'
import { ALLOCATION_ERROR_CODES } from '../../src/ipam/allocation-error.ts'
import { INFRASTRUCTURE_ADDRESS_PROBLEM_CODE } from '../../src/ipam/infrastructure-addresses.ts'
import { MANIFEST_PROBLEM_CODES } from '../../src/manifests/problem-codes.ts'
import { SCHEMA_PROBLEM_CODES } from '../../src/manifests/validate-against-crd.ts'
import { CONFIG_PROBLEM_CODES } from '../../src/model/problem-codes.ts'
import { NOT_ANNOUNCED_REASONS } from '../../src/plan/not-announced-reason.ts'
import { SKIP_REASONS } from '../../src/plan/skip-reason.ts'
import { listRepoFiles, readRepoFile } from './repo-files.ts'

const ERRORS_DOC = readRepoFile('docs/errors.md')
const sections = [...ERRORS_DOC.matchAll(/^## `(\w+)`$/gm)].map(([, code]) => code)

/** A code may appear in several lists. It then has the same meaning in all of them and is documented once. */
const CODE_LISTS = {
  CONFIG_PROBLEM_CODES,
  GLOBAL_SERVICE_CODES: GLOBAL_SERVICE_VALIDATION_CODES,
  ALLOCATION_ERROR_CODES,
  SKIP_REASONS,
  NOT_ANNOUNCED_REASONS,
  MANIFEST_PROBLEM_CODES,
  SCHEMA_PROBLEM_CODES,
  LINT_CODES,
  WEBHOOK_CODES: WEBHOOK_DENIAL_CODES,
  ADDRESS_IN_USE_CODES: [INFRASTRUCTURE_ADDRESS_PROBLEM_CODE],
  CONFIGURATION_CODES: [STALE_CONFIG_CODE],
  NODE_CODES: Object.keys(SPEAKER_FINDING_SEVERITIES),
  DOCTOR_CODES: DOCTOR_FINDING_CODES,
  MEMBER_PROBLEM_CODES,
  GLOBAL_SERVICE_PROBLEM_CODES,
  COMPETING_CONTROLLER_CODES: [OTHER_LOAD_BALANCER_REASON],
}

for (const [name, codes] of Object.entries(CODE_LISTS)) {
  test(`docs/errors.md documents every error code in the list ${name}`, () => {
    assert.deepEqual(
      codes.filter((code) => !sections.includes(code)),
      [],
    )
  })
}

/** The lists whose codes are never a warning about a cluster. */
const OTHER_LISTS = new Set([
  'GLOBAL_SERVICE_CODES',
  'MANIFEST_PROBLEM_CODES',
  'SCHEMA_PROBLEM_CODES',
  'WEBHOOK_CODES',
  'CONFIGURATION_CODES',
  'MEMBER_PROBLEM_CODES',
  'GLOBAL_SERVICE_PROBLEM_CODES',
])

test('the annotation that acknowledges warnings accepts every code that a finding can have', () => {
  const codes = Object.entries(CODE_LISTS).flatMap(([name, list]): readonly string[] =>
    OTHER_LISTS.has(name) ? [] : list,
  )
  assert.deepEqual(
    codes.filter((code) => !FINDING_CODES.some((known) => known === code)),
    [],
  )
})

test('docs/errors.md has no duplicate sections and no sections for unknown codes', () => {
  const known = new Set<string>(Object.values(CODE_LISTS).flat())
  assert.deepEqual(
    sections.filter((code, index) => code === undefined || !known.has(code) || sections.indexOf(code) !== index),
    [],
  )
})

test('every code in CONFIG_PROBLEM_CODES appears in both the sources and the tests of the configuration model', () => {
  const sources = listRepoFiles().filter(
    (path) => path.startsWith('src/model/') && path !== 'src/model/problem-codes.ts',
  )
  const texts = sources.map((path) => ({ tested: path.endsWith('.test.ts'), text: readRepoFile(path) }))
  const missing = CONFIG_PROBLEM_CODES.filter((code) => {
    return [true, false].some(
      (tested) => !texts.some((file) => file.tested === tested && new RegExp(`\\b${code}\\b`).test(file.text)),
    )
  })
  assert.deepEqual(missing, [])
})
