// SPDX-License-Identifier: Apache-2.0
/**
 * Provokes common cluster problems, and checks that `metallb doctor` finds each one and that the command it prints
 * fixes it.
 */
import '../../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { execFile, execFileSync, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { createSelfSignedCertificate } from '../../../../src/lib/x509.ts'
import type { ApiClient, Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests, readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { getIngressIp, SERVICES_PATH } from '../../../framework/apiserver/controller-fixture.ts'
import { LAUNCHER } from '../../../framework/apiserver/metallb-process.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import {
  buildEndpointSlice,
  buildMetallbObject,
  buildNamespace,
  buildPool,
  buildService,
  createNode,
} from '../../../framework/apiserver/object-builders.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../../framework/mention.ts'
import { eventually } from '../../../framework/netns/poll.ts'
import {
  ControllerPod,
  createPodNetwork,
  POD_BRIDGE_ADDRESS,
  setWebhookEndpoints,
} from '../controller/controller-pod-fixture.ts'

const NAMESPACE = 'metallb-system'
const EXCLUDED = { 'node.kubernetes.io/exclude-from-external-load-balancers': '' }
const DAY_MS = 86_400_000
const MERGE_PATCH = 'application/merge-patch+json'
const LIVE_PORT = 9120
const TIMEOUT_MS = 40_000

let server: ApiServer
let client: ApiClient
let pod: ControllerPod
let started = 0

before(async () => {
  createPodNetwork()
  server = await startApiServer({ address: POD_BRIDGE_ADDRESS })
  client = server.client
  await client.apply(buildNamespace())
  await applyCrds(client)
  await applyManifests(client, [...readInstallManifests('rbac'), ...readInstallManifests('webhooks')])
  await applyManifests(
    client,
    readInstallManifests().filter(({ kind }) => kind === 'Service'),
  )
  await createNode(client, 'n1', { address: '192.168.1.11', labels: { ...EXCLUDED, rack: 'r1' } })
  await createNode(client, 'n2', { address: '192.168.1.12', labels: { ...EXCLUDED, rack: 'r2' } })
  await startController()
})
after(async () => {
  await pod.stop()
  await server.stop()
})

/** Starts the only controller, and routes the webhooks and the live API to it. */
async function startController(args: readonly string[] = []): Promise<void> {
  const flags = [`--secure-port=${LIVE_PORT}`, ...args]
  pod = await ControllerPod.start(++started, server.createKubeconfig('controller'), flags)
  await pod.program.waitForLog('leading')
  await setWebhookEndpoints(client, [pod])
  await routeLiveApi(`controller-${started}`, pod.address)
}

/** The API server's proxy needs the Pod, and reads Endpoints or EndpointSlices, depending on its version. */
async function routeLiveApi(name: string, ip: string): Promise<void> {
  const spec = { containers: [{ name: 'controller', image: 'none' }] }
  const object = { apiVersion: 'v1', kind: 'Pod', metadata: { name, namespace: NAMESPACE }, spec }
  await client.create(object)
  await client.patchStatus(object, { phase: 'Running', podIP: ip, podIPs: [{ ip }] })
  const targetRef = { kind: 'Pod', namespace: NAMESPACE, name }
  const ports = [{ name: 'metricshttps', port: LIVE_PORT }]
  const metadata = { name: 'controller', namespace: NAMESPACE, labels: { 'kubernetes.io/service-name': 'controller' } }
  const endpoints = [{ addresses: [ip], targetRef, conditions: { ready: true } }]
  await applyManifests(client, [
    { apiVersion: 'v1', kind: 'Endpoints', metadata, subsets: [{ addresses: [{ ip, targetRef }], ports }] },
    { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, addressType: 'IPv4', endpoints, ports },
  ])
}

type CommandResult = Readonly<{ status: number; text: string }>

