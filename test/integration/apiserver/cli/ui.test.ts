// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the web UI in a real browser with data from a real API server and controller.
 * Screenshots are saved in build/test/page/. ui-layout.test.ts tests larger clusters.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { type Browser, chromium, type Page } from 'playwright-core'
import { ROLLOUT_GRACE_MS } from '../../../../src/diagnostics/rollout.ts'
import { asRecord } from '../../../../src/lib/unstructured.ts'
import { buildWebUi } from '../../../../tools/build/build-ui.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { NAMESPACE_FLAGS, startController, waitForAddress } from '../../../framework/apiserver/controller-fixture.ts'
import { LAUNCHER, type MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildMetallbObject, buildService } from '../../../framework/apiserver/object-builders.ts'
import { normalizeCpuMs } from '../../../framework/cpu-budget.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import {
  configureUiCluster,
  createAnnouncedServices,
  recordAnnouncement,
  writeSpeakerConditions,
  XSS_PAYLOAD,
} from './ui-fixture.ts'

const PORT = 17_480
const SCREENSHOT_DIRECTORY = join(import.meta.dirname, '../../../../build/test/page')
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
const VIEWPORTS = [
  { name: 'phone', width: 360, height: 780, colorScheme: 'light' },
  { name: 'laptop', width: 1280, height: 900, colorScheme: 'light' },
  { name: 'dark', width: 1280, height: 900, colorScheme: 'dark' },
  { name: 'wall', width: 3840, height: 2160, colorScheme: 'light' },
] as const
let server: ApiServer
let controller: MetallbProcess | undefined
let browser: Browser
let ui: ChildProcess | undefined
/** The URL that `ui` has printed, with its secret path. */
let uiUrl: string

before(async () => {
  const path = await buildWebUi()
  assert.ok(readFileSync(path).length < 70_000)
  mkdirSync(SCREENSHOT_DIRECTORY, { recursive: true })
  server = await startApiServer()
  await configureUiCluster(server)
  controller = startController(server.createKubeconfig('controller'), NAMESPACE_FLAGS)
  await controller.waitForLog('leading')
  await createAnnouncedServices(server)
  const child = spawn(LAUNCHER, ['ui', '--no-browser', `--port=${PORT}`, '--kubeconfig', server.kubeconfig])
  ui = child
  const { value: line = await text(child.stderr) } = await createInterface(child.stdout)[Symbol.asyncIterator]().next()
  uiUrl = /http:\/\/127\.0\.0\.1:\d+\/\S*/.exec(line)?.[0] ?? assert.fail(line)
  // CI runs as root, where Chromium has no sandbox.
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
})
after(async () => {
  await browser?.close()
  ui?.kill('SIGINT')
  await controller?.stop()
  await server?.stop()
})

type Viewport = Readonly<{ width: number; height: number; colorScheme: 'light' | 'dark' }>

/** Opens the UI, and fails the test on a script error or a Content Security Policy violation. */
async function openPage(url: string, { width, height, colorScheme }: Viewport = VIEWPORTS[1]): Promise<Page> {
  const page = await browser.newPage({ viewport: { width, height }, colorScheme })
  page.on('pageerror', (error) => assert.fail(error))
  page.on('console', (message) => assert.notEqual(message.type(), 'error', message.text()))
  await page.goto(url)
  return page
}

test('the UI lists unhealthy Services first, and a click shows the cause and a suggested fix', async () => {
  const page = await openPage(uiUrl)
  const first = page.locator('#service-list a').first()
  await first.filter({ hasText: 'default/hostile' }).waitFor()
  await page
    .getByRole('link', { name: /default\/late/ })
    .first()
    .click()
  await page.getByRole('heading', { name: 'Suggested fix' }).waitFor()
  assert.match(await page.locator('#answer').innerText(), /has no address\..*edge.*kubectl patch.*poolExhausted/s)
  await page.close()
})

test("the UI's map shows the path of the selected Service and the BGP session that is down", async () => {
  const page = await openPage(`${uiUrl}#service/default/api`)
  await page.locator('#map', { hasText: /tor-b\s*✕ 2 of 3 sessions up/ }).waitFor()
  await page.locator('path.on').nth(1).waitFor({ state: 'attached' })
  assert.equal(await page.locator('path.on').count(), 2)
  assert.equal(await page.locator('path.down').count(), 1)
  await page.close()
})

