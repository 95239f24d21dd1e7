// SPDX-License-Identifier: Apache-2.0
/**
 * Converts ServiceMonitors to scrape configs as the Prometheus operator does
 * (https://prometheus-operator.dev/docs/api-reference/api/). Debian's Prometheus lacks Kubernetes service discovery, so
 * static targets are computed from the Services and Pods.
 */
import { asRecord, getNestedField, getNestedList, getNestedString } from '../../../src/lib/unstructured.ts'
import type { Manifest } from '../apiserver/api-client.ts'

/** A running Pod with one container, whose port names and numbers match those of its Service. */
export type MonitoredPod = Readonly<{
  name: string
  namespace: string
  ip: string
  container: string
  labels: Readonly<Record<string, string>>
}>
export type MonitoredCluster = Readonly<{ services: readonly Manifest[]; pods: readonly MonitoredPod[] }>
type Targets = Readonly<{ targets: readonly string[]; labels: Readonly<Record<string, string>> }>

/** One entry of Prometheus's `scrape_configs`. */
export type ScrapeConfig = Readonly<{
  job_name: string
  static_configs: readonly Targets[]
  [setting: string]: unknown
}>

/** Returns one scrape config for each endpoint of the given ServiceMonitors. */
export function buildScrapeConfigs(monitors: readonly Manifest[], cluster: MonitoredCluster): ScrapeConfig[] {
  return monitors.flatMap((monitor) =>
    getNestedList(monitor, 'spec', 'endpoints').map((endpoint, at) => ({
      job_name: `serviceMonitor/${monitor.metadata.namespace}/${monitor.metadata.name}/${at}`,
      ...buildEndpointSettings(endpoint),
      static_configs: buildTargets(monitor, getNestedString(endpoint, 'port'), cluster),
    })),
  )
}

/** Converts the settings of a ServiceMonitor endpoint to the field names of the Prometheus configuration. */
function buildEndpointSettings(endpoint: unknown): object {
  const interval = getNestedString(endpoint, 'interval') || undefined
  const timeout = getNestedString(endpoint, 'scrapeTimeout') || undefined
  return {
    honor_labels: getNestedField(endpoint, 'honorLabels') === true,
    metrics_path: getNestedString(endpoint, 'path') || '/metrics',
    scheme: getNestedString(endpoint, 'scheme') || 'http',
    ...(interval && { scrape_interval: interval }),
    ...(timeout && { scrape_timeout: timeout }),
    metric_relabel_configs: getNestedList(endpoint, 'metricRelabelings').map(toSnakeCaseKeys),
  }
}

/** Returns the Pods behind the named port, for each selected Service that has this port. */
function buildTargets(monitor: Manifest, port: string, { services, pods }: MonitoredCluster): Targets[] {
  const namespaces = getNestedList(monitor, 'spec', 'namespaceSelector', 'matchNames')
  const selected = services.filter(
    ({ metadata }) =>
      namespaces.includes(metadata.namespace) &&
      matchesSelector(metadata.labels, getNestedField(monitor, 'spec', 'selector', 'matchLabels')),
  )

  return selected.flatMap((service) => {
    const findPort = (name: string) =>
      getNestedList(service, 'spec', 'ports').find((candidate) => getNestedString(candidate, 'name') === name)
    const servicePort = findPort(port)
    const targetPortName = getNestedString(servicePort, 'targetPort') || port
    const target = findPort(targetPortName) ?? servicePort
    if (target === undefined) return []

    const selectedPods = pods.filter(
      ({ namespace, labels }) =>
        namespace === service.metadata.namespace &&
        matchesSelector(labels, getNestedField(service, 'spec', 'selector')),
    )
    return selectedPods.map((pod) => ({
      targets: [`${pod.ip}:${String(getNestedField(target, 'port'))}`],
      labels: buildTargetLabels(monitor, service, { pod, port }),
    }))
  })
}

function buildTargetLabels(monitor: Manifest, service: Manifest, { pod, port }: { pod: MonitoredPod; port: string }) {
  const { name, namespace = '', labels } = service.metadata
  const job = labels?.[getNestedString(monitor, 'spec', 'jobLabel')] ?? name
  return { job, namespace, service: name, endpoint: port, pod: pod.name, container: pod.container }
}

function matchesSelector(labels: Readonly<Record<string, string>> = {}, selector: unknown): boolean {
  return Object.entries(asRecord(selector)).every(([name, value]) => labels[name] === value)
}

function toSnakeCaseKeys(settings: unknown): object {
  return Object.fromEntries(Object.entries(asRecord(settings)).map(([name, value]) => [toSnakeCase(name), value]))
}

function toSnakeCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}
