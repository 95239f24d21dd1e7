// SPDX-License-Identifier: Apache-2.0
/** Tests the chart's DaemonSet for the API server's VIP, and the monitors and alerts for it and for the static Pods. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { asRecord, getNestedField, getNestedList, getNestedString } from '../../src/lib/unstructured.ts'
import { renderChart } from '../../tools/generate/render-chart.ts'
import { runCommandLine } from '../framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../framework/fake/cli-context.ts'
import { type InputSeries, testAlertRules } from '../framework/netns/promtool.ts'

const VIP = { enabled: true, address: '192.0.2.10', peers: ['192.0.2.11', '192.0.2.12'], secretName: 'vip-key' }

/** Renders the chart without its CRDs, which take most of the time to parse. */
function renderObjects(values: object): unknown[] {
  const text = renderChart(JSON.stringify({ crds: { enabled: false }, ...values }))
  const documents = text.split(/^(?=---\n)/m).filter((one) => /control-plane\b|kube-system|ControlPlane/.test(one))
  return parseAllDocuments(documents.join('')).map((document): unknown => document.toJS())
}

function findObject(objects: readonly unknown[], kind: string, name = 'metallb-control-plane'): unknown {
  return objects.find(
    (one) => getNestedString(one, 'kind') === kind && getNestedString(one, 'metadata', 'name') === name,
  )
}

const TOKEN_MOUNT = { name: 'token', mountPath: '/var/run/secrets/kubernetes.io/serviceaccount', readOnly: true }
const TOKEN_SOURCES = [
  { serviceAccountToken: { path: 'token', expirationSeconds: 3607 } },
  { configMap: { name: 'kube-root-ca.crt', optional: true } },
]
const EQUIVALENT_SETTINGS = [
  { name: 'the defaults', values: { controlPlane: VIP }, flags: '--address 192.0.2.10 --peers 192.0.2.11,192.0.2.12' },
  {
    name: 'every setting changed',
    values: {
      image: { registry: 'example.org:5000', tag: 'v9' },
      controlPlane: {
        enabled: true,
        address: '2001:db8::',
        peers: ['2001:db8::11'],
        ports: ['8443:6443', 9345],
        migrate: true,
        secretName: 'vip-key',
        logLevel: 'debug',
        hostPorts: { memberlist: 8000, bfd: 8001, proxy: 8002, metrics: 8004, health: 8005 },
      },
    },
    flags:
      '--address 2001:db8:: --peers 2001:db8::11 --ports 8443:6443,9345 --migrate --log-level debug --registry example.org:5000 ' +
      '--tag v9 --memberlist-port 8000 --bfd-port 8001 --proxy-port 8002 --metrics-port 8004 --health-port 8005',
  },
]
for (const { name, values, flags } of EQUIVALENT_SETTINGS) {
  test(`the DaemonSet and the static Pod differ only in scheduling, the key's volume and the speaker's token, with ${name}`, async () => {
    const context = new FakeCommandContext()
    assert.equal(await runCommandLine(context, `control-plane manifest ${flags}`.split(' ')), 0)
    const { priority: _priority, ...expected } = asRecord(getNestedField(parse(context.stdout), 'spec'))

    const template = getNestedField(findObject(renderObjects(values), 'DaemonSet'), 'spec', 'template')
    const { nodeSelector: _selector, affinity, tolerations, ...spec } = asRecord(getNestedField(template, 'spec'))

    const key = { name: 'key', secret: { secretName: 'vip-key', defaultMode: 0o400 } }
    const [speaker, agent] = getNestedList(expected, 'containers')
    assert.deepEqual(spec, {
      ...expected,
      serviceAccountName: 'metallb-control-plane',
      containers: [
        { ...asRecord(speaker), volumeMounts: [...getNestedList(speaker, 'volumeMounts'), TOKEN_MOUNT] },
        agent,
      ],
      volumes: [
        ...getNestedList(expected, 'volumes').with(0, key),
        { name: 'token', projected: { sources: TOKEN_SOURCES } },
      ],
    })
    assert.match(JSON.stringify(affinity), /"node-role\.kubernetes\.io\/control-plane","operator":"Exists"/)
    assert.deepEqual(tolerations, [{ operator: 'Exists' }])
    // With the speakers' labels, the ordinary speakers would try to join these Pods.
    assert.deepEqual(getNestedField(template, 'metadata', 'labels'), {
      'app.kubernetes.io/name': 'metallb-control-plane',
      'app.kubernetes.io/instance': 'metallb',
    })
  })
}

