// SPDX-License-Identifier: Apache-2.0
/**
 * Compares `doctor` with a client under NetworkPolicies, which nftables rules enforce. No real network plugin takes part.
 * The tests run in order.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { renderChart } from '../../../tools/generate/render-chart.ts'
import { mention } from '../../framework/mention.ts'
import {
  CLIENT_IP,
  CONTROLLER_POD_IP,
  DoctorFixture,
  type DoctorRun,
  defineService,
  hasConnectedPaths,
  hasUncheckedPath,
  listProblems,
  runIn,
  setForwardingBroken,
} from './doctor-fixture.ts'
import { type EnforcedPod, enforcePolicies, type Policy } from './policy-enforcer.ts'

const CLIENTS = { ipBlock: { cidr: `${CLIENT_IP}/32` } }
const LAN = { ipBlock: { cidr: '192.168.1.0/24' } }

/** Each Service has a policy of the same name. That of `edge` closes its targetPort to the controller, but not port 80. */
const CASES = [
  {
    service: defineService('edge', 0, 'Cluster'),
    ingress: [{ from: [LAN], ports: [{ port: 8080 }] }, { ports: [{ port: 80 }] }],
  },
  { service: defineService('office-local', 1, 'Local'), ingress: [{ from: [CLIENTS] }] },
  { service: defineService('office-cluster', 2, 'Cluster'), ingress: [{ from: [CLIENTS] }] },
  { service: defineService('denied-local', 3, 'Local'), ingress: [] },
  { service: defineService('denied-cluster', 4, 'Cluster'), ingress: [] },
]
const SERVICES = CASES.map(({ service }) => service)
const TENANT_POLICIES = CASES.map(({ service: { name }, ingress }) => ({
  apiVersion: 'networking.k8s.io/v1',
  kind: 'NetworkPolicy',
  metadata: { name, namespace: 'default' },
  spec: { podSelector: { matchLabels: { app: name } }, policyTypes: ['Ingress'], ingress },
}))
const PODS = SERVICES.map(({ name, podIp }) => ({ namespace: 'default', labels: { app: name }, ip: podIp }))
let fixture: DoctorFixture

before(async () => {
  fixture = await DoctorFixture.create(SERVICES)
  for (const policy of TENANT_POLICIES) await fixture.cluster.server.client.apply(policy)
  await enforcePolicies(TENANT_POLICIES, PODS, 'reject')
  await fixture.start()
})
after(() => fixture.close())

/** Returns what the controller's own connections to the Pods have shown. */
function getPodCheckOutcome({ checks }: DoctorRun): 'pending' | 'allBlocked' | 'conclusive' {
  const check = checks.find(({ subject }) => mention('target ports').test(subject)) ?? assert.fail('no such check')
  if (check.result === 'passed' || check.result === 'failed') return 'conclusive'
  return check.result === 'notApplicable' && check.notChecked.length > 0 ? 'allBlocked' : 'pending'
}

function listProbeFailures({ findings }: DoctorRun): readonly string[] {
  return findings.filter(({ code }) => code === 'dataPathFailed').map(({ message }) => message)
}

for (const { action, symptom } of [
  { action: 'reject', symptom: mention('connection refused') },
  { action: 'drop', symptom: mention('timeout') },
] as const) {
  test(`doctor agrees with a client, names the NetworkPolicy and blames no node if the policies ${action}`, async () => {
    await enforcePolicies(TENANT_POLICIES, PODS, action)

    const doctor = await fixture.waitForDoctor(
      (one) =>
        getPodCheckOutcome(one) !== 'pending' &&
        hasConnectedPaths(one, 1, 4) &&
        hasUncheckedPath(one, mention('default/office-local', 'NetworkPolicy office-local')) &&
        listProbeFailures(one).every((message) => symptom.test(message)),
    )

    assert.deepEqual(listProblems(doctor), [
      'error dataPathFailed Service default/denied-cluster',
      'error dataPathFailed Service default/denied-local',
      'warning dataPathFailed Service default/office-cluster',
    ])
    const advice = listProbeFailures(doctor).join('\n')
    for (const name of ['denied-cluster', 'denied-local', 'office-cluster']) {
      assert.match(advice, mention(`NetworkPolicy ${name}`))
    }
    // The policies explain all failures, so the usual suspects must not be named.
    assert.doesNotMatch(advice, /kube-proxy/)
    assert.doesNotMatch(doctor.text, /targetPort/)

    const { services: rows } = await fixture.readStatus()
    for (const service of SERVICES) {
      const isDenied = service.name.startsWith('denied')
      await fixture.assertClient(service, isDenied ? 'fails' : 'succeeds')
      assert.equal(
        rows.find((row) => row.service === `default/${service.name}`)?.state,
        isDenied ? 'Unreachable' : 'Announced',
      )
    }
  })
}

/** Returns the chart's policies, and the controller's Pod with the labels that the chart gives it. */
function renderChartPolicies() {
  const apiPort = Number(new URL(fixture.cluster.server.url).port)
  const values = JSON.stringify({ networkpolicies: { enabled: true, defaultDeny: true, apiPort } })
  const objects = parseAllDocuments(renderChart(values)).map((document) => document.toJS())
  const { labels } = objects.find((object) => object?.kind === 'Deployment').spec.template.metadata
  const controller: EnforcedPod = { namespace: 'metallb-system', labels, ip: CONTROLLER_POD_IP }
  const policies: (Policy & (typeof TENANT_POLICIES)[number])[] = objects.filter(
    (object) => object?.kind === 'NetworkPolicy',
  )
  return { policies, controller }
}

for (const action of ['reject', 'drop'] as const) {
  test(`doctor agrees with a client if the chart's own NetworkPolicies ${action}`, async () => {
    const { client } = fixture.cluster.server
    const { policies, controller } = renderChartPolicies()
    for (const policy of TENANT_POLICIES) {
      await client.send(
        'DELETE',
        `/apis/networking.k8s.io/v1/namespaces/default/networkpolicies/${policy.metadata.name}`,
      )
    }
    for (const policy of policies) await client.apply(policy)
    await enforcePolicies(policies, [controller, ...PODS], action)
    await assert.rejects(runIn('controller', `curl -s --noproxy '*' -m 2 ${PODS[0]?.ip}:8080`))

    await setForwardingBroken(false)
    await fixture.restartController()
    const healthy = await fixture.waitForDoctor(
      (one) => hasConnectedPaths(one, 5, 5) && getPodCheckOutcome(one) === 'allBlocked',
    )
    for (const service of SERVICES) await fixture.assertClient(service, 'succeeds')
    assert.deepEqual(listProblems(healthy), [])
    assert.doesNotMatch(healthy.text, /targetPort/)
    assert.equal(healthy.exitStatus, 0, healthy.text)

    await setForwardingBroken(true)
    const broken = await fixture.waitForDoctor((one) => hasConnectedPaths(one, 0, 5))
    for (const service of SERVICES) await fixture.assertClient(service, 'fails')
    assert.match(listProblems(broken).join('\n'), /^error dataPathFailed Node node-1, [^\n]*$/)
    assert.doesNotMatch(JSON.stringify(broken.findings), /NetworkPolicy/)
    assert.equal(broken.exitStatus, 1)
  })
}
