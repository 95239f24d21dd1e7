// SPDX-License-Identifier: Apache-2.0
/** Tests `doctor --bundle` with a canary secret in every place where a cluster could hold one. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { buildControlPlanePod, VIP } from '../../../test/framework/builders/control-plane-objects.ts'
import { runCommandLine } from '../../../test/framework/fake/cli-command-line.ts'
import type { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import {
  buildLoadBalancer,
  createDiagnosedCluster,
  publishReport,
} from '../../../test/framework/fake/diagnosed-cluster.ts'
import { buildHistory, buildHistoryConfigMap, buildIncident } from '../../../test/framework/fake/incidents.ts'
import { readBundle } from '../../../test/framework/support-bundle.ts'
import {
  ADDRESS_RESERVATIONS,
  BGP_PEERS,
  CONFIG_MAPS,
  DAEMON_SETS,
  EVENTS,
  GLOBAL_SERVICES,
  L2_ADVERTISEMENTS,
  NODES,
  PODS,
  SECRETS,
  SERVICES,
} from '../../kube/api-resources.ts'
import { CRD_SCHEMAS } from '../../manifests/crd-schemas.generated.ts'
import { ALLOWED_FIELDS } from './allowlist.ts'
import { MAX_LOG_BYTES, MAX_LOGS } from './collect-logs.ts'
import { MAX_KIND_CHARS } from './collect-objects.ts'

const root = mkdtempSync(join(tmpdir(), 'metallb-bundle-'))
after(() => rmSync(root, { recursive: true }))

const NAMESPACE = 'metallb-system'
const SHARING = 'metallb.io/allow-shared-ip'
const WEBHOOK_PATH = '0123456789abcdef0123456789abcdef'
const UPSTREAM_LABELS = { app: 'metallb', component: 'speaker' }
const SPEAKER_LABELS = { ...UPSTREAM_LABELS, 'app.kubernetes.io/component': 'speaker' }
const METADATA = {
  labels: { 'example.com/owner': 'CANARY-label' },
  annotations: {
    'example.com/note': 'CANARY-annotation',
    'metallb.io/conversion-data': '{"password":"CANARY-converted"}',
    'kubectl.kubernetes.io/last-applied-configuration': '{"spec":{"password":"CANARY-earlier"}}',
  },
  managedFields: [{ manager: 'CANARY-manager' }],
}
const POD_SPEC = {
  containers: [
    {
      name: 'speaker',
      command: ['sh', '-c', 'login CANARY-script'],
      args: [
        '--log-level=debug',
        '--api-token=CANARY-flag',
        '--other',
        'CANARY-value',
        '--kubeconfig=https://u:CANARY-url@h/',
      ],
      env: [
        { name: 'METALLB_ML_BIND_PORT', value: '7946' },
        { name: 'METALLB_ML_SECRET_KEY', value: 'CANARY-memberlist' },
        { name: 'HTTPS_PROXY', value: 'http://user:CANARY-proxy@proxy:3128' },
      ],
      livenessProbe: { httpGet: { path: '/CANARY-path', httpHeaders: [{ name: 'X-Auth', value: 'CANARY-header' }] } },
      readinessProbe: { exec: { command: ['CANARY-exec'] } },
    },
    { name: 'sidecar' },
  ],
  volumes: [{ name: 'v', csi: { volumeAttributes: { key: 'CANARY-volume' } } }],
}
const LOG = [
  JSON.stringify({ level: 'info', msg: 'an ordinary line' }),
  JSON.stringify({ msg: 'saw CANARY-inline, CANARY-earlier, CANARY-memberlist, CANARY-header and CANARY-proxy' }),
  JSON.stringify({ msg: `encoded ${btoa('CANARY-inline')}`, details: { password: 'CANARY-field' } }),
  `POST /${WEBHOOK_PATH} failed for CANARY-shared`,
].join('\n')

function createClusterWithCanaries(): FakeCommandContext {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  const own = (name: string) => ({ ...METADATA, namespace: NAMESPACE, name })
  const workload = { ...own('speaker-1'), labels: SPEAKER_LABELS }
  api.patch(NODES, { name: 'node-1' }, { metadata: { ...METADATA, labels: { ...METADATA.labels, rack: 'r1' } } })
  api.patch(L2_ADVERTISEMENTS, own('lan'), { spec: { nodeSelectors: [{ matchLabels: { rack: 'r1' } }] } })
  api.put(BGP_PEERS, {
    metadata: own('b'),
    spec: { myASN: 1, peerASN: 2, peerAddress: '10.0.0.2', password: 'CANARY-inline' },
  })
  api.put(SECRETS, { metadata: own('tor'), stringData: { password: 'CANARY-secret' } })
  const laterIncident = { ...buildIncident(), laterField: 'CANARY-history' }
  api.put(CONFIG_MAPS, buildHistoryConfigMap(buildHistory([laterIncident])))
  api.put(CONFIG_MAPS, { metadata: own('bgpextras'), data: { extras: 'neighbor 10.0.0.1 password CANARY-extras' } })
  api.put(PODS, { metadata: workload, spec: { ...POD_SPEC, nodeName: 'node-1' }, status: { phase: 'Running' } })
  api.put(PODS, { metadata: own('unrelated'), spec: { containers: [{ name: 'controller', image: 'CANARY-image' }] } })
  api.put(DAEMON_SETS, { metadata: workload, spec: { template: { metadata: METADATA, spec: POD_SPEC } } })
  api.put(ADDRESS_RESERVATIONS, { metadata: own('kept'), spec: {}, status: { sharingKey: 'CANARY-retained' } })
  const healthCheck = { http: { port: 80, path: '/CANARY-check', host: 'CANARY-host' } }
  api.put(GLOBAL_SERVICES, { metadata: { namespace: 'default', name: 'shop' }, spec: { healthCheck } })
  const annotations = [
    { [SHARING]: 'CANARY-shared' },
    { [SHARING]: 'CANARY-shared' },
    { [SHARING]: 'web' },
    { [`${SHARING}s`]: 'CANARY-typo' },
    { 'lbipam.cilium.io/sharing-key': 'CANARY-cilium', 'io.cilium/lb-ipam-sharing-key': 'CANARY-old' },
  ]
  for (const [index, added] of annotations.entries()) {
    api.put(SERVICES, buildLoadBalancer(`default/s${index}`, ''))
    api.patch(
      SERVICES,
      { namespace: 'default', name: `s${index}` },
      { metadata: { ...METADATA, annotations: { ...METADATA.annotations, ...added } } },
    )
  }
  const involvedObject = { kind: 'Service', namespace: 'default', name: 'web' }
  const message =
    '192.0.2.10 is shared under the key "CANARY-deleted", not "web". Make the keys equal in the annotation metallb.io/allow-shared-ip.'
  api.put(
    EVENTS,
    {
      metadata: { namespace: 'default', name: 'a' },
      involvedObject,
      message,
      source: { component: 'metallb-controller' },
    },
    {
      metadata: { namespace: 'default', name: 'b' },
      involvedObject,
      message: 'CANARY-event',
      source: { component: 'other' },
    },
  )
  api.intercept({ subresource: 'log' }, ({ query }) => (query?.['container'] === 'speaker' ? LOG : 'CANARY-sidecar'))
  api.intercept(
    ({ path }) => path === '/version',
    () => ({ gitVersion: 'v1.34.0' }),
  )
  return context
}

async function runBundle(context: FakeCommandContext) {
  const directory = mkdtempSync(join(root, 'run-'))
  const file = join(directory, 'support.tar.gz')
  writeFileSync(file, 'an older bundle', { mode: 0o644 })
  const statusWithout = await runCommandLine(context, ['doctor'])
  assert.equal(await runCommandLine(context, ['doctor', '--bundle', file]), statusWithout)
  assert.deepEqual(readdirSync(directory), ['support.tar.gz'])
  assert.equal(statSync(file).mode & 0o777, 0o600)
  return readBundle(file)
}

test('doctor --bundle contains no canary secret, and keeps what a diagnosis needs', async () => {
  const context = createClusterWithCanaries()
  const files = await runBundle(context)
  for (const [name, text] of files) {
    assert.doesNotMatch(text, new RegExp(`CANARY|${WEBHOOK_PATH}|${btoa('CANARY')}|managedFields|last-applied`), name)
    if (name.endsWith('.json')) JSON.parse(text)
  }
  assert.match(files.get('README.txt') ?? '', /contains IP and MAC addresses.*Nothing is missing/s)
  assert.match(files.get('doctor.json') ?? '', /"checks"/)
  assert.match(files.get('status.json') ?? '', /default\/web/)
  assert.match(files.get('history.json') ?? '', /node-1 stopped responding.*default\/web/s)
  assert.match(files.get('versions.json') ?? '', /v1\.34\.0/)
  assert.match(files.get('objects/nodes.json') ?? '', /"rack":"r1"/)
  assert.match(files.get('objects/bgppeers.json') ?? '', /"password":"<redacted>".*"peerAddress":"10\.0\.0\.2"/)
  assert.match(files.get('objects/endpointslices.json') ?? '', /10\.244\.0\.5/)
  assert.match(files.get('objects/daemonsets.json') ?? '', /--log-level=debug.*"7946"/)
  assert.match(files.get('logs/speaker-1_speaker.log') ?? '', /an ordinary line/)
  assert.match(context.stderr, /Wrote the support bundle.*\nIt contains IP and MAC addresses/)
  assert(!context.cluster.api.requests.some(({ resource, name }) => resource === 'secrets' || name === 'bgpextras'))
})

test('doctor --bundle gives equal sharing keys one pseudonym in objects, Events and logs', async () => {
  const files = await runBundle(createClusterWithCanaries())
  const services = files.get('objects/services.json') ?? ''
  const [first = '', second, third = ''] = services.match(/<sharing-key-\d+>/g) ?? []
  assert(first === second && first !== third && third !== '', services)
  assert(files.get('logs/speaker-1_speaker.log')?.includes(`failed for ${first}`))
  assert(files.get('objects/events.json')?.includes(`not \\"${third}\\"`))
  assert.match(services, /"name":"web"/)
})

test('doctor --bundle lists what a viewer may not read, and works without a controller', async () => {
  const context = createDiagnosedCluster()
  context.cluster.stopLeader()
  context.cluster.api.fail({ resource: 'bgppeers' }, 'forbidden')
  context.cluster.api.fail({ resource: 'events' }, 'forbidden')
  const files = await runBundle(context)
  assert.match(
    files.get('README.txt') ?? '',
    /Not included:.*events: forbidden: missing permission to list events[^.\n]*$/ms,
  )
  assert.match(context.stderr, /not in the bundle: bgppeers: forbidden/)
  assert(!files.has('objects/events.json'))
  assert.match(files.get('objects/bgppeers.json') ?? '', /"name":"tor"/)
  assert.match(files.get('doctor.json') ?? '', /noLeader/)
})

test("doctor --bundle leaves out the logs of MetalLB's speakers", async () => {
  const context = createClusterWithCanaries()
  context.cluster.api.put(PODS, {
    metadata: { namespace: NAMESPACE, name: 'old', labels: UPSTREAM_LABELS },
    spec: POD_SPEC,
  })
  const files = await runBundle(context)
  assert.deepEqual([files.has('logs/old_speaker.log'), files.has('logs/speaker-1_speaker.log')], [false, true])
  assert.match(files.get('README.txt') ?? '', /logs: those of MetalLB are left out/)
})

for (const namespace of ['kube-system', NAMESPACE]) {
  test(`doctor --bundle contains the Pods and logs of the control-plane speakers in ${namespace}`, async () => {
    const context = createClusterWithCanaries()
    publishReport(context, {
      controlPlane: [{ address: VIP, isServing: true, observations: [], arePodsHidden: false }],
    })
    context.cluster.api.put(PODS, buildControlPlanePod('cp-1', [`--address=${VIP}`], namespace), {
      metadata: { namespace, name: 'CANARY-etcd' },
    })
    const files = await runBundle(context)
    const pods = files.get('objects/pods.json') ?? ''
    assert.ok(
      pods.includes('"speaker-1"') && pods.includes('"control-plane-speaker"') && pods.includes(`--address=${VIP}`),
    )
    assert.doesNotMatch(pods, /CANARY/)
    assert.match(files.get('logs/metallb-control-plane-cp-1_speaker.log') ?? '', /an ordinary line/)
    assert.ok(
      context.cluster.api.requests.some(({ path }) =>
        path.endsWith(`${namespace}/pods/metallb-control-plane-cp-1/log`),
      ),
    )
  })
}

test('doctor --bundle removes the address of the API server from every file', async () => {
  const context = createClusterWithCanaries()
  const { host, hostname } = new URL(context.cluster.server)
  context.cluster.api.put(EVENTS, {
    metadata: { namespace: 'default', name: 'c' },
    message: `cannot reach ${host}`,
    source: { component: 'metallb-speaker' },
  })
  const files = await runBundle(context)
  assert.match(files.get('objects/events.json') ?? '', /cannot reach <redacted>/)
  for (const [name, text] of files) assert(!text.includes(hostname), name)
})

test('doctor --bundle writes the rest if doctor cannot run', async () => {
  const context = createDiagnosedCluster()
  context.cluster.api.fail({ resource: 'services', verb: 'list' }, 'unavailable')
  const files = await runBundle(context)
  assert.match(files.get('README.txt') ?? '', /\n {2}services: /)
  assert.match(files.get('objects/nodes.json') ?? '', /node-1/)
})

test('doctor --bundle limits the size of lists and logs, and says so', async () => {
  const context = createDiagnosedCluster()
  const { api } = context.cluster
  for (let index = 0; index <= MAX_LOGS; index++) {
    const metadata = { namespace: NAMESPACE, name: `p${index}`, labels: SPEAKER_LABELS }
    api.put(PODS, { metadata, spec: { containers: [{ name: index === MAX_LOGS ? 'controller' : 'speaker' }] } })
  }
  const message = 'x'.repeat(MAX_KIND_CHARS)
  api.put(EVENTS, { metadata: { namespace: 'default', name: 'a' }, message, source: { component: 'metallb-speaker' } })
  const longLog = `${'a line\n'.repeat(MAX_LOG_BYTES / 4)}the last line`
  api.intercept({ subresource: 'log' }, ({ query }) => (query?.['container'] === 'controller' ? longLog : ''))
  const files = await runBundle(context)
  assert.match(files.get('README.txt') ?? '', /events: 1 of 1 exceed.*logs: 1 of 65 exceed/s)
  const log = files.get(`logs/p${MAX_LOGS}_controller.log`) ?? ''
  assert(log.length <= MAX_LOG_BYTES && log.startsWith('a line\n') && log.endsWith('the last line'))
})

test('doctor --bundle rejects a missing directory and a link before it reads the cluster', async () => {
  symlinkSync('/dev/null', join(root, 'link'))
  for (const file of [join(root, 'missing', 'a.tar.gz'), join(root, 'link')]) {
    const context = createDiagnosedCluster()
    assert.equal(await runCommandLine(context, ['doctor', '--bundle', file]), 2)
    assert.match(context.stderr, /cannot write the support bundle/)
    assert.deepEqual(context.cluster.api.requests, [])
  }
})

test('the allowlist of a support bundle covers every spec field of the CRDs', () => {
  const missing = Object.values(CRD_SCHEMAS)
    .flatMap((kinds) => Object.entries(kinds))
    .flatMap(([kind, versions]) =>
      Object.values(versions)
        .flatMap((schema) => Object.keys(schema.properties?.['spec']?.properties ?? {}))
        .filter((field) => !ALLOWED_FIELDS[kind]?.some((path) => `${path}.`.startsWith(`spec.${field}.`)))
        .map((field) => `${kind} spec.${field}`),
    )
  assert.deepEqual(missing, [])
})
