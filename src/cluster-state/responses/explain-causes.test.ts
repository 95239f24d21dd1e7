// SPDX-License-Identifier: Apache-2.0
/** Tests that `explain` traces an unannounced Service back to the one mistake in its advertisement. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UNREAD_FACTS } from '../../../test/framework/builders/diagnostics/cluster-snapshot.ts'
import { buildStatusSources, startController } from '../../../test/framework/builders/diagnostics/controller.ts'
import { buildSpeakerFacts } from '../../../test/framework/builders/diagnostics/standings.ts'
import {
  buildCoreObject,
  buildL2Advertisement,
  buildNodeObject,
  buildPoolObject,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { appendRemediation } from '../../findings/remediation-hints.ts'
import type { KubeObject } from '../../lib/kube-object.ts'
import { parseConfigurationState } from '../../model/configuration-state.ts'
import { explain } from './explain.ts'
import { buildStatusResponse } from './status-and-doctor-responses.ts'

const POOL = buildPoolObject('two', ['192.0.2.1/32'], {}, { tier: 'gold' })

/** Builds a Service whose condition says, with `message`, that it is not announced. */
function buildService(message: string, reason = 'NoMatchingAdvertisement') {
  const conditions = [{ type: 'metallb.io/Announced', status: 'False', reason, message }]
  const sections = {
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] }, conditions },
  }
  const annotations = { 'metallb.io/ip-allocated-from-pool': 'two' }
  return buildCoreObject('Service', 'web', sections, { namespace: 'shop', annotations })
}

const CASES = [
  { name: 'pool name', spec: { ipAddressPools: ['tow'] }, code: 'unknownPool', fix: /"ipAddressPools":\["two"\]/ },
  {
    name: 'pool label',
    spec: { ipAddressPoolSelectors: [{ matchLabels: { tier: 'glod' } }] },
    code: 'advertisesNoPool',
    fix: /"tier":"gold"/,
  },
  {
    name: 'node label',
    spec: { nodeSelectors: [{ matchLabels: { 'kubernetes.io/hostnam': 'node1' } }] },
    code: 'unknownLabel',
    fix: /hostname":"node-1"/,
  },
]

async function explainService(objects: readonly KubeObject[], cluster = UNREAD_FACTS) {
  const controller = await startController([
    buildNodeObject('node-1', {}, { addresses: [{ type: 'InternalIP', address: '192.0.2.9' }] }),
    ...objects,
  ])
  const sources = { ...(await buildStatusSources(controller)), cluster }
  const explanation = await explain(sources, { kind: 'service', name: 'shop/web', nowMs: 0 })
  const status = await buildStatusResponse(sources)
  await controller.stop()
  return { ...explanation, status }
}

for (const { name, spec, code, fix } of CASES) {
  test(`explain reports a misspelled ${name} as the only error, and corrects it`, async () => {
    const { findings, remediation } = await explainService([POOL, buildL2Advertisement('two', spec), buildService('x')])
    assert.deepEqual(
      findings.map((finding) => `${finding.severity} ${finding.code}`),
      [`error ${code}`],
    )
    assert.match(findings[0]?.fix ?? '', fix)
    assert.match(remediation?.fix ?? '', fix)
  })
}

test('explain names the labels that the serviceSelectors of an advertisement require', async () => {
  const entry = { reason: 'noMatchingAdvertisement', message: 'no match' } as const
  const status = { notAnnounced: [{ ...entry, services: ['shop/web'] }] }
  const states = [parseConfigurationState({ metadata: { name: 'speaker-node-1' }, status })]
  const advertisement = buildL2Advertisement('two', { serviceSelectors: [{ matchLabels: { app: 'web' } }] })
  const objects = [POOL, advertisement, buildService(appendRemediation(entry).message)]
  const { findings } = await explainService(objects, { ...UNREAD_FACTS, states })
  assert.match(
    findings[0]?.message ?? '',
    /^no match\. The serviceSelectors require label app=web on the Service itself\. Label the Service, or correct the selectors\.$/,
  )
})

for (const { name, reports, reason = 'nodeLabeledExcludeBalancers', speakers = ['node-1', 'node-2'], expected } of [
  { name: 'uses the report of a running speaker', reports: { 'node-1': 'a' }, expected: 'a' },
  { name: 'ignores a speaker without a Node', reports: { gone: 'b', 'node-1': 'a' }, speakers: [], expected: 'a' },
  {
    name: 'ignores a speaker that does not run',
    reports: { 'node-1': 'a', 'node-2': 'b' },
    speakers: ['node-1'],
    expected: 'a',
  },
  { name: 'ignores a report of another reason', reports: { 'node-1': 'a' }, reason: 'noEndpoints' },
  { name: 'uses no report if running speakers disagree', reports: { 'node-1': 'a', 'node-2': 'b' } },
]) {
  test(`status ${name} to find the cause and fix of an unannounced Service`, async () => {
    const states = Object.entries(reports).map(([reporter, node]) => {
      const notAnnounced = [{ reason, message: node, node, services: ['shop/web'] }]
      return parseConfigurationState({ metadata: { name: `speaker-${reporter}` }, status: { notAnnounced } })
    })
    const objects = [
      POOL,
      buildL2Advertisement('two'),
      buildNodeObject('node-2'),
      buildService('x', 'NodeLabeledExcludeBalancers'),
    ]
    const { status } = await explainService(objects, { ...UNREAD_FACTS, states, ...buildSpeakerFacts(speakers) })
    const { cause, remediation } = status.services[0] ?? assert.fail('no row')
    assert.deepEqual([cause, remediation?.fix.split(' ')[3]], [expected, expected])
  })
}

for (const { name, labels, isEditable } of [
  { name: 'the user', labels: {}, isEditable: true },
  { name: 'the controller', labels: { 'app.kubernetes.io/managed-by': 'metallb-controller' }, isEditable: false },
]) {
  test(`status ${isEditable ? 'suggests' : 'does not suggest'} patching a pool and deleting an advertisement that ${name} manages`, async () => {
    const wide = buildL2Advertisement('default')
    const { status } = await explainService([
      buildPoolObject('default', ['192.0.2.1-192.0.2.20'], {}, labels),
      { ...wide, metadata: { ...wide.metadata, labels } },
      buildL2Advertisement('narrow', { interfaces: ['eth1'] }),
    ])
    const find = (code: string) => status.findings.find((finding) => finding.code === code) ?? assert.fail(code)
    assert.equal(find('poolOverlapsNode').fix !== '', isEditable)
    assert.equal(find('ineffectiveRestriction').message.includes('delete'), isEditable)
  })
}

test('status finds the pool of a Service by its address if another program has removed the pool annotation', async () => {
  const conditions = [
    { type: 'metallb.io/AddressAssigned', status: 'True', reason: 'Assigned', message: 'from pool two' },
  ]
  const service = buildCoreObject(
    'Service',
    'web',
    { spec: buildService('')['spec'], status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] }, conditions } },
    { namespace: 'shop' },
  )
  const { status } = await explainService([POOL, buildL2Advertisement('two'), service])
  assert.equal(status.services[0]?.pool, 'two')
})
