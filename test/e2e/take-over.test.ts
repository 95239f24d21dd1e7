// SPDX-License-Identifier: Apache-2.0
/** Tests `helm upgrade` over a running release of MetalLB's chart under client traffic, and a revert to MetalLB. */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { afterEach, before, test } from 'node:test'
import { createPodExec } from '../../src/features/revert/cli/pod-exec.ts'
import { runKubectl } from '../framework/apiserver/kubectl.ts'
import { mention } from '../framework/mention.ts'
import {
  assertMigrationSurvives,
  MIGRATION_FAULT_ROWS,
  FRR_K8S_VERSION as VERSION,
} from '../framework/take-over/migration-faults.ts'
import { createMigrationFixture, type MigrationFixture } from '../framework/take-over/take-over-fixture.ts'
import {
  assertTakeOver,
  installMetallb,
  type PreservedState,
  printDebugInfo,
} from '../framework/take-over/take-over-steps.ts'

let fixture: MigrationFixture
let initialState: PreservedState
before(async () => {
  fixture = await createMigrationFixture()
  initialState = await installMetallb(fixture, VERSION)
})
afterEach(async (context) => {
  if ('passed' in context && !context.passed) await printDebugInfo(fixture)
})

test("createPodExec returns a command's output and its failure through a kubelet", async () => {
  const namespace = 'metallb-system'
  const selector = '--selector=app.kubernetes.io/component=speaker'
  const pod = await runKubectl(
    fixture,
    '-n',
    namespace,
    'get',
    'pods',
    selector,
    '-o=jsonpath={.items[0].metadata.name}',
  )
  const execInPod = createPodExec({ kubeconfig: fixture.server.kubeconfig, requestTimeout: 60_000 })
  const runScript = (script: string) =>
    execInPod({ namespace, pod, container: 'speaker', command: ['/usr/lib/metallb/node', '--print', script] })

  // This output takes several messages, which may end within a character.
  const printed = await runScript('"a&€ ".repeat(1 + 5e4)')
  const failed = await runScript('process.exit(7)')

  assert.deepEqual(printed, { ok: true, stdout: `${'a&€ '.repeat(50_001)}\n` })
  assert(!failed.ok)
  assert.match(failed.error, mention('7'))
})

test(`helm upgrade from MetalLB ${VERSION} loses requests only while a path changes`, async (context) => {
  await assertTakeOver(context, { fixture, initialState, version: VERSION })
})

const [row] = MIGRATION_FAULT_ROWS
assert(row?.startsMigrated)
test(row.title, async () => {
  await assertMigrationSurvives(fixture, row)
})
