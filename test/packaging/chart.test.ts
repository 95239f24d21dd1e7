// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the Helm chart without a cluster: the committed copies of its output, the effect of values, and the errors for
 * invalid values.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { Document, parse, parseAllDocuments, stringify } from 'yaml'
import { getNestedField, getNestedList, getNestedString } from '../../src/lib/unstructured.ts'
import { CHART_DIRECTORY, generateChartOutputs, renderChart, runHelm } from '../../tools/generate/render-chart.ts'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'
import { fetchChartPrograms } from '../framework/netns/chart-programs.ts'
import { mountControlKeys } from '../framework/netns/control-port.ts'
import { renderBalancerConfig } from '../framework/netns/haproxy.ts'
import { renderParentChart } from '../framework/parent-chart.ts'
import { BALANCER, DNS, FLEET } from './chart-fleet-values.ts'

const ROOT = join(import.meta.dirname, '../..')

/** Helm 3 and 4 differ in the order of some kinds, and in the blank lines between documents. */
const sortDocuments = (text: string) =>
  text
    .trimEnd()
    .split(/\n+---\n/)
    .toSorted()
    .join('\n---\n')

for (const [file, text] of generateChartOutputs()) {
  test(`the generated file ${file} matches what Helm renders from the chart`, () => {
    const committed = readFileSync(join(ROOT, file), 'utf8')
    assert.ok(sortDocuments(text) === sortDocuments(committed), 'run `make generate` and review the changes')
  })
}

const renderWithLayer2 = (values: string) =>
  renderChart(`{speaker: {layer2: {${values}}}}`, '--show-only', 'templates/speaker.yaml')

test('the chart turns speaker.layer2 values into flags and rejects an invalid failback', () => {
  assert.match(renderWithLayer2('probes: false'), /- --l2-probes=false\n/)
  assert.match(renderWithLayer2('failback: 10m'), /- --l2-failback=10m\n/)
  assert.throws(() => renderWithLayer2('failback: never'), /failback/)
})

const renderWithDataPathProbes = (value: string) =>
  renderChart(`{speaker: {dataPathProbes: ${value}}}`, '--show-only', 'templates/speaker.yaml')

test('the Helm value speaker.dataPathProbes becomes a command-line flag only if it is false', () => {
  assert.match(renderWithDataPathProbes('false'), /- --data-path-probes=false\n/)
  assert.doesNotMatch(renderWithDataPathProbes('true'), /data-path-probes/)
})

const renderWithPreferReady = (value: string) =>
  renderChart(`{speaker: {preferReadyEndpoints: ${value}}}`, '--show-only', 'templates/speaker.yaml')

test('the Helm value speaker.preferReadyEndpoints becomes a command-line flag only if it is false', () => {
  assert.match(renderWithPreferReady('false'), /- --prefer-ready-endpoints=false\n/)
  assert.doesNotMatch(renderWithPreferReady('null'), /prefer-ready-endpoints/)
})

test('the chart passes helm lint --strict', () => {
  assert.match(runHelm(['lint', '--strict', CHART_DIRECTORY]), /1 chart\(s\) linted, 0 chart\(s\) failed/)
})

test("promtool accepts the chart's alerting rules", () => {
  const values = `{prometheus: {prometheusRule: {enabled: true}}, fleet: {${FLEET}}}`
  const rendered = renderChart(values, '--show-only', 'templates/alerts.yaml')
  const rule = parseAllDocuments(rendered).find((document) => document.get('kind') === 'PrometheusRule')
  // promtool can open /dev/stdin only if it is a pipe.
  const check = 'cat | promtool check rules --lint-fatal /dev/stdin'
  const output = execFileSync('sh', ['-c', check], { input: stringify(rule?.get('spec')) })
  assert.match(output.toString(), /SUCCESS: 32 rules found/)
})

function listRenderedAlerts(values: string): ReadonlySet<string> {
  const text = renderChart(values, '--show-only', 'templates/alerts.yaml')
  return new Set([...text.matchAll(/alert: MetalLB(\w+)/g)].map(([, name = '']) => name))
}

const ALERTS: Readonly<{ values: string; missing: readonly string[] }>[] = [
  {
    values: 'prometheus: {prometheusRule: {enabled: true, addressPoolUsage: {thresholds: []}}}',
    missing: [75, 85, 95].map((percent) => `AddressPoolUsage${percent}Percent`),
  },
  {
    values: 'prometheus: {prometheusRule: {enabled: true, bfdSessionDown: {enabled: false}}}',
    missing: ['BFDSessionDown'],
  },
  {
    values: '{prometheus: {prometheusRule: {enabled: true}}, speaker: {enabled: false}}',
    missing: [
      'AddressUnresponsive',
      'DataPathFailed',
      'GatewayUnreachable',
      'ServiceNotAnnounced',
      'SpeakerDown',
      'SpeakerNotInMemberlist',
    ],
  },
]
for (const { values, missing } of ALERTS) {
  test(`the Helm chart omits the Prometheus alerts ${missing.join(', ')} with the values ${values}`, () => {
    const all = listRenderedAlerts('prometheus: {prometheusRule: {enabled: true}}')
    assert.deepEqual([...all.difference(listRenderedAlerts(values))].toSorted(), missing)
  })
}

