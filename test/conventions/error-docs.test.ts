// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that every user-visible error code has exactly one section in docs/reference/errors.md, and that every section documents
 * an existing code.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BFD_PROFILE_IN_USE_CODE } from '../../src/admission/validate.ts'
import type { BgpNotDialingReason } from '../../src/bgp/peer-config.ts'
import { STALE_CONFIG_CODE } from '../../src/daemon/config-problem-logger.ts'
import { GLOBAL_SERVICE_PROBLEM_CODES } from '../../src/features/fleet/policy/global-service-problems.ts'
import { MEMBER_PROBLEM_CODES } from '../../src/features/fleet/policy/member-problems.ts'
import { GLOBAL_SERVICE_VALIDATION_CODES } from '../../src/features/fleet/policy/parse-global-service.ts'
import { FINDING_CODES } from '../../src/lint/acknowledged-codes.ts'
import { MANIFEST_PROBLEM_CODES } from '../../src/manifests/problem-codes.ts'
import { SCHEMA_PROBLEM_CODES } from '../../src/manifests/validate-against-crd.ts'
import { CONFIG_PROBLEM_CODES } from '../../src/model/config/problem-codes.ts'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const ERRORS_DOC = readRepoFile('docs/reference/errors.md')
const sections = [...ERRORS_DOC.matchAll(/^## `(\w+)`$/gm)].map(([, code]) => code)

/** A code may appear in several lists. It then has the same meaning in all of them and is documented once. */
const CODE_LISTS = {
  FINDING_CODES: [...FINDING_CODES],
  // The catalogue does not have all of the following codes.
  GLOBAL_SERVICE_CODES: GLOBAL_SERVICE_VALIDATION_CODES,
  MANIFEST_PROBLEM_CODES,
  SCHEMA_PROBLEM_CODES,
  WEBHOOK_CODES: [BFD_PROFILE_IN_USE_CODE],
  CONFIGURATION_CODES: [STALE_CONFIG_CODE],
  SESSION_CODES: ['noDefaultGateway'] satisfies BgpNotDialingReason['reason'][],
  MEMBER_PROBLEM_CODES,
  GLOBAL_SERVICE_PROBLEM_CODES,
}

for (const [name, codes] of Object.entries(CODE_LISTS)) {
  test(`docs/reference/errors.md documents every error code in the list ${name}`, () => {
    assert.deepEqual(
      codes.filter((code) => !sections.includes(code)),
      [],
    )
  })
}

test('docs/reference/errors.md has no duplicate sections and no sections for unknown codes', () => {
  const known = new Set<string>(Object.values(CODE_LISTS).flat())
  assert.deepEqual(
    sections.filter((code, index) => code === undefined || !known.has(code) || sections.indexOf(code) !== index),
    [],
  )
})

test('every code in CONFIG_PROBLEM_CODES appears in both the sources and the tests of the configuration model', () => {
  const sources = listRepoFiles().filter(
    (path) => path.startsWith('src/model/') && path !== 'src/model/config/problem-codes.ts',
  )
  const texts = sources.map((path) => ({ tested: path.endsWith('.test.ts'), text: readRepoFile(path) }))
  const missing = CONFIG_PROBLEM_CODES.filter((code) => {
    return [true, false].some(
      (tested) => !texts.some((file) => file.tested === tested && new RegExp(`\\b${code}\\b`).test(file.text)),
    )
  })
  assert.deepEqual(missing, [])
})
