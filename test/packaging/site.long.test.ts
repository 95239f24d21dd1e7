// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the documentation site with `make docs`, as a fork would publish it, and uses it in Chromium. The browser's
 * requests are answered from build/site, so a request to any other server is noticed.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { getPageUrl, isPage } from '../../site/pages.ts'
import { listRepoFiles, ROOT, readRepoFile } from '../framework/repo-files.ts'

const SITE = 'http://docs.test/fork'
const REPOSITORY = 'https://example.org/owner/fork'
const DESKTOP = { viewport: { width: 1366, height: 900 } }
/** The narrowest window that shows both the sidebar and the outline, which leaves the least room for the text. */
const SMALL_LAPTOP = { viewport: { width: 1280, height: 800 } }
const PHONE = { viewport: { width: 375, height: 740 } }
const run = promisify(execFile)
let browser: Browser

before(async () => {
  const env = { ...process.env, DOCS_BASE: '/fork', DOCS_REPOSITORY_URL: REPOSITORY }
  await run('make', ['docs'], { cwd: ROOT, env })
  // CI runs as root, where Chromium has no sandbox.
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
})
after(() => browser?.close())

/** Opens a page of the site and runs `use`. Fails if the browser reports an error, or requests what the site lacks. */
async function visit(url: string, options: BrowserContextOptions, use: (page: Page) => Promise<void>): Promise<void> {
  const page = await browser.newPage(options)
  const problems: string[] = []
  page.on('pageerror', (error) => problems.push(`${page.url()}: ${error.message}`))
  page.on('console', (message) => message.type() === 'error' && problems.push(`${page.url()}: ${message.text()}`))
  await page.route('**', (route) => {
    const requested = route.request().url()
    const path = join(ROOT, 'build/site', requested.slice(SITE.length).replace(/\/$/, '/index.html'))
    if (requested.startsWith(SITE) && existsSync(path)) return route.fulfill({ path })
    problems.push(`requested ${requested}`)
    return route.abort()
  })
  try {
    await open(page, url)
    await use(page)
  } finally {
    assert.deepEqual(problems, [])
    await page.close()
  }
}

/** Loads a page, and waits until Vue handles its clicks. */
async function open(page: Page, url: string): Promise<void> {
  await page.goto(SITE + url)
  await page.waitForFunction('document.querySelector("#app").__vue_app__ !== undefined')
}

const countOverflowPx = (page: Page, selector: string) =>
  page.evaluate<number>(
    `Math.max(0, ...[...document.querySelectorAll('${selector}')].map((e) => e.scrollWidth - e.clientWidth))`,
  )

test('the configuration and the theme of the site have no type errors', async () => {
  await run(join(ROOT, 'node_modules/.bin/tsc'), ['--project', 'site'], { cwd: ROOT })
})

test('make plot draws the plot that is checked in', async () => {
  const checkedIn = readRepoFile('docs/images/power-loss.svg')
  await run('make', ['plot'], { cwd: ROOT })
  assert.ok(readFileSync(join(ROOT, 'docs/images/power-loss.svg'), 'utf8') === checkedIn, 'commit the new plot')
})

test('the sidebar shows ten entries until one is expanded', () =>
  visit('/faq.html', DESKTOP, async (page) => {
    assert.equal(await page.locator('.VPSidebar .item:visible').count(), 10)
  }))

test('the sidebar is not cut off at the widths of common screens', () =>
  visit('/concepts/election.html', DESKTOP, async (page) => {
    for (const width of [1280, 1440, 1470, 1512, 1536, 1600, 1920]) {
      await page.setViewportSize({ width, height: DESKTOP.viewport.height })
      assert.equal(await countOverflowPx(page, '.VPSidebar'), 0, `at ${width} px`)
    }
  }))

test('the landing page shows the install command without scrolling', () =>
  visit('/', DESKTOP, async (page) => {
    const box = await page.locator('pre', { hasText: 'tools/quickstart' }).boundingBox()
    assert.ok(box !== null && box.y + box.height < DESKTOP.viewport.height)
  }))