test("HAProxy accepts the chart's haproxy.cfg, which equals the test framework's configuration", async () => {
  const rendered = parseAllDocuments(renderChart(`fleet: {${FLEET}, ${BALANCER}}`)).map((document) => document.toJS())
  const file = rendered.map((object) => getNestedString(object, 'data', 'haproxy.cfg')).find((text) => text !== '')
  const ports = { ':::20000 v4v6': '443:default:shop.v2:8443', ':::20001 v4v6': '80:default:shop' }
  assert.equal(file, renderBalancerConfig(ports))
  const input = file.replaceAll('/etc/metallb/control', await mountControlKeys(createScratchDirectory('keys')))
  const check = 'cat | CONTROL_MODE=tcp POD_IP=2001:db8::1 CONTROLLED=/run/haproxy/runtime.sock "$0" -c -f /dev/stdin'
  execFileSync('sh', ['-c', check, join(fetchChartPrograms(), 'haproxy')], { input, stdio: 'pipe' })
})

/** Returns the rendered Pod templates, keyed by Deployment name. */
function renderPodTemplates(...args: readonly string[]): ReadonlyMap<unknown, string> {
  const text = runHelm(['template', 'metallb', ...args, '--values', '-'], `fleet: {${DNS}, ${BALANCER}}`)
  const objects = parseAllDocuments(text).filter((document) => document.get('kind') === 'Deployment')
  return new Map(objects.map((item) => [item.getIn(['metadata', 'name']), String(item.getIn(['spec', 'template']))]))
}

test('a new chart version, image or fleet values do not restart PowerDNS and HAProxy', () => {
  const chart = createScratchDirectory('chart')
  cpSync(CHART_DIRECTORY, chart, { recursive: true })
  const chartMetadata = {
    ...parse(readFileSync(join(CHART_DIRECTORY, 'Chart.yaml'), 'utf8')),
    version: '9.0.0',
    appVersion: 'v9.0.0',
  }
  writeFileSync(join(chart, 'Chart.yaml'), stringify(chartMetadata))
  const before = renderPodTemplates(CHART_DIRECTORY)
  const after = renderPodTemplates(chart, '--set', 'fleet.logLevel=debug,fleet.dns.nameServers.c=203.0.113.53')
  assert.deepEqual(Object.fromEntries([...before].map(([name, template]) => [name, after.get(name) === template])), {
    'metallb-balancer': true,
    'metallb-controller': false,
    'metallb-dns': true,
    'metallb-fleet': false,
  })
})

for (const { version, count } of [
  { version: '1.29.0', count: 0 },
  { version: '1.30.0', count: 2 },
] as const) {
  test(`the chart omits the ValidatingAdmissionPolicies before Kubernetes 1.30: ${version}`, () => {
    const text = renderChart('', '--kube-version', version)
    assert.equal(text.match(/^kind: ValidatingAdmissionPolicy$/gm)?.length ?? 0, count, version)
  })
}

