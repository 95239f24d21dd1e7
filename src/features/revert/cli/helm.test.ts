// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import { SECRETS } from '../../../kube/api-resources.ts'
import { REVERT_CLI } from '../cli.ts'
import { buildHelmConnectionFlags, HelmRelease, validateHelmUpgrade } from './helm.ts'

const UPGRADE = { release: 'lb', chart: 'chart', flags: ['--values=old'] }

/** Returns an installation in metallb-system, whose cluster stores a release `lb` in each of these namespaces. */
function createInstallation(...storageNamespaces: readonly string[]) {
  const { api } = new FakeCommandContext().cluster
  for (const namespace of storageNamespaces) {
    api.put(SECRETS, {
      metadata: { namespace, name: 'sh.helm.release.v1.lb.v1', labels: { owner: 'helm', name: 'lb' } },
    })
  }
  return { api, namespace: 'metallb-system' }
}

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
    await (await HelmRelease.open(runHelm, createInstallation(), UPGRADE)).upgrade()
    assert.equal(lastArgs.includes('--force-conflicts'), isForced)
  })
}

/** Returns a Helm for which the release in `other` belongs to another installation, and the list of its calls. */
function createHelm(output: object = {}) {
  const calls: (readonly string[])[] = []
  const runHelm = (args: readonly string[]) => {
    calls.push(args)
    const namespace = args.includes('--namespace=other') ? 'other' : 'metallb-system'
    return Promise.resolve(JSON.stringify({ namespace, ...output }))
  }
  return { runHelm, calls }
}

for (const { stored, expected } of [
  { stored: ['metallb-system', 'other'], expected: 'metallb-system' },
  { stored: ['flux-system', 'other'], expected: 'flux-system' },
  { stored: ['other'], expected: 'metallb-system' },
]) {
  test(`HelmRelease upgrades in ${expected} if releases of its name are stored in ${stored.join(' and ')}`, async () => {
    const { runHelm, calls } = createHelm()

    const release = await HelmRelease.open(runHelm, createInstallation(...stored), UPGRADE)
    await release.upgrade()

    assert.deepEqual(calls.at(-1)?.slice(0, 4), ['upgrade', 'lb', 'chart', `--namespace=${expected}`])
  })
}

test('HelmRelease refuses to choose between two releases for the same installation', async () => {
  const opened = HelmRelease.open(createHelm().runHelm, createInstallation('flux-system', 'metallb-system'), UPGRADE)
  await assert.rejects(opened, /flux-system and metallb-system each store a Helm release lb/)
})

test('HelmRelease names the storage namespace in the command that deletes a pending revision', async () => {
  const { runHelm } = createHelm({ status: 'pending-upgrade' })
  await assert.rejects(HelmRelease.open(runHelm, createInstallation('flux-system'), UPGRADE), /-n flux-system delete/)
})

test('HelmRelease refuses a chart whose objects would end up in the storage namespace', async () => {
  const objects = [
    { kind: 'ClusterRole', metadata: { name: 'reader' } },
    { kind: 'Service', metadata: { name: 'webhook', namespace: 'metallb-system' } },
    { kind: 'PrometheusRule', metadata: { name: 'alerts' } },
  ]
  const { runHelm } = createHelm({ manifest: objects.map((object) => JSON.stringify(object)).join('\n---\n') })

  const release = await HelmRelease.open(runHelm, createInstallation('flux-system'), UPGRADE)

  await assert.rejects(
    release.renderSpeakers(),
    /gives PrometheusRule alerts no namespace, so Helm would use flux-system/,
  )
})

for (const { manager, expected } of [
  { manager: 'helm', expected: '--force-conflicts' },
  { manager: 'helm-controller', expected: '--server-side=false' },
]) {
  test(`HelmRelease upgrades with ${expected} after a server-side apply by ${manager}`, async () => {
    const { runHelm, calls } = createHelm({ applyMethod: 'ssa' })
    const managedFields = [
      { manager, operation: 'Apply' },
      { manager: 'kubectl-rollout', operation: 'Update' },
    ]

    const release = await HelmRelease.open(runHelm, createInstallation(), UPGRADE, { managedFields })
    await release.upgrade()

    assert.deepEqual(calls.at(-1)?.slice(4), ['--values=old', expected, '--reset-values'])
  })
}