test('the ServiceAccount of the DaemonSet has no binding', () => {
  const objects = renderObjects({ controlPlane: VIP })
  assert.ok(findObject(objects, 'ServiceAccount'))
  assert.doesNotMatch(JSON.stringify(objects.flatMap((one) => getNestedList(one, 'subjects'))), /control-plane/)
})

const REJECTED = [
  { change: { address: '' }, error: /controlPlane\.address is missing/ },
  { change: { address: '192.0.2.10/24' }, error: /controlPlane\.address: "192\.0\.2\.10\/24" is not an IP address/ },
  { change: { address: 'fe80::1' }, error: /"fe80::1" cannot be the address of a host/ },
  { change: { peers: [] }, error: /controlPlane\.peers needs the addresses/ },
  { change: { peers: ['2001:db8::1'] }, error: /not in the IP family of controlPlane\.address/ },
  { change: { peers: ['192.0.2.10'] }, error: /is also in controlPlane\.peers/ },
  { change: { ports: ['6443:70000'] }, error: /"6443:70000" is not a port/ },
  { change: { ports: [6443, 7953] }, error: /hostPorts\.proxy \+ 1 and port 7953 in controlPlane\.ports are both/ },
  { change: { hostPorts: { bfd: 7947 } }, error: /hostPorts\.bfd and speaker\.failureDetector\.port are both 7947/ },
  { change: { secretName: '' }, error: /controlPlane\.secretName is missing/ },
  { change: { secretName: 'metallb-memberlist' }, error: /controlPlane\.secretName names the speakers' Secret/ },
  { change: {}, others: { speaker: { secretName: 'vip-key' } }, error: /names the speakers' Secret vip-key/ },
]
for (const { change, others, error } of REJECTED) {
  test(`the chart rejects controlPlane with ${JSON.stringify(others ?? change)}`, () => {
    assert.throws(() => renderObjects({ controlPlane: { ...VIP, ...change }, ...others }), error)
  })
}

test('controlPlane.monitorStaticPods adds a Service and a Role for Prometheus to kube-system, and no workload', () => {
  const prometheus = { serviceMonitor: { enabled: true }, serviceAccount: 'prometheus', namespace: 'monitoring' }
  const objects = renderObjects({ controlPlane: { monitorStaticPods: true }, prometheus })
  const service = findObject(objects, 'Service')
  assert.partialDeepStrictEqual(service, { metadata: { namespace: 'kube-system' }, spec: { ports: [{ port: 7474 }] } })
  assert.deepEqual(getNestedField(service, 'spec', 'selector'), { 'app.kubernetes.io/name': 'metallb-control-plane' })
  const monitor = getNestedField(findObject(objects, 'ServiceMonitor'), 'spec')
  assert.deepEqual(getNestedField(monitor, 'namespaceSelector'), { matchNames: ['kube-system'] })
  assert.partialDeepStrictEqual(
    getNestedField(service, 'metadata', 'labels'),
    getNestedField(monitor, 'selector', 'matchLabels'),
  )
  assert.equal(
    getNestedString(findObject(objects, 'Role', 'metallb-prometheus'), 'metadata', 'namespace'),
    'kube-system',
  )
  assert.equal(findObject(objects, 'DaemonSet'), undefined)
})

test("the PodMonitor of the control-plane speakers adds the metrics port to a Pod's IPv4 or IPv6 address", () => {
  const objects = renderObjects({ controlPlane: VIP, prometheus: { podMonitor: { enabled: true } } })
  const [endpoint] = getNestedList(findObject(objects, 'PodMonitor'), 'spec', 'podMetricsEndpoints')
  const rules = getNestedList(endpoint, 'relabelings').filter(
    (one) => getNestedField(one, 'targetLabel') === '__address__',
  )
  const addresses = ['192.0.2.11', '2001:db8::11'].flatMap((ip) =>
    rules.flatMap((rule) => {
      const pattern = new RegExp(`^(?:${getNestedString(rule, 'regex')})$`)
      return pattern.test(ip) ? ip.replace(pattern, getNestedString(rule, 'replacement')) : []
    }),
  )
  assert.deepEqual(addresses, ['192.0.2.11:7474', '[2001:db8::11]:7474'])
})

/** What one control-plane speaker reports from the fifth minute on. `ready` has an entry for each of two backends. */
type NodeState = Readonly<{ owner?: 1; active?: 0; problem?: 1; ready?: readonly number[]; isDown?: true }>

const LAST_MINUTE = 80
const HEALTHY_INSTALLATION: readonly InputSeries[] = [
  'metallb_build_info{namespace="metallb-system",program="speaker"}',
  'metallb_services_unannounced{namespace="metallb-system",reason="noEndpoints"}',
].map((series) => ({ series, values: `1x${LAST_MINUTE}` }))

function buildNodeSeries(state: NodeState, index: number): InputSeries[] {
  const target = `job="vip",namespace="kube-system",instance="cp-${index}"`
  const build = (name: string, labels: string, [before, after]: readonly [number, number]) => ({
    series: `metallb_${name}{${target},${labels}}`,
    values: `${before}x4 ${state.isDown ? 'stale' : `${after}x${LAST_MINUTE}`}`,
  })
  const address = 'address="192.0.2.10"'
  return [
    { series: `up{${target}}`, values: `1x4 ${state.isDown ? 0 : 1}x${LAST_MINUTE}` },
    build('build_info', 'program="control-plane-speaker"', [1, 1]),
    build('control_plane_owner', address, [Number(index === 0), state.owner ?? 0]),
    build('control_plane_active', address, [1, state.active ?? 1]),
    build('control_plane_problem', `${address},code="portInUse"`, [0, state.problem ?? 0]),
    ...(state.ready ?? [1, 1]).flatMap((ready, backend) => [
      build('control_plane_backend_state', `${address},backend="${backend}",state="Ready"`, [1, ready]),
      build('control_plane_backend_state', `${address},backend="${backend}",state="Down"`, [0, 1 - ready]),
    ]),
  ]
}

const BLOCKED: NodeState = { active: 0, problem: 1, ready: [0, 0] }
const ALERT_CASES: Readonly<{ name: string; nodes: readonly NodeState[]; alerts: readonly string[] }>[] = [
  { name: 'a VIP that has moved', nodes: [{}, { owner: 1 }], alerts: [] },
  { name: 'no owner', nodes: [{}, {}], alerts: ['NoOwner'] },
  { name: 'two owners', nodes: [{ owner: 1 }, { owner: 1 }], alerts: ['SeveralOwners'] },
  { name: 'a failed API server', nodes: [{ owner: 1, ready: [1, 0] }, { ready: [1, 0] }], alerts: ['BackendNotReady'] },
  { name: 'no ready API server', nodes: [{ owner: 1, ready: [0, 0] }, { ready: [0, 0] }], alerts: ['NoReadyBackend'] },
  { name: 'a blocked node', nodes: [{ owner: 1 }, BLOCKED], alerts: ['NodeProblem'] },
  { name: 'only blocked nodes', nodes: [BLOCKED, BLOCKED], alerts: ['NoOwner', 'NodeProblem'] },
  { name: 'a node that is down', nodes: [{ isDown: true }, { owner: 1 }], alerts: ['SpeakerDown'] },
  { name: 'all nodes down', nodes: [{ isDown: true }, { isDown: true }], alerts: ['NoOwner', 'SpeakerDown'] },
  { name: 'an unfinished migration', nodes: [{ active: 0 }, { active: 0 }], alerts: ['SpeakerDown'] },
]
const alertRule = findObject(
  renderObjects({ prometheus: { prometheusRule: { enabled: true } } }),
  'PrometheusRule',
  'metallb',
)
for (const { name, nodes, alerts } of ALERT_CASES) {
  test(`the chart's alerts for ${name} are [${alerts.join(', ')}], also after an hour`, async () => {
    const expected = alerts.map((alert) => `MetalLBControlPlane${alert}`)
    await testAlertRules({
      rules: asRecord(getNestedField(alertRule, 'spec')),
      series: [...HEALTHY_INSTALLATION, ...nodes.flatMap(buildNodeSeries)],
      moments: [{ at: 5, alerts: [] }, ...[25, LAST_MINUTE].map((at) => ({ at, alerts: expected }))],
    })
  })
}
