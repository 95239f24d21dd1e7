// SPDX-License-Identifier: Apache-2.0
/**
 * Removes the state that a real node loses with its power, but that a network namespace keeps. The addresses, routes
 * and settings that a test has configured stay, because they stand for the configuration on the node's disk.
 */
import { globSync, readdirSync, rmSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { NetnsHost } from '../netns/netns-host.ts'

/** `text` is the route in the syntax of `ip route`, beginning with its destination. */
export type PodRoute = Readonly<{ destination: string; text: string }>

/** The networks from which the nodes get the subnets of their Pods. */
export const POD_CIDRS = { ipv4: '10.244.0.0/16', ipv6: 'fd00:244::/32' } as const

/** The protocol of the nftables agent's routing rules and routes (docs/concepts/nftables-agent.md). */
const AGENT_PROTOCOL = 109

const CLEAR_KERNEL_STATE = `
  nft flush ruleset
  conntrack --flush

  # The interface of a Pod that has just ended may vanish by itself.
  for link in $(ls /sys/class/net | grep ^veth); do ip link delete $link || [ ! -e /sys/class/net/$link ]; done

  for link in $(ls /proc/sys/net/ipv4/conf | grep -Ev '^(all|default|veth)'); do
    if tc qdisc show dev $link | grep -q clsact; then tc qdisc delete dev $link clsact; fi
    cat /proc/sys/net/ipv4/conf/default/src_valid_mark >/proc/sys/net/ipv4/conf/$link/src_valid_mark
  done

  for family in -4 -6; do
    ip $family rule flush protocol ${AGENT_PROTOCOL}
    ip $family route flush table all protocol ${AGENT_PROTOCOL}
    ip $family route flush cache
  done

  ip neighbor flush all
  ip neighbor flush all nud permanent`

/**
 * Removes the nftables tables, conntrack entries, tc filters, neighbors and path MTUs, the interfaces of the Pods, and
 * the policy routing of the nftables agent.
 */
export async function clearKernelState(host: NetnsHost): Promise<void> {
  await host.run(['sh', '-ec', CLEAR_KERNEL_STATE])
}

/** Empties the emptyDir volumes with `medium: Memory`, one of which has the speaker's checkpoint. */
export function clearMemoryVolumes(kubeletDirectory: string): void {
  const volumes = globSync(join(kubeletDirectory, 'pods/*/volumes/kubernetes.io~empty-dir/*'))

  for (const volume of volumes.filter(isMountPoint)) {
    for (const name of readdirSync(volume)) rmSync(join(volume, name), { recursive: true })
  }
}

function isMountPoint(path: string): boolean {
  return statSync(path).dev !== statSync(dirname(path)).dev
}

/** Removes the routes to the other nodes' Pods, and returns them. */
export async function removePodRoutes(host: NetnsHost): Promise<PodRoute[]> {
  const routes = await listPodRoutes(host)

  await host.run(['ip', '-batch', '-'], routes.map(({ destination }) => `route delete ${destination}`).join('\n'))
  return routes
}

/** Adds the routes again, except where the test has added a newer one meanwhile. */
export async function restorePodRoutes(host: NetnsHost, routes: readonly PodRoute[]): Promise<void> {
  const present = new Set((await listPodRoutes(host)).map(({ destination }) => destination))
  const missing = routes.filter(({ destination }) => !present.has(destination))

  await host.run(['ip', '-batch', '-'], missing.map(({ text }) => `route add ${text}`).join('\n'))
}

async function listPodRoutes(host: NetnsHost): Promise<PodRoute[]> {
  const script = `ip -4 route show root ${POD_CIDRS.ipv4}; ip -6 route show root ${POD_CIDRS.ipv6}`
  const lines = (await host.run(['sh', '-ec', script])).split('\n')

  // The routes to the node's own Pods have no gateway. `linkdown` is a state, which `ip route add` does not accept.
  return lines
    .filter((line) => line.includes(' via '))
    .map((line) => ({ destination: line.split(' ')[0] ?? '', text: line.replace(' linkdown', '') }))
}
