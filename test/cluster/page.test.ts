// SPDX-License-Identifier: Apache-2.0
/**
 * The page in a real browser, with the data of a running controller. Pictures are kept in build/test/page/: look at them
 * after each change of the page.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { request } from 'node:http'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { type Browser, chromium, type Page } from 'playwright-core'
import { type ApiServer, startApiServer } from '../../lab/cluster/api-server.ts'
import { service } from '../../lab/cluster/objects.ts'
import { type ClusterProgram, LAUNCHER } from '../../lab/cluster/program.ts'
import { buildPage } from '../../tools/page.ts'
import { addressOf, HOME, startController } from './controller-stage.ts'
import { configure, HOSTILE, reports, serve } from './page-scene.ts'

const PORT = 17_480
const URL_OF_PAGE = `http://127.0.0.1:${PORT}/`
const PICTURES = join(import.meta.dirname, '../../build/test/page')
const SCRIPT = join(import.meta.dirname, '../../bin/kubectl-metallb')
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
const LOOKS = [
  { name: 'phone', width: 360, height: 780, colorScheme: 'light' },
  { name: 'laptop', width: 1280, height: 900, colorScheme: 'light' },
  { name: 'dark', width: 1280, height: 900, colorScheme: 'dark' },
  { name: 'wall', width: 3840, height: 2160, colorScheme: 'light' },
] as const
let server: ApiServer
let controller: ClusterProgram | undefined
let browser: Browser

before(async () => {
  const path = await buildPage()
  assert.ok(readFileSync(path).length < 60_000)
  mkdirSync(PICTURES, { recursive: true })
  server = await startApiServer()
  await configure(server)
  controller = startController(server.kubeconfigFor('controller'), [...HOME, `--page-port=${PORT}`])
  await controller.said('leading')
  await serve(server)
  // CI runs as root, where Chromium has no sandbox.
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
})
after(async () => {
  await browser?.close()
  await controller?.stop()
  await server?.stop()
})

type Look = Readonly<{ width: number; height: number; colorScheme: 'light' | 'dark' }>

/** Opens the page and fails the test if its scripts fail or its policy refuses something. */
async function opened(url: string, { width, height, colorScheme }: Look = LOOKS[1]): Promise<Page> {
  const page = await browser.newPage({ viewport: { width, height }, colorScheme })
  page.on('pageerror', (error) => assert.fail(error))
  page.on('console', (message) => assert.notEqual(message.type(), 'error', message.text()))
  await page.goto(url)
  return page
}

test('Services with trouble come first, and a click says why and what would help', async () => {
  const page = await opened(URL_OF_PAGE)
  const first = page.locator('#service-list a').first()
  await first.filter({ hasText: 'default/hostile' }).waitFor()
  await page
    .getByRole('link', { name: /default\/late/ })
    .first()
    .click()
  await page.getByRole('heading', { name: 'What would help' }).waitFor()
  assert.match(await page.locator('#answer').innerText(), /has no address.*edge[\s\S]*kubectl/)
  await page.close()
})

test('the map shows the path of the selected Service, and which session is down', async () => {
  const page = await opened(`${URL_OF_PAGE}#service/default/api`)
  // The controller may still be reading what speakers have written, and the page follows.
  await page.locator('#map', { hasText: /tor-b\s*✕ 2 of 3 up/ }).waitFor()
  await page.locator('#moves', { hasText: /default\/api\s*→ worker-2/ }).waitFor()
  await page.locator('path.on').nth(1).waitFor({ state: 'attached' })
  assert.equal(await page.locator('path.on').count(), 2)
  assert.equal(await page.locator('path.down').count(), 1)
  await page.close()
})

