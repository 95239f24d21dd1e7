// SPDX-License-Identifier: Apache-2.0
/** Tests what `speaker.handover` changes in the rendered chart. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseAllDocuments } from 'yaml'
import { renderChart } from '../../tools/generate/render-chart.ts'

const ON = 'speaker: {handover: true}'

/** Returns the `spec` of the speaker's object of this kind. */
function renderSpec(values: string, kind: string) {
  const objects = parseAllDocuments(renderChart(`{${values}}`)).map((document) => document.toJS())
  return objects.find((object) => object?.kind === kind && object.metadata.labels.component === 'speaker').spec
}

const listNames = (items: readonly Readonly<{ name: string }>[]) => items.map(({ name }) => name)

test('without speaker.handover, the speaker keeps its ports, its probes and its update strategy', () => {
  const { updateStrategy, template } = renderSpec('', 'DaemonSet')
  const [speaker] = template.spec.containers

  assert.deepEqual(updateStrategy, { type: 'RollingUpdate', rollingUpdate: { maxUnavailable: 1 } })
  assert.deepEqual(listNames(speaker.ports), ['metricshttps', 'monitoring', 'memberlist-tcp', 'memberlist-udp'])
  assert.equal(template.spec.initContainers, undefined)
  assert.ok(speaker.startupProbe.httpGet)
  assert.ok(!listNames(speaker.env).includes('METALLB_HANDOVER'))
})

test('with speaker.handover, the DaemonSet surges, and only an init container declares ports', () => {
  const { updateStrategy, template } = renderSpec(ON, 'DaemonSet')
  const [speaker] = template.spec.containers

  assert.deepEqual(updateStrategy.rollingUpdate, { maxUnavailable: 0, maxSurge: 1 })
  for (const container of template.spec.containers) assert.equal(container.ports, undefined)
  assert.deepEqual(listNames(template.spec.initContainers[0].ports), ['metricshttps', 'monitoring'])
  assert.deepEqual(speaker.startupProbe.exec.command, ['/speaker', '--memberlist-debug'])
  assert.ok(listNames(speaker.env).includes('METALLB_HANDOVER'))
})

test('with speaker.handover, the startup probe gets more time under a low CPU limit', () => {
  const timeouts = ['', 'resources: {limits: {cpu: 25m}}', 'startupProbe: {timeoutSeconds: 30}'].map((values) => {
    const { template } = renderSpec(`speaker: {handover: true, ${values}}`, 'DaemonSet')
    return template.spec.containers[0].startupProbe.timeoutSeconds
  })

  assert.deepEqual(timeouts, [10, 80, 30])
})

test('with speaker.handover, maxUnavailable becomes maxSurge', () => {
  const values = 'speaker: {handover: true, updateStrategy: {rollingUpdate: {maxUnavailable: 10%}}}'
  assert.deepEqual(renderSpec(values, 'DaemonSet').updateStrategy.rollingUpdate, { maxUnavailable: 0, maxSurge: '10%' })
})

test('the chart refuses speaker.handover without the memberlist or a rolling update', () => {
  for (const values of ['memberlist: {enabled: false}', 'updateStrategy: {type: OnDelete}']) {
    assert.throws(() => renderChart(`{speaker: {handover: true, ${values}}}`), /speaker\.handover needs/)
  }
})

test("with speaker.handover, the chart's monitors need no port name, and merge the two Pods of a node", () => {
  const merging = { action: 'labeldrop', regex: 'pod|container' }
  const targetPorts = renderSpec(ON, 'Service').ports.map(({ targetPort }: { targetPort: unknown }) => targetPort)
  assert.deepEqual(targetPorts, [9120, 7472, 9120])

  const [service] = renderSpec(`${ON}, prometheus: {serviceMonitor: {enabled: true}}`, 'ServiceMonitor').endpoints
  assert.deepEqual(service.relabelings, [merging])

  const [pod] = renderSpec(`${ON}, prometheus: {podMonitor: {enabled: true}}`, 'PodMonitor').podMetricsEndpoints
  assert.equal(pod.port, undefined)
  assert.equal(pod.relabelings[1].replacement, '$1:9120')
  assert.deepEqual(pod.relabelings.at(-1), merging)
})
