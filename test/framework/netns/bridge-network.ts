// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the test network: one switch (a Linux bridge) and hosts attached to it by veth pairs, named eth0 on the host
 * side.
 */

import { type HostConfig, NetnsHost } from './netns-host.ts'
import { run } from './run-command.ts'

const SWITCH = 'switch'
export const PARTITION_SWITCH = 'island'

/**
 * Creates the switch in the current network namespace and attaches the hosts. Requires CAP_NET_ADMIN in that namespace.
 */
export async function buildNetwork(configs: readonly HostConfig[]): Promise<NetnsHost[]> {
  await run(['ip', '-batch', '-'], renderBridgeCommands(SWITCH))
  return await addHosts(configs)
}

/** Creates additional hosts and attaches them to the switch. */
export async function addHosts(configs: readonly HostConfig[]): Promise<NetnsHost[]> {
  await run(['sh', '-c', configs.map(({ name }) => `ip netns add ${name}`).join(' && ')])
  await run(['ip', '-batch', '-'], configs.map(renderVethCommands).join('\n'))
  await Promise.all(configs.map((config) => configureHost(config)))
  return configs.map((config) => new NetnsHost(config))
}

/** Partitions the network by moving the given hosts to a second switch. */
export async function partitionSwitch(names: readonly string[]): Promise<void> {
  const moves = names.map((name) => `link set ${name} master ${PARTITION_SWITCH}`)
  await run(['ip', '-batch', '-'], [renderBridgeCommands(PARTITION_SWITCH), ...moves].join('\n'))
}

/** Heals the partition by moving the given hosts back to the main switch. */
export async function healSwitch(names: readonly string[]): Promise<void> {
  const moves = names.map((name) => `link set ${name} master ${SWITCH}`)
  await run(['ip', '-batch', '-'], [...moves, `link del ${PARTITION_SWITCH}`].join('\n'))
}

function renderBridgeCommands(name: string): string {
  // Multicast snooping is disabled because it would drop multicast until a querier appears, and this network has none.
  return `link add ${name} type bridge stp_state 0 mcast_snooping 0\nlink set ${name} up`
}

function renderVethCommands({ name, mac }: HostConfig): string {
  return `link add ${name} type veth peer name eth0 address ${mac} netns ${name}\nlink set ${name} master ${SWITCH} up`
}

async function configureHost({ name, address, loopbackAddresses, routes, sysctls }: HostConfig): Promise<void> {
  const links = [
    `address add ${address}/24 dev eth0`,
    'link set lo up',
    'link set eth0 up',
    ...loopbackAddresses.map((ip) => `address add ${ip}/32 dev lo`),
    ...routes.map(({ to, via }) => `route add ${to} via ${via}`),
  ]
  await run(['ip', '-n', name, '-batch', '-'], links.join('\n'))

  const writes = Object.entries(sysctls).map(([key, value]) => `echo ${value} > /proc/sys/net/ipv4/${key}`)
  await run(['ip', 'netns', 'exec', name, 'sh', '-ec', writes.join('\n')])
}
