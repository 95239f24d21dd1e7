// SPDX-License-Identifier: Apache-2.0
/**
 * Converts ServiceMonitors to scrape configs as the Prometheus operator does
 * (https://prometheus-operator.dev/docs/api-reference/api/). Debian's Prometheus lacks Kubernetes service discovery, so
 * static targets are computed from the Services and Pods.
 */
import { fieldAt, fieldsOf, listAt, textAt } from '../src/lib/unchecked.ts'
import type { Manifest } from './cluster/api-client.ts'

/** A running Pod with one container, whose port names and numbers match those of its Service. */
export type Monitored = Readonly<{
  name: string
  namespace: string
  ip: string
  container: string
  labels: Readonly<Record<string, string>>
}>
export type Cluster = Readonly<{ services: readonly Manifest[]; pods: readonly Monitored[] }>
type Targets = Readonly<{ targets: readonly string[]; labels: Readonly<Record<string, string>> }>

/** One entry of Prometheus's `scrape_configs`. */
export type ScrapeConfig = Readonly<{
  job_name: string
  static_configs: readonly Targets[]
  [setting: string]: unknown
}>

/** Returns one scrape config for each endpoint of the given ServiceMonitors. */
export function scrapeConfigs(monitors: readonly Manifest[], cluster: Cluster): ScrapeConfig[] {
  return monitors.flatMap((monitor) =>
    listAt(monitor, 'spec', 'endpoints').map((endpoint, at) => ({
      job_name: `serviceMonitor/${monitor.metadata.namespace}/${monitor.metadata.name}/${at}`,
      ...settingsOf(endpoint),
      static_configs: targetsOf(monitor, textAt(endpoint, 'port'), cluster),
    })),
  )
}

/** Converts the settings of a ServiceMonitor endpoint to the field names of the Prometheus configuration. */
function settingsOf(endpoint: unknown): object {
  const interval = textAt(endpoint, 'interval') || undefined
  const timeout = textAt(endpoint, 'scrapeTimeout') || undefined
  return {
    honor_labels: fieldAt(endpoint, 'honorLabels') === true,
    metrics_path: textAt(endpoint, 'path') || '/metrics',
    scheme: textAt(endpoint, 'scheme') || 'http',
    ...(interval && { scrape_interval: interval }),
    ...(timeout && { scrape_timeout: timeout }),
    metric_relabel_configs: listAt(endpoint, 'metricRelabelings').map(snakeCased),
  }
}

/** Returns the Pods behind the named port, for each selected Service that has this port. */
function targetsOf(monitor: Manifest, port: string, { services, pods }: Cluster): Targets[] {
  const namespaces = listAt(monitor, 'spec', 'namespaceSelector', 'matchNames')
  const selected = services.filter(
    ({ metadata }) =>
      namespaces.includes(metadata.namespace) &&
      matches(metadata.labels, fieldAt(monitor, 'spec', 'selector', 'matchLabels')),
  )
  return selected.flatMap((service) => {
    const named = (name: string) => listAt(service, 'spec', 'ports').find((each) => textAt(each, 'name') === name)
    const target = named(textAt(named(port), 'targetPort') || port) ?? named(port)
    const behind = pods.filter(
      ({ namespace, labels }) =>
        namespace === service.metadata.namespace && matches(labels, fieldAt(service, 'spec', 'selector')),
    )
    if (target === undefined) return []
    return behind.map((pod) => ({
      targets: [`${pod.ip}:${String(fieldAt(target, 'port'))}`],
      labels: labelsOf(monitor, service, { pod, port }),
    }))
  })
}

function labelsOf(monitor: Manifest, service: Manifest, { pod, port }: { pod: Monitored; port: string }) {
  const { name, namespace = '', labels } = service.metadata
  const job = labels?.[textAt(monitor, 'spec', 'jobLabel')] ?? name
  return { job, namespace, service: name, endpoint: port, pod: pod.name, container: pod.container }
}

function matches(labels: Readonly<Record<string, string>> = {}, selector: unknown): boolean {
  return Object.entries(fieldsOf(selector)).every(([name, value]) => labels[name] === value)
}

function snakeCased(settings: unknown): object {
  return Object.fromEntries(Object.entries(fieldsOf(settings)).map(([name, value]) => [withUnderscores(name), value]))
}

function withUnderscores(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)
}
