// SPDX-License-Identifier: Apache-2.0
/** Checks for what a previous load balancer has left on our Services and on the nodes' interfaces. */

import * as v from 'valibot'
import { OTHER_LOAD_BALANCER_REASON } from '../../findings/catalogue.ts'
import { createFinding, type Finding } from '../../findings/finding.ts'
import { findCondition, type KubeObject } from '../../lib/kube-object.ts'
import { quoteShellArgument } from '../../lib/shell-argument.ts'
import { formatList } from '../../model/message-format.ts'
import { parseInterfaceAddresses, parseReportedNetworks } from '../../model/node/node-network.ts'
import { ServiceSpecFields } from '../../model/object-schemas.ts'
import { parseIp } from '../../net/ip.ts'
import { isIpInCidrPrefix, parseCidr } from '../../net/prefix.ts'
import type { ClusterSnapshot } from './check.ts'
import { listLiveSpeakerStates } from './speaker-reports.ts'

/** The condition that Cilium's LB IPAM puts on the Services that it handles, under its current and its former name. */
const CILIUM_CONDITIONS = ['cilium.io/IPAMRequestSatisfied', 'io.cilium/lb-ipam-request-satisfied']
/** Maximum number of Services in one suggested command. After it has run, the next ones are suggested. */
const MAX_PATCHED_SERVICES = 50
/** Time after which a finalizer is no longer expected to be removed by a load balancer that is still cleaning up. */
const CLEANUP_TIMEOUT_MS = 600_000

/** Returns a finding for each leftover finalizer and condition, and for each node that has a Service's address. */
export function findLeftovers(snapshot: ClusterSnapshot): readonly Finding[] {
  const { overview, serviceObjects = [], nowMs } = snapshot
  // The controller has taken a Service over once the Service has a pool or an error code.
  const rows = overview.services.filter(({ pool, code }) => {
    const isTakenOver = Boolean(code ?? pool)
    return isTakenOver && code !== OTHER_LOAD_BALANCER_REASON
  })
  const keys = new Set(rows.map(({ service }) => service))
  const ours = serviceObjects.filter((object) => keys.has(formatKey(object)))

  // Services of other types are included if their deletion is stuck. A former LoadBalancer Service keeps its finalizer,
  // but nothing shows any more which load balancer it belonged to.
  const stuck = serviceObjects.filter(({ spec, metadata }) => {
    const deletingForMs = nowMs - Date.parse(metadata.deletionTimestamp ?? '')
    return deletingForMs > CLEANUP_TIMEOUT_MS && v.parse(ServiceSpecFields, spec).type !== 'LoadBalancer'
  })

  return [...findFinalizers([...ours, ...stuck]), ...findCiliumConditions(ours), ...findInterfaceAddresses(snapshot)]
}

/** Returns a finding for each finalizer. The cache keeps only those finalizers that other load balancers have set. */
function findFinalizers(services: readonly KubeObject[]): readonly Finding[] {
  const finalizers = new Set(services.flatMap(({ metadata }) => metadata.finalizers ?? []))

  return [...finalizers].map((finalizer) => {
    const affected = services.filter(({ metadata }) => metadata.finalizers?.includes(finalizer))
    const effect = affected.some(isDeleting) ? 'is blocking a deletion' : 'will block the deletion of the Service'
    const message =
      `The Service still has the finalizer ${finalizer} of another load balancer. The finalizer ${effect}. ` +
      'Turn that load balancer off, and then remove the finalizer.'

    // Unlike a JSON patch or a new list, this directive keeps the other finalizers even if they change meanwhile.
    const patch = { metadata: { '$deleteFromPrimitiveList/finalizers': [finalizer] } }
    return createFinding('leftoverFinalizer', message, buildPatchFix(affected, { patch }))
  })
}

/**
 * Cilium writes nothing while it agrees with our addresses, so its condition is the only sign that it may still run.
 */
function findCiliumConditions(services: readonly KubeObject[]): readonly Finding[] {
  return CILIUM_CONDITIONS.flatMap((type): readonly Finding[] => {
    // `findCondition` returns an empty object if the Service lacks the condition.
    const affected = services.filter((service) => 'type' in findCondition(service, type))
    if (affected.length === 0) return []

    const message =
      `The Service still has the status condition ${type}, which Cilium set. ` +
      "If Cilium's LB IPAM still runs, it will remove the Service's address whenever a Cilium pool changes. " +
      'Set enableLBIPAM=false in the Helm values of Cilium, restart its operator, and then remove the condition.'

    const patch = { status: { conditions: [{ type, $patch: 'delete' }] } }
    const fix = buildPatchFix(affected, { patch, flags: ['--subresource=status'] })
    return [createFinding('leftoverCondition', message, fix)]
  })
}

