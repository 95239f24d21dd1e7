// SPDX-License-Identifier: Apache-2.0
/** Builds the troubleshooting hints for a failed demo step: which component to check, and its current state. */

import { type DemoFixture, findNodeByMac } from './demo-fixture.ts'
import { KUBE_PROXY_TABLE } from './fake-kube-proxy.ts'
import { readServices } from './manifest-directory.ts'
import type { NetnsHost } from './netns-host.ts'

/** A process that can describe its state. */
type Daemon = Readonly<{ describe(): string }>

export function diagnoseController({ controller }: Readonly<{ controller: Daemon }>): string {
  return `Check the controller: ${controller.describe()}`
}

export function diagnoseResponder({ speakers }: Readonly<{ speakers: readonly Daemon[] }>): string {
  return ['Check the ARP responder in the speakers:', ...speakers.map((speaker) => speaker.describe())].join('\n    ')
}

/**
 * Checks each hop of a request (ARP reply, kube-proxy rules on that node, Pod) and describes the first one that fails.
 */
export async function diagnoseRequestPath(fixture: DemoFixture, endpoint: string): Promise<string> {
  const [ip = ''] = endpoint.split(':')
  const reply = await fixture.neighbors.resolve(ip)
  if (!reply) return diagnoseResponder(fixture)

  const name = findNodeByMac(fixture, reply.mac)
  const node = fixture.nodes.find((host) => host.name === name)
  if (!node) return `The ARP reply came from ${reply.mac}, which is not a demo node.`

  const port = Number(endpoint.slice(ip.length + 1))
  const unresponsive = await findUnresponsivePods(fixture, node, port)
  if (unresponsive.length > 0) return `Check the Pods: ${name} gets no response from ${unresponsive.join(', ')}.`

  return `${name} replies to ARP and reaches every Pod. ${await diagnoseKubeProxy(node)}`
}

export async function diagnoseKubeProxy(node: Pick<NetnsHost, 'name' | 'run'>): Promise<string> {
  const rules = await node.run(['nft', 'list', 'table', 'ip', KUBE_PROXY_TABLE]).catch(() => '')
  const count = rules.split('\n').filter((line) => line.includes('dnat ip')).length
  const tableState = rules === '' ? 'is not loaded' : `has ${count} DNAT rules to Pods`
  return `Check forwarding (the emulated kube-proxy): on ${node.name}, nftables table '${KUBE_PROXY_TABLE}' ${tableState}.`
}

async function findUnresponsivePods({ manifests }: DemoFixture, node: NetnsHost, port: number): Promise<string[]> {
  const ports = readServices(manifests).flatMap((service) => service.ports)
  const backends = ports.filter((candidate) => candidate.port === port).flatMap((candidate) => candidate.backends)
  const responses = await Promise.all(backends.map((backend) => node.fetch(`http://${backend.ip}:${backend.port}/`)))
  return backends.filter((_, index) => !responses[index]?.ok).map(({ pod }) => pod)
}