test("the UI says that it cannot check a router's import policy", async () => {
  const page = await openPage(`${uiUrl}#peer/tor-b`)
  await page.locator('#answer li', { hasText: 'whether the router accepts the routes' }).waitFor()
  await page.close()
})

test('the UI groups Services with the same cause into one finding, and shows the Pod state of a missing speaker', async () => {
  const annotations = { 'metallb.io/address-pool': 'edge' }
  for (const name of ['later', 'latest']) await server.client.create(buildService(name, {}, { annotations }))
  const page = await openPage(uiUrl)
  const objects = /Service default\/late\s*Service default\/later\s*Service default\/latest/
  await page.locator('.problem', { hasText: objects }).waitFor()
  await page.locator('.problem', { hasText: /The speaker is not running on worker-4.*ImagePullBackOff/s }).waitFor()
  const mainText = await page.locator('main').innerText()
  assert.equal(mainText.split('Pool edge is full').length, 2)
  await page.screenshot({ path: join(SCREENSHOT_DIRECTORY, 'findings.png') })
  await page.close()
})

test('the UI shows ARP/NDP probe results, indirectly reachable speakers and the number of forwarded connections', async () => {
  const relayed = 'worker-1 and worker-2 reach each other only through worker-3: open port 7946'
  const results = [{ result: 'OK', node: 'worker-1', addresses: [await waitForAddress(server, 'web')] }]
  await writeSpeakerConditions(server.client, 'worker-2', {
    messages: { speakerIndirectOnly: relayed },
    fields: { l2Probe: { ok: 1, results }, forwardedConnections: 12 },
  })
  const page = await openPage(uiUrl)
  await page.locator('.problem', { hasText: relayed }).getByText('speakerIndirectOnly', { exact: true }).waitFor()
  await page.locator('#answer li', { hasText: '1 verified by ARP/NDP, 3 not verified yet' }).waitFor()
  await page
    .locator('#answer li', { hasText: 'preserved on 1 of 1 nodes, unknown on 2 more, 12 forwarded to another node' })
    .waitFor()
  await page.locator('#service-list a.fine', { hasText: 'default/web' }).waitFor()
  await page.locator('#service-list a.quiet', { hasText: /default\/api.*worker-2, not verified yet/ }).waitFor()
  await page.close()
})

test('the UI shows a new Service without a reload, in the list and among the addresses of its pool', async () => {
  const page = await openPage(uiUrl)
  await page
    .getByRole('link', { name: /default\/web/ })
    .first()
    .waitFor()
  await server.client.create(buildService('young'))
  await page.locator('.addresses a', { hasText: 'default/young' }).waitFor()
  await page
    .getByText(/^The next free addresses are /)
    .first()
    .waitFor()
  await page.getByRole('searchbox').fill('young')
  assert.equal(await page.locator('#service-list li').count(), 1)
  await page.close()
})

test("the UI redraws the cluster overview when its content changes, but not for the status's time", async () => {
  const status = { ...asRecord(await (await fetch(`${uiUrl}api/v1/status`)).json()) }
  const page = await openPage('about:blank')
  await page.route('**/api/v1/status', (route) => route.fulfill({ json: { ...status, at: new Date().toISOString() } }))
  await page.goto(uiUrl)
  const overview = page.locator('#answer-text')
  const paragraph = await overview.getByText('Select a Service').elementHandle()
  // The second poll follows the drawing of the first.
  await page.waitForResponse('**/api/v1/status')
  await page.waitForResponse('**/api/v1/status')
  assert.ok(await paragraph?.isVisible(), 'the overview was replaced')
  status['globalServices'] = [{ service: 'a/web', address: '192.0.2.1', traffic: 'b', message: '' }]
  await overview.getByText('served by b').waitFor()
  status['version'] = '9.9.9'
  await overview.getByText('version 9.9.9').waitFor()
  await page.close()
})

test('the UI never renders text from the cluster as HTML', async () => {
  const page = await openPage(`${uiUrl}#service/default/hostile`)
  await page.locator('#answer .problem', { hasText: '<img' }).waitFor()
  assert.ok((await page.locator('#answer').innerText()).includes(XSS_PAYLOAD.slice(0, 10)))
  assert.equal(await page.locator('img').count(), 0)
  assert.equal(await page.title(), 'Service default/hostile · metallb-ts')
  await page.close()
})

