// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { StructuralSchema } from '../../src/manifests/prune-and-default.ts'
import { CRD_SOURCE_DIRECTORY, readCrds } from './read-crds.ts'

const ROOT = join(import.meta.dirname, '../..')
const TYPES = 'src/model/resources.generated.ts'
const SCHEMAS = 'src/manifests/crd-schemas.generated.ts'
const VALIDATORS = 'src/manifests/crd-validators.generated.ts'
const REFERENCE_DOC = 'docs/reference/configuration.md'
const CHART_VALUES = ['deploy/helm/metallb/values.yaml', 'deploy/helm/metallb/values.schema.json']
const GENERATED = [
  TYPES,
  SCHEMAS,
  VALIDATORS,
  REFERENCE_DOC,
  'docs/reference/commands.md',
  'docs/reference/flags.md',
  'docs/reference/helm-values.md',
]

function generate(root: string, ...options: string[]): { status: number | null; output: string } {
  const argv = [join(ROOT, 'tools/generate/generate.ts'), '--root', root, ...options]
  const { status, stdout, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8' })
  return { status, output: stdout + stderr }
}

/**
 * Creates a temporary checkout that contains only the generator's inputs and outputs, with the BGPPeer CRD modified by
 * `change`.
 */
function createCheckout(change: (crd: string) => string): string {
  const root = mkdtempSync(join(tmpdir(), 'metallb-generate-'))
  for (const path of [CRD_SOURCE_DIRECTORY, 'docs/reference/configuration.yaml', ...CHART_VALUES, ...GENERATED]) {
    cpSync(join(ROOT, path), join(root, path), { recursive: true })
  }
  const crd = join(root, CRD_SOURCE_DIRECTORY, 'bgppeers.metallb.io.yaml')
  writeFileSync(crd, change(readFileSync(crd, 'utf8')))
  return root
}

test('the checked-in generated files are up to date with the CRDs', () => {
  assert.deepEqual(generate(ROOT, '--check'), { status: 0, output: '' })
})

const CHANGES: Readonly<{ name: string; from: string; to: string; stale: string[] }>[] = [
  { name: 'nothing', from: 'maximum: 254', to: 'maximum: 254', stale: [] },
  { name: 'a range', from: 'maximum: 254', to: 'maximum: 253', stale: [SCHEMAS, VALIDATORS] },
  {
    name: 'a description',
    from: 'Whether the peer is asked.',
    to: 'Whether we ask the peer.',
    stale: [TYPES, REFERENCE_DOC],
  },
  { name: 'a field', from: 'ttlSecurityHops:', to: 'gtsmHops:', stale: [TYPES, SCHEMAS, VALIDATORS, REFERENCE_DOC] },
  { name: 'a printer column', from: 'name: Multi Hops', to: 'name: Hops', stale: [] },
]
for (const { name, from, to, stale } of CHANGES) {
  test(`generate --check reports ${stale.length} stale files after changing ${name} in a CRD, and none after regenerating`, () => {
    const root = createCheckout((crd) => {
      assert.ok(crd.includes(from))
      return crd.replace(from, to)
    })
    try {
      const check = generate(root, '--check')
      assert.equal(check.status, stale.length > 0 ? 1 : 0)
      for (const file of GENERATED) assert.equal(check.output.includes(file), stale.includes(file), check.output)
      assert.equal(generate(root).status, 0)
      assert.deepEqual(generate(root, '--check'), { status: 0, output: '' })
    } finally {
      rmSync(root, { recursive: true })
    }
  })
}

const REJECTED_CASES: Readonly<{ name: string; from: string; to: string; message: RegExp }>[] = [
  {
    name: 'a schema keyword that offline validation does not support',
    from: 'maximum: 254',
    to: 'multipleOf: 2',
    message: /ttlSecurityHops.*"multipleOf"/,
  },
  { name: 'a non-scalar default', from: 'default: 120s', to: 'default: {}', message: /restartTime.*scalar defaults/ },
]
for (const { name, from, to, message } of REJECTED_CASES) {
  test(`the code generator rejects a CRD with ${name}`, () => {
    const root = createCheckout((crd) => crd.replace(from, to))
    try {
      const { status, output } = generate(root)
      assert.equal(status, 1)
      assert.match(output, message)
    } finally {
      rmSync(root, { recursive: true })
    }
  })
}

test('every CRD field has a description', () => {
  const undocumented: string[] = []
  const visit = (schema: StructuralSchema, path: string): void => {
    if (!schema.description && !path.endsWith('metadata') && !path.endsWith('[]')) undocumented.push(path)
    for (const [name, field] of Object.entries(schema.properties ?? {})) visit(field, `${path}.${name}`)
    if (schema.items) visit(schema.items, `${path}[]`)
  }
  for (const { kind, schema } of readCrds(ROOT)) visit(schema, kind)
  assert.deepEqual(undocumented, [])
})
