// SPDX-License-Identifier: Apache-2.0
/**
 * Follows docs/guides/load-balancing.md on the cluster of the first tutorial, and tests what the CLI and the web UI report
 * about real speakers. The cases continue from each other.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { before, test } from 'node:test'
import { chromium } from 'playwright-core'
import { buildWebUi } from '../../tools/build/build-ui.ts'
import { LAUNCHER } from '../framework/apiserver/metallb-process.ts'
import { E2E_TIMEOUT_MS } from '../framework/cluster/e2e-fixture.ts'
import { disableChecksumOffload } from '../framework/netns/checksum-offload.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { DocPageRunner, type ReaderShell } from '../framework/tutorials/doc-page-runner.ts'
import { createReaderCluster } from '../framework/tutorials/start-fixture.ts'

const SCREENSHOT_PATH = join(import.meta.dirname, '../../build/test/page/load-balancing.png')
const EXPLAIN = 'kubectl metallb explain service default/web'
const SHARES = /node-1\W+1 ready Pod, 25%\W+node-2\W+1 ready Pod, 25%\W+node-3\W+2 ready Pods, 50%/
const REQUESTS = 'for i in $(seq 40); do curl -sSf --max-time 5 http://192.168.1.220/ || exit 1; done'

let shell: ReaderShell
let guide: DocPageRunner

before(async () => {
  shell = (await createReaderCluster(false)).shell
  await disableChecksumOffload()
  guide = new DocPageRunner('docs/guides/load-balancing.md', shell)
  const tutorial = new DocPageRunner('docs/tutorials/first-address.md', shell)
  await tutorial.run('With existing images', 'Step 2: Create a Service')
  await shell.runOrFail('kubectl delete deployment web --cascade=foreground')
  for (const [at, node] of [1, 2, 3, 3].entries()) {
    const overrides = JSON.stringify({ spec: { nodeName: `node-${node}` } })
    await shell.runOrFail(`kubectl run web-${at} --image=nginx:1.27 --labels=app=web --overrides='${overrides}'`)
  }
})

async function waitForOutput(command: string, pattern: RegExp): Promise<void> {
  let output = ''
  const matches = async () => pattern.test((output = (await shell.run(command)).lines.join('\n'))) || undefined
  await pollUntil(matches, () => `${command} does not print ${pattern.source}:\n${output}`, E2E_TIMEOUT_MS)
}

test('load-balancing.md turns load balancing on with the defaults of the chart, and explain shows the shares', async () => {
  await guide.runUntil('If connection forwarding is off')
  await shell.runOrFail(REQUESTS)
})

test('the web UI shows each node with its ready Pods and its share', async (t) => {
  await buildWebUi()
  const ui = spawn(LAUNCHER, ['ui', '--no-browser', '--kubeconfig', await shell.runOrFail('echo $KUBECONFIG')])
  t.after(() => ui.kill('SIGINT'))
  const { value: line = '' } = await createInterface(ui.stdout)[Symbol.asyncIterator]().next()
  const browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
  t.after(() => browser.close())
  const page = await browser.newPage({ viewport: { width: 1280, height: 1600 } })
  await page.goto(`${/http:\S+/.exec(line)?.[0]}#service/default/web`)
  await page.getByText('ready Pods, 50%').waitFor()
  await page.screenshot({ path: SCREENSHOT_PATH })
  assert.match(await page.locator('#answer').innerText(), SHARES)
})

test('drain gives the share of the announcer to the other nodes, and doctor finds no problem', async () => {
  await shell.runOrFail('kubectl metallb drain node-3')
  await shell.runOrFail('kubectl metallb doctor --probe')
  await waitForOutput(EXPLAIN, /1 ready Pod, 50%\W+node-3: 2 ready Pods, 0%/)
  await shell.runOrFail(REQUESTS)
  await shell.runOrFail('kubectl metallb undrain node-3')
  await waitForOutput(EXPLAIN, SHARES)
})

test('doctor --probe reports a node that drops its share without announcing, and the shares stay', async (t) => {
  await waitForOutput('kubectl get servicel2statuses -A -o jsonpath={..status.node}', /^node-[23]$/)
  const rules = 'table ip fault { chain c { type filter hook forward priority 0; tcp dport 80 drop; }; }'
  await shell.runOrFail(`nft '${rules}'`, 'node-1')
  t.after(() => shell.runOrFail('nft delete table ip fault', 'node-1'))
  await waitForOutput('kubectl metallb doctor --probe', /node-1[\s\S]*dataPathFailed|dataPathFailed[\s\S]*node-1/i)
  await waitForOutput(EXPLAIN, SHARES)
})

test('the Helm commands of load-balancing.md and connection-forwarding.md keep the shares', async () => {
  await guide.runUntil('Roll back')
  await new DocPageRunner('docs/guides/connection-forwarding.md', shell).run('Require it, or turn it off')
  await waitForOutput(EXPLAIN, SHARES)
  await shell.runOrFail(REQUESTS)
})

test('load-balancing.md turns load balancing off', async () => {
  await guide.runUntil()
  await waitForOutput('kubectl get configurationstates -A -o jsonpath={..status.loadBalancing}', /^$/)
  await shell.runOrFail(REQUESTS)
})