test('the UI lets the keyboard select a Service and keeps the focus when the data changes', async () => {
  const page = await openPage(uiUrl)
  await page.locator('#service-list a').first().waitFor()
  await page.getByRole('searchbox').focus()
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  await page.getByRole('heading', { name: 'Service default/hostile' }).waitFor()
  await server.client.create(buildService('younger'))
  await page
    .getByRole('link', { name: /default\/younger/ })
    .first()
    .waitFor()
  assert.equal(await page.evaluate("document.activeElement?.getAttribute('href')"), '#service/default/hostile')
  await page.close()
})

test("the UI's panel names a new announcer as soon as the list does, even if explanations are slow", async () => {
  const page = await openPage(`${uiUrl}#service/default/mail`)
  const headline = page.locator('#answer .verdict')
  await headline.filter({ hasText: 'announced by worker-3' }).waitFor()
  await page.route('**/api/v1/explain?*', (route) => sleep(500).then(() => route.continue()))

  await recordAnnouncement(server.client, { name: 'mail', node: 'worker-1', peers: [] })
  await server.client.delete(buildMetallbObject('ServiceL2Status', 'l2-mail-worker-3', {}))

  await page.locator('#service-list [aria-current]', { hasText: 'worker-1', hasNotText: 'worker-3' }).waitFor()
  assert.match(await headline.innerText(), /announced by worker-1,/)
  await page.unrouteAll({ behavior: 'wait' })
  await page.close()
})

/** Opens the UI with a status that the test can edit, and with a clock that it can advance. */
async function openControlledPage(hash: string) {
  const status = { ...asRecord(await (await fetch(`${uiUrl}api/v1/status`)).json()) }
  // Failed requests are intended here, so errors in the console are not checked.
  const page = await browser.newPage()
  page.setDefaultTimeout(5000)
  page.on('pageerror', (error) => assert.fail(error))
  await page.clock.install()
  await page.route('**/api/v1/status', (route) => route.fulfill({ json: { ...status, at: new Date().toISOString() } }))
  await page.goto(uiUrl + hash)
  await page.locator('#timeline p').first().waitFor()
  return { page, status }
}

test('the UI does not request an explanation with each poll while the status stays the same', async () => {
  const { page } = await openControlledPage('#node/worker-1')
  await page.locator('#answer .verdict').waitFor()
  const urls: string[] = []
  page.on('request', (sent) => urls.push(sent.url()))

  await eventually(async () => {
    await page.clock.fastForward(500)
    assert.ok(urls.length >= 2)
  })

  assert.deepEqual([...new Set(urls)], [`${uiUrl}api/v1/status`])
  await page.close()
})

test("the UI's panel shows the error of its own request as text instead of an old explanation, and recovers", async () => {
  const { page } = await openControlledPage('#service/default/web')
  const panel = page.locator('#answer-text')
  await panel.getByText('announced by worker-1').waitFor()

  await page.route('**/api/v1/explain?*', (route) => route.fulfill({ status: 503, body: `no ${XSS_PAYLOAD}` }))
  await page.clock.fastForward(10_000)
  await panel.getByText(XSS_PAYLOAD).waitFor()
  assert.doesNotMatch(await panel.innerText(), /announced by/)
  assert.equal(await page.locator('img').count(), 0)

  await page.route('**/api/v1/explain?*', (route) => route.abort())
  await page.locator('#service-list a', { hasText: 'default/api' }).click()
  await panel.getByText('does not answer').waitFor()

  await page.unroute('**/api/v1/explain?*')
  await page.clock.fastForward(2000)
  await panel.getByText('announced by worker-2').waitFor()
  await page.close()
})

test("the UI's header says why it gets no update", async () => {
  const { page } = await openControlledPage('')

  for (const { status, body, expected } of [
    { status: 503, body: 'the API server is unreachable', expected: 'The API server is unreachable.' },
    { status: 403, body: 'forbidden', expected: 'Open the new URL' },
  ]) {
    await page.route('**/api/v1/status', (route) => route.fulfill({ status, body }))
    await page.locator('#freshness').getByText(expected).waitFor()
    assert.match(await page.locator('#summary').innerText(), /^The current state is unknown/)
  }
  await page.close()
})

test("the UI's panel says that a link names an unknown kind or a missing Service", async () => {
  const { page } = await openControlledPage('#foo/web')
  await page.locator('#answer').getByText('The link must name one of these kinds').waitFor()

  await page.goto(`${uiUrl}#service/default/deleted`)
  await page.locator('#answer').getByText('There is no Service').waitFor()
  await page.close()
})

