// SPDX-License-Identifier: Apache-2.0
/** Runs the code generator on a temporary copy of its inputs and outputs. */
import { spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { CRD_SOURCE_DIRECTORY } from './read-crds.ts'

export const ROOT = join(import.meta.dirname, '../..')
export const TYPES = 'src/model/resources.generated.ts'
export const SCHEMAS = 'src/manifests/crd-schemas.generated.ts'
export const VALIDATORS = 'src/manifests/crd-validators.generated.ts'
export const REFERENCE_DOC = 'docs/reference/configuration.md'
const CHART_VALUES = ['deploy/helm/metallb/values.yaml', 'deploy/helm/metallb/values.schema.json']
export const GENERATED = [
  TYPES,
  SCHEMAS,
  VALIDATORS,
  REFERENCE_DOC,
  'docs/reference/commands.md',
  'docs/reference/flags.md',
  'docs/reference/helm-values.md',
]

export function generate(root: string, ...options: string[]): { status: number | null; output: string } {
  const argv = [join(ROOT, 'tools/generate/generate.ts'), '--root', root, ...options]
  const { status, stdout, stderr } = spawnSync(process.execPath, argv, { encoding: 'utf8' })
  return { status, output: stdout + stderr }
}

/**
 * Creates a temporary checkout that contains only the generator's inputs and outputs, with the BGPPeer CRD modified by
 * `change`.
 */
export function createCheckout(change: (crd: string) => string): string {
  const root = mkdtempSync(join(tmpdir(), 'metallb-generate-'))
  for (const path of [CRD_SOURCE_DIRECTORY, 'docs/reference/configuration.yaml', ...CHART_VALUES, ...GENERATED]) {
    cpSync(join(ROOT, path), join(root, path), { recursive: true })
  }
  const crd = join(root, CRD_SOURCE_DIRECTORY, 'bgppeers.metallb.io.yaml')
  writeFileSync(crd, change(readFileSync(crd, 'utf8')))
  return root
}
