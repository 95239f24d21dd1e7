// SPDX-License-Identifier: Apache-2.0
/**
 * Tests what take-over.test.ts leaves out: the oldest MetalLB, a revert under traffic, a refused one, a second
 * take-over, and later Helm commands. The first take-over also moves the configuration into the value `objects`, which
 * the revert must not delete. OLD_VERSIONS selects the MetalLB versions.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { afterEach, before, test } from 'node:test'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { writeTempYaml } from '../framework/cluster/e2e-fixture.ts'
import { mention } from '../framework/mention.ts'
import {
  applyObjects,
  createMigrationFixture,
  MIGRATION_CONFIG,
  type MigrationFixture,
  revertToMetallb,
  runAsAdmin,
  runHelm,
} from '../framework/take-over/take-over-fixture.ts'
import {
  assertRevert,
  assertTakeOver,
  CHART,
  HELM,
  installMetallb,
  KINDS,
  type PreservedState,
  printDebugInfo,
  readPreservedState,
  upgradeWithHelm,
} from '../framework/take-over/take-over-steps.ts'

/** The upstream MetalLB versions to test. metallb-ts is installed after each of them. */
const VERSIONS = (process.env['OLD_VERSIONS'] ?? '0.13.12 0.16.2').split(' ')
const IS_HELM_3 = process.env['METALLB_HELM'] === '3'
/** Helm 3 has no server-side apply, and rejects this flag. */
const ROLLBACK_FLAGS = IS_HELM_3 ? [] : ['--force-conflicts']

let fixture: MigrationFixture
let initialState: PreservedState
before(async () => {
  fixture = await createMigrationFixture()
  initialState = await installMetallb(fixture, VERSIONS[0] ?? '')
})
afterEach(async (context) => {
  if ('passed' in context && !context.passed) await printDebugInfo(fixture)
})

/** Takes over from MetalLB, and lets the release adopt the pools, advertisements and peers. */
async function upgradeWithObjects(): Promise<void> {
  const flags = ['--take-ownership', '--values', writeTempYaml(fixture, JSON.stringify({ objects: MIGRATION_CONFIG }))]

  // Helm 3 does not write to an object that it adopts, so the chart asks for one command for each.
  for (const _ of IS_HELM_3 ? MIGRATION_CONFIG : []) {
    const refusal = await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART, ...flags).catch(String)
    const [command] = /^kubectl .* annotate .*/m.exec(refusal) ?? assert.fail(refusal)
    await runAsAdmin(fixture, HELM, ['sh', '-c', command])
  }

  await upgradeWithHelm(fixture, ...flags)
  assert.match(await runHelm(fixture, HELM, 'get', 'manifest', 'metallb'), /^kind: BGPPeer$/m)
}

for (const [at, old] of VERSIONS.entries()) {
  test(`helm upgrade from MetalLB ${old} loses requests only while a path changes`, async (context) => {
    await assertTakeOver(context, { fixture, initialState, version: old }, at === 0 ? upgradeWithObjects : undefined)
  })

  const next = VERSIONS[at + 1]
  if (next === undefined) continue
  test(`reverting to MetalLB ${next} is refused while pools overlap`, async () => {
    const metadata = { name: 'office', namespace: 'metallb-system', annotations: { 'metallb.io/replaces': 'near' } }
    const spec = { addresses: ['192.168.1.248-192.168.1.250'] }
    await applyObjects(fixture, [{ apiVersion: 'metallb.io/v1beta1', kind: 'IPAddressPool', metadata, spec }])
    try {
      const history = await runHelm(fixture, HELM, 'history', 'metallb')
      await assert.rejects(revertToMetallb(fixture, HELM, next), mention('would not announce'))
      assert.equal(await runHelm(fixture, HELM, 'history', 'metallb'), history)
    } finally {
      await runKubectl(fixture, '-n', 'metallb-system', 'delete', 'ipaddresspool', 'office')
    }
  })

  test(`reverting to MetalLB ${next} loses requests only while a path changes`, async (context) => {
    await assertRevert(context, { fixture, initialState, version: next })
  })
}

test('the next helm upgrade removes the leftover FRR objects, and no Helm command removes CRDs or custom resources', async () => {
  const listNames = async (kinds: string) =>
    await runKubectl(fixture, '-n', 'metallb-system', 'get', kinds, '-o', 'name')
  const leftOvers = 'serviceaccounts,configmaps,secrets,services,roles,deployments,clusterroles'
  const crds = await listNames('customresourcedefinitions')
  // The old FRR needs its startup configuration for as long as it runs.
  const startup = await runKubectl(
    fixture,
    '-n',
    'metallb-system',
    'get',
    'configmaps',
    '-o',
    'jsonpath={.items[*].data.daemons}',
  )
  assert.equal(startup, VERSIONS.at(-1)?.startsWith('0.16.') ? 'bgpd=yes' : '')

  await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART)
  assert.doesNotMatch(await listNames(leftOvers), /frr-k8s/)

  // Some Helm versions cannot roll back to a release with objects that a newer release keeps.
  await runHelm(fixture, HELM, 'rollback', 'metallb', '1', ...ROLLBACK_FLAGS)
  assert.partialDeepStrictEqual((await readPreservedState(fixture)).addresses, initialState.addresses)

  await runHelm(fixture, HELM, 'upgrade', 'metallb', CHART)
  await runHelm(fixture, HELM, 'uninstall', 'metallb')
  assert.equal(await listNames('customresourcedefinitions'), crds)
  assert.equal((await listNames(KINDS)).trim().split('\n').length, MIGRATION_CONFIG.length)
})
