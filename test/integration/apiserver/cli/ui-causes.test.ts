// SPDX-License-Identifier: Apache-2.0
/** Tests in a real browser that the web UI promises and blames only what is true. */
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { type Browser, chromium } from 'playwright-core'
import { runUiExport } from '../../../../src/cli/export-ui-snapshot.ts'
import { buildNotAnnouncedStatus } from '../../../../src/findings/not-announced-report.ts'
import { appendRemediation } from '../../../../src/findings/remediation-hints.ts'
import { ANNOUNCED_CONDITION } from '../../../../src/ipam/service-status.ts'
import {
  BGP_ADVERTISEMENTS,
  CONFIGURATION_STATES,
  IP_ADDRESS_POOLS,
  L2_ADVERTISEMENTS,
  NODES,
  PODS,
  SERVICES,
} from '../../../../src/kube/api-resources.ts'
import { buildWebUi } from '../../../../tools/build/build-ui.ts'
import { buildNodeObject, buildPoolObject, NAMESPACE } from '../../../framework/builders/model/kube-objects.ts'
import { FakeCommandContext } from '../../../framework/fake/cli-context.ts'
import { buildLoadBalancer, createDiagnosedCluster, publishReport } from '../../../framework/fake/diagnosed-cluster.ts'

const DIRECTORY = join(import.meta.dirname, '../../../../build/test/page')
let browser: Browser

before(async () => {
  await buildWebUi()
  mkdirSync(DIRECTORY, { recursive: true })
  // CI runs as root, where Chromium has no sandbox.
  browser = await chromium.launch({ executablePath: '/usr/bin/chromium', args: ['--no-sandbox'] })
})
after(() => browser?.close())

/** Exports the UI of a cluster, and returns the text of the page once it shows `awaited`. */
async function readPage(context: FakeCommandContext, hash: string, awaited: string): Promise<string> {
  const output = join(DIRECTORY, 'causes.html')
  assert.equal(await context.run(() => runUiExport(context, { output })), 0, context.stderr)

  const page = await browser.newPage()
  await page.goto(pathToFileURL(output).href + hash)
  await page.getByText(awaited).first().waitFor()
  return await page.locator('body').innerText()
}

test('the UI names no announcer in the dry run for a Service without endpoints', async () => {
  const context = createDiagnosedCluster()
  context.cluster.api.put(IP_ADDRESS_POOLS, buildPoolObject('lan', ['192.0.2.10/32']))
  context.cluster.api.put(SERVICES, buildLoadBalancer('default/late', ''))

  const text = await readPage(context, '#service/default/late', 'Verified in a dry run')

  assert.match(text, /announced only once it has a ready endpoint/)
})

test('the UI advises creating a pool if there is none', async () => {
  const context = new FakeCommandContext()
  context.cluster.setLeader()
  publishReport(context, { redactedObjects: [] })

  assert.match(await readPage(context, '', 'Select a Service'), /Create an IPAddressPool/)
})

test('the UI does not blame the name of a pool that nothing advertises', async () => {
  const context = createDiagnosedCluster()
  context.cluster.api.delete(L2_ADVERTISEMENTS, { namespace: NAMESPACE, name: 'lan' })
  context.cluster.api.delete(BGP_ADVERTISEMENTS, { namespace: NAMESPACE, name: 'all' })

  assert.match(await readPage(context, '', 'Select a Service'), /^. Nothing advertises pool lan/m)
})

for (const isReportedBySpeaker of [true, false]) {
  const source = isReportedBySpeaker ? "a speaker's report" : 'its condition'
  test(`a snapshot gives the cause and the fix from ${source} for a Service that it does not explain`, async () => {
    const context = createDiagnosedCluster()
    const { api } = context.cluster
    api.put(IP_ADDRESS_POOLS, buildPoolObject('lan', ['192.0.2.10/32', '10.8.0.0/16']))

    const keys = Array.from({ length: 400 }, (_, index) => `bulk/app-${1000 + index}`)
    for (const [index, key] of keys.entries()) {
      const service = buildLoadBalancer(key, `10.8.${index >> 7}.${1 + (index & 127)}`)
      const { message } = appendRemediation({ reason: 'noEndpoints', message: `${key} has no ready endpoint.` })
      const conditions = [{ type: ANNOUNCED_CONDITION, status: 'False', reason: 'NoEndpoints', message }]
      api.put(SERVICES, { ...service, status: { ...service.status, conditions } })
    }
    const entry = { reason: 'noEndpoints', message: '<service> has no ready endpoint.' } as const
    const notAnnounced = buildNotAnnouncedStatus(new Map(isReportedBySpeaker ? keys.map((key) => [key, entry]) : []))
    api.patch(CONFIGURATION_STATES, { namespace: NAMESPACE, name: 'speaker-node-1' }, { status: { notAnnounced } })

    const text = await readPage(context, `#service/${keys.at(-1)}`, 'This snapshot has no')

    assert.match(text, new RegExp(`✕ ([Tt]he Service|${keys.at(-1)}) has no ready endpoint`))
    assert.match(text, /Check that the Service's Pods are ready, and that its spec\.selector matches them/)
  })
}

test('the UI keeps the advice about a failure that is older than the death of a node', async () => {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  context.clock.stepWallClock(3_600_000)
  publishReport(context)
  api.put(NODES, buildNodeObject('node-2'))
  api.put(PODS, {
    metadata: { namespace: NAMESPACE, name: 'speaker-2', labels: { component: 'speaker' } },
    spec: { nodeName: 'node-2' },
    status: { phase: 'Running' },
  })

  const [now, earlier] = [0, 600_000].map((ageMs) => new Date(context.clock.wallMs() - ageMs).toISOString())
  const target = { service: 'default/web', address: '192.0.2.10', port: 80, protocol: 'layer2', node: 'node-1' }
  api.put(CONFIGURATION_STATES, {
    metadata: { namespace: NAMESPACE, name: 'speaker-node-1' },
    status: {
      conditions: [{ type: 'metallb.io/speakerUnreachable', status: 'True', lastTransitionTime: now }],
      findings: [{ code: 'speakerUnreachable', cause: 'NoResponse', peerNodes: ['node-2'] }],
      dataPath: { updateTime: now, results: [{ ...target, outcome: 'timeout', probeTime: earlier }] },
    },
  })

  const text = await readPage(context, '', 'node-2 does not answer')

  assert.match(text, /All probes of Service default\/web fail/)
  assert.match(text, /kube-proxy/)
})
