// SPDX-License-Identifier: Apache-2.0
/** Applies deploy/manifests with kubectl to a real API server, both as a single file and as a kustomization. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { CRD_DIRECTORY } from '../../../framework/apiserver/apply-manifests.ts'
import { createServiceAccountUser } from '../../../framework/apiserver/credentials.ts'
import { writeDebugKustomization } from '../../../framework/apiserver/debug-kustomization.ts'
import { runKubectlSync } from '../../../framework/apiserver/kubectl.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { createScratchDirectory } from '../../../framework/apiserver/scratch-directory.ts'
import { TENANT_ACCOUNT, testFleetAnnotationPolicy } from '../fleet/fleet-annotation-policy-suite.ts'
import { MOVED_ACCOUNTS, testGuardCompatibility } from './guard-compatibility-suite.ts'
import { testStolenTokens } from './stolen-token-suite.ts'

const ROOT = join(import.meta.dirname, '../../../..')
const MANIFESTS_DIRECTORY = join(ROOT, 'deploy/manifests')
const RENDERED = join(MANIFESTS_DIRECTORY, 'metallb-native.yaml')
let server: ApiServer
let installOutput: string

before(async () => {
  const users = [
    createServiceAccountUser('controller'),
    createServiceAccountUser('fleet'),
    TENANT_ACCOUNT,
    ...MOVED_ACCOUNTS,
  ]
  // Enable the ServiceAccount admission plugin, which mounts tokens into Pods.
  server = await startApiServer({ users, flags: { 'disable-admission-plugins': '' } })
  installOutput = kubectl('apply', '-f', RENDERED, '--warnings-as-errors')
})
after(async () => await server.stop())

const kubectl = (...args: readonly string[]) => runKubectlSync(server, args)

/** Parses YAML into a map that is keyed and sorted by kind and name, because kubectl reorders objects. */
function parseObjectsByName(text: string): Map<string, Manifest> {
  const objects = parseAllDocuments(text).map((document): Manifest => document.toJS())
  const sorted = objects.toSorted((a, b) => (formatKindAndName(a) < formatKindAndName(b) ? -1 : 1))
  return new Map(sorted.map((object) => [formatKindAndName(object), object]))
}

function formatKindAndName({ kind, metadata }: Manifest): string {
  return `${kind} ${metadata.name}`
}

test('one kubectl apply of the install manifests creates every object without a warning', () => {
  const lines = installOutput.trimEnd().split('\n')
  assert.deepEqual(
    lines.filter((line) => !line.endsWith(' created')),
    [],
  )
  assert.equal(lines.length, parseObjectsByName(readFileSync(RENDERED, 'utf8')).size)
})

/** If the API server defaulted a value inside an atomic field, two field managers would conflict over that field. */
test('a second field manager, such as a GitOps tool, can server-side apply the install manifests without conflicts', () => {
  kubectl('apply', '--server-side', '--field-manager=gitops', '--dry-run=server', '-f', RENDERED)
})

test('applying the kustomization over the install manifests changes nothing', () => {
  const changed = kubectl('apply', '-k', MANIFESTS_DIRECTORY)
    .trimEnd()
    .split('\n')
    .filter((line) => !line.endsWith(' unchanged'))
  assert.deepEqual(changed, [])
})

test("the install manifests run one controller, for which installers of MetalLB's manifests wait", () => {
  assert.equal(kubectl('get', 'deployment/controller', '-n', 'metallb-system', '-o', 'jsonpath={.spec.replicas}'), '1')
})

const buildPodPatch = (spec: object) => ({ template: { spec } })
const buildLimitsPatch = (name: string) =>
  buildPodPatch({ containers: [{ name, resources: { limits: { cpu: '25m', memory: '64Mi' } } }] })
const METALLB_PATCHES = [
  { name: 'the host network', workload: 'deployment/controller', spec: buildPodPatch({ hostNetwork: true }) },
  { name: 'low limits', workload: 'deployment/controller', spec: buildLimitsPatch('controller') },
  { name: 'low limits', workload: 'daemonset/speaker', spec: buildLimitsPatch('speaker') },
]
for (const { name, workload, spec } of METALLB_PATCHES) {
  test(`${workload} of the install manifests accepts a patch for ${name}, as MetalLB's does`, () => {
    const patch = JSON.stringify({ spec })
    assert.match(kubectl('patch', workload, '-n', 'metallb-system', '--dry-run=server', '-p', patch), /patched/)
  })
}

test('the speaker container stays root, which NET_RAW requires, when a patch makes its Pod non-root', () => {
  const securityContext = { runAsUser: 1000, runAsNonRoot: true }
  const flags = ['--dry-run=server', '-o', 'json', '-p', JSON.stringify({ spec: buildPodPatch({ securityContext }) })]
  const { spec } = JSON.parse(kubectl('patch', 'daemonset/speaker', '-n', 'metallb-system', ...flags))
  const containers = [{ name: 'speaker', securityContext: { runAsUser: 0, runAsNonRoot: false } }]
  assert.partialDeepStrictEqual(spec, buildPodPatch({ securityContext, containers }))
})

