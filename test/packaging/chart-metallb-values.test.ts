// SPDX-License-Identifier: Apache-2.0
/** Tests that the chart knows the values of MetalLB's chart, and what it does with those that are renamed or obsolete. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseDocument } from 'yaml'
import { CHART_DIRECTORY, renderChart } from '../../tools/generate/render-chart.ts'
import { readManifests } from '../framework/apiserver/apply-manifests.ts'

const COMPONENTS = ['controller', 'speaker']
const inComponents = (key: string) => COMPONENTS.map((component) => `${component}.${key}`)
const inAlerts = (...names: string[]) => names.map((name) => `prometheus.prometheusRule.${name}`)

/** The names of the values in MetalLB's chart 0.16.2, except those for FRR. Each of the sections has all of the keys. */
const METALLB_KEYS: readonly [sections: string[], keys: string][] = [
  [[''], 'fullnameOverride imagePullSecrets loadBalancerClass nameOverride rbac.create'],
  [COMPONENTS, 'affinity enabled extraContainers labels logLevel nodeSelector podAnnotations priorityClassName'],
  [COMPONENTS, 'resources revisionHistoryLimit runtimeClassName securityContext tolerations'],
  [inComponents('image'), 'pullPolicy repository tag'],
  [inComponents('serviceAccount'), 'annotations create name'],
  [
    ['livenessProbe', 'readinessProbe'].flatMap(inComponents),
    'enabled failureThreshold initialDelaySeconds periodSeconds port successThreshold timeoutSeconds',
  ],
  [['controller'], 'strategy webhookMode'],
  [['speaker'], 'excludeInterfaces.enabled gratuitousARPInterval ignoreExcludeLB tolerateMaster updateStrategy'],
  [['speaker.memberlist'], 'enabled mlBindAddrOverride mlBindPort mlSecretKeyPath'],
  [['speaker.startupProbe'], 'enabled failureThreshold periodSeconds'],
  [['crds'], 'enabled validationFailurePolicy'],
  [['networkpolicies'], 'apiPort defaultDeny enabled'],
  [['prometheus'], 'metricsPort namespace prometheusRule.extraAlerts rbacPrometheus scrapeAnnotations serviceAccount'],
  [['prometheus.podMonitor', 'prometheus.prometheusRule'], 'additionalLabels annotations enabled'],
  [['prometheus.podMonitor', 'prometheus.serviceMonitor'], 'enabled interval jobLabel metricRelabelings relabelings'],
  [COMPONENTS.map((name) => `prometheus.serviceMonitor.${name}`), 'additionalLabels annotations tlsConfig'],
  [inAlerts('bgpSessionDown', 'configNotLoaded', 'staleConfig'), 'enabled labels'],
  [inAlerts('addressPoolExhausted'), 'enabled excludePools labels'],
  [inAlerts('addressPoolUsage'), 'enabled excludePools thresholds'],
  [['tls'], 'cipherSuites controllerMetricsTLSSecret curvePreferences minVersion speakerMetricsTLSSecret'],
]

test("the chart knows the name of each value of MetalLB's chart", () => {
  const known = parseDocument(readFileSync(join(CHART_DIRECTORY, 'files/keys.yaml'), 'utf8'))
  const paths = METALLB_KEYS.flatMap(([sections, keys]) =>
    sections.flatMap((section) => keys.split(' ').map((key) => `${section}.${key}`)),
  )
  const unknown = paths.filter((path) => !known.hasIn(path.split('.').filter(Boolean)))
  assert.deepEqual(unknown, [])
})

const NOTICE = /^# (\S+) (?:has no effect:|works;) .*\n/gm
const listNoticedKeys = (text: string) => [...text.matchAll(NOTICE)].map(([, key = '']) => key).toSorted()

const OBSOLETE_VALUES = {
  'controller.image': { repository: 'quay.io/metallb/controller' },
  'frr-k8s': { prometheus: {} },
  frrk8s: { enabled: true },
  psp: { create: true },
  'speaker.bgpDebounceTimeout': 500,
  'speaker.frr': { enabled: true },
  'speaker.frrMetrics': { resources: {} },
  'speaker.image': { repository: 'quay.io/metallb/speaker' },
  'speaker.initContainers': { cpMetrics: {} },
  'speaker.reloader': { resources: {} },
}
test("the values for FRR, PodSecurityPolicies and MetalLB's images each get a notice, and change no object", () => {
  const flags = Object.entries(OBSOLETE_VALUES).map(([path, value]) => `--set-json=${path}=${JSON.stringify(value)}`)
  const text = renderChart('', ...flags)
  assert.deepEqual(listNoticedKeys(text), Object.keys(OBSOLETE_VALUES))
  assert.equal(text.replaceAll(NOTICE, ''), renderChart(''))
})

const buildWorkload = (spec: object) => ({ spec: { template: { spec } } })
const MONITOR = {
  metadata: { namespace: 'telemetry', labels: { owner: 'network' } },
  spec: { endpoints: [{ port: 'metrics', scheme: 'http', interval: '45s', scrapeTimeout: '5s' }] },
}

