// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the test network: one switch (a Linux bridge) and hosts attached to it by veth pairs, named eth0 on the host
 * side.
 */
import { run } from './command.ts'
import { Host, type HostPlan } from './host.ts'

const SWITCH = 'switch'
export const ISLAND = 'island'

/**
 * Creates the switch in the current network namespace and attaches the hosts. Requires CAP_NET_ADMIN in that namespace.
 */
export async function buildNetwork(plans: readonly HostPlan[]): Promise<Host[]> {
  await run(['ip', '-batch', '-'], bridge(SWITCH))
  return await addHosts(plans)
}

/** Creates additional hosts and attaches them to the switch. */
export async function addHosts(plans: readonly HostPlan[]): Promise<Host[]> {
  await run(['sh', '-c', plans.map(({ name }) => `ip netns add ${name}`).join(' && ')])
  await run(['ip', '-batch', '-'], plans.map(cable).join('\n'))
  await Promise.all(plans.map((plan) => configure(plan)))
  return plans.map((plan) => new Host(plan))
}

/** Partitions the network by moving the given hosts to a second switch. */
export async function cutSwitch(names: readonly string[]): Promise<void> {
  const moves = names.map((name) => `link set ${name} master ${ISLAND}`)
  await run(['ip', '-batch', '-'], [bridge(ISLAND), ...moves].join('\n'))
}

/** Heals the partition by moving the given hosts back to the main switch. */
export async function healSwitch(names: readonly string[]): Promise<void> {
  const moves = names.map((name) => `link set ${name} master ${SWITCH}`)
  await run(['ip', '-batch', '-'], [...moves, `link del ${ISLAND}`].join('\n'))
}

function bridge(name: string): string {
  // Multicast snooping is disabled because it would drop multicast until a querier appears, and this network has none.
  return `link add ${name} type bridge stp_state 0 mcast_snooping 0\nlink set ${name} up`
}

function cable({ name, mac }: HostPlan): string {
  return `link add ${name} type veth peer name eth0 address ${mac} netns ${name}\nlink set ${name} master ${SWITCH} up`
}

async function configure({ name, address, ownAddresses, routes, settings }: HostPlan): Promise<void> {
  const links = [
    `address add ${address}/24 dev eth0`,
    'link set lo up',
    'link set eth0 up',
    ...ownAddresses.map((own) => `address add ${own}/32 dev lo`),
    ...routes.map(({ to, via }) => `route add ${to} via ${via}`),
  ]
  await run(['ip', '-n', name, '-batch', '-'], links.join('\n'))
  const writes = Object.entries(settings).map(([key, value]) => `echo ${value} > /proc/sys/net/ipv4/${key}`)
  await run(['ip', 'netns', 'exec', name, 'sh', '-ec', writes.join('\n')])
}
