// SPDX-License-Identifier: Apache-2.0
/**
 * Follows docs/guides/ingress.md and docs/guides/high-availability.md. They have a cluster of their own, because they
 * change the Helm values and switch off a node, which would change the outputs of the pages in doc-pages.test.ts.
 */
import '../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ManagedChildProcess } from '../framework/apiserver/child-process.ts'
import { E2E_TIMEOUT_MS } from '../framework/cluster/e2e-fixture.ts'
import { BindServer, buildExternalDns } from '../framework/fleet/external-dns-fixture.ts'
import { parseCodeBlocks } from '../framework/markdown-blocks.ts'
import { pollUntil } from '../framework/netns/poll.ts'
import { run } from '../framework/netns/run-command.ts'
import { ROOT, readRepoFile } from '../framework/repo-files.ts'
import { DocPageRunner } from '../framework/tutorials/doc-page-runner.ts'
import { startRedundantRouters } from '../framework/tutorials/redundant-routers-fixture.ts'
import { createReaderCluster, NGINX } from '../framework/tutorials/start-fixture.ts'

/** This many successful requests in a row, which take 5 s, show that the address works. */
const STABLE_REQUESTS = 10
/** A failed request takes 1.5 s. The addresses move in about 0.5 s. */
const MAX_FAILURES_WITHOUT_NODE = 2
/** VRRP takes up to 4 s. */
const MAX_FAILURES_WITHOUT_ROUTER = 4
const EXTERNAL_DNS_METRICS_PORT = 17_979

const bind = new BindServer()
// BIND listens in the network namespace of this process, and the reader's shell runs in that of the client.
const fixture = await createReaderCluster(false, {
  dig: `nsenter --net=/proc/${process.pid}/ns/net /usr/bin/dig ${bind.digArguments.join(' ')} "$@"`,
})
const { cluster, shell } = fixture

const openPage = (name: string) => new DocPageRunner(`docs/${name}.md`, shell)
const isSuccess = (line: string) => line.endsWith(' 200')
const setRouterLink = (state: 'up' | 'down') => run(['ip', 'link', 'set', 'router', state])
const checks = new DocPageRunner('test/e2e/guide-checks.md', shell)

/** Starts ExternalDNS with the arguments that the guide lists. */
async function startExternalDns(): Promise<ManagedChildProcess> {
  const blocks = parseCodeBlocks(readRepoFile('docs/guides/ingress.md'))
  const flags = blocks.find(({ text }) => text.startsWith('--source='))?.text
  assert.ok(flags, 'ingress.md lists no arguments for ExternalDNS')

  return bind.startExternalDns(join(await buildExternalDns(), 'external-dns'), {
    kubeconfig: cluster.server.kubeconfig,
    port: EXTERNAL_DNS_METRICS_PORT,
    flags: flags.trim().split('\n'),
  })
}

/** Gives the reader a copy of the example with the addresses of the guide, and the nodes its image. */
async function prepareExample(): Promise<void> {
  const example = join(shell.directory, 'examples/high-availability')
  cpSync(join(ROOT, 'examples/high-availability'), example, { recursive: true })
  for (const name of ['pool.yaml', 'portal.yaml']) {
    const file = join(example, 'manifests', name)
    writeFileSync(file, readFileSync(file, 'utf8').replaceAll('192.0.2.', '192.168.1.'))
  }

  for (const node of cluster.nodes) await node.runCtr('images', 'tag', NGINX, 'docker.io/library/nginx:stable')
}

/** Runs the request loop under a heading, causes a fault, and counts the requests that fail until the address works. */
async function countFailedRequests(page: DocPageRunner, heading: string, fault: () => Promise<unknown>) {
  const [step] = page.take(heading)
  assert.ok(step?.type === 'command')
  const command = ['ip', 'netns', 'exec', 'client', 'bash', '-c', step.command]
  const loop = new ManagedChildProcess('the request loop', command, join(cluster.directory, `${heading}.log`))
  const readLines = () => readFileSync(loop.logFile, 'utf8').split('\n').slice(0, -1)

  async function waitUntilStable(): Promise<void> {
    const start = readLines().length
    const isStable = () => {
      const latest = readLines().slice(start).slice(-STABLE_REQUESTS)
      return latest.filter(isSuccess).length === STABLE_REQUESTS || undefined
    }
    await pollUntil(isStable, () => loop.formatLogTail(), E2E_TIMEOUT_MS)
  }

  try {
    await waitUntilStable()
    const linesBeforeFault = readLines().length
    await fault()
    await waitUntilStable()
    return readLines()
      .slice(linesBeforeFault)
      .filter((line) => !isSuccess(line)).length
  } finally {
    await loop.terminate()
  }
}

test('the guides to ingress controllers and high availability work as written', async (t) => {
  t.after(() => bind.stop())
  await openPage('tutorials/first-address').run('With existing images', 'Step 2: Create a Service')

  await t.test('ingress.md gives the controller a static address, and ExternalDNS publishes it', async (subtest) => {
    const page = openPage('guides/ingress')
    await checks.run('Before ingress.md')
    await page.runUntil('With ExternalDNS')
    await checks.run('Publish the address, as an ingress controller does')

    const externalDns = await startExternalDns()
    subtest.after(() => externalDns.terminate())
    await page.runUntil()
    await checks.run('After ingress.md')
  })

  const page = openPage('guides/high-availability')

  await t.test('high-availability.md puts a controller and a Pod of the application on each node', async () => {
    await prepareExample()
    await page.runUntil('3. Add a second router')

    for (const label of ['app.kubernetes.io/component=controller', 'app.kubernetes.io/name=portal']) {
      const nodes = await shell.runOrFail(`kubectl get pods -A -l ${label} -o jsonpath={..spec.nodeName}`)
      assert.deepEqual([...new Set(nodes.split(' '))].toSorted(), ['node-1', 'node-2', 'node-3'], label)
    }
  })

  await t.test('high-availability.md peers every node with a second router', async () => {
    const tutorial = openPage('tutorials/first-bgp-session')
    await tutorial.run('Step 1: Configure the router')
    await fixture.startRouter()
    await tutorial.runUntil('Step 4: Send a request')

    for (const keepalived of await startRedundantRouters(fixture)) t.after(() => keepalived.terminate('SIGTERM'))
    await page.run('3. Add a second router')
  })

  await t.test('high-availability.md keeps the address reachable when its node loses power', async (subtest) => {
    await page.run('Find the announcing node')
    const row = await shell.runOrFail('kubectl metallb get service portal')
    const node = cluster.nodes.find(({ name }) => row.includes(name))
    assert.ok(node, row)

    const failures = await countFailedRequests(page, 'Switch the node off', () => node.powerOff())
    subtest.diagnostic(`${failures} requests failed`)
    assert.ok(failures <= MAX_FAILURES_WITHOUT_NODE, `${failures} requests failed`)
    await page.run('Check the new node')

    await node.powerOn()
    await page.run('Bring the node back')
  })

  await t.test('high-availability.md keeps the address reachable when the active router fails', async (subtest) => {
    const failures = await countFailedRequests(page, 'Switch the router off', () => setRouterLink('down'))
    subtest.diagnostic(`${failures} requests failed`)
    assert.ok(failures > 0, 'the requests did not pass through the router that failed')
    assert.ok(failures <= MAX_FAILURES_WITHOUT_ROUTER, `${failures} requests failed`)
    await page.run('Check the sessions')

    await setRouterLink('up')
    await page.run('Bring the router back')
  })

  assert.deepEqual(page.pendingHeadings, [], 'high-availability.md has steps that did not run')
})
