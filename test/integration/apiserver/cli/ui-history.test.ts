// SPDX-License-Identifier: Apache-2.0
/**
 * Tests in a real browser how the web UI shows the history of incidents. Screenshots are saved in build/test/page/.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { type Browser, chromium, type Page } from 'playwright-core'
import { runUiExport } from '../../../../src/cli/export-ui-snapshot.ts'
import { type AffectedService, HISTORY_CONFIG_MAP, type Incident } from '../../../../src/findings/incident-history.ts'
import { CONFIG_MAPS, NODES, SERVICE_L2_STATUSES } from '../../../../src/kube/api-resources.ts'
import { buildWebUi } from '../../../../tools/build/build-ui.ts'
import { buildNodeObject, NAMESPACE } from '../../../framework/builders/model/kube-objects.ts'
import type { FakeCommandContext } from '../../../framework/fake/cli-context.ts'
import { buildIncident } from '../../../framework/fake/incidents.ts'
import { createExampleCluster, HOUR_MS, NOW_MS, putIncidents } from './ui-example-cluster.ts'
import { XSS_PAYLOAD } from './ui-fixture.ts'

const DIRECTORY = join(import.meta.dirname, '../../../../build/test/page')
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
const SERVICE = 'storage/minio'
const FAILOVER = { from: 'node-1', cause: 'speakerDied', message: 'node-1 stopped responding', gapMilliseconds: 480 }
let browser: Browser

before(async () => {
  await buildWebUi()
  mkdirSync(DIRECTORY, { recursive: true })
  // CI runs as root, where Chromium has no sandbox.
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
})
after(() => browser?.close())

type View = Readonly<{ hash?: string; width?: number; colorScheme?: 'light' | 'dark' }>

async function openPage(t: TestContext, context: FakeCommandContext, view: View = {}): Promise<Page> {
  const { hash = '', width = 1280, colorScheme = 'light' } = view
  const output = join(DIRECTORY, 'history.html')
  assert.equal(await context.run(() => runUiExport(context, { output })), 0, context.stderr)

  const page = await browser.newPage({ viewport: { width, height: 800 }, colorScheme })
  t.after(() => page.close())
  page.setDefaultTimeout(15_000)
  page.on('pageerror', (error) => assert.fail(error))
  await page.goto(pathToFileURL(output).href + hash)
  await page.locator('#timeline p').first().waitFor()
  return page
}

const saveScreenshot = (page: Page, name: string, fullPage = false) =>
  page.screenshot({ path: join(DIRECTORY, `history-${name}.png`), fullPage })

function createCluster(incidents: readonly Incident[]): FakeCommandContext {
  const context = createExampleCluster(4)
  putIncidents(context, incidents)
  return context
}

const listMoved = (count: number): AffectedService[] =>
  Array.from({ length: count }, (_, at) => ({
    name: `bulk/app-${at}`,
    effect: 'moved',
    to: 'node-1',
    gapMilliseconds: 400 + at,
  }))

const DEATH = buildIncident({
  node: 'node-2',
  startMs: NOW_MS - 7 * HOUR_MS,
  durationMs: 45_000,
  services: [...listMoved(63), { name: SERVICE, effect: 'unannounced', gapMilliseconds: 45_700 }],
  podsStayedThroughout: true,
  marksDeadNodePods: false,
})
const NIGHT = [
  DEATH,
  buildIncident({
    kind: 'planned',
    cause: 'failback',
    node: 'node-2',
    message: 'node-2 returned',
    startMs: NOW_MS - 7 * HOUR_MS + 45_000,
    durationMs: 0,
    services: [...listMoved(63), { name: SERVICE, effect: 'moved', to: 'node-2' }],
  }),
  buildIncident({ node: 'node-1', startMs: NOW_MS - 22 * HOUR_MS, durationMs: 400 }),
  buildIncident({ node: 'node-1', startMs: NOW_MS - 20 * HOUR_MS, durationMs: 8 * HOUR_MS }),
  buildIncident({ cause: 'noSession', peer: 'tor-a', message: 'tor-a had no session', startMs: NOW_MS - 11 * HOUR_MS }),
  buildIncident({ kind: 'workload', cause: 'noEndpoints', message: XSS_PAYLOAD, startMs: NOW_MS - HOUR_MS }),
]

for (const view of [
  { width: 1280, colorScheme: 'light' },
  { width: 1280, colorScheme: 'dark' },
  { width: 390, colorScheme: 'light' },
] as const) {
  test(`the UI names a healed failure on its first screen, with its Services and gaps (${view.width} pixels, ${view.colorScheme})`, async (t) => {
    const page = await openPage(t, createCluster(NIGHT), view)
    const line = page.locator('#last-failure')
    assert.match(
      await line.innerText(),
      /^Last failure, 7 h ago: node-2 stopped responding.*minio unannounced for 45.*63 Services moved/,
    )
    const box = await line.boundingBox()
    assert.ok(box && box.y + box.height < 800)

    await line.getByRole('link').click()

    await page.locator('#answer').getByText('controller.markDeadNodePods').waitFor()
    const services = await page.locator('#answer .affected').allTextContents()
    assert.equal(services.length, 64)
    assert.deepEqual(services.slice(0, 2), [
      `${SERVICE} unannounced for 45.70 s`,
      'bulk/app-62 moved to node-1, gap 462 ms',
    ])
    await saveScreenshot(page, `${view.width}-${view.colorScheme}`, view.width < 1280)
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), view.width)
    await page.evaluate(AXE)
    assert.deepEqual(await page.evaluate('axe.run().then(({ violations }) => violations)'), [])
  })
}

test('the timeline has a row for each node and each other subject, and the keyboard reaches every incident', async (t) => {
  const page = await openPage(t, createCluster(NIGHT))
  const titles = await page.locator('#timeline li > :first-child').allInnerTexts()
  assert.deepEqual(titles, ['node-2', 'BGPPeer tor-a', 'node-1', 'Workloads', 'node-3'])

  await page.locator('#timeline').getByRole('link', { name: 'node-2', exact: true }).focus()
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  await page.locator('#answer .verdict', { hasText: 'node-2 stopped responding' }).waitFor()

  // The failback shares the mark of the failure.
  await page.locator('#answer').getByRole('link', { name: 'node-2 returned' }).press('Enter')
  await page.locator('#answer .verdict', { hasText: 'node-2 returned' }).waitFor()
  assert.equal(await page.locator('.track [aria-current]').count(), 1)

  await page.locator('.track a[title*="lasted 400 ms"]').click()
  await page.locator('#answer').getByText('Duration: 400 ms').waitFor()

  await page.locator('.track a.workload').click()
  await page.locator('#answer .verdict').getByText(XSS_PAYLOAD).waitFor()
  assert.equal(await page.locator('img').count(), 0)
})

test("a Service's panel names its outage before the later failback, without scrolling", async (t) => {
  const page = await openPage(t, createCluster(NIGHT), { hash: `#service/${SERVICE}` })
  await page.locator('#answer .verdict').waitFor()
  await saveScreenshot(page, 'service')

  const links = page.locator('#answer .history time + span')
  const [outage = '', failback = ''] = await links.allInnerTexts()
  assert.match(outage, /^node-2 stopped responding \(lasted 45\.00 s\); storage\/minio unannounced for 45\.70 s/)
  assert.match(failback, /^node-2 returned/)
  const box = await links.first().boundingBox()
  assert.ok(box && box.y + box.height < 800)
})

test('the UI shows 30 days of 100 nodes, and says how many of 5,000 Services an incident does not list', async (t) => {
  const nodes = Array.from({ length: 97 }, (_, at) => `worker-${at}`)
  const rollout = { kind: 'planned', cause: 'speakerStopped', message: 'a speaker was stopped' } as const
  const context = createCluster([
    ...nodes.flatMap((node, at) =>
      [3, 17].map((days) => buildIncident({ ...rollout, node, startMs: NOW_MS - days * 24 * HOUR_MS + at * 60_000 })),
    ),
    buildIncident({
      node: 'worker-70',
      startMs: NOW_MS - 230 * HOUR_MS,
      durationMs: 100 * HOUR_MS,
      services: listMoved(1000),
      omittedServices: 4000,
    }),
    buildIncident({ node: 'deleted-node', startMs: NOW_MS - 710 * HOUR_MS }),
  ])
  for (const node of nodes) context.cluster.api.put(NODES, buildNodeObject(node))
  const page = await openPage(t, context)

  assert.equal(await page.locator('#timeline li').count(), 101)
  await page.locator('.track a.failure').first().click()
  await page.locator('#answer').getByText('no room for 4,000 more Services').waitFor()
  await saveScreenshot(page, 'large')

  await page.getByRole('button', { name: '24 h' }).click()
  await page.getByText('No incident is recorded for this period.').waitFor()
})

test('the UI tells an empty history from one that it cannot read', async (t) => {
  const context = createCluster([])
  const empty = await openPage(t, context)
  await saveScreenshot(empty, 'empty')
  assert.equal(await empty.locator('#timeline').innerText(), 'No incident is recorded for this period.')
  assert.equal(await empty.locator('#last-failure').isVisible(), false)

  context.cluster.api.delete(CONFIG_MAPS, { namespace: NAMESPACE, name: HISTORY_CONFIG_MAP })
  const missing = await openPage(t, context, { hash: '#incident/gone' })
  assert.match(await missing.locator('#timeline').innerText(), /^The history is unknown: ConfigMap metallb-history/)
  await missing.locator('#answer').getByText('does not contain this incident').waitFor()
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

    const page = await openPage(t, context, { hash: `#service/${SERVICE}` })

    await page.getByText(expected).waitFor({ state: 'attached', timeout: 5000 })
  })
}