/**
 * Builds the commands that apply a strategic merge patch to the first MAX_PATCHED_SERVICES Services. The Services that
 * are being deleted come first. `concerns` lists all Services.
 */
function buildPatchFix(
  services: readonly KubeObject[],
  { patch, flags = [] }: Readonly<{ patch: object; flags?: readonly string[] }>,
): Pick<Finding, 'fix' | 'concerns'> {
  const sorted = [...services.filter(isDeleting), ...services.filter((service) => !isDeleting(service))]
  const byNamespace = Map.groupBy(sorted.slice(0, MAX_PATCHED_SERVICES), ({ metadata }) => metadata.namespace)

  const commands = Array.from(byNamespace, ([namespace, objects]) => {
    const names = objects.map(({ metadata }) => metadata.name)
    const words = ['kubectl', '-n', namespace, 'patch', 'service', ...names, ...flags, '-p', JSON.stringify(patch)]
    return words.map(quoteShellArgument).join(' ')
  })

  return { fix: commands.join(' && '), concerns: sorted.map((object) => `Service ${formatKey(object)}` as const) }
}

/** Returns a finding for each node on whose interfaces another program has left the address of one of our Services. */
function findInterfaceAddresses(snapshot: ClusterSnapshot): readonly Finding[] {
  const { nodes, poolIndex } = snapshot.lintContext.draft.model
  const uses = snapshot.overview.services
    .filter(({ state, code }) => state !== 'AddressInUse' && code !== OTHER_LOAD_BALANCER_REASON)
    .flatMap(({ service, addresses }) => addresses.map((address) => ({ service, address })))
  const usesByAddress = Map.groupBy(uses, ({ address }) => address)

  // A speaker may be compromised, so its report must not yield a command that removes the address of a node.
  const nodeAddresses = new Set(snapshot.overview.nodes.flatMap(({ addresses }) => addresses))
  const states = listLiveSpeakerStates(snapshot)
  const networks = states
    .flatMap(({ status }) => parseReportedNetworks(status))
    .flatMap(({ prefix }) => parseCidr(prefix) ?? [])
  const interfaceAddresses = states.flatMap(({ status }) => parseInterfaceAddresses(status))
  const holders = Map.groupBy(interfaceAddresses, ({ address }) => address)

  const isLeftover = (address: string) => {
    if (!usesByAddress.has(address)) return false
    const ip = parseIp(address)
    if (!ip || !poolIndex.find(ip) || nodeAddresses.has(address)) return false

    const areNetworksUnknown = networks.length === 0
    if (areNetworksUnknown || networks.some((network) => isIpInCidrPrefix(network, ip))) return true

    // An address outside the nodes' networks may be a floating address, which a hosting provider routes to one node at
    // a time. All nodes have such an address on purpose, so it is a leftover only if just one of several nodes has it.
    return states.length > 1 && holders.get(address)?.length === 1
  }

  return states.flatMap((state): readonly Finding[] => {
    const { node } = state
    const found = parseInterfaceAddresses(state.status).filter(({ address }) => isLeftover(address))
    if (found.length === 0 || !nodes.has(node)) return []

    const places = formatList(found.map(({ address, interface: link }) => `${address} on ${link}`))
    const message =
      `${node} has a Service's address on its own interface: ${places}. ` +
      'The node therefore answers for the address even while another node announces the Service. ' +
      "If this is the node's own address or the VIP of the API server, give the Service another address. " +
      `Otherwise, turn off the program that added the address, such as kube-vip, and remove the address on ${node}.`

    // `ip address del` would need the prefix length, which speakers do not report.
    const commands = found.map(
      ({ address, interface: link }) => `ip address flush dev ${quoteShellArgument(link)} to ${address}`,
    )
    const services = new Set(found.flatMap(({ address }) => usesByAddress.get(address) ?? []).map((use) => use.service))
    const concerns = [`Node ${node}` as const, ...services.values().map((service) => `Service ${service}` as const)]
    return [createFinding('leftoverAddress', message, { fix: commands.join(' && '), concerns })]
  })
}

function isDeleting({ metadata }: KubeObject): boolean {
  return metadata.deletionTimestamp !== undefined
}

function formatKey({ metadata }: KubeObject): string {
  return `${metadata.namespace}/${metadata.name}`
}