const CASES: Readonly<{ name: string; values: string; objects: Record<string, object>; noticed: string[] }>[] = [
  {
    name: 'the values that MetalLB 0.16.2 has added',
    values:
      '{controller: {revisionHistoryLimit: 0}, speaker: {revisionHistoryLimit: 2, gratuitousARPInterval: 2000000}}',
    objects: {
      'Deployment metallb-controller': { spec: { revisionHistoryLimit: 0 } },
      'DaemonSet metallb-speaker': {
        spec: {
          revisionHistoryLimit: 2,
          template: { spec: { containers: [{ args: ['--gratuitous-arp-interval=2000000'] }] } },
        },
      },
    },
    noticed: [],
  },
  {
    name: 'an obsolete TLS version',
    values: 'tls: {minVersion: VersionTLS11}',
    objects: {
      'Deployment metallb-controller': buildWorkload({ containers: [{ args: ['--tls-min-version=VersionTLS11'] }] }),
    },
    noticed: [],
  },
  {
    name: 'the old names for replicas and NetworkPolicies',
    values: '{networkPolicy: {enabled: true}, replicaCount: {controller: 5}}',
    objects: { 'Deployment metallb-controller': { spec: { replicas: 5 } }, 'NetworkPolicy metallb-controller': {} },
    noticed: ['networkPolicy.enabled', 'replicaCount.controller'],
  },
  {
    name: 'the old names for TLS settings',
    values: 'controller: {tlsMinVersion: VersionTLS12, tlsCipherSuites: ""}',
    objects: {
      'Deployment metallb-controller': buildWorkload({ containers: [{ args: ['--tls-min-version=VersionTLS12'] }] }),
    },
    noticed: ['controller.tlsMinVersion'],
  },
  {
    name: 'the old names for ServiceMonitors and the metrics port to both components',
    values: `
      serviceMonitor: {enabled: true, interval: 45s, scrapeTimeout: 5s, labels: {owner: network}, namespace: telemetry}
      speaker: {prometheus: {metricsPort: 7472}}`,
    objects: { 'ServiceMonitor metallb-controller': MONITOR, 'ServiceMonitor metallb-speaker': MONITOR },
    noticed: ['serviceMonitor.enabled', 'speaker.prometheus'],
  },
  {
    name: 'the metrics port to the scrape annotations',
    values: 'prometheus: {scrapeAnnotations: true, metricsPort: 7472}',
    objects: {
      'DaemonSet metallb-speaker': {
        spec: { template: { metadata: { annotations: { 'prometheus.io/port': '7472' } } } },
      },
    },
    noticed: [],
  },
  {
    name: "a non-root user to the speaker's Pod, but not to its container",
    values: 'speaker: {securityContext: {runAsUser: 1000, runAsNonRoot: true}}',
    objects: {
      'DaemonSet metallb-speaker': buildWorkload({
        securityContext: { runAsUser: 1000, runAsNonRoot: true },
        containers: [{ name: 'speaker', securityContext: { runAsUser: 0, runAsNonRoot: false } }],
      }),
    },
    noticed: ['speaker.securityContext.runAsUser'],
  },
  {
    name: 'limits, probe timeouts and the name of the memberlist Secret',
    values: `
      controller: {resources: {limits: {cpu: 150m}}, livenessProbe: {timeoutSeconds: 2}}
      speaker: {resources: {limits: {cpu: 750m}}, secretName: gossip, bgpDebounceTimeout: null}`,
    objects: {
      'Deployment metallb-controller': buildWorkload({
        containers: [{ resources: { limits: { cpu: '150m' } }, livenessProbe: { timeoutSeconds: 2 } }],
      }),
      'DaemonSet metallb-speaker': buildWorkload({
        containers: [{ name: 'speaker', resources: { limits: { cpu: '750m' } } }],
        volumes: [{ secret: { secretName: 'gossip' } }],
      }),
    },
    noticed: [],
  },
]
for (const { name, values, objects, noticed } of CASES) {
  test(`the chart applies ${name}`, () => {
    const text = renderChart(values, '--set', 'crds.enabled=false')
    const rendered = new Map(readManifests(text).map((object) => [`${object.kind} ${object.metadata.name}`, object]))
    for (const [key, expected] of Object.entries(objects)) assert.partialDeepStrictEqual(rendered.get(key), expected)
    assert.deepEqual(listNoticedKeys(text), noticed)
  })
}

test("the chart applies MetalLB's defaults of no priority class and the failure policy Fail", () => {
  const values = 'controller.priorityClassName=,speaker.priorityClassName=,crds.validationFailurePolicy=Fail'
  const text = renderChart('', '--set', values)
  assert.doesNotMatch(text, /priorityClassName:/)
  const configuration = readManifests(text).find(({ kind }) => kind === 'ValidatingWebhookConfiguration')
  assert.partialDeepStrictEqual(
    configuration?.['webhooks'],
    Array.from({ length: 6 }, () => ({ failurePolicy: 'Fail' })),
  )
})

/** Pairs of values that mean the same to MetalLB's chart, whose schema gives some keys no type. */
const EQUIVALENT_VALUES = [
  { path: 'controller.webhookMode', given: '', usual: 'enabled' },
  { path: 'networkpolicies.apiPort', given: '443', usual: 443 },
  { path: 'networkpolicies.defaultDeny', given: 'true', usual: true },
  { path: 'networkpolicies.enabled', given: 'true', usual: true },
  { path: 'speaker.gratuitousARPInterval', given: '30', usual: 30 },
  { path: 'speaker.livenessProbe.port', given: '9000', usual: 9000 },
  { path: 'speaker.startupProbe.enabled', given: 'true', usual: true },
  { path: 'speaker.startupProbe.failureThreshold', given: '90', usual: 90 },
  { path: 'speaker.startupProbe.periodSeconds', given: '7', usual: 7 },
  { path: 'speaker.wanConfig', given: 'true', usual: true },
]
const renderEquivalents = (form: 'given' | 'usual') =>
  renderChart('', ...EQUIVALENT_VALUES.map((value) => `--set-json=${value.path}=${JSON.stringify(value[form])}`))

test("the chart accepts a quoted number or boolean, or an empty string, wherever MetalLB's chart does", () => {
  assert.equal(renderEquivalents('given'), renderEquivalents('usual'))
})