const QUESTIONS: readonly Readonly<{ question: string; link: string; answers: readonly RegExp[] }>[] = [
  { question: 'static or shared address', link: 'annotation', answers: [/loadBalancerIPs/, /allow-shared-ip/] },
  { question: 'client IP', link: 'traffic policy', answers: [/externalTrafficPolicy/] },
  { question: 'client IP', link: 'DSR', answers: [/loadBalancing/] },
  { question: 'my platform', link: 'Platforms', answers: [/OpenStack/, /Calico/, /1\.28/, /arm64/] },
  { question: 'IPv6', link: 'dual stack', answers: [/ipFamilyPolicy/] },
  { question: 'production', link: 'status', answers: [/maintain/, /independent/] },
]
test('one click on the landing page answers each common question', (t) =>
  visit('/', DESKTOP, async (page) => {
    for (const { question, link, answers } of QUESTIONS) {
      await t.test(`${question}: ${link}`, async () => {
        const cards = page.locator('#common-questions + ul > li')
        await cards.filter({ hasText: question }).getByRole('link', { name: link }).click()
        const text = await page.locator('.VPDoc.has-sidebar main').innerText()
        await page.goBack()
        for (const answer of answers) assert.match(text, answer)
      })
    }
  }))

test('the search finds an error code and opens its section', () =>
  visit('/', DESKTOP, async (page) => {
    await page.getByRole('button', { name: 'Search' }).click()
    await page.locator('#localsearch-input').fill('checkpointFailed')
    await page.locator('a.result[href$="errors.html#checkpointfailed"]').click()
    await page.locator('#checkpointfailed').waitFor()
  }))

const SEARCHES: readonly Readonly<{ query: string; expected: string }>[] = [
  { query: 'static ip', expected: '/guides/services.html#request-a-static-ip-address' },
  { query: 'source ip', expected: '/guides/traffic-policy.html#preserve-the-client-ip-source-ip' },
  { query: 'client ip', expected: '/guides/traffic-policy.html#preserve-the-client-ip-source-ip' },
  { query: 'argocd', expected: '/guides/gitops.html#argo-cd' },
  { query: 'argo cd', expected: '/guides/gitops.html#argo-cd' },
  { query: 'install k3s', expected: '/guides/platform-setup.html#k3s-and-rke2' },
  { query: 'dsr', expected: '/guides/load-balancing.html#direct-server-return-dsr' },
  { query: 'failed calling webhook', expected: '/troubleshooting.html#failed-calling-webhook' },
  { query: 'talos', expected: '/guides/platform-setup.html#talos' },
  { query: 'which node has the IP', expected: '/faq.html#which-node-has-the-ip' },
  { query: 'UDP', expected: '/faq.html#does-udp-work' },
  { query: 'PROXY protocol', expected: '/faq.html#does-it-support-the-proxy-protocol' },
]
for (const { query, expected } of SEARCHES) {
  test(`the first result of a search for "${query}" is ${expected}`, () =>
    visit('/', DESKTOP, async (page) => {
      await page.getByRole('button', { name: 'Search' }).click()
      await page.locator('#localsearch-input').fill(query)
      assert.equal(await page.locator('a.result').first().getAttribute('href'), `/fork${expected}`)
    }))
}

/** Topics that several pages mention. The page that explains each of them must be among the first three results. */
const TOPICS: readonly Readonly<{ query: string; expected: string }>[] = [
  { query: 'ingress', expected: '/guides/ingress.html#expose-an-ingress-controller' },
  { query: 'high availability', expected: '/guides/high-availability.html#set-up-high-availability' },
  { query: 'anti-affinity', expected: '/guides/high-availability.html#anti-affinity-for-the-controllers' },
  { query: 'multi-zone', expected: '/guides/zones.html#multi-zone-clusters-keep-an-address-in-its-rack-or-zone' },
  { query: 'local preference', expected: '/guides/bgp.html#primary-and-backup-by-local-preference' },
  { query: 'resource limits', expected: '/guides/high-availability.html#resource-requests-and-limits' },
]
for (const { query, expected } of TOPICS) {
  test(`the first three results of a search for "${query}" include ${expected}`, () =>
    visit('/', DESKTOP, async (page) => {
      await page.getByRole('button', { name: 'Search' }).click()
      await page.locator('#localsearch-input').fill(query)
      const results = page.locator('a.result')
      await results.first().waitFor()

      const firstThree = (await results.all()).slice(0, 3)
      const links = await Promise.all(firstThree.map((result) => result.getAttribute('href')))
      assert.ok(links.includes(`/fork${expected}`), `the results are ${links.join(', ')}`)
    }))
}

