// SPDX-License-Identifier: Apache-2.0
/** Follows the migration guides with Argo CD, from the stand-in for MetalLB with frr-k8s and back, under traffic. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { cpSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, before, test } from 'node:test'
import { E2E_TIMEOUT_MS } from '../../framework/cluster/e2e-fixture.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import {
  createMigrationFixture,
  createUpstreamChart,
  type MigrationFixture,
  waitForNextHops,
} from '../../framework/take-over/take-over-fixture.ts'
import {
  assertRevert,
  assertTakeOver,
  installMetallb,
  type PreservedState,
  printDebugInfo,
} from '../../framework/take-over/take-over-steps.ts'
import { DocPageRunner, type ReaderShell } from '../../framework/tutorials/doc-page-runner.ts'
import { createReaderShell } from '../../framework/tutorials/start-fixture.ts'
import { EXAMPLE, startArgoCd, syncWithPruning, waitForSync } from './argo-cd-fixture.ts'

const SPEAKER_ACCOUNT = 'system:serviceaccount:metallb-system:metallb-speaker'
const VERSION = '0.16.2'
/** The path of MetalLB's chart, both in the repository and in the reader's directory. */
const METALLB_CHART = 'metallb/metallb'

let fixture: MigrationFixture
let initialState: PreservedState
let shell: ReaderShell
let tutorial: DocPageRunner
let guide: DocPageRunner
before(async () => {
  fixture = await createMigrationFixture()
  shell = createReaderShell(fixture)
  tutorial = new DocPageRunner('docs/tutorials/migrate-from-metallb.md', shell)
  guide = new DocPageRunner('docs/guides/migrate-from-metallb.md', shell)
  const chart = createUpstreamChart(fixture, VERSION)
  cpSync(chart, join(shell.directory, METALLB_CHART), { recursive: true })
  writeFileSync(join(shell.directory, 'old-values.yaml'), '')
  await startArgoCd(fixture, { [METALLB_CHART]: chart })
  initialState = await installMetallb(fixture, VERSION, syncMetallb)
})
afterEach(async (context) => {
  if ('passed' in context && !context.passed) await printDebugInfo(fixture)
})

test(`Argo CD migrates from MetalLB ${VERSION} one next hop at a time, keeps the addresses, and ends Synced`, async (context) => {
  await tutorial.run('Step 1: Check your configuration', 'If you use frr-k8s')
  await guide.run('Look for a LimitRange', "Keep MetalLB's permissions")
  await assertTakeOver(context, { fixture, initialState, version: VERSION }, async () => {
    await applyApplication({ helm: { valuesObject: { image: { registry: 'localhost' } } } }, { prune: false })
    await waitForSync(fixture, 'OutOfSync')
    await shell.runOrFail(`kubectl auth can-i update frrconfigurations.frrk8s.metallb.io -A --as=${SPEAKER_ACCOUNT}`)
    await handOverSessions()
    await syncWithPruning(fixture)
  })
  await tutorial.run('Step 3: Verify', 'Step 4: Keep the memberlist key', "Step 5: Remove MetalLB's permissions")
  await waitForSync(fixture)
})

test(`Argo CD reverts to MetalLB ${VERSION} one next hop at a time, keeps the addresses, and ends Synced`, async (context) => {
  const revertGuide = new DocPageRunner('docs/guides/revert-to-metallb.md', shell)
  const [render, check, revert] = takeCommands(revertGuide, 'Roll back with Argo CD or Flux')
  assert(render && check && revert)
  await shell.runOrFail(render.replace('OLD', VERSION))
  await shell.runOrFail(check)
  await assertRevert(context, { fixture, initialState, version: VERSION }, async () => {
    await syncMetallb({ valuesObject: { speaker: { updateStrategy: { type: 'OnDelete' } } } })
    const output = await shell.runOrFail(revert)
    await syncMetallb()
    return output
  })
})

/** Applies the example Application with other fields in its source, as a commit to an app of apps would. */
async function applyApplication(source: object, { prune }: Readonly<{ prune: boolean }>): Promise<void> {
  const syncPolicy = { ...EXAMPLE.spec.syncPolicy, automated: { selfHeal: true, prune } }
  const spec = { ...EXAMPLE.spec, source: { ...EXAMPLE.spec.source, ...source }, syncPolicy }
  await fixture.server.client.apply({ ...EXAMPLE, spec })
}

async function syncMetallb(helm?: object): Promise<void> {
  await applyApplication({ path: METALLB_CHART, helm }, { prune: true })
  await waitForSync(fixture)
}

async function handOverSessions(): Promise<void> {
  const [deleteConfiguration, listPeers] = takeCommands(guide, '3. Hand over sessions from frr-k8s')
  assert(deleteConfiguration && listPeers)
  for (const { name } of fixture.nodes) {
    await shell.runOrFail(deleteConfiguration.replace('NODE', name))
    const hasSessions = async () => {
      const output = await shell.runOrFail(listPeers.replace('NODE', name))
      return output.match(/\bEstablished\b/g)?.length === fixture.routers.length
    }
    await waitUntil(hasSessions, `the speaker of ${name} has established its sessions`, E2E_TIMEOUT_MS)
    await waitForNextHops(fixture, fixture.nodes.length)
  }
}

function takeCommands(page: DocPageRunner, heading: string): string[] {
  return page.take(heading).flatMap((step) => (step.type === 'command' ? step.command : []))
}
