// SPDX-License-Identifier: Apache-2.0
/** Tests the names, labels and ports by which custom ServiceMonitors and kube-state-metrics queries find our Pods. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getNestedField, getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { renderChart } from '../../../../tools/generate/render-chart.ts'
import { readInstallManifests } from '../../../framework/apiserver/apply-manifests.ts'
import { operatorChartObjects, parseYamlDocuments } from '../alerts/alerts-rules.ts'

const CHART = { prefix: 'metallb-', componentLabel: 'app.kubernetes.io/component', portName: 'metrics' }
const INSTALLATIONS = {
  'the manifests': { prefix: '', componentLabel: 'component', portName: 'monitoring', objects: readInstallManifests() },
  'the chart with prometheus.metricsPort': { ...CHART, objects: operatorChartObjects },
  'the chart with the older speaker.prometheus.metricsPort': {
    ...CHART,
    objects: parseYamlDocuments(renderChart('speaker: { prometheus: { metricsPort: 7472 } }')),
  },
}
const WORKLOAD_KINDS = { controller: 'Deployment', speaker: 'DaemonSet' }

function findByName(items: readonly unknown[], name: string): unknown {
  return items.find((item) => getNestedString(item, 'name') === name) ?? assert.fail(`nothing is named "${name}"`)
}

for (const [installation, { prefix, componentLabel, portName, objects }] of Object.entries(INSTALLATIONS)) {
  for (const [component, workloadKind] of Object.entries(WORKLOAD_KINDS)) {
    const name = prefix + component
    test(`in ${installation}, port ${portName} of Service ${name} leads to the metrics of its ${workloadKind}`, () => {
      const named = objects.filter(({ metadata }) => metadata.name === name && metadata.namespace === 'metallb-system')
      const [service, workload] = ['Service', workloadKind].map((kind) => named.find((object) => object.kind === kind))
      assert.ok(service && workload)
      assert.partialDeepStrictEqual(service.metadata.labels, { app: 'metallb', [componentLabel]: component })

      const pod = getNestedField(workload, 'spec', 'template')
      const selector = getNestedField(service, 'spec', 'selector')
      assert.equal(getNestedString(selector, componentLabel), component)
      assert.partialDeepStrictEqual(getNestedField(pod, 'metadata', 'labels'), selector)

      const container = findByName(getNestedList(pod, 'spec', 'containers'), component)
      const servicePort = findByName(getNestedList(service, 'spec', 'ports'), portName)
      const targetPort = findByName(getNestedList(container, 'ports'), getNestedString(servicePort, 'targetPort'))
      assert.equal(getNestedField(targetPort, 'containerPort'), 7472)
      assert.ok(getNestedList(container, 'args').includes('--port=7472'))
    })
  }
}
