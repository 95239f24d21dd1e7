// SPDX-License-Identifier: Apache-2.0
/** Runs the gate as the guide to dry runs gives it: the command for any CI, and the step for GitHub Actions. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import {
  formatAssignedServiceYaml,
  formatL2AdYaml,
  formatPoolYaml,
  formatServiceYaml,
} from '../framework/builders/manifest-builders.ts'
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

const workflow = parseCodeBlocks(guide).find(({ text }) => text.startsWith('# .github/workflows/'))
const [checkStep, gateStep] = parse(workflow?.text ?? '').jobs.gate.steps.slice(-2)

test('the workflow of dry-run.md accepts a Service that requests a pool which only the cluster has', (t) => {
  const cwd = mkdtempSync(join(tmpdir(), 'metallb-gate-guide-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  writeFileSync(join(cwd, 'rendered.yaml'), COMMON + formatServiceYaml('web', ', loadBalancerIP: 192.0.2.130'))

  const env = { ...process.env, PATH: `${join(ROOT, 'bin')}:${process.env.PATH}` }
  const result = spawnSync('bash', ['-ec', checkStep.run], { cwd, env, encoding: 'utf8' })

  assert.equal(result.status, 0, result.stdout + result.stderr)
})

/** Replaces the arguments up to --cluster with an export, and runs the CLI. */
const CLI_WITHOUT_CLUSTER = 'metallb() { shift 4; "$CLI" simulate cluster.yaml "$@"; }'

for (const { description, status } of [
  { description: '', status: 1 },
  { description: 'Retire the pool.\r\nAllow-Disruption: IPAddressPool/team\r\n', status: 0 },
]) {
  test(`the workflow of dry-run.md names a disruption in the log and the summary when it exits with ${status}`, (t) => {
    const cwd = mkdtempSync(join(tmpdir(), 'metallb-gate-guide-'))
    t.after(() => rmSync(cwd, { recursive: true }))
    writeFileSync(join(cwd, 'cluster.yaml'), COMMON + TEAM + formatAssignedServiceYaml('web', ['192.0.2.130']))
    writeFileSync(join(cwd, 'rendered.yaml'), COMMON)

    const summary = join(cwd, 'summary.md')
    const runner = { RUNNER_TEMP: cwd, GITHUB_STEP_SUMMARY: summary, GATE_KUBECONFIG: '', DESCRIPTION: description }
    const env = { ...process.env, ...runner, CLI: join(ROOT, 'bin/metallb') }
    const result = spawnSync('bash', ['-ec', `${CLI_WITHOUT_CLUSTER}\n${gateStep.run}`], { cwd, env, encoding: 'utf8' })

    assert.equal(result.status, status, result.stderr)
    assert.match(result.stdout, /Service\/default\/web/)
    assert.equal(readFileSync(summary, 'utf8'), result.stdout)
  })
}
