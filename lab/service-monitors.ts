// SPDX-License-Identifier: Apache-2.0
/**
 * What the Prometheus operator makes of ServiceMonitors: https://prometheus-operator.dev/docs/api-reference/api/. Debian's
 * Prometheus cannot ask Kubernetes for targets, so the targets are computed here from the Services and the Pods.
 */
import { fieldAt, fieldsOf, listAt, textAt } from '../src/lib/unchecked.ts'
import type { Manifest } from './cluster/api-client.ts'

/** A Pod that runs, with one container. Its ports have the names and numbers that its Service has. */
export type Monitored = Readonly<{
  name: string
  namespace: string
  ip: string
  container: string
  labels: Readonly<Record<string, string>>
}>
export type Cluster = Readonly<{ services: readonly Manifest[]; pods: readonly Monitored[] }>
type Targets = Readonly<{ targets: readonly string[]; labels: Readonly<Record<string, string>> }>

/** One of Prometheus' `scrape_configs`. */
export type ScrapeConfig = Readonly<{
  job_name: string
  static_configs: readonly Targets[]
  [setting: string]: unknown
}>

/** What all endpoints of these monitors become. */
export function scrapeConfigs(monitors: readonly Manifest[], cluster: Cluster): ScrapeConfig[] {
  return monitors.flatMap((monitor) =>
    listAt(monitor, 'spec', 'endpoints').map((endpoint, at) => ({
      job_name: `serviceMonitor/${monitor.metadata.namespace}/${monitor.metadata.name}/${at}`,
      ...settingsOf(endpoint),
      static_configs: targetsOf(monitor, textAt(endpoint, 'port'), cluster),
    })),
  )
}

/** The same setting has another spelling in Prometheus' own configuration. */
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

/** The Pods behind the port of this name, of each selected Service that has such a port. */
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