const NODE_SELECTOR = 'nodeSelector: {a: b}'
const MONITOR = 'serviceMonitor: {enabled: true}'
const REJECTED: Readonly<{ name: string; values: string; error: RegExp }>[] = [
  {
    name: "a misspelled value that MetalLB's chart does not have",
    values: 'fleet: {dns: {enable: true}}',
    error: /fleet.*dns.*'enable' not allowed/s,
  },
  { name: 'an address range with foreign characters', values: 'addresses: [lan]', error: /addresses.0.*pattern/is },
  { name: 'an address without a prefix length', values: 'addresses: [192.0.2.1]', error: /write 192\.0\.2\.1\/32/ },
  { name: 'an abbreviated address range', values: 'addresses: [192.0.2.1-9]', error: /neither a range nor a CIDR/ },
  { name: 'a reversed address range', values: 'addresses: [192.0.2.10-192.0.2.9]', error: /starts above its end/ },
  {
    name: 'configInline from before MetalLB 0.13',
    values: 'configInline: {address-pools: []}',
    error: /Create an IPAddressPool/,
  },
  {
    name: 'a string for a numeric value',
    values: 'controller: {replicas: three}',
    error: /controller.*replicas.*got string/s,
  },
  { name: 'a string for a boolean value', values: 'crds: {enabled: "no"}', error: /crds.*enabled.*got string/s },
  {
    name: 'an unknown enum value',
    values: 'crds: {validationFailurePolicy: Maybe}',
    error: /validationFailurePolicy.*'Ignore', 'Fail'/s,
  },
  {
    name: 'a speaker nodeSelector with memberlist disabled',
    values: `speaker: {memberlist: {enabled: false}, ${NODE_SELECTOR}}`,
    error: /speaker.nodeSelector/,
  },
  {
    name: 'prometheus.serviceAccount without prometheus.namespace',
    values: `prometheus: {serviceAccount: prometheus, ${MONITOR}}`,
    error: /prometheus.namespace is miss/,
  },
  {
    name: 'prometheus.namespace without prometheus.serviceAccount',
    values: `prometheus: {namespace: monitoring, ${MONITOR}}`,
    error: /prometheus.serviceAccount is miss/,
  },
  {
    name: 'a PodMonitor together with a ServiceMonitor',
    values: `prometheus: {podMonitor: {enabled: true}, ${MONITOR}}`,
    error: /podMonitor.*serviceMonitor.*twice/,
  },
  {
    name: 'a boolean as a label value',
    values: 'speaker: {nodeSelector: {worker: true}}',
    error: /nodeSelector.*worker.*got boolean/s,
  },
  {
    name: 'fleet.enabled without fleet.cluster',
    values: 'fleet: {enabled: true}',
    error: /fleet\.cluster is missing: which name/,
  },
  {
    name: 'a cluster name that is not a valid label value',
    values: 'fleet: {enabled: true, cluster: "Berlin 1"}',
    error: /fleet.*cluster.*pattern/s,
  },
  {
    name: 'a DNS server without zones',
    values: `fleet: {${FLEET}, dns: {enabled: true}}`,
    error: /fleet\.dns\.zones is missing/,
  },
  {
    name: 'a DNS server without an address',
    values: `fleet: {${FLEET}, dns: {enabled: true, zones: [a.b], nameServers: {b: 192.0.2.53}}}`,
    error: /fleet\.dns\.nameServers has no address for this cluster.*nameServers\.a=/s,
  },
  {
    name: 'a fleet balancer without an address',
    values: `fleet: {${FLEET}, balancer: {enabled: true}}`,
    error: /fleet\.balancer needs an address/,
  },
  {
    name: 'a fleet balancer port without a valid GlobalService reference',
    values: `fleet: {${FLEET}, balancer: {enabled: true, address: 192.0.2.80, ports: {80: shop}}}`,
    error: /fleet.*balancer.*ports.*pattern/s,
  },
  {
    name: 'a mark mask with too few bits',
    values: '{speaker: {returnPath: true}, nftablesAgent: {markMask: "0x100"}}',
    error: /nftablesAgent.markMask is 0x100; expected exactly six bits/,
  },
  {
    name: "a mark mask with kube-proxy's masquerade bit",
    values: '{speaker: {returnPath: true}, nftablesAgent: {markMask: 0x401f}}',
    error: /nftablesAgent.markMask is 0x401f; .*kube-proxy/,
  },
  {
    name: 'an image digest without its algorithm',
    values: 'speaker: {image: {digest: abc}}',
    error: /speaker.*image.*digest/s,
  },
]
for (const { name, values, error } of REJECTED) {
  test(`the Helm chart rejects ${name} and names the offending value`, () => {
    assert.throws(() => renderChart(values), error)
  })
}

/** Values that MetalLB's chart silently ignores, keyed by the path that the notice prints. */
const IGNORED_VALUES = {
  configInline: {},
  'controller.image.registry': 'example.org',
  'controller.livenessProbe.exec': { command: ['true'] },
  'controller.service': { type: 'ClusterIP' },
  frr: { enabled: false },
  'image.tag': 'v0.14.9',
  networkPolicy: true,
  replicaCount: 1,
  serviceMonitor: true,
  'speaker.memberlist.enable': false,
  'speaker.securityContext.capabilities': { add: ['NET_ADMIN'] },
  speeker: { enabled: true },
}
const NO_EFFECT_NOTICE = /^# (\S+) has no effect: .*\n/gm

test("the chart prints a notice for each value that MetalLB ignores, except Helm's own keys, and renders the same output", () => {
  const values = new Document({ enabled: true, tags: { a: true }, global: { a: 1 }, crds: { global: {} } })
  for (const [path, value] of Object.entries(IGNORED_VALUES)) values.setIn(path.split('.'), value)
  const text = renderChart(String(values))
  assert.deepEqual(
    [...text.matchAll(NO_EFFECT_NOTICE)].map(([, key = '']) => key).toSorted(),
    Object.keys(IGNORED_VALUES),
  )
  assert.ok(text.replaceAll(NO_EFFECT_NOTICE, '') === renderChart(''))
})