test('one cause is said once, with its Services, and a missing speaker with the state of its Pod', async () => {
  const annotations = { 'metallb.io/address-pool': 'edge' }
  for (const name of ['later', 'latest']) await server.client.create(service(name, {}, { annotations }))
  const page = await opened(URL_OF_PAGE)
  await page.locator('#answer li', { hasText: '3 Services: default/late, default/later, default/latest' }).waitFor()
  await page.locator('#answer li', { hasText: 'ImagePullBackOff: load the image on worker-4' }).waitFor()
  const words = await page.locator('main').innerText()
  assert.equal(words.split('pool edge is full').length, 2)
  assert.match(words, /worker-2; BGPPeer tor-b\s+the session with router is down: .*a firewall, or another password/)
  await page.screenshot({ path: join(PICTURES, 'findings.png') })
  await page.close()
})

test('the page says what the second look has seen, that the ring is torn, and counts found connections', async () => {
  const relayed = 'worker-1 and worker-2 reach each other only through worker-3: open port 7946'
  const results = [{ result: 'OK', node: 'worker-1', addresses: [await addressOf(server, 'web')] }]
  await reports(server.client, 'worker-2', {
    said: { speakerRelayed: relayed },
    fields: { l2Probe: { ok: 1, results }, forwardedConnections: 12 },
  })
  const page = await opened(URL_OF_PAGE)
  await page.locator('#answer li', { hasText: `${relayed} (speakerRelayed)` }).waitFor()
  await page.locator('#answer li', { hasText: '1 seen from outside, 3 not checked yet' }).waitFor()
  await page.locator('#answer li', { hasText: 'kept on 1 of 3 nodes, 12 found on another node' }).waitFor()
  await page.locator('#service-list a.fine', { hasText: 'default/web' }).waitFor()
  await page.locator('#service-list a.quiet', { hasText: /default\/api.*worker-2, not checked yet/ }).waitFor()
  await page.close()
})

test('a new Service appears by itself, also as a square of its pool', async () => {
  const page = await opened(URL_OF_PAGE)
  await page
    .getByRole('link', { name: /default\/web/ })
    .first()
    .waitFor()
  await server.client.create(service('young'))
  await page.locator('.cell[title$="default/young"]').waitFor()
  await page
    .getByText(/^The next free addresses are /)
    .first()
    .waitFor()
  await page.getByRole('searchbox').fill('young')
  assert.equal(await page.locator('#service-list li').count(), 1)
  await page.close()
})

test('text of the cluster is never read as HTML', async () => {
  const page = await opened(`${URL_OF_PAGE}#service/default/hostile`)
  await page.locator('#answer .verdict', { hasText: '<img' }).waitFor()
  assert.ok((await page.locator('#answer').innerText()).includes(HOSTILE.slice(0, 10)))
  assert.equal(await page.locator('img').count(), 0)
  assert.equal(await page.title(), 'MetalLB')
  await page.close()
})

test('the keyboard reaches a Service, selects it, and keeps its place when the data changes', async () => {
  const page = await opened(URL_OF_PAGE)
  await page.locator('#service-list a').first().waitFor()
  await page.getByRole('searchbox').focus()
  await page.keyboard.press('Tab')
  await page.keyboard.press('Enter')
  await page.getByRole('heading', { name: 'Service default/hostile' }).waitFor()
  await server.client.create(service('younger'))
  await page
    .getByRole('link', { name: /default\/younger/ })
    .first()
    .waitFor()
  assert.equal(await page.evaluate("document.activeElement?.getAttribute('href')"), '#service/default/hostile')
  await page.close()
})

for (const look of LOOKS) {
  test(`${look.name}: a picture, nothing wider than the window, and axe finds nothing`, async () => {
    const page = await opened(`${URL_OF_PAGE}#service/default/late`, look)
    await page.getByRole('heading', { name: 'What would help' }).waitFor()
    if (look.name === 'wall')
      await page
        .getByRole('link', { name: /default\/api/ })
        .first()
        .click()
    await page.screenshot({ path: join(PICTURES, `${look.name}.png`), fullPage: look.name === 'phone' })
    assert.equal(await page.evaluate('document.documentElement.scrollWidth'), look.width)
    await page.evaluate(AXE) // by the debugger, to which the policy does not apply
    const found = await page.evaluate('axe.run().then(({ violations }) => violations)')
    assert.deepEqual(found, [])
    await page.close()
  })
}