/** Runs `metallb doctor` as an administrator, who gets a fresh report from the controller. */
async function runDoctor(output: 'table' | 'json'): Promise<CommandResult> {
  const { promise, resolve } = Promise.withResolvers<CommandResult>()
  execFile(LAUNCHER, ['doctor', '-o', output, '--kubeconfig', server.kubeconfig], (error, stdout, stderr) => {
    resolve({ status: Number(error?.code ?? 0), text: stdout || stderr })
  })
  return await promise
}

/**
 * Polls `doctor` until it reports findings with this code or, if `isExpected` is false, none. Returns those findings.
 */
async function waitForFindings(code: string, isExpected: boolean): Promise<readonly unknown[]> {
  return await eventually(async () => {
    const { text } = await runDoctor('json')
    const all = getNestedList(JSON.parse(text), 'findings')
    const found = all.filter((one) => getNestedString(one, 'code') === code)
    assert.equal(found.length > 0, isExpected, `${code} is ${isExpected ? 'not' : 'still'} found: ${text}`)
    return found
  }, TIMEOUT_MS)
}

/** Runs a shell command that `doctor` printed, with administrator permissions. */
function runAsAdmin(command: string): void {
  const PATH = [dirname(server.kubectl), process.env['PATH']].join(delimiter)
  execFileSync('sh', ['-c', command], { env: { ...process.env, PATH, KUBECONFIG: server.kubeconfig }, stdio: 'pipe' })
}

async function assertSuggestedFixWorks(code: string): Promise<void> {
  for (const fix of new Set((await waitForFindings(code, true)).map((one) => getNestedString(one, 'fix')))) {
    runAsAdmin(fix)
  }
  await waitForFindings(code, false)
}

test('doctor detects and fixes that all nodes are excluded from load balancers', () =>
  assertSuggestedFixWorks('allNodesExcluded'))

test('doctor detects and fixes a pool that contains node addresses', async () => {
  await applyManifests(client, [buildPool('lan', '192.168.1.0/27'), buildMetallbObject('L2Advertisement', 'lan', {})])
  await assertSuggestedFixWorks('poolOverlapsNode')
  assert.deepEqual(getNestedField(await client.get(await client.resolvePath(buildPool('lan'))), 'spec', 'addresses'), [
    '192.168.1.0-192.168.1.10',
    '192.168.1.13-192.168.1.31',
  ])
})

test('doctor detects and fixes a node selector that matches nodes that another selector in the list excludes', async () => {
  const notR1 = { matchExpressions: [{ key: 'rack', operator: 'NotIn', values: ['r1'] }] }
  const linux = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'Exists' }] }
  await client.apply(buildMetallbObject('L2Advertisement', 'lan', { nodeSelectors: [notR1, linux] }))
  await assertSuggestedFixWorks('ineffectiveExclusion')
})

test('doctor, status and the stale-config metric report an invalid BGPPeer that selects no node, although ConfigurationState is valid', async () => {
  const spec = {
    myASN: 64_500,
    peerASN: 64_501,
    peerAddress: '192.168.1.1',
    bfdProfile: 'none',
    nodeSelectors: [{ matchLabels: { rack: 'r9' } }],
  }
  const invalidPeer = await client.create(buildMetallbObject('BGPPeer', 'odd', spec, 'v1beta2'))

  await waitForFindings('unknownBfdProfile', true)
  const status = spawnSync(LAUNCHER, ['status', '--kubeconfig', server.kubeconfig], { encoding: 'utf8' })
  assert.match(status.stdout, mention('configuration in use', '1 error', '1 warning', 'BGPPeer odd spec.bfdProfile'))
  const metrics = await fetch(`http://${pod.address}:7472/metrics`)
  assert.match(await metrics.text(), /^metallb_k8s_client_config_stale_bool 1$/m)
  const state = await client.get(`/apis/metallb.io/v1beta1/namespaces/${NAMESPACE}/configurationstates/controller`)
  assert.equal(getNestedField(state, 'status', 'result'), 'Valid')

  await client.delete(invalidPeer)
  await waitForFindings('unknownBfdProfile', false)
})

