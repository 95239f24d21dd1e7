// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that every user-visible error code has exactly one section in docs/errors.md, and that every section documents
 * an existing code.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DOCTOR_CODES, OTHER_LOAD_BALANCER } from '../../src/advice/codes.ts'
import { NODE_CODES } from '../../src/advice/node-codes.ts'
import { CHECK_CODES } from '../../src/advice/warnings/codes.ts'
import { GLOBAL_SERVICE_CODES } from '../../src/fleet/parse-global-service.ts'
import { MEMBER_CODES } from '../../src/fleet/problems.ts'
import { SERVICE_CODES } from '../../src/fleet/service-problems.ts'
import { REFUSAL_CODES } from '../../src/ipam/refusal.ts'
import { ADDRESS_TAKEN } from '../../src/ipam/taken.ts'
import { MANIFEST_CODES } from '../../src/manifests/codes.ts'
import { SCHEMA_CODES } from '../../src/manifests/schema.ts'
import { MODEL_CODES } from '../../src/model/codes.ts'
import { SILENCE_REASONS } from '../../src/plan/silence.ts'
import { UNANNOUNCED_REASONS } from '../../src/plan/unannounced.ts'
import { WEBHOOK_CODES } from '../../src/programs/controller/webhooks/codes.ts'
import { HELD_BACK } from '../../src/programs/daemon/problem-log.ts'
import { files, read } from './tree.ts'

const PAGE = read('docs/errors.md')
const sections = [...PAGE.matchAll(/^## `(\w+)`$/gm)].map(([, code]) => code)

/** A code may appear in several lists. It then has the same meaning in all of them and is documented once. */
const LISTS = {
  MODEL_CODES,
  GLOBAL_SERVICE_CODES,
  REFUSAL_CODES,
  SILENCE_REASONS,
  UNANNOUNCED_REASONS,
  MANIFEST_CODES,
  SCHEMA_CODES,
  CHECK_CODES,
  WEBHOOK_CODES,
  TAKEN_CODES: [ADDRESS_TAKEN],
  CONFIGURATION_CODES: [HELD_BACK],
  NODE_CODES: Object.keys(NODE_CODES),
  DOCTOR_CODES,
  MEMBER_CODES,
  SERVICE_CODES,
  RIVAL_CODES: [OTHER_LOAD_BALANCER],
}

for (const [name, codes] of Object.entries(LISTS)) {
  test(`docs/errors.md documents every code in ${name}`, () => {
    assert.deepEqual(
      codes.filter((code) => !sections.includes(code)),
      [],
    )
  })
}

test('docs/errors.md has no duplicate sections and no sections for unknown codes', () => {
  const known = new Set<string>(Object.values(LISTS).flat())
  assert.deepEqual(
    sections.filter((code, index) => code === undefined || !known.has(code) || sections.indexOf(code) !== index),
    [],
  )
})

test('every code in MODEL_CODES appears in both the sources and the tests of the configuration model', () => {
  const sources = files().filter((path) => path.startsWith('src/model/') && path !== 'src/model/codes.ts')
  const texts = sources.map((path) => ({ tested: path.endsWith('.test.ts'), text: read(path) }))
  const missing = MODEL_CODES.filter((code) => {
    return [true, false].some(
      (tested) => !texts.some((file) => file.tested === tested && new RegExp(`\\b${code}\\b`).test(file.text)),
    )
  })
  assert.deepEqual(missing, [])
})
