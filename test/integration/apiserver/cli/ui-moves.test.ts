// SPDX-License-Identifier: Apache-2.0
/** Tests in a real browser which moves the web UI shows, given the Events and status objects that speakers write. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { type Browser, chromium, type Page } from 'playwright-core'
import { runUiExport } from '../../../../src/cli/export-ui-snapshot.ts'
import type { AddressMove } from '../../../../src/findings/address-move.ts'
import { SERVICE_L2_STATUSES } from '../../../../src/kube/api-resources.ts'
import { EventRecorder } from '../../../../src/kube/event-recorder.ts'
import { buildNodeAssignedEvent } from '../../../../src/speaker/status/service-events.ts'
import { buildWebUi } from '../../../../tools/build/build-ui.ts'
import { NAMESPACE } from '../../../framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../framework/fake/cli-context.ts'
import { createExampleCluster } from './ui-example-cluster.ts'

const DIRECTORY = join(import.meta.dirname, '../../../../build/test/page')
const SERVICE = 'storage/minio'
const FAILOVER = { from: 'node-1', cause: 'speakerDied', message: 'node-1 stopped responding', gapMilliseconds: 480 }
const FAILBACK = { from: 'node-2', cause: 'failback', message: 'node-1 has returned', gapMilliseconds: 0 }
let browser: Browser

before(async () => {
  await buildWebUi()
  mkdirSync(DIRECTORY, { recursive: true })
  // CI runs as root, where Chromium has no sandbox.
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
})
after(() => browser?.close())

async function openPage(t: TestContext, context: FakeCommandContext): Promise<Page> {
  const output = join(DIRECTORY, 'moves.html')
  assert.equal(await context.run(() => runUiExport(context, { output })), 0, context.stderr)

  const page = await browser.newPage()
  t.after(() => page.close())
  page.on('pageerror', (error) => assert.fail(error))
  await page.goto(`${pathToFileURL(output).href}#service/${SERVICE}`)
  await page.locator('#move-list p').waitFor()
  return page
}

/** Returns a function that writes a speaker's Event a minute after the previous one, and aggregates repeated ones. */
function createAnnouncer({ cluster: { api }, clock }: FakeCommandContext) {
  const recorder = new EventRecorder({ clock, component: 'speaker', host: '', send: (request) => api.request(request) })

  return (node: string, facts?: Omit<AddressMove, 'time'>) => {
    clock.stepWallClock(60_000)
    const move = facts && { ...facts, time: new Date(clock.wallMs()).toISOString() }
    return recorder.write(buildNodeAssignedEvent(SERVICE, 'uid', { node, protocol: 'layer2', move }))
  }
}

test('the UI does not show a first announcement as a move', async (t) => {
  const context = createExampleCluster(4)
  await createAnnouncer(context)('node-2')

  const page = await openPage(t, context)

  assert.equal(await page.locator('#recent-moves').isVisible(), false)
  assert.equal(await page.locator('#move-list').innerText(), `No recent Event reports a move for ${SERVICE}.`)
})

test('the UI lists every move of an address that fails over repeatedly, with its cause and gap', async (t) => {
  const context = createExampleCluster(4)
  const announce = createAnnouncer(context)
  await announce('node-1')
  for (let round = 0; round < 3; round++) {
    await announce('node-2', FAILOVER)
    await announce('node-1', FAILBACK)
  }

  const page = await openPage(t, context)

  const round = [
    `${SERVICE} → node-1 because node-1 has returned (failback); there was no gap`,
    `${SERVICE} → node-2 because node-1 stopped responding (speakerDied); nobody announced it for 0.48 s`,
  ]
  assert.deepEqual(await page.locator('.moves li > span').allInnerTexts(), [...round, ...round, ...round])
})

for (const { name, lastMove, expected } of [
  {
    name: 'shows the last move of a Service after its Event has expired',
    lastMove: { ...FAILOVER, time: '2027-01-11T03:12:45.120Z' },
    expected: /moved from node-1 at 2027-01-11 03:12:45 UTC, because node-1 stopped responding .* for 0\.48 s/,
  },
  { name: 'says that the CRD drops the last move', lastMove: null, expected: /not recorded: the ServiceL2Status CRD/ },
]) {
  test(`the UI ${name}`, async (t) => {
    const context = createExampleCluster(4)
    const status = { node: 'node-2', serviceNamespace: 'storage', serviceName: 'minio', lastMove }
    context.cluster.api.patch(SERVICE_L2_STATUSES, { namespace: NAMESPACE, name: 'minio-node-2' }, { status })

    const page = await openPage(t, context)

    await page.getByText(expected).waitFor({ state: 'attached', timeout: 5000 })
  })
}
