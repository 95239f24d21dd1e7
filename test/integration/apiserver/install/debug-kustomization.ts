// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '../../../..')

/**
 * Writes the kustomization of docs/guides/build-images.md, which selects the debug images, and the manifests that it
 * refers to into `directory`. Returns `directory`.
 */
export function writeDebugKustomization(directory: string): string {
  const page = readFileSync(join(ROOT, 'docs/guides/build-images.md'), 'utf8')
  const [kustomization] = /^# kustomization\.yaml\n[^`]+/m.exec(page) ?? assert.fail('the page has no kustomization')
  cpSync(join(ROOT, 'deploy/manifests'), join(directory, 'metallb-ts/deploy/manifests'), { recursive: true })
  writeFileSync(join(directory, 'kustomization.yaml'), kustomization)
  return directory
}
