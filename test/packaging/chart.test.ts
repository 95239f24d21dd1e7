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
import {
  CHART_DIRECTORY,
  generateChartOutputs,
  listChartDefaults,
  renderChart,
  runHelm,
} from '../../tools/render-chart.ts'
import { createScratchDirectory } from '../framework/apiserver/scratch-directory.ts'
import { mountControlKeys } from '../framework/netns/control-port.ts'
import { renderBalancerConfig } from '../framework/netns/haproxy.ts'
import { renderParentChart } from './parent-chart.ts'

const ROOT = join(import.meta.dirname, '../..')

/** Values that install the fleet controller. */
const FLEET = 'enabled: true, cluster: a'
/** Values that install the fleet controller with a DNS server. */
const DNS = `${FLEET}, dns: {enabled: true, zones: [lb.example.com], nameServers: {a: "192.0.2.53,2001:db8::53", b: 198.51.100.53}}`
const BALANCER =
  'balancer: {enabled: true, address: "2001:db8::80", ports: {80: default/shop, 443: "default/shop.v2:8443"}}'

for (const [file, text] of generateChartOutputs()) {
  test(`${file} matches the output of Helm`, () => {
    assert.ok(text === readFileSync(join(ROOT, file), 'utf8'), 'run `make generate` and review the changes')
  })
}

const renderWithLayer2 = (values: string) =>
  renderChart(`{speaker: {layer2: {${values}}}}`, '--show-only', 'templates/speaker.yaml')

test('the chart turns speaker.layer2 values into flags and rejects an invalid failback', () => {
  assert.match(renderWithLayer2('probes: false'), /- --l2-probes=false\n/)
  assert.match(renderWithLayer2('failback: 10m'), /- --l2-failback=10m\n/)
  assert.throws(() => renderWithLayer2('failback: never'), /failback/)
})

const renderWithPreferReady = (value: string) =>
  renderChart(`{speaker: {preferReadyEndpoints: ${value}}}`, '--show-only', 'templates/speaker.yaml')

test('speaker.preferReadyEndpoints becomes a flag only if it is false', () => {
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
  assert.match(output.toString(), /SUCCESS: 22 rules found/)
})

/**
 * Returns the NOTES that Helm prints after an installation with the given prometheusRule values. Helm 3 needs a cluster
 * for this.
 */
function renderNotes(...values: readonly string[]): string {
  const set = values.flatMap((value) => ['--set', `prometheus.prometheusRule.${value}`])
  return runHelm(['install', 'metallb', CHART_DIRECTORY, '--dry-run=client', ...set]).split(/^NOTES:$/m)[1] ?? ''
}

test("the chart's NOTES recommend setting runbookUrl if alerts are enabled without it", {
  skip: process.env['METALLB_HELM'] === '3',
}, () => {
  assert.match(renderNotes('enabled=true'), /Set prometheus\.prometheusRule\.runbookUrl to the address/)
  for (const values of [['enabled=false'], ['enabled=true', 'runbookUrl=https://a/b']]) {
    const output = renderNotes(...values)
    assert.match(output, /is installed/)
    assert.doesNotMatch(output, /runbookUrl/)
  }
})

function listRenderedAlerts(values: string): ReadonlySet<string> {
  const text = renderChart(values, '--show-only', 'templates/alerts.yaml')
  return new Set([...text.matchAll(/alert: MetalLB(\w+)/g)].map(([, name = '']) => name))
}