test("the UI's panel keeps the focus, the selected text and an open section when a problem appears above them", async () => {
  const { page } = await openControlledPage('#service/default/late')
  await page.getByText('More about poolExhausted').click()
  await page.evaluate(`{
    const command = document.querySelector('#answer pre code').firstChild
    getSelection().setBaseAndExtent(command, 0, command, 13)
  }`)

  const explanation = asRecord(await (await fetch(`${uiUrl}api/v1/explain?kind=service&name=default/late`)).json())
  const added = {
    code: 'speakerMissing',
    severity: 'error',
    group: 'nodes',
    message: 'A new problem. Fix it.',
    fix: '',
  }
  const findings = [added, explanation['findings']].flat()
  await page.route('**/api/v1/explain?*', (route) => route.fulfill({ json: { ...explanation, findings } }))
  await page.clock.fastForward(10_000)
  await page.locator('.problem').first().getByText('A new problem').waitFor()

  assert.equal(await page.evaluate('getSelection().toString()'), 'kubectl patch')
  assert.deepEqual(await page.locator('#answer :focus').allInnerTexts(), ['More about poolExhausted'])
  assert.deepEqual(await page.locator('#answer [open] > summary').allInnerTexts(), ['More about poolExhausted'])
  await page.close()
})

test('the UI offers to explain a Service in the overview, but not in the panel of one that shares its problem', async () => {
  const page = await openPage(uiUrl)
  const link = page.locator('.problem', { hasText: 'Pool edge is full' }).getByRole('link', { name: /^Explain/ })
  await link.waitFor()

  // Without a suggested fix, the panel shows the problem as the overview does.
  await page.route('**/api/v1/explain?*', async (route) => {
    await route.fulfill({ json: { ...asRecord(await (await route.fetch()).json()), remediation: null } })
  })
  await page.goto(`${uiUrl}#service/default/latest`)
  await page.locator('#answer .verdict', { hasText: 'has no address' }).waitFor()

  assert.equal(await page.locator('.problem', { hasText: 'Pool edge is full' }).count(), 1)
  assert.equal(await link.count(), 0)
  await page.close()
})

for (const viewport of VIEWPORTS) {
  test(`the UI has no horizontal overflow and no axe accessibility violations in the ${viewport.name} viewport`, async () => {
    const page = await openPage(`${uiUrl}#service/default/late`, viewport)
    await page.getByRole('heading', { name: 'Suggested fix' }).waitFor()
    if (viewport.name === 'wall') {
      await page
        .getByRole('link', { name: /default\/api/ })
        .first()
        .click()
    }
    await page.screenshot({
      path: join(SCREENSHOT_DIRECTORY, `${viewport.name}.png`),
      fullPage: viewport.name === 'phone',
    })
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), viewport.width)
    await page.evaluate(AXE) // This runs through the debugger, to which the Content Security Policy does not apply.
    const found = await page.evaluate('axe.run().then(({ violations }) => violations)')
    assert.deepEqual(found, [])
    await page.close()
  })
}

async function sendRequest(
  path: string,
  headers: Readonly<Record<string, string>>,
): Promise<[number | undefined, string]> {
  const { promise, resolve, reject } = Promise.withResolvers<[number | undefined, string]>()
  const outgoing = request(
    { host: '127.0.0.1', port: PORT, path: new URL(`.${path}`, uiUrl).pathname, headers },
    (response) => {
      text(response).then((body) => resolve([response.statusCode, body]), reject)
    },
  )
  outgoing.on('error', reject).end()
  return await promise
}

test('the UI server rejects DNS rebinding and cross-site requests', async () => {
  const [status] = await sendRequest('/api/v1/status', {})
  assert.equal(status, 200)
  assert.equal((await sendRequest('/api/v1/status', { host: `rebound.example:${PORT}` }))[0], 403)
  assert.equal((await sendRequest('/api/v1/status', { 'sec-fetch-site': 'cross-site' }))[0], 403)
  assert.equal((await sendRequest('/api/v1/state', {}))[0], 404)
})

