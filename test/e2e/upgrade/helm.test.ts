// SPDX-License-Identifier: Apache-2.0
/** Tests an upgrade from the released version with Helm, and the restore of that version's backup. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { test } from 'node:test'
import { HISTORY_CONFIG_MAP } from '../../../src/findings/incident-history.ts'
import { buildService } from '../../framework/apiserver/object-builders.ts'
import { parseSteps } from '../../framework/cluster/doc-transcript.ts'
import { getReleasedPath } from '../../framework/released-version.ts'
import { ReaderShell } from '../../framework/tutorials/doc-page-runner.ts'
import { HELM, waitForRollout } from './installers.ts'
import { createUpgradeFixture, runRollbackStep, runUpgradeSteps } from './scenario.ts'
import { assertContains, createService, readStoredState, storeIncident } from './stored-state.ts'

const BACKUP_GUIDE = 'docs/guides/backup.md'
const CURRENT_GUIDE = join(import.meta.dirname, '../../..', BACKUP_GUIDE)
const DELETE_EVERYTHING = `
kubectl delete services --field-selector spec.type=LoadBalancer
kubectl -n metallb-system delete addressreservations --all
kubectl delete --ignore-not-found -f configuration.json
kubectl -n metallb-system delete configmaps metallb-last-valid metallb-approved-addresses`

/** Returns the commands under the matching headings of a guide as one script. */
function readGuideScript(guide: string, heading: RegExp): string {
  const steps = parseSteps(readFileSync(guide, 'utf8'))
  const commands = steps.flatMap((step) => (step.type === 'command' && heading.test(step.heading) ? step.command : []))
  assert.notDeepEqual(commands, [], `${guide} has no commands under ${heading}`)

  return commands.join('\n')
}

test('Helm upgrades from the released version and rolls back', async (t) => {
  const fixture = await createUpgradeFixture(HELM)
  const { kubectl, kubeconfig, client } = fixture.server
  const env = { PATH: [dirname(kubectl), process.env['PATH']].join(delimiter), KUBECONFIG: kubeconfig }
  const shell = new ReaderShell(fixture.directory, env)
  const runScript = (script: string) => shell.runOrFail(`set -euo pipefail\n${script}`)

  await runScript(readGuideScript(getReleasedPath(BACKUP_GUIDE), /^Back up$/))

  await runUpgradeSteps(t, fixture)
  await runRollbackStep(t, fixture)

  await t.test('a further upgrade continues the history, and loses none of it', async () => {
    const key = `configmaps/${HISTORY_CONFIG_MAP}`
    const history = (await readStoredState(fixture))[key]
    assert.ok(history)

    await HELM.upgrade(fixture)
    await waitForRollout(fixture, HELM)
    await storeIncident(fixture)

    assertContains(await readStoredState(fixture), { [key]: history })
  })

  await t.test('the current version restores each address from the backup of the released version', async () => {
    await runScript(readGuideScript(CURRENT_GUIDE, /^1\. /))
    await runScript(DELETE_EVERYTHING)

    await runScript(readGuideScript(CURRENT_GUIDE, /^[2-9]\. /))

    // Once a new Service has an address, the controller has also handled the restored ones.
    await createService(fixture, 'marker', { 'metallb.io/address-pool': 'lan' })
    await client.delete(buildService('marker'))
    await runScript(readGuideScript(CURRENT_GUIDE, /^Verify$/))
  })
})