test('doctor detects and fixes kube-proxy in IPVS mode without strictARP', async () => {
  const target = { name: 'kube-proxy', namespace: 'kube-system' }
  const config = 'kind: KubeProxyConfiguration\nipvs:\n  strictARP: false\nmode: ipvs\n'
  await client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: target, data: { 'config.conf': config } })
  const labels = { 'k8s-app': 'kube-proxy' }
  const template = { metadata: { labels }, spec: { containers: [{ name: 'kube-proxy', image: 'none' }] } }
  const spec = { selector: { matchLabels: labels }, template }
  await client.create({ apiVersion: 'apps/v1', kind: 'DaemonSet', metadata: target, spec })
  await assertSuggestedFixWorks('strictArpOff')
})

function buildObsoleteCrd(group: string, plural: string, kind: string): Manifest {
  const schema = { openAPIV3Schema: { type: 'object' } }
  const versions = [{ name: 'v1beta1', served: true, storage: true, schema }]
  const names = { plural, singular: kind.toLowerCase(), kind, listKind: `${kind}List` }
  const spec = { group, scope: 'Namespaced', names, versions }
  const metadata = { name: `${plural}.${group}` }
  return { apiVersion: 'apiextensions.k8s.io/v1', kind: 'CustomResourceDefinition', metadata, spec }
}

test('doctor detects and fixes obsolete CRDs from earlier installations', async () => {
  await client.create(buildObsoleteCrd('metallb.io', 'addresspools', 'AddressPool'))
  const metadata = { name: 'config', namespace: 'metallb-system' }
  await client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { config: 'address-pools: []' } })
  await assertSuggestedFixWorks('obsoleteKind')
})

test('doctor detects that the API server cannot reach the webhooks', async () => {
  runAsAdmin("nft 'table ip wall { chain out { type filter hook output priority 0; tcp dport 9443 drop; }; }'")
  assert.match(getNestedString((await waitForFindings('webhookUnreachable', true))[0], 'message'), mention('port 9443'))
  runAsAdmin('nft delete table ip wall')
  await waitForFindings('webhookUnreachable', false)
})

test('doctor detects and fixes a Pod Security level that forbids the speakers', async () => {
  await client.create({
    apiVersion: 'v1',
    kind: 'Event',
    metadata: { name: 'speaker.1', namespace: NAMESPACE },
    involvedObject: { apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'speaker', namespace: NAMESPACE, uid: '1' },
    type: 'Warning',
    reason: 'FailedCreate',
    message: 'Error creating: pods "speaker-x" is forbidden: violates PodSecurity "baseline:latest"',
  })
  const [found] = await waitForFindings('speakersForbidden', true)

  const daemonSets = readInstallManifests().filter(({ kind }) => kind === 'DaemonSet')
  await applyManifests(client, daemonSets) // The fix restarts it.
  runAsAdmin(getNestedString(found, 'fix'))
  for (const daemonSet of daemonSets) await client.delete(daemonSet)
  const { metadata } = await client.get(`/api/v1/namespaces/${NAMESPACE}`)
  assert.equal(metadata.labels?.['pod-security.kubernetes.io/enforce'], 'privileged')

  await addSpeaker('n1') // The DaemonSet is now allowed to create the Pod.
  await waitForFindings('speakersForbidden', false)
})

/** Creates the API objects of a running speaker, without a process behind them. */
async function addSpeaker(nodeName: string): Promise<void> {
  const labels = { app: 'metallb', component: 'speaker' }
  const spec = { nodeName, containers: [{ name: 'speaker', image: 'none' }] }
  const speaker = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: `speaker-${nodeName}`, namespace: NAMESPACE, labels },
    spec,
  }
  await client.create(speaker)
  await client.patchStatus(speaker, { phase: 'Running' })
  await client.create(buildMetallbObject('ConfigurationState', `speaker-${nodeName}`, {}))
}

