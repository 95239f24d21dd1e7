// SPDX-License-Identifier: Apache-2.0
/** Tests how the Helm chart renders the speaker's host ports and failure detector settings. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { getNestedField, getNestedList, getNestedString } from '../../src/lib/unstructured.ts'
import { renderChart } from '../../tools/generate/render-chart.ts'

/** Returns the speaker's flags without --log-level and --connection-*, its declared ports, and all notices about the values. */
function renderSpeaker(values: string) {
  const text = renderChart(
    values,
    ...['controller', 'speaker'].flatMap((name) => ['--show-only', `templates/${name}.yaml`]),
  )
  const daemonSet = parseAllDocuments(text).find((document) => document.get('kind') === 'DaemonSet')
  const [container] = getNestedList(daemonSet?.toJS(), 'spec', 'template', 'spec', 'containers')
  return {
    args: getNestedList(container, 'args')
      .filter((arg) => !/^--(?:log-level|connection-)/.test(String(arg)))
      .join(' '),
    ports: getNestedList(container, 'ports').map(
      (port) => `${getNestedString(port, 'name')}=${Number(getNestedField(port, 'containerPort'))}`,
    ),
    notices: text.match(/^# (?:speaker|controller)\..*/gm)?.join('\n') ?? '',
  }
}

const ACCEPTED = [
  {
    name: "a memberlist port equal to the failure detector's port",
    values: 'speaker: {memberlist: {mlBindPort: 7947}}',
    args: '--port=9120 --secure-port=7472',
    notice: /failure detector uses port 7949\/UDP/,
  },
  {
    name: 'a memberlist port equal to the secondary metrics port',
    values: 'speaker: {memberlist: {mlBindPort: 7472}}',
    args: '--port=9120 --secure-port=9121',
  },
  {
    name: 'a metrics port equal to the health probe port',
    values: 'prometheus: {metricsPort: 17472}',
    args: '--port=17472 --secure-port=9120 --health-probe-port=17475',
    notice: /speaker\.livenessProbe\.port is 17475 instead of 17472/,
  },
  {
    name: 'health probes on the metrics port, as in MetalLB 0.15',
    values: '{prometheus: {metricsPort: 7472}, speaker: {livenessProbe: {port: 7472}}}',
    args: '--port=7472 --secure-port=9120',
    notice: /speaker\.livenessProbe\.port is 17472 instead of 7472/,
  },
  {
    name: 'a custom value for each speaker port',
    values:
      '{prometheus: {secondaryMetricsPort: 9200}, speaker: {livenessProbe: {port: 9201}, failureDetector: {port: 9202, interval: 1s}}}',
    args: '--port=9120 --secure-port=9200 --health-probe-port=9201 --l2-bfd-interval=1s --l2-bfd-port=9202',
  },
  {
    name: 'a disabled failure detector',
    values: 'speaker: {failureDetector: {interval: 0}}',
    args: '--port=9120 --secure-port=7472 --l2-bfd-interval=0',
  },
  {
    name: 'a CPU limit of 25m',
    values: 'speaker: {resources: {limits: {cpu: 25m}}}',
    args: '--port=9120 --secure-port=7472',
    notice: /cpu is 25m, below the 100m .* addresses move after 4 s/,
  },
  {
    name: 'a CPU limit of 0.05 with a short failure detector interval',
    values: 'speaker: {resources: {limits: {cpu: 0.05}}, failureDetector: {interval: 100ms}}',
    args: '--port=9120 --secure-port=7472 --l2-bfd-interval=100ms',
    notice: /cpu is 0\.05, below the 100m .* loses its addresses/,
  },
  {
    name: 'a CPU limit of 25m without the failure detector',
    values: 'speaker: {resources: {limits: {cpu: 25m}}, failureDetector: {interval: 0}}',
    args: '--port=9120 --secure-port=7472 --l2-bfd-interval=0',
    notice: /cpu is 25m, below the 100m .* starts and reacts slowly/,
  },
  {
    name: 'a CPU limit of 0.1',
    values: 'speaker: {resources: {limits: {cpu: 0.1}}}',
    args: '--port=9120 --secure-port=7472',
  },
]
for (const { name, values, args, notice = /^$/ } of ACCEPTED) {
  test(`the Helm chart accepts values with ${name}`, () => {
    const speaker = renderSpeaker(values)
    assert.equal(speaker.args, args)
    assert.match(speaker.notices, notice)
  })
}

test('the chart declares only the host ports of MetalLB if secondaryMetricsPort is 0', () => {
  const { args, ports } = renderSpeaker('prometheus: {secondaryMetricsPort: 0}')
  assert.equal(args, '--port=9120')
  assert.deepEqual(ports, ['metricshttps=9120', 'memberlist-tcp=7946', 'memberlist-udp=7946'])
})

const REJECTED = [
  {
    values: 'speaker: {failureDetector: {port: 7946}}',
    error: /speaker\.failureDetector\.port and speaker\.memberlist\.mlBindPort are both 7946/,
  },
  {
    values: 'speaker: {extraArgs: [--l2-bfd-port, "7946"]}',
    error: /--l2-bfd-port in speaker\.extraArgs and .* both 7946/,
  },
  { values: 'prometheus: {metricsPort: 0}', error: /prometheus\.metricsPort is 0, .* Remove the value/ },
  { values: 'prometheus: {metricsPort: 7946}', error: /prometheus\.metricsPort and .*mlBindPort are both 7946/ },
  { values: 'prometheus: {secondaryMetricsPort: 17472}', error: /secondaryMetricsPort and .*livenessProbe\.port/ },
  { values: 'speaker: {failureDetector: {interval: 500}}', error: /failureDetector.*interval/s },
]
for (const { values, error } of REJECTED) {
  test(`the Helm chart rejects the invalid values ${values}`, () => {
    assert.throws(() => renderChart(values), error)
  })
}