async function answerTo(
  path: string,
  headers: Readonly<Record<string, string>>,
): Promise<[number | undefined, string]> {
  const { promise, resolve, reject } = Promise.withResolvers<[number | undefined, string]>()
  const asked = request({ host: '127.0.0.1', port: PORT, path, headers }, (answer) => {
    text(answer).then((body) => resolve([answer.statusCode, body]), reject)
  })
  asked.on('error', reject).end()
  return await promise
}

test('a name that leads to 127.0.0.1, and other web pages, get nothing', async () => {
  const [status] = await answerTo('/api/v1/status', {})
  assert.equal(status, 200)
  assert.equal((await answerTo('/api/v1/status', { host: `rebound.example:${PORT}` }))[0], 403)
  assert.equal((await answerTo('/', { 'sec-fetch-site': 'cross-site' }))[0], 403)
  assert.equal((await answerTo('/api/v1/state', {}))[0], 404)
})

test('kubectl metallb page forwards a port to the Pod that leads, and names the address', () => {
  const home = dirname(server.kubeconfig) // kubectl keeps a cache there
  const kubectl = join(home, 'kubectl')
  // There is no kubelet that could forward a port.
  const forwards = `[ "$1" != port-forward ] || { echo "$@" >&2; echo "Forwarding from 127.0.0.1:${PORT} -> 7480"; exit; }`
  writeFileSync(kubectl, `#!/bin/sh\n${forwards}\nexec ${server.kubectl} "$@"\n`, { mode: 0o755 })
  const env = { HOME: home, PATH: `${home}:${process.env['PATH']}`, KUBECONFIG: server.kubeconfig }
  const { stdout, stderr } = spawnSync(SCRIPT, ['page'], { env, encoding: 'utf8' })
  assert.match(stderr, /^port-forward --namespace metallb-system pod\/[\w.-]+ :7480\n$/)
  assert.equal(stdout, `${URL_OF_PAGE} shows the cluster until you press ctrl-C\n`)
})

test('metallb page writes a file that needs no controller, and 2,000 Services are drawn in a second', async () => {
  const listening = await controller?.said('listening')
  const path = join(dirname(server.kubeconfig), 'page.html')
  execFileSync(LAUNCHER, ['page', '-o', path, '--run-dir', dirname(String(listening?.['socket']))])
  const html = readFileSync(path, 'utf8')
  const page = await opened(`${pathToFileURL(path).href}#service/default/late`)
  await page.getByRole('heading', { name: 'What would help' }).waitFor()
  assert.match(await page.locator('#freshness').innerText(), /^Written /)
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
  // What else runs here slows the page down, too, so the best of a few tries counts.
  let seconds = Number.POSITIVE_INFINITY
  for (let tries = 0; tries < 5 && seconds >= 1; tries++) seconds = Math.min(seconds, await secondsToDraw(path))
  assert.ok(seconds < 1, `${seconds} s`)
})

/** Processor time that the browser takes for the page with its 2,000 Services. */
async function secondsToDraw(path: string): Promise<number> {
  const page = await browser.newPage()
  const session = await page.context().newCDPSession(page)
  await session.send('Performance.enable', { timeDomain: 'threadTicks' })
  await page.goto(pathToFileURL(path).href)
  await page.locator('#service-list li').nth(2000).waitFor({ state: 'attached' })
  const { metrics } = await session.send('Performance.getMetrics')
  await page.close()
  return metrics.find(({ name }) => name === 'TaskDuration')?.value ?? Number.NaN
}

test('the page says that the controller does not answer, and what to do', async () => {
  const page = await browser.newPage()
  await page.goto(URL_OF_PAGE)
  await page.locator('#service-list a').first().waitFor()
  await controller?.stop()
  await page.locator('#freshness', { hasText: 'run kubectl metallb page again' }).waitFor()
  assert.ok((await page.locator('#service-list a').count()) > 0)
  await page.close()
})