test('doctor detects a Service with externalTrafficPolicy Local and no local endpoints', async () => {
  await applyManifests(client, [
    buildService('web', { externalTrafficPolicy: 'Local' }),
    buildEndpointSlice('web', ['n9']),
  ])
  const message = 'No node can announce <address>: n2 has no ready endpoint'
  const notAnnounced = [{ reason: 'notOwner', message, services: ['default/web'] }]
  // Write the status that the speaker would write.
  await client.patchStatus(buildMetallbObject('ConfigurationState', 'speaker-n1', {}), { notAnnounced })

  const [found] = await waitForFindings('notOwner', true)
  assert.deepEqual(getNestedList(found, 'concerns'), ['Service default/web'])
  assert.match(getNestedString(found, 'message'), mention('no node', 'n2', 'no ready endpoint'))

  // With an endpoint on n2, its speaker would announce the Service.
  await client.apply(buildEndpointSlice('web', ['n1', 'n2']))
  const labels = {
    'metallb.io/node': 'n2',
    'metallb.io/service-name': 'web',
    'metallb.io/service-namespace': 'default',
  }
  const l2Status = buildMetallbObject('ServiceL2Status', 'l2-web', {})
  await client.create({ ...l2Status, metadata: { ...l2Status.metadata, labels } })
  await client.patchStatus(l2Status, { node: 'n2', serviceName: 'web', serviceNamespace: 'default' })
  await waitForFindings('notOwner', false)
})

test('doctor detects another load balancer that writes the same Services', async () => {
  const [stopCompetitor, path] = [new AbortController(), `${SERVICES_PATH}/contended`]
  await client.create(buildService('contended'))
  const competitor = (async () => {
    const body = { status: { loadBalancer: { ingress: [{ ip: '10.0.0.1' }] } } }
    for (; !stopCompetitor.signal.aborted; await sleep(20)) {
      const ip = getIngressIp(await client.get(path))
      if (ip === '' || ip === '10.0.0.1') continue
      await client.request('PATCH', `${path}/status?fieldManager=k3s`, { body, type: MERGE_PATCH })
    }
  })()

  const [found] = await waitForFindings('otherLoadBalancer', true)
  assert.match(getNestedString(found, 'message'), mention('k3s', '--disable=servicelb'))

  stopCompetitor.abort()
  await competitor
  await pod.stop()
  await startController()
  await waitForFindings('otherLoadBalancer', false)
  await client.delete(buildService('contended'))
})

test('doctor detects an externally managed webhook certificate that expires soon', async () => {
  const directory = createScratchDirectory('certificate')
  const writeCertificate = async (days: number) => {
    const validity = { notBeforeMs: Date.now() - DAY_MS, notAfterMs: Date.now() + days * DAY_MS }
    const dnsNames = [`metallb-webhook-service.${NAMESPACE}.svc`]
    const { cert, key } = await createSelfSignedCertificate({ commonName: 'cert', dnsNames }, validity)
    writeFileSync(join(directory, 'tls.key'), key)
    writeFileSync(join(directory, 'tls.crt'), cert)
  }

  await writeCertificate(5)
  await pod.stop()
  await startController(['--disable-cert-rotation', '--cert-dir', directory])
  assert.match(
    getNestedString((await waitForFindings('certificateExpires', true))[0], 'message'),
    mention('renew', '--cert-dir'),
  )

  await writeCertificate(90)
  await waitForFindings('certificateExpires', false)
  await pod.stop()
  await startController()
})

test('doctor exits with status 0 and reports no problem on a healthy cluster', async () => {
  await waitForFindings('speakerMissing', true)
  await addSpeaker('n2')
  await waitForFindings('speakerMissing', false)
  // Retry, because on a busy machine the API server may not respond in time, which `doctor` reports with status 2.
  const { status, text } = await eventually(async () => {
    const result = await runDoctor('table')
    assert.notEqual(result.status, 2, result.text)
    return result
  }, TIMEOUT_MS)
  assert.equal(status, 0, text)
  assert.match(text, mention('checks passed', 'not applicable', 'no problems found'))
})