test('ui opens the browser with a private file that redirects, and keeps its URL out of the arguments', async (t) => {
  const home = mkdtempSync(join(dirname(server.kubeconfig), 'home-'))
  const argumentsFile = join(home, 'arguments')
  writeFileSync(join(home, 'xdg-open'), `#!/bin/sh\nprintf %s "$*" >${argumentsFile}\n`, { mode: 0o755 })

  const env = { ...process.env, HOME: home, DISPLAY: ':0', PATH: `${home}:${process.env['PATH']}` }
  const child = spawn(LAUNCHER, ['ui', '--kubeconfig', server.kubeconfig], { env })
  t.after(() => child.kill('SIGINT'))
  await eventually(() => assert.match(readFileSync(argumentsFile, 'utf8'), /^\/\S+\/open\.html$/))
  const redirectFile = readFileSync(argumentsFile, 'utf8')
  assert.equal(statSync(redirectFile).mode & 0o777, 0o600)

  const page = await openPage(pathToFileURL(redirectFile).href)
  await page.locator('#service-list a', { hasText: 'default/web' }).waitFor()
  await page.close()

  assert.equal(existsSync(dirname(redirectFile)), false)
})

test('the UI exports to a standalone HTML file that renders 2,000 Services within its CPU budget', async () => {
  const path = join(dirname(server.kubeconfig), 'page.html')
  execFileSync(LAUNCHER, ['ui', '-o', path, '--kubeconfig', server.kubeconfig])
  const html = readFileSync(path, 'utf8')
  const page = await openPage(`${pathToFileURL(path).href}#service/default/late`)
  await page.getByRole('heading', { name: 'Suggested fix' }).waitFor()
  assert.match(await page.locator('#answer').innerText(), /has no address.*edge/s)
  assert.match(await page.locator('#freshness').innerText(), /^Snapshot taken /)
  await page.close()

  const [, json = ''] = /id="data">(.*?)<\/script>/.exec(html) ?? []
  const data: { status: { services: { service: string; addresses: string[] }[] } } = JSON.parse(json)
  const { services } = data.status
  const [model] = services.slice(-1)
  assert.ok(model)
  const more = Array.from({ length: 2000 }, (_, index) => {
    return { ...model, service: `many/service-${index}`, addresses: [`10.9.${index >> 8}.${index & 255}`] }
  })
  services.push(...more)
  writeFileSync(
    path,
    html.replace(json, () => JSON.stringify(data).replaceAll('<', '\\u003c')),
  )
  // Use the best of a few attempts, because other load on the machine slows down rendering.
  let seconds = Number.POSITIVE_INFINITY
  for (let tries = 0; tries < 5 && seconds >= 1; tries++) seconds = Math.min(seconds, await measureRenderSeconds(path))
  assert.ok(seconds < 1, `${seconds} s`)
})

/** Returns the normalized CPU time in seconds that the browser needs to render the file with its 2,000 Services. */
async function measureRenderSeconds(path: string): Promise<number> {
  const page = await browser.newPage()
  const session = await page.context().newCDPSession(page)
  await session.send('Performance.enable', { timeDomain: 'threadTicks' })
  await page.goto(pathToFileURL(path).href)
  await page.locator('#service-list li').nth(2000).waitFor({ state: 'attached' })
  const { metrics } = await session.send('Performance.getMetrics')
  await page.close()
  return normalizeCpuMs(1000 * (metrics.find(({ name }) => name === 'TaskDuration')?.value ?? Number.NaN)) / 1000
}

// This test comes late because the session is only a note while the speaker Pods of the fixture are new.
test('the UI shows why a BGP session is down once its speaker has had time to open it', async () => {
  const page = await openPage(uiUrl)
  const finding = page.locator('.problem', { hasText: 'The BGP session with router is down' })
  await finding.waitFor({ timeout: 2 * ROLLOUT_GRACE_MS })
  assert.deepEqual(await finding.locator('.objects a').allInnerTexts(), ['Node worker-2', 'BGPPeer tor-b'])
  assert.match(
    await finding.innerText(),
    /^✕ The BGP session with router is down.*a firewall, or another password.*noSession/s,
  )
  await page.close()
})

test('the UI reports that its command has ended, and how to reconnect', async () => {
  const page = await browser.newPage()
  await page.goto(uiUrl)
  await page.locator('#service-list a').first().waitFor()
  ui?.kill('SIGINT')
  await page.locator('#freshness', { hasText: 'run kubectl metallb ui again' }).waitFor()
  assert.match(await page.locator('#summary').innerText(), /^The current state is unknown/)
  assert.ok((await page.locator('#service-list a').count()) > 0)
  await page.close()
})