test('the address of a removed page leads to the section that replaced it', () =>
  visit('/', DESKTOP, async (page) => {
    await page.goto(`${SITE}/guides/control-plane-vip/k3s.html`, { waitUntil: 'commit' })
    await page.waitForURL(`${SITE}/guides/control-plane-vip.html#set-it-up-on-k3s`)
    await page.locator('#set-it-up-on-k3s').waitFor()
  }))

test('the copy button of a transcript copies only the commands', () =>
  visit('/guides/uninstall.html', DESKTOP, async (page) => {
    // Browsers offer the clipboard only to HTTPS pages.
    await page.evaluate('navigator.clipboard = { writeText: async (text) => { window.copied = text } }')
    await page.locator('.language-console', { hasText: 'has been removed' }).locator('button.copy').click()
    assert.equal(await page.evaluate('window.copied'), 'kubectl metallb uninstall --yes')
  }))

test('a file that is not a page, and the source of a page, link to the repository', () =>
  visit('/dev/architecture.html', DESKTOP, async (page) => {
    const getHref = (name: string) => page.getByRole('link', { name, exact: true }).getAttribute('href')
    assert.equal(await getHref('src/README.md'), `${REPOSITORY}/blob/HEAD/src/README.md`)
    assert.equal(await getHref('View the source of this page'), `${REPOSITORY}/blob/HEAD/ARCHITECTURE.md`)
  }))

test('every diagram is rendered and fits a small laptop, and changes its colours with the theme', () =>
  visit('/', SMALL_LAPTOP, async (page) => {
    const counts = listRepoFiles()
      .filter(isPage)
      .map((path) => ({ path, count: readRepoFile(path).split('```mermaid').length - 1 }))
      .filter(({ count }) => count > 0)
    assert.ok(counts.length > 0)
    const waitForDiagrams = (count: number, color: string) =>
      page.waitForFunction(
        `[...document.querySelectorAll('.diagram svg')].filter((svg) => svg.outerHTML.includes('${color}')).length === ${count}`,
      )
    for (const { path, count } of counts) {
      // A click on a link keeps the application, and so mermaid is loaded only once.
      const link = `Object.assign(document.createElement('a'), { href: '${SITE}${getPageUrl(path)}' })`
      await page.evaluate(`document.body.appendChild(${link}).click()`)
      await page.locator(`a[href="${REPOSITORY}/blob/HEAD/${path}"]`).waitFor()
      await waitForDiagrams(count, '#ddf4ff')
      assert.equal(await countOverflowPx(page, '.diagram'), 0, path)
    }
    await page.getByRole('switch', { name: 'dark theme' }).click()
    await waitForDiagrams(counts.at(-1)?.count ?? 0, '#16304f')
  }))

test('on a phone, the menu opens a page, and neither pages nor wide tables scroll sideways', () =>
  visit('/', { ...PHONE, colorScheme: 'dark' }, async (page) => {
    assert.equal(await countOverflowPx(page, 'html.dark'), 0)
    assert.equal(await page.locator('html.dark').count(), 1)
    await open(page, '/reference/commands.html')
    for (const name of ['Daemon flags', 'Helm values', 'Troubleshooting']) {
      await page.getByRole('button', { name: 'Menu' }).click()
      await page.locator('.VPSidebar').getByRole('link', { name }).click()
      await page.getByRole('heading', { name, level: 1 }).waitFor()
      assert.equal(await countOverflowPx(page, 'html, table'), 0, name)
    }
    for (const url of ['/concepts/comparison.html', '/dev/design/failover.html']) {
      await open(page, url)
      assert.equal(await countOverflowPx(page, 'html, table'), 0, url)
    }
  }))
