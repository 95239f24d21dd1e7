// SPDX-License-Identifier: Apache-2.0
/** Runs the command that the guide to dry runs gives as the gate for any CI. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { formatAssignedServiceYaml, formatL2AdYaml, formatPoolYaml } from '../framework/builders/manifest-builders.ts'
import { parseCodeBlocks } from '../framework/markdown-blocks.ts'
import { ROOT, readRepoFile } from '../framework/repo-files.ts'

const guide = readRepoFile('docs/guides/dry-run.md')
const [command] = parseCodeBlocks(guide.slice(guide.indexOf('\n## Verify\n')))

const COMMON = formatPoolYaml('common', '192.0.2.0/28') + formatL2AdYaml()
const TEAM = formatPoolYaml('team', '192.0.2.128/28')

const CASES = [
  { name: 'unchanged manifests', manifests: COMMON + TEAM, status: 0, output: /The change causes no disruption\.\n$/ },
  { name: 'a deleted pool in use', manifests: COMMON, status: 1, output: /^DISRUPTIONS\n {2}Service\/default\/web /m },
  { name: 'manifests that failed to render', manifests: '', status: 2, output: /^error: .* manifests\// },
]

for (const { name, manifests, status, output } of CASES) {
  test(`the gate of dry-run.md exits with ${status} for ${name}`, (t) => {
    const cwd = mkdtempSync(join(tmpdir(), 'metallb-gate-guide-'))
    t.after(() => rmSync(cwd, { recursive: true }))
    symlinkSync(join(ROOT, 'bin'), join(cwd, 'bin'))
    mkdirSync(join(cwd, 'manifests'))
    writeFileSync(join(cwd, 'cluster.yaml'), COMMON + TEAM + formatAssignedServiceYaml('web', ['192.0.2.130']))
    writeFileSync(join(cwd, 'manifests/all.yaml'), manifests)

    const result = spawnSync('sh', ['-c', command?.text ?? ''], { cwd, encoding: 'utf8' })

    assert.equal(result.status, status)
    assert.match(result.stdout + result.stderr, output)
  })
}
