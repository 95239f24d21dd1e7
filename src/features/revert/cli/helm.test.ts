// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { REVERT_CLI } from '../cli.ts'
import { buildHelmConnectionFlags, HelmRelease, validateHelmUpgrade } from './helm.ts'

const UPGRADE = { release: 'lb', chart: 'chart', flags: ['--values=old'] }

for (const { change, expected } of [
  { change: { flags: [] }, expected: /the values for MetalLB are missing/ },
  { change: { chart: '' }, expected: /name MetalLB's chart/ },
  { change: { release: '--post-renderer=sh' }, expected: /is not the name of a Helm release/ },
  ...['--values=-', '-f -', '-f-', '-f=-', '--values old,-', '-f /dev/stdin', '-f /dev/fd/63', '--set-file a=-'].map(
    (line) => ({
      change: { flags: ['--values=old', ...line.split(' ')] },
      expected: /cannot come from stdin or a pipe/,
    }),
  ),
  ...['--wait', '--atomic', '--rollback-on-failure', '--dry-run=server', '--kube-context=b', '-n', '-o'].map(
    (flag) => ({
      change: { flags: ['-f', 'old', flag] },
      expected: new RegExp(`leave out Helm's flag "${flag}"`),
    }),
  ),
]) {
  test(`validateHelmUpgrade rejects ${JSON.stringify(change)}`, () => {
    assert.throws(() => validateHelmUpgrade({ ...UPGRADE, ...change }), expected)
  })
}

test('validateHelmUpgrade accepts a dash that does not name a file', () => {
  validateHelmUpgrade({ ...UPGRADE, flags: ['-f', 'old-', '--set', 'a=-', '--description', '-'] })
})

for (const args of [['--timeout'], ['--timeout', 'soon']]) {
  test(`revert-to-metallb rejects the arguments ${args.join(' ')}`, () => {
    const command = REVERT_CLI.commands
      ?.define([])[0]
      ?.exitOverride()
      .configureOutput({ writeErr: () => {} })
    assert.throws(() => command?.parse(args, { from: 'user' }), /--timeout <duration>/)
  })
}

test('buildHelmConnectionFlags passes on the cluster and the user', () => {
  assert.deepEqual(buildHelmConnectionFlags({ kubeconfig: 'a b', context: 'prod', as: 'ann', asGroup: ['x', 'y'] }), [
    '--kubeconfig=a b',
    '--kube-context=prod',
    '--kube-as-user=ann',
    '--kube-as-group=x',
    '--kube-as-group=y',
  ])
})

for (const { metadata, isForced } of [
  { metadata: { applyMethod: 'ssa' }, isForced: true },
  { metadata: { applyMethod: 'csa' }, isForced: false },
  { metadata: { name: 'of Helm 3' }, isForced: false },
]) {
  test(`HelmRelease ${isForced ? 'forces' : 'does not force'} conflicts for ${JSON.stringify(metadata)}`, async () => {
    let lastArgs: readonly string[] = []
    const runHelm = (args: readonly string[]) => {
      lastArgs = args
      return Promise.resolve(JSON.stringify(metadata))
    }
    await (await HelmRelease.open(runHelm, 'metallb-system', UPGRADE)).upgrade()
    assert.equal(lastArgs.includes('--force-conflicts'), isForced)
  })
}
