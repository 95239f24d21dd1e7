// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the speakers of a RoutersFixture as Pods of one DaemonSet, so that they join a memberlist and Prometheus
 * discovers them.
 */
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { createPod, type Pod, variablesOf } from '../../lab/cluster/pod.ts'
import { type Monitored, type ScrapeConfig, scrapeConfigs } from '../../lab/service-monitors.ts'
import { chart } from './alerts-rules.ts'
import { ADDRESS } from './guide-world.ts'
import { NODES, type NodeName, type RoutersScene } from './routers-scene.ts'

function podOf(scene: RoutersScene, node: NodeName): Pod {
  return { program: 'speaker', name: `speaker-${node}`, node, address: scene.host(node).plan.address }
}

/** Creates the Pod object of a node's speaker and starts the process. */
export async function startMember(scene: RoutersScene, node: NodeName): Promise<void> {
  await createPod(scene.world.server, podOf(scene, node))
  await restartMember(scene, node)
}

/** Starts a speaker whose Pod object already exists. */
export async function restartMember(scene: RoutersScene, node: NodeName): Promise<void> {
  await scene.startSpeaker(node, { variables: await variablesOf(scene.world.server, podOf(scene, node)) })
}

/** Returns the controller Pod and all speaker Pods as Prometheus targets. */
export function monitoredPods(scene: RoutersScene): readonly Monitored[] {
  const speakers = NODES.map((node) => monitored('speaker', `speaker-${node}`, scene.host(node).plan.address))
  return [monitored('controller', 'controller', ADDRESS), ...speakers]
}

/** Builds a Pod description with the labels of both the chart and the manifests. */
function monitored(component: string, name: string, ip: string): Monitored {
  const own = { 'app.kubernetes.io/name': 'metallb', 'app.kubernetes.io/instance': 'metallb' }
  const labels = { ...own, 'app.kubernetes.io/component': component, app: 'metallb', component }
  return { name, namespace: 'metallb-system', ip, container: component, labels }
}

/** Returns the Prometheus scrape configurations that result from the chart's ServiceMonitors. */
export function monitoredByChart(scene: RoutersScene): readonly ScrapeConfig[] {
  return scrapeConfigs(ofKind('ServiceMonitor'), { services: ofKind('Service'), pods: monitoredPods(scene) })
}

function ofKind(kind: string): readonly Manifest[] {
  return chart.filter((object) => object.kind === kind)
}
