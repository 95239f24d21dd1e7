// SPDX-License-Identifier: Apache-2.0
/**
 * Emulates kube-proxy: on each node, traffic for a Service address is forwarded to one of the Service's Pods. The
 * nftables rules are generated from the Services, their EndpointSlices and their assigned addresses.
 */
import { globSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { supervise } from '../src/lib/supervise.ts'
import type { Host } from './host.ts'
import { type Backend, readServices } from './manifests.ts'
import { readServiceStatus } from './status.ts'

/** A Service address and port whose traffic is distributed round-robin across its backends. */
export type Frontend = Readonly<{ ip: string; protocol: string; port: number; backends: readonly Backend[] }>

export const TABLE = 'stands_in_for_kube_proxy'
const POLL_MS = 10

/** Keeps the nftables rules of all nodes in sync with the manifest directory until the process exits. */
export function startForwarding(nodes: readonly Host[], directory: string): void {
  supervise('forwarding', follow(nodes, directory))
}

async function follow(nodes: readonly Host[], directory: string): Promise<never> {
  let loaded = ''
  let seen = ''
  for (;;) {
    const now = fingerprint(directory)
    const rules = now === seen ? loaded : forwardingRules(readFrontends(directory))
    if (rules !== loaded) await Promise.all(nodes.map((node) => node.run(['nft', '-f', '-'], rules)))
    loaded = rules
    seen = now
    await sleep(POLL_MS)
  }
}

function readFrontends(directory: string): Frontend[] {
  return readServices(directory).flatMap(({ namespace, name, ports }) => {
    const { addresses } = readServiceStatus(directory, namespace, name)
    // The test network is IPv4-only.
    return addresses.filter((ip) => !ip.includes(':')).flatMap((ip) => ports.map((port) => ({ ip, ...port })))
  })
}

/**
 * Returns a string that changes whenever a manifest or status does. It covers file names, inodes (files are replaced
 * atomically) and modification times.
 */
function fingerprint(directory: string): string {
  const files = globSync(['*.yaml', '.status/services/*.json'], { cwd: directory }).toSorted()
  return files.map((file) => stamp(join(directory, file))).join('\n')
}

function stamp(file: string): string {
  const stats = statSync(file, { throwIfNoEntry: false })
  return `${file} ${stats?.ino} ${stats?.mtimeMs}`
}

/** Renders a node's nftables rules as one transaction that replaces the previous rules. */
export function forwardingRules(frontends: readonly Frontend[]): string {
  const served = frontends.filter(({ backends }) => backends.length > 0)
  const addresses = [...new Set(frontends.map(({ ip }) => ip))].join(', ')
  // A packet that still has a Service address after DNAT targets a port that no Service exposes.
  const refused = addresses === '' ? [] : [`ip daddr { ${addresses} } meta l4proto tcp reject with tcp reset`]
  return [
    `add table ip ${TABLE}`,
    `delete table ip ${TABLE}`,
    `table ip ${TABLE} {`,
    ...chain('to_pods', 'type nat hook prerouting priority dstnat', served.map(toPods)),
    ...chain('no_such_port', 'type filter hook forward priority filter', refused),
    // Masquerade so that a Pod on another node replies through this node. The client does not know Pod addresses.
    ...chain('way_back', 'type nat hook postrouting priority srcnat', ['ct status dnat masquerade']),
    '}\n',
  ].join('\n')
}

function chain(name: string, hook: string, rules: readonly string[]): string[] {
  return [`  chain ${name} {`, `    ${hook}; policy accept;`, ...rules.map((rule) => `    ${rule}`), '  }']
}

function toPods({ ip, protocol, port, backends }: Frontend): string {
  const choices = backends.map((backend, index) => `${index} : ${backend.ip} . ${backend.port}`).join(', ')
  const oneOf = `numgen inc mod ${backends.length} map { ${choices} }`
  return `ip daddr ${ip} ${protocol.toLowerCase()} dport ${port} dnat ip to ${oneOf}`
}
