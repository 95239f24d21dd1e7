// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the speakers of a RoutersFixture as Pods of one DaemonSet, so that they join a memberlist and Prometheus
 * discovers them.
 */
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { buildPodEnv, createPod, type EmulatedPod } from '../../../framework/apiserver/emulated-pod.ts'
import { buildScrapeConfigs, type MonitoredPod, type ScrapeConfig } from '../../../framework/netns/service-monitors.ts'
import { operatorChartObjects } from '../alerts/alerts-rules.ts'
import { CONTROL_PLANE_ADDRESS } from '../guides/guide-fixture.ts'
import { NODE_NAMES, type NodeName, type RoutersFixture } from './routers-fixture.ts'

function buildSpeakerPod(fixture: RoutersFixture, node: NodeName): EmulatedPod {
  return { component: 'speaker', name: `speaker-${node}`, node, address: fixture.host(node).config.address }
}

/** Creates the Pod object of a node's speaker and starts the process. */
export async function startSpeakerPod(
  fixture: RoutersFixture,
  node: NodeName,
  flags: readonly string[] = [],
): Promise<void> {
  await createPod(fixture.cluster.server, buildSpeakerPod(fixture, node))
  await restartSpeakerPod(fixture, node, { flags })
}

/** Starts a speaker whose Pod object already exists. */
export async function restartSpeakerPod(
  fixture: RoutersFixture,
  node: NodeName,
  { env = {}, flags = [] }: Readonly<{ env?: Readonly<Record<string, string>>; flags?: readonly string[] }> = {},
): Promise<void> {
  await fixture.startSpeaker(node, {
    flags,
    variables: { ...(await buildPodEnv(fixture.cluster.server, buildSpeakerPod(fixture, node))), ...env },
  })
}

/** Returns the controller Pod and all speaker Pods as Prometheus targets. */
function listMonitoredPods(fixture: RoutersFixture): readonly MonitoredPod[] {
  const speakers = NODE_NAMES.map((node) =>
    buildMonitoredPod('speaker', `speaker-${node}`, fixture.host(node).config.address),
  )
  return [buildMonitoredPod('controller', 'controller', CONTROL_PLANE_ADDRESS), ...speakers]
}

/** Builds a Pod description with the labels of both the chart and the manifests. */
function buildMonitoredPod(component: string, name: string, ip: string): MonitoredPod {
  const chartLabels = { 'app.kubernetes.io/name': 'metallb', 'app.kubernetes.io/instance': 'metallb' }
  const labels = { ...chartLabels, 'app.kubernetes.io/component': component, app: 'metallb', component }
  return { name, namespace: 'metallb-system', ip, container: component, labels }
}

/** Returns the Prometheus scrape configurations that result from the chart's ServiceMonitors. */
export function buildChartScrapeConfigs(fixture: RoutersFixture): readonly ScrapeConfig[] {
  return buildScrapeConfigs(selectChartObjects('ServiceMonitor'), {
    services: selectChartObjects('Service'),
    pods: listMonitoredPods(fixture),
  })
}

function selectChartObjects(kind: string): readonly Manifest[] {
  return operatorChartObjects.filter((object) => object.kind === kind)
}