for (const [name, kind] of Object.entries({ controller: 'Deployment', speaker: 'DaemonSet' })) {
  const labels = { app: 'metallb', component: name }
  const getObject = (type: string) => JSON.parse(kubectl('get', type, name, '-n', 'metallb-system', '-o', 'json'))

  test(`the ${name} has the labels and the port that budgets, policies and monitors for MetalLB select`, () => {
    const allLabels = { ...labels, 'app.kubernetes.io/name': 'metallb', 'app.kubernetes.io/component': name }
    assert.partialDeepStrictEqual(getObject(kind).spec.template.metadata.labels, allLabels)
    const ports = [{ name: 'monitoring', port: 7472 }]
    assert.partialDeepStrictEqual(getObject('Service'), { metadata: { labels: allLabels }, spec: { ports } })
  })

  test(`a hand-written ${kind} with MetalLB's selector and the install manifests apply over each other`, () => {
    const installed = getObject(kind).spec.template
    const template = { metadata: { labels }, spec: { containers: [{ name, image: 'example.org/own' }] } }
    const spec = { selector: { matchLabels: labels }, template }
    const file = join(createScratchDirectory(name), 'workload.json')
    writeFileSync(file, JSON.stringify({ apiVersion: 'apps/v1', kind, metadata: { name }, spec }))
    kubectl('apply', '-n', 'metallb-system', '-f', file)
    const { containers, volumes } = getObject(kind).spec.template.spec
    assert.deepEqual([containers.length, containers[0].env, volumes], [1, undefined, undefined])
    kubectl('apply', '-f', RENDERED, '--selector', `component=${name}`)
    assert.deepEqual(getObject(kind).spec.template, installed)
  })
}

test('a kustomization of the manifests selects the debug images, and lets the controller use ping', () => {
  const directory = writeDebugKustomization(createScratchDirectory('debug'))
  const objects = parseObjectsByName(kubectl('kustomize', directory))
  const getPod = (name: string) => getNestedField(objects.get(name), 'spec', 'template', 'spec')
  for (const name of ['Deployment controller', 'DaemonSet speaker']) {
    assert.match(String(getNestedField(getPod(name), 'containers', 0, 'image')), /-debug$/)
  }
  assert.partialDeepStrictEqual(getNestedField(getPod('Deployment controller'), 'securityContext'), {
    runAsGroup: 65_534,
    sysctls: [{ name: 'net.ipv4.ping_group_range', value: '65534 65534' }],
  })
})

test('applying the CRD directory over the install manifests changes nothing', () => {
  const lines = kubectl('apply', '-f', CRD_DIRECTORY).trimEnd().split('\n')
  assert.deepEqual(
    lines.map((line) => line.replace(/^.* /, '')),
    readdirSync(CRD_DIRECTORY).map(() => 'unchanged'),
  )
})

test('reapplying the fleet manifests keeps the cluster name that was set on the Deployment', () => {
  const fleet = join(MANIFESTS_DIRECTORY, 'fleet')
  assert.match(kubectl('apply', '-k', fleet, '--warnings-as-errors'), /^deployment.apps\/fleet created$/m)
  const namespaceFlags = ['--namespace', 'metallb-system']
  kubectl('set', 'env', ...namespaceFlags, 'deployment/fleet', 'METALLB_CLUSTER=a')
  assert.doesNotMatch(kubectl('apply', '-k', fleet), /created$/m)
  assert.match(kubectl('set', 'env', ...namespaceFlags, 'deployment/fleet', '--list'), /^METALLB_CLUSTER=a$/m)
})

const PUBLIC_SERVERS_VALUES = `{enabled: true, cluster: a,
  dns: {enabled: true, zones: [lb.example.com], nameServers: {a: 192.0.2.53}},
  balancer: {enabled: true, address: 192.0.2.80, ports: {80: default/shop}}}`

const containsText = (what: unknown, part: string) => JSON.stringify(what).includes(part)

test("the publicly reachable PowerDNS and HAProxy Pods have neither a service account token nor the fleet controller's key", async () => {
  const objects = parseObjectsByName(renderChart(`fleet: ${PUBLIC_SERVERS_VALUES}`))
  for (const name of ['fleet', 'dns', 'balancer']) {
    const template = getNestedField(objects.get(`Deployment metallb-${name}`), 'spec', 'template')
    const spec = { ...Object(getNestedField(template, 'spec')), serviceAccountName: 'fleet' }
    const body = { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec }
    const pod = await server.client.request('POST', '/api/v1/namespaces/metallb-system/pods?dryRun=All', { body })
    const volumes = [getNestedField(pod, 'spec', 'volumes')].flat()
    for (const secret of ['serviceAccountToken', 'fleet.pem']) {
      assert.equal(containsText(volumes, secret), name === 'fleet', name)
    }
    // A volume without `items` would expose all keys of its Secret.
    assert.ok(volumes.every((volume) => containsText(volume, '"items"') || !containsText(volume, 'secretName')))
  }
})

testStolenTokens(() => server)
testFleetAnnotationPolicy(() => server)
testGuardCompatibility(() => server)

test('every Pod of the install manifests uses the RuntimeDefault seccomp profile', () => {
  const workloads = [...parseObjectsByName(readFileSync(RENDERED, 'utf8'))].filter(([, object]) =>
    getNestedField(object, 'spec', 'template'),
  )
  assert.deepEqual(
    workloads.map(([name, object]) => [
      name,
      getNestedField(object, 'spec', 'template', 'spec', 'securityContext', 'seccompProfile', 'type'),
    ]),
    [
      ['DaemonSet speaker', 'RuntimeDefault'],
      ['Deployment controller', 'RuntimeDefault'],
    ],
  )
})

test('the kustomization in examples/monitoring gives each alert an absolute runbook URL', () => {
  const directory = join(ROOT, 'examples/monitoring')
  const alerts = /^ *(?:- )?alert: (\w+)$/gm
  const names = [...readFileSync(join(MANIFESTS_DIRECTORY, 'monitoring/monitoring.yaml'), 'utf8').matchAll(alerts)]
  const links = [...kubectl('kustomize', directory).matchAll(/runbook_url: (\S+)$/gm)].map(([, link = '']) => link)
  assert.equal(links.length, names.length)
  for (const link of links) assert.match(link, /^https:\/\/[\w./-]+\/docs\/runbooks\/\w+\.md$/)
})
