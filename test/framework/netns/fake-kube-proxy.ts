// SPDX-License-Identifier: Apache-2.0
/**
 * Emulates kube-proxy: on each node, traffic for a Service address is forwarded to one of the Service's Pods. The
 * nftables rules are generated from the Services, their EndpointSlices and their assigned addresses.
 */
import { globSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { runInBackground } from '../../../src/lib/background-task.ts'
import { type BackendPod, readServices } from './manifest-directory.ts'
import type { NetnsHost } from './netns-host.ts'
import { readServiceStatus } from './read-service-status.ts'

/** A Service address and port whose traffic is distributed round-robin across its backends. */
export type ServiceFrontend = Readonly<{ ip: string; protocol: string; port: number; backends: readonly BackendPod[] }>

export const KUBE_PROXY_TABLE = 'stands_in_for_kube_proxy'
const POLL_INTERVAL_MS = 10

/** Keeps the nftables rules of all nodes in sync with the manifest directory until the process exits. */
export function startFakeKubeProxy(nodes: readonly NetnsHost[], directory: string): void {
  runInBackground('forwarding', syncRulesForever(nodes, directory))
}

async function syncRulesForever(nodes: readonly NetnsHost[], directory: string): Promise<never> {
  const loaded = new Map<NetnsHost, string>()
  let lastFingerprint = ''

  for (;;) {
    const current = fingerprintManifests(directory)
    if (current !== lastFingerprint) {
      const frontends = readFrontends(directory)
      const syncNode = async (node: NetnsHost) => {
        const rules = renderKubeProxyRules(frontends.map((frontend) => applyTrafficPolicy(frontend, node.name)))
        if (rules !== loaded.get(node)) await node.run(['nft', '-f', '-'], rules)
        loaded.set(node, rules)
      }
      await Promise.all(nodes.map(syncNode))
    }

    lastFingerprint = current

    await sleep(POLL_INTERVAL_MS)
  }
}

function applyTrafficPolicy(frontend: ServiceFrontend & { isLocal: boolean }, nodeName: string): ServiceFrontend {
  return { ...frontend, backends: frontend.backends.filter(({ node }) => !frontend.isLocal || node === nodeName) }
}

function readFrontends(directory: string) {
  return readServices(directory).flatMap(({ namespace, name, isLocal, ports }) => {
    const { addresses } = readServiceStatus(directory, namespace, name)
    // The test network is IPv4-only.
    const ipv4Addresses = addresses.filter((ip) => !ip.includes(':'))
    return ipv4Addresses.flatMap((ip) => ports.map((port) => ({ ip, isLocal, ...port })))
  })
}

/**
 * Returns a string that changes whenever a manifest or status does. It covers file names, inodes (files are replaced
 * atomically) and modification times.
 */
function fingerprintManifests(directory: string): string {
  const files = globSync(['*.yaml', '.status/services/*.json'], { cwd: directory }).toSorted()
  return files.map((file) => fingerprintFile(join(directory, file))).join('\n')
}

function fingerprintFile(file: string): string {
  const stats = statSync(file, { throwIfNoEntry: false })
  return `${file} ${stats?.ino} ${stats?.mtimeMs}`
}

/** Renders a node's nftables rules as one transaction that replaces the previous rules. */
export function renderKubeProxyRules(frontends: readonly ServiceFrontend[]): string {
  const served = frontends.filter(({ backends }) => backends.length > 0)
  const addresses = [...new Set(frontends.map(({ ip }) => ip))].join(', ')
  // A packet that still has a Service address after DNAT targets a port that no Service exposes.
  const rejectRules = addresses === '' ? [] : [`ip daddr { ${addresses} } meta l4proto tcp reject with tcp reset`]

  return [
    `add table ip ${KUBE_PROXY_TABLE}`,
    `delete table ip ${KUBE_PROXY_TABLE}`,
    `table ip ${KUBE_PROXY_TABLE} {`,
    ...renderChain('to_pods', 'type nat hook prerouting priority dstnat', served.map(renderDnatRule)),
    ...renderChain('no_such_port', 'type filter hook forward priority filter', rejectRules),
    // Masquerade so that a Pod on another node replies through this node. The client does not know Pod addresses.
    ...renderChain('way_back', 'type nat hook postrouting priority srcnat', ['ct status dnat masquerade']),
    '}\n',
  ].join('\n')
}

function renderChain(name: string, hook: string, rules: readonly string[]): string[] {
  return [`  chain ${name} {`, `    ${hook}; policy accept;`, ...rules.map((rule) => `    ${rule}`), '  }']
}

function renderDnatRule({ ip, protocol, port, backends }: ServiceFrontend): string {
  const choices = backends.map((backend, index) => `${index} : ${backend.ip} . ${backend.port}`).join(', ')
  const roundRobin = `numgen inc mod ${backends.length} map { ${choices} }`
  return `ip daddr ${ip} ${protocol.toLowerCase()} dport ${port} dnat ip to ${roundRobin}`
}