/** Renders the chart with SecurityContextConstraints and without forwarding. Returns what sets a speaker Pod's privileges. */
function renderSpeakerPod(values: string) {
  const text = renderChart(
    values,
    '--set',
    'securityContextConstraints.enabled=true,speaker.connectionForwarding=false',
  )
  const documents = parseAllDocuments(text)
  const findObject = (kind: string): unknown => documents.find((item) => item.get('kind') === kind)?.toJS()
  const containers = getNestedList(findObject('DaemonSet'), 'spec', 'template', 'spec', 'containers')
  return { text, containers, constraints: findObject('SecurityContextConstraints') }
}

const AGENT_FEATURE_CASES = [
  { values: 'speaker: {ping: true}', flags: ['--ping'], agentFlags: ['--pings-per-second=1000'] },
  { values: 'speaker: {returnPath: true}', flags: ['--return-path'] },
  { values: 'speaker: {trafficMetrics: true}', flags: ['--traffic-metrics'] },
  { values: 'speaker: {rejectUnusedPorts: true}', flags: ['--reject-unused-ports'] },
  { values: 'speaker: {connectionRetry: true}', flags: ['--connection-retry'] },
  {
    values: '{speaker: {returnPath: true}, nftablesAgent: {markMask: "0x03F00000"}}',
    flags: ['--return-path'],
    agentFlags: ['--mark-mask=0x3f00000'],
  },
  {
    values: '{speaker: {ping: true, returnPath: true}, nftablesAgent: {pingsPerSecond: 2000000, markMask: 0xfc000000}}',
    flags: ['--ping', '--return-path'],
    agentFlags: ['--pings-per-second=2000000', '--mark-mask=0xfc000000'],
  },
]
for (const { values, flags, agentFlags = [] } of AGENT_FEATURE_CASES) {
  test(`the chart adds only ${flags.join(' ')} and an unprivileged nftables agent with NET_ADMIN for ${values}`, () => {
    const { containers, constraints } = renderSpeakerPod(values)

    assert.deepEqual(
      containers.map((container) => getNestedField(container, 'args')),
      [
        ['--port=9120', '--secure-port=7472', '--log-level=info', ...flags],
        ['--packets-per-second=100000', ...agentFlags],
      ],
    )
    assert.deepEqual(
      containers.map((container) => getNestedField(container, 'securityContext')),
      ['NET_RAW', 'NET_ADMIN'].map((capability) => ({
        runAsUser: 0,
        runAsNonRoot: false,
        allowPrivilegeEscalation: false,
        readOnlyRootFilesystem: true,
        capabilities: { drop: ['ALL'], add: [capability] },
      })),
    )
    assert.equal(getNestedField(containers[1], 'image'), 'localhost/metallb-ts/speaker:v0.2.0')

    assert.deepEqual(getNestedField(constraints, 'allowedCapabilities'), ['NET_RAW', 'NET_ADMIN'])
    assert.equal(getNestedField(constraints, 'allowPrivilegedContainer'), false)
  })
}

test('the chart adds neither the nftables agent nor NET_ADMIN while all features of the agent are off', () => {
  const { text, containers } = renderSpeakerPod(`
    speaker: {ping: false, returnPath: null, trafficMetrics: false, rejectUnusedPorts: false}
    nftablesAgent: {pingsPerSecond: 50, markMask: "0x3f00"}`)
  assert.equal(containers.length, 1)
  assert.doesNotMatch(text, /NET_ADMIN/)
  assert.ok(text === renderSpeakerPod('').text)
})

test('the chart escapes line breaks in a key that it prints in a notice comment', () => {
  assert.match(renderChart('"a\\rb\\Nc": 1'), /^# a\?b\?c has no effect/m)
})

test('a parent chart enables and disables this chart with metallb.enabled', () => {
  const text = renderParentChart('metallb: {enabled: true, speaker: {logLevel: debug}}')
  assert.match(text, /--log-level=debug/)
  assert.equal(text.match(NO_EFFECT_NOTICE), null)
  assert.equal(renderParentChart('metallb: {enabled: false}').trim(), '')
})

test('as a dependency, the chart does not advise removing an unknown value, which the parent chart may read', () => {
  const text = renderParentChart('metallb: {enabled: true, ipPool: 192.0.2.96/28}')
  assert.match(text, /^# ipPool has no effect: the chart has no such value\.$/m)
})
