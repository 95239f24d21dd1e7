// SPDX-License-Identifier: Apache-2.0
/**
 * Tests how the exported web UI presents a small and a large cluster in a real browser. Screenshots are saved in
 * build/test/page/; review them after every change to the UI. `make screenshot` updates the one in the README.
 */
import assert from 'node:assert/strict'
import { mkdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { after, before, mock, type TestContext, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { type Browser, chromium, type Page } from 'playwright-core'
import { runUiExport } from '../../../../src/cli/export-ui-snapshot.ts'
import { ENDPOINT_SLICES } from '../../../../src/kube/api-resources.ts'
import { buildWebUi } from '../../../../tools/build/build-ui.ts'
import { createExampleCluster, createPowerCutCluster, createTroubledCluster, LONG_NAME } from './ui-example-cluster.ts'

const DIRECTORY = join(import.meta.dirname, '../../../../build/test/page')
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
const HEIGHT_BY_WIDTH = new Map([
  [390, 844],
  [1280, 900],
  [1440, 900],
  [1920, 1080],
])
/** Lists the elements whose text does not fit, whether it is cut off or sticks out. */
const FIND_CLIPPED = `[...document.querySelectorAll('main *:not(svg, path)')]
  .filter((element) => element.clientWidth > 0 && element.scrollWidth > element.clientWidth + 1)
  .map((element) => element.textContent)`
let browser: Browser

/** Returns the troubled cluster, with a clock by which each explanation takes 2 s once the endpoints are listed. */
function createSlowCluster() {
  const context = createTroubledCluster()
  context.cluster.api.intercept({ resource: ENDPOINT_SLICES.plural }, () => {
    let nowMs = context.clock.monotonicMs()
    mock.method(context.clock, 'monotonicMs', () => (nowMs += 2000))
  })
  return context
}

const NAMED_EXAMPLES = { 'power-cut': createPowerCutCluster, troubled: createTroubledCluster, slow: createSlowCluster }

/** The example cluster with this number of Services, or a named one. */
type Example = number | keyof typeof NAMED_EXAMPLES

const getExportPath = (services: Example) => join(DIRECTORY, `${services}-services.html`)

before(async () => {
  await buildWebUi()
  mkdirSync(DIRECTORY, { recursive: true })
  for (const services of [5, 7, 500, 'power-cut', 'troubled', 'slow'] as const) {
    const context = typeof services === 'string' ? NAMED_EXAMPLES[services]() : createExampleCluster(services)
    assert.equal(await context.run(() => runUiExport(context, { output: getExportPath(services) })), 0, context.stderr)
  }
  // CI runs as root, where Chromium has no sandbox.
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
})
after(() => browser?.close())

type View = Readonly<{ services: Example; hash?: string; width?: number; colorScheme?: 'light' | 'dark' }>

/** Opens an exported file, and fails the test on a script error or a Content Security Policy violation. */
async function openPage(t: TestContext, view: View): Promise<Page> {
  const { services, hash = '', width = 1280, colorScheme = 'light' } = view
  const page = await browser.newPage({ viewport: { width, height: HEIGHT_BY_WIDTH.get(width) ?? 0 }, colorScheme })
  t.after(() => page.close())
  page.on('pageerror', (error) => assert.fail(error))
  page.on('console', (message) => assert.notEqual(message.type(), 'error', message.text()))
  await page.goto(pathToFileURL(getExportPath(services)).href + hash)
  await page.locator('#timeline p').first().waitFor()
  await page.locator('path').first().waitFor({ state: 'attached' })
  // The rows of the Service list are laid out only when they come into view.
  await page.evaluate('new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)))')
  return page
}

test("the UI shows exactly one problem in the cluster of the README's screenshot", async (t) => {
  const page = await openPage(t, { services: 7, hash: '#service/vpn/wireguard' })
  await page.screenshot({ path: join(DIRECTORY, 'readme.png'), clip: { x: 0, y: 0, width: 1280, height: 790 } })
  assert.equal(await page.locator('#summary').innerText(), 'Found 1 error; 6 of 7 Services are announced.')
})

for (const width of [390, 1440]) {
  test(`the UI shows a dead node and the moves from it without scrolling at ${width} pixels`, async (t) => {
    const page = await openPage(t, { services: 'power-cut', width })
    await page.screenshot({ path: join(DIRECTORY, `power-cut-${width}.png`) })
    assert.equal(await page.locator('#summary').innerText(), 'node-3 does not answer; all 5 Services are announced.')
    assert.match(await page.locator('.problem h3').first().innerText(), /node-3/)
    assert.deepEqual(await page.locator('#map .bad .title').allInnerTexts(), ['node-3'])

    const move = page.locator('#last-failure')
    assert.match(await move.innerText(), /node-3 stopped responding \(ongoing.*monitoring\/grafana moved to node-1/)
    const box = await move.boundingBox()
    assert.ok(box && box.y + box.height < (HEIGHT_BY_WIDTH.get(width) ?? 0))
  })
}

for (const services of [5, 500]) {
  for (const width of [390, 1280, 1920]) {
    for (const colorScheme of ['light', 'dark'] as const) {
      test(`the UI fits ${services} Services into ${width} pixels without clipped text or axe violations (${colorScheme})`, async (t) => {
        // The two schemes share their layout, so one shows the overview and the other a Service.
        const selected = services === 5 ? 'vpn/wireguard' : LONG_NAME
        const hash = colorScheme === 'dark' ? `#service/${selected}` : ''
        const page = await openPage(t, { services, hash, width, colorScheme })
        await page.screenshot({
          path: join(DIRECTORY, `${services}-${width}-${colorScheme}.png`),
          fullPage: width < 1920,
        })
        assert.equal(await page.evaluate('document.documentElement.scrollWidth'), width)
        assert.deepEqual(await page.evaluate(FIND_CLIPPED), [])
        // axe needs many seconds for 500 equal rows.
        if (services === 500) await page.getByRole('searchbox').fill('team-1/')
        await page.evaluate(AXE) // This runs through the debugger, to which the Content Security Policy does not apply.
        assert.deepEqual(await page.evaluate('axe.run().then(({ violations }) => violations)'), [])
      })
    }
  }
}

test('the UI shows the whole name of a dual-stack Service in the list and in the topology of a phone', async (t) => {
  const page = await openPage(t, { services: 500, hash: `#service/${LONG_NAME}`, width: 390 })
  await page.getByRole('searchbox').fill('alertmanager')
  for (const selector of ['#service-list .name', '#map [aria-current] .note']) {
    assert.equal(await page.locator(selector).innerText(), LONG_NAME)
  }
  assert.deepEqual(await page.evaluate(FIND_CLIPPED), [])
})

test('the UI shows a balanced Service on all its nodes', async (t) => {
  const page = await openPage(t, { services: 5, hash: '#service/storage/minio' })
  await page.screenshot({ path: join(DIRECTORY, 'balanced.png') })
  assert.match(await page.locator('.row[aria-current]').innerText(), /balanced on node-1, node-2, node-3/)
  assert.equal(await page.locator('#map svg').first().locator('path.on').count(), 1)
  assert.equal(await page.locator('#map svg').last().locator('path.on').count(), 3)
})

test('the UI draws a large pool as one bar for each family, and folds most of its used addresses', async (t) => {
  const page = await openPage(t, { services: 500 })
  const pool = page.locator('#pool-list article', { hasText: 'tenants' })
  assert.deepEqual(await pool.locator('.usage').allInnerTexts(), [
    '492 of 4096 IPv4 addresses in use',
    '492 IPv6 addresses in use',
  ])
  assert.equal(await pool.locator('.addresses a:visible').count(), 24)
  await pool.getByText('960 more').click()
  assert.equal(await pool.locator('.addresses a:visible').count(), 984)
})

test('the UI shows the advice for each kind of problem, and no command that only prints it', async (t) => {
  const page = await openPage(t, { services: 500 })
  const problems = page.locator('.problem.bad')
  assert.deepEqual((await problems.locator('.number').allInnerTexts()).toSorted(), [
    'noEndpoints',
    'noMatchingAdvertisement',
    'noSession',
    'poolExhausted',
    'unknownCommunity',
  ])

  for (const problem of await problems.all()) {
    assert.doesNotMatch(await problem.innerText(), /explain code/)
    assert.ok((await problem.locator('.sentence:visible, pre:visible').count()) > 0, await problem.innerText())
  }
  await page.screenshot({ path: join(DIRECTORY, 'advice.png') })

  for (const summary of await problems.locator('summary').all()) await summary.click()
  assert.match(await page.locator('#answer').innerText(), /The Service has no ready or serving endpoint/)
  assert.deepEqual(await page.evaluate(FIND_CLIPPED), [])
})

test('the UI copies a suggested fix from an exported file, and selects it if there is no clipboard', async (t) => {
  const page = await openPage(t, { services: 5 })
  await page.getByRole('link', { name: 'Explain vpn/wireguard' }).click()
  await page.getByRole('heading', { name: 'Suggested fix' }).waitFor()
  const command = await page.locator('.problem pre code').innerText()
  assert.match(command, /^kubectl patch /)
  await page.getByRole('button', { name: 'Copy' }).click()
  await page.getByRole('button', { name: 'Copied' }).waitFor()
  await page.getByRole('searchbox').press('Control+V')
  assert.equal(await page.getByRole('searchbox').inputValue(), command)
  await page.evaluate('delete Navigator.prototype.clipboard')
  await page.getByRole('button', { name: 'Copied' }).click()
  assert.equal(await page.evaluate('getSelection().toString()'), command)
})

/** Follows each link that matches `selector`, and returns how many there are and which lead to no explanation. */
async function followLinks(page: Page, selector: string): Promise<Readonly<{ count: number; unexplained: string[] }>> {
  return await page.evaluate(`(async () => {
    const hashes = new Set(Array.from(document.querySelectorAll(${JSON.stringify(selector)}), ({ hash }) => hash))
    const unexplained = []
    for (const hash of hashes) {
      location.hash = hash
      await new Promise((resolve) => addEventListener('hashchange', () => setTimeout(resolve), { once: true }))
      if (!document.querySelector('#answer .verdict:not(.bad)')) unexplained.push(hash)
    }
    return { count: hashes.size, unexplained }
  })()`)
}

test('a snapshot of 53 Services explains each of them, and every node, pool and router', async (t) => {
  const page = await openPage(t, { services: 'troubled' })

  assert.deepEqual(await followLinks(page, 'main a:not(.track a)'), { count: 53 + 3 + 4 + 2, unexplained: [] })
  assert.doesNotMatch(await page.locator('header').innerText(), /leaves out/)
})

test('a snapshot of 500 Services explains all but the healthy Services, and says so', async (t) => {
  const page = await openPage(t, { services: 500 })

  const selector = '#service-list .bad, #map a:not([href^="#service"]), #pools h3 a'
  assert.deepEqual(await followLinks(page, selector), { count: 3 + 3 + 4 + 2, unexplained: [] })
  assert.match(await page.locator('header').innerText(), /leaves out the details of 49\d healthy Services\./)

  await page.locator('#service-list a', { hasText: LONG_NAME }).click()
  await page.locator('#answer').getByText('This snapshot has no details').waitFor()
})

test('a snapshot that runs out of time says so, and still shows the problem of each Service', async (t) => {
  const page = await openPage(t, { services: 'slow', hash: '#service/vpn/wireguard' })
  await page.screenshot({ path: join(DIRECTORY, 'incomplete.png') })

  assert.match(await page.locator('header').innerText(), /leaves out the details of .*\d+ objects beyond/)
  assert.match(await page.locator('#answer').innerText(), /This snapshot has no details.*Pool public is full/s)
})

test('the UI finds Services by their state', async (t) => {
  const page = await openPage(t, { services: 'troubled' })
  const find = async (query: string, selector = '.name') => {
    await page.getByRole('searchbox').fill(query)
    return await page.locator(`#service-list ${selector}`).allTextContents()
  }

  assert.equal((await find('pending')).length, 31)
  assert.equal((await find('not announced')).length, 33)
  assert.deepEqual(await find('not announced team'), ['team-0/app-0', 'team-1/app-1'])
  assert.equal((await find('announced')).length, 20)
  assert.deepEqual(await find('announced', '.bad .name'), ['monitoring/grafana'])
})

test('the UI ranks an exact address above a longer one whose Service is listed earlier', async (t) => {
  const page = await openPage(t, { services: 500 })
  await page.getByRole('searchbox').fill('10.64.1.10')

  const addresses = await page.locator('#service-list .number:first-child').allTextContents()
  assert.equal(addresses.length, 11)
  assert.equal(addresses[0], '10.64.1.10')
})

test('the UI opens the first result of a search with Enter, and offers to explain an unused address', async (t) => {
  const page = await openPage(t, { services: 7 })
  await page.getByRole('searchbox').fill('grafana')
  await page.keyboard.press('Enter')
  await page.locator('#answer:focus').getByRole('heading', { name: 'Service monitoring/grafana' }).waitFor()

  await page.getByRole('searchbox').fill('10.0.0.13')
  await page.keyboard.press('Enter')
  await page.getByRole('heading', { name: 'Address 10.0.0.13' }).waitFor()
})

test("the UI names its context, finds a Service without its namespace, and links to the Service's pool and node", async (t) => {
  const page = await openPage(t, { services: 7, hash: '#service/grafana' })

  assert.equal(await page.locator('#context').innerText(), 'test')
  assert.deepEqual(await page.locator('#answer .links a').allInnerTexts(), ['Pool lan', 'Node node-3'])
})

test('the UI counts the Services that wait for a full pool, and states their problem once', async (t) => {
  const page = await openPage(t, { services: 'troubled', hash: '#pool/public' })
  await page.screenshot({ path: join(DIRECTORY, 'full-pool.png') })

  assert.deepEqual(await page.locator('#pool-list p.bad').allInnerTexts(), ['✕ 31 Services waiting for an address'])
  const panel = await page.locator('#answer').innerText()
  assert.equal(panel.split('Pool public is full').length, 2)
  assert.match(panel, /waiting for an address.*mail\/postfix.*All 33 Services/s)
})

test("the UI names the holders of a pool's addresses, and unfolds the lists that it shortens", async (t) => {
  const page = await openPage(t, { services: 'troubled' })
  assert.match(await page.locator('#pool-list').innerText(), /203\.0\.113\.11\s+mail\/postfix/)

  const affected = page.locator('.problem', { hasText: 'Pool public is full' })
  await affected.getByText('25 more').click()
  assert.equal(await affected.getByRole('link', { name: /^Service / }).count(), 31)

  await page.locator('#pools').getByRole('link', { name: 'tenants', exact: true }).click()
  await page.locator('#answer').getByText('All 15 Services').click()
  assert.equal(await page.locator('#answer .row:visible').count(), 15)
  await page.screenshot({ path: join(DIRECTORY, 'pool.png'), fullPage: true })
})

test('the UI names the announcer of an unhealthy Service in its row and its headline', async (t) => {
  const page = await openPage(t, { services: 'troubled', hash: '#service/monitoring/grafana' })
  await page.screenshot({ path: join(DIRECTORY, 'unreachable.png') })

  assert.match((await page.locator('.row.bad[aria-current]').textContent()) ?? '', /node-3/)
  assert.match(await page.locator('#answer .verdict').innerText(), /may not get through.*node-3/)
})

test("the UI separates a Service's state from its problem in the panel of a node", async (t) => {
  const page = await openPage(t, { services: 'troubled', hash: '#node/node-3' })

  const fact = page.locator('.facts:not(.history) li', { hasText: 'monitoring/grafana' })
  assert.match(await fact.innerText(), /10\.0\.0\.128, unreachable\. [A-Z]/)
})

test('the UI scrolls to the row of a linked Service, names it in the title, and leaves it with Escape', async (t) => {
  const page = await openPage(t, { services: 500, hash: '#service/team-7/app-7' })
  const list = await page.locator('#service-list').boundingBox()
  const row = await page.locator('.row[aria-current]').boundingBox()
  assert.ok(list && row && row.y >= list.y && row.y + row.height <= list.y + list.height, JSON.stringify({ list, row }))
  assert.equal(await page.title(), 'Service team-7/app-7 · metallb-ts')

  await page.keyboard.press('Escape')

  await page.getByRole('heading', { name: 'Cluster', exact: true }).waitFor()
  assert.equal(await page.title(), 'metallb-ts')
})