const ALERTS: [values: string, missing: readonly string[]][] = [
  [
    'prometheus: {prometheusRule: {enabled: true, addressPoolUsage: {thresholds: []}}}',
    [75, 85, 95].map((percent) => `AddressPoolUsage${percent}Percent`),
  ],
  ['prometheus: {prometheusRule: {enabled: true, bfdSessionDown: {enabled: false}}}', ['BFDSessionDown']],
  [
    '{prometheus: {prometheusRule: {enabled: true}}, speaker: {enabled: false}}',
    ['ServiceNotAnnounced', 'SpeakerDown', 'SpeakerNotInMemberlist'],
  ],
]
for (const [values, missing] of ALERTS) {
  test(`the chart omits the alerts ${missing.join(', ')} with ${values}`, () => {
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
  const check =
    'cat | CONTROL_MODE=tcp POD_IP=2001:db8::1 CONTROLLED=/run/haproxy/runtime.sock haproxy -c -f /dev/stdin'
  execFileSync('sh', ['-c', check], { input, stdio: 'pipe' })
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

test('the chart omits the ValidatingAdmissionPolicies before Kubernetes 1.30', () => {
  for (const [version, count] of [
    ['1.29.0', 0],
    ['1.30.0', 2],
  ] as const) {
    const text = renderChart('', '--kube-version', version)
    assert.equal(text.match(/^kind: ValidatingAdmissionPolicy$/gm)?.length ?? 0, count, version)
  }
})

const NODE_SELECTOR = 'nodeSelector: {a: b}'
const MONITOR = 'serviceMonitor: {enabled: true}'
const REJECTED: [name: string, values: string, says: RegExp][] = [
  [
    "a misspelled value that MetalLB's chart does not have",
    'fleet: {dns: {enable: true}}',
    /fleet.*dns.*'enable' not allowed/s,
  ],
  ['configInline from before MetalLB 0.13', 'configInline: {address-pools: []}', /Create an IPAddressPool/],
  ['a string for a numeric value', 'controller: {replicas: three}', /controller.*replicas.*got string/s],
  ['a string for a boolean value', 'crds: {enabled: "no"}', /crds.*enabled.*got string/s],
  ['an unknown enum value', 'crds: {validationFailurePolicy: Maybe}', /validationFailurePolicy.*'Ignore', 'Fail'/s],
  [
    'a speaker nodeSelector with memberlist disabled',
    `speaker: {memberlist: {enabled: false}, ${NODE_SELECTOR}}`,
    /speaker.nodeSelector/,
  ],
  [
    'prometheus.serviceAccount without prometheus.namespace',
    `prometheus: {serviceAccount: prometheus, ${MONITOR}}`,
    /prometheus.namespace is miss/,
  ],
  [
    'prometheus.namespace without prometheus.serviceAccount',
    `prometheus: {namespace: monitoring, ${MONITOR}}`,
    /prometheus.serviceAccount is miss/,
  ],
  [
    'a PodMonitor together with a ServiceMonitor',
    `prometheus: {podMonitor: {enabled: true}, ${MONITOR}}`,
    /podMonitor.*serviceMonitor.*twice/,
  ],
  ['a boolean as a label value', 'speaker: {nodeSelector: {worker: true}}', /nodeSelector.*worker.*got boolean/s],
  ['fleet.enabled without fleet.cluster', 'fleet: {enabled: true}', /fleet\.cluster is missing: which name/],
  [
    'a cluster name that is not a valid label value',
    'fleet: {enabled: true, cluster: "Berlin 1"}',
    /fleet.*cluster.*pattern/s,
  ],
  ['a DNS server without zones', `fleet: {${FLEET}, dns: {enabled: true}}`, /fleet\.dns\.zones is missing/],
  [
    'a DNS server without an address',
    `fleet: {${FLEET}, dns: {enabled: true, zones: [a.b], nameServers: {b: 192.0.2.53}}}`,
    /fleet\.dns\.nameServers has no address for this cluster.*nameServers\.a=/s,
  ],
  [
    'a fleet balancer without an address',
    `fleet: {${FLEET}, balancer: {enabled: true}}`,
    /fleet\.balancer needs an address/,
  ],
  [
    'a fleet balancer port without a valid GlobalService reference',
    `fleet: {${FLEET}, balancer: {enabled: true, address: 192.0.2.80, ports: {80: shop}}}`,
    /fleet.*balancer.*ports.*pattern/s,
  ],
  [
    '"on" as the connection mode, which YAML parses as true',
    'speaker: {connectionMode: on}',
    /speaker.*connectionMode.*reject.*forward/s,
  ],
  ['an image digest without its algorithm', 'speaker: {image: {digest: abc}}', /speaker.*image.*digest/s],
]
for (const [name, values, error] of REJECTED) {
  test(`the chart rejects ${name} and names the value`, () => {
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
test("the chart prints a notice for each value that MetalLB ignores, except Helm's own keys, and renders the same output", () => {
  const values = new Document({ enabled: true, tags: { a: true }, global: { a: 1 }, crds: { global: {} } })
  for (const [path, value] of Object.entries(IGNORED_VALUES)) values.setIn(path.split('.'), value)
  const text = renderChart(String(values))
  const notice = /^# (\S+) has no effect: .*\n/gm
  assert.deepEqual([...text.matchAll(notice)].map(([, key = '']) => key).toSorted(), Object.keys(IGNORED_VALUES))
  assert.ok(text.replaceAll(notice, '') === renderChart(''))
})

test('speaker.connectionMode adds a NET_ADMIN container while the speaker keeps NET_RAW, and `off` adds nothing', () => {
  assert.ok(renderChart('speaker: {connectionMode: off}') === renderChart(''))
  assert.doesNotMatch(renderChart(''), /NET_ADMIN/)
  for (const mode of ['reject', 'forward']) {
    const daemonSet = parseAllDocuments(renderChart(`speaker: {connectionMode: ${mode}}`)).find(
      (item) => item.get('kind') === 'DaemonSet',
    )
    const containers = getNestedList(daemonSet?.toJS(), 'spec', 'template', 'spec', 'containers')
    assert.deepEqual(
      containers.map((container) => getNestedField(container, 'securityContext', 'capabilities')),
      ['NET_RAW', 'NET_ADMIN'].map((capability) => ({ drop: ['ALL'], add: [capability] })),
    )
    assert.partialDeepStrictEqual(containers, [
      { args: [`--connection-mode=${mode}`] },
      { image: 'localhost/metallb-ts/connections:v0.1.0', args: ['--packets-per-second=100000'] },
    ])
  }
})

test('the chart escapes line breaks in a key that it prints in a notice comment', () => {
  assert.match(renderChart('"a\\rb\\Nc": 1'), /^# a\?b\?c has no effect/m)
})

test('a parent chart enables and disables this chart with metallb.enabled', () => {
  const text = renderParentChart('metallb: {enabled: true, speaker: {logLevel: debug}}')
  assert.match(text, /--log-level=debug/)
  assert.doesNotMatch(text, /^# \S+ has no effect/m)
  assert.equal(renderParentChart('metallb: {enabled: false}').trim(), '')
})

/** Chart values, the expected numbers of the ports `monitoring` and `metricshttps`, and the flags that open them. */
const NAMED_PORTS: [values: string, monitoring: number, metricshttps: number, ...flags: string[]][] = [
  ['', 7472, 9120, '--port=9120', '--secure-port=7472'],
  ['prometheus: {metricsPort: 7472}', 7472, 9120, '--port=7472', '--secure-port=9120'],
  ['prometheus: {secureMetricsPort: 9121}', 9120, 9121, '--port=9121', '--secure-port=9120', '--metrics-secure'],
]
for (const [values, monitoring, metricshttps, ...args] of NAMED_PORTS) {
  test(`the chart exposes both named metrics ports on Pods and Services: ${values || 'default values'}`, () => {
    const shown = ['controller', 'speaker', 'monitoring'].flatMap((name) => ['--show-only', `templates/${name}.yaml`])
    const objects = parseAllDocuments(renderChart(values, ...shown)).map((document): unknown => document.toJS())
    for (const name of ['metallb-controller', 'metallb-speaker']) {
      const [workload, service] = objects.filter((object) => getNestedString(object, 'metadata', 'name') === name)
      const [container] = getNestedList(workload, 'spec', 'template', 'spec', 'containers')
      const ports = Object.entries({ metricshttps, monitoring })
      assert.partialDeepStrictEqual(container, {
        args,
        ports: ports.map(([key, containerPort]) => ({ name: key, containerPort })),
      })
      assert.partialDeepStrictEqual(
        getNestedField(service, 'spec', 'ports'),
        ports.map(([key]) => ({ name: key, targetPort: key })),
      )
      assert.equal(getNestedString(service, 'metadata', 'labels', 'name'), `${name}-monitor-service`)
    }
  })
}

const PROBE_PATHS = ['healthz', 'readyz'].map((path) => `path: /${path}\n              port: 17480\n`)
for (const depth of [1, 2, 3, 4]) {
  test(`the chart uses the defaults for values that are null at depth ${depth}`, () => {
    const values = new Document({})
    for (const [path] of listChartDefaults()) values.setIn(path.split('.').slice(0, depth), null)
    assert.ok(renderChart(String(values)) === renderChart(''))
  })
}

const RENDER_CASES: [values: string, template: string, ...rendered: string[]][] = [
  ['image: {registry: example.org/proxy}', 'speaker', 'example.org/proxy/metallb-ts/speaker:v'],
  ['speaker: {image: {repository: "example.org:5000/speaker", tag: v9}}', 'speaker', ' example.org:5000/speaker:v9\n'],
  ['image: {tag: v9}', 'speaker', 'localhost/metallb-ts/speaker:v9\n'],
  [`speaker: {image: {digest: "sha256:${'a'.repeat(64)}"}}`, 'speaker', `@sha256:${'a'.repeat(64)}\n`],
  ['speaker: {image: {repository: quay.io/metallb/speaker, tag: v9}}', 'speaker', 'localhost/metallb-ts/speaker:v0'],
  ['speaker: {image: {repository: example.org/metallb/speaker}}', 'speaker', 'localhost/metallb-ts/speaker:v0.1.0\n'],
  [
    'speaker: {image: {repository: a.example/infra/metallb-speaker}}',
    'speaker',
    'localhost/metallb-ts/speaker:v0.1.0\n',
  ],
  ['speaker: {image: {repository: a.example/metallb-ts-speaker}}', 'speaker', ' a.example/metallb-ts-speaker:v0.1.0\n'],
  ['speaker: {image: {tag: v0.14.9}}', 'speaker', 'localhost/metallb-ts/speaker:v0.1.0\n'],
  ['controller: {image: {tag: v0.14.9}}', 'controller', '# controller.image has no effect: it names MetalLB'],
  ['prometheus: {secureMetricsPort: 9121}', 'speaker', '--port=9121\n', '--metrics-secure\n'],
  ['prometheus: {secureMetricsPort: 9121, podMonitor: {enabled: true}}', 'monitoring', 'scheme: https', 'key: token'],
  ['speaker: {livenessProbe: {port: 17480}}', 'speaker', '--health-probe-port=17480\n', ...PROBE_PATHS],
  ['controller: {readinessProbe: {port: 17480}}', 'controller', '--health-probe-port=17480\n', ...PROBE_PATHS],
  ['{networkpolicies: {enabled: true}, controller: {livenessProbe: {port: 17480}}}', 'networkpolicies', '17480}\n'],
  ['tls: {speakerMetricsTLSSecret: mine}', 'speaker', '--metrics-cert-dir=/etc/metrics\n', 'secretName: mine'],
  ['speaker: {memberlist: {mlBindPort: 7999}}', 'speaker', 'value: "7999"', 'memberlist-udp, containerPort: 7999'],
  ['controller: {strategy: {type: Recreate}}', 'controller', 'strategy:\n    type: Recreate\n  selector:'],
  ['prometheus: {prometheusRule: {enabled: true}}', 'alerts', 'expr: metallb_bgp_session_up == 0\n'],
  ['prometheus: {prometheusRule: {enabled: true, runbookUrl: https://a/b/}}', 'alerts', ' https://a/b/MetalLBSpeaker'],
  [
    'prometheus: {prometheusRule: {enabled: true, addressPoolFullSoon: {excludePools: a}}}',
    'alerts',
    '{pool!~"a"})[6d',
  ],
  [
    'prometheus: {podMonitor: {enabled: true}}',
    'monitoring',
    '- replacement: metallb-speaker\n        targetLabel: job',
  ],
  ['prometheus: {podMonitor: {enabled: true, jobLabel: app}}', 'monitoring', '  jobLabel: app\n'],
  ['prometheus: {serviceMonitor: {enabled: true, jobLabel: app}}', 'monitoring', '  jobLabel: app\n'],
  [
    'prometheus: {dashboards: {enabled: true, namespace: grafana}}',
    'dashboards',
    'namespace: grafana\n',
    'grafana_dashboard: "1"\n',
    'metallb-routers.json: |\n    {\n',
  ],
  [`fullnameOverride: ${'a'.repeat(56)}`, 'monitoring', `name: ${'a'.repeat(52)}-controller\n`],
  ['controller: {podAnnotations: {kubectl.kubernetes.io/default-container: my}}', 'controller', 'container: my\n'],
  [
    '{prometheus: {scrapeAnnotations: true}, speaker: {podAnnotations: {prometheus.io/port: a}}}',
    'speaker',
    'port: a\n',
  ],
  ['securityContextConstraints: {enabled: true}', 'test', 'serviceAccountName: metallb-controller\n'],
  ['speaker: {resources: {limits: {memory: 50Mi}}}', 'speaker', 'limits:\n              memory: 50Mi\n          sec'],
  ['speaker: {serviceAccount: {create: false}}', 'speaker', 'serviceAccountName: default\n'],
  ['networkpolicies: {enabled: true, defaultDeny: true}', 'networkpolicies', 'name: default-deny\n'],
  [`fleet: {${FLEET}, witness: 192.0.2.1}`, 'fleet', 'value: "a"\n', 'value: "192.0.2.1"\n', 'metallb-ts/controller:v'],
  [
    `fleet: {${FLEET}, clusterNetworks: {b: "198.51.100.0/24, 2001:db8::/32"}, clusterNodeNetworks: {b: 10.2.0.0/16}}`,
    'fleet',
    'value: b=198.51.100.0/24,b=2001:db8::/32\n',
    'value: b=10.2.0.0/16\n',
  ],
  [`fleet: {${FLEET}, replicas: 1, logLevel: debug}`, 'fleet', 'replicas: 1\n', '--log-level=debug\n'],
  [
    `fleet: {${DNS}}`,
    'fleet',
    '--dns-name-servers=a=192.0.2.53,a=2001:db8::53,b=198.51.100.53\n',
    'secretName: metallb-control-keys\n',
  ],
  [`fleet: {${DNS}}`, 'fleet-dns', 'image: docker.io/powerdns/pdns-auth-', 'image: docker.io/library/haproxy:3.4\n'],
  [
    `{podDisruptionBudget: {enabled: true}, fleet: {${DNS}}}`,
    'availability',
    'name: metallb-dns\n',
    'name: metallb-fleet\n',
  ],
  [`fleet: {${DNS}}`, 'fleet-dns', 'loadBalancerIPs: "192.0.2.53,2001:db8::53"\n', 'ipFamilies: [IPv4, IPv6]\n'],
  [`{loadBalancerClass: 'lan,metallb.io/own', fleet: {${DNS}}}`, 'fleet-dns', 'loadBalancerClass: lan\n'],
  [`{loadBalancerClass: 'lan,none', fleet: {${DNS}}}`, 'fleet-dns', 'type: LoadBalancer\n  selector:\n'],
  [`{networkpolicies: {enabled: true}, fleet: {${DNS}}}`, 'networkpolicies', '{port: dns, protocol: UDP}\n'],
  [
    `fleet: {${FLEET}, externalDNS: {enabled: true}}`,
    'fleet',
    '--external-dns\n',
    '-prefix=external-dns.kubernetes.io/\n',
  ],
  [`fleet: {${FLEET}, externalDNS: {enabled: true}}`, 'fleet-external-dns', '[dnsendpoints]\n', 'name: metallb-fleet,'],
  [`{networkpolicies: {enabled: true}, fleet: {${FLEET}}}`, 'networkpolicies', 'name: metallb-fleet\n'],
  [`{prometheus: {serviceMonitor: {enabled: true}}, fleet: {${FLEET}}}`, 'monitoring', 'name: metallb-fleet\n'],
  [`fleet: {${FLEET}, ${BALANCER}}`, 'fleet', '--balancer\n'],
  [
    `fleet: {${FLEET}, ${BALANCER}}`,
    'fleet-balancer',
    'image: docker.io/library/haproxy:3.4\n',
    '{name: balancer-443, containerPort: 20000}',
    'metallb.io/loadBalancerIPs: "2001:db8::80"\n',
    'ipFamilies: [IPv6]\n',
    'port: 443, targetPort: balancer-443}',
    'kind: GlobalService\n',
    'address: "2001:db8::80"\n',
  ],
  [`{networkpolicies: {enabled: true}, fleet: {${FLEET}, ${BALANCER}}}`, 'networkpolicies', '{port: balancer-443}\n'],
  ['securityContextConstraints: {enabled: true}', 'rbac', 'kind: SecurityContextConstraints\n'],
]
for (const [values, template, ...rendered] of RENDER_CASES) {
  test(`the chart applies ${values}`, () => {
    const text = renderChart(values, '--show-only', `templates/${template}.yaml`)
    for (const part of rendered) assert.ok(text.includes(part), part)
    assert.deepEqual(
      parseAllDocuments(text).flatMap(({ errors }) => errors),
      [],
    )
  })
}
