// SPDX-License-Identifier: Apache-2.0
/** Simulates the switch with the generated objects, and compares each Service with what it had before. */

import { isDeepStrictEqual } from 'node:util'
import * as v from 'valibot'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import type { SimulatedService } from '../../../cli/simulate/allocation.ts'
import { type SimulationSettings, type StepSnapshot, simulate } from '../../../cli/simulate/simulation.ts'
import { compareStrings } from '../../../lib/compare.ts'
import { getObjectKey, type KubeObject } from '../../../lib/kube-object.ts'
import { toManifestObjects } from '../../../manifests/merge-objects.ts'
import { METALLB_KINDS, validateAgainstCrdSchema } from '../../../manifests/validate-against-crd.ts'
import { loadConfig } from '../../../model/config/load-config.ts'
import { EXCLUDE_FROM_LB_LABEL } from '../../../model/node/node.ts'
import { PeerPasswordFields, StringMap } from '../../../model/object-schemas.ts'
import { lenientObject, listOf, RawList, RawText } from '../../../model/schema.ts'
import { parseEndpointSlice } from '../../../model/service/endpoint-slice.ts'
import { formatIp } from '../../../net/ip.ts'
import { type AnnouncementChange, compareAnnouncements } from './compare-announcements.ts'
import { formatInputProblem } from './source-field.ts'
import type { SourceService } from './source-services.ts'
import type { Manifest, Protocol, Translation } from './translation.ts'

/** A Service whose address would change. `to` is empty if it would have none. */
export type AddressChange = Readonly<{ service: string; from: string[]; to: readonly string[]; reason: string }>

export type SwitchOutcome = Readonly<{
  changes: readonly AddressChange[]
  unannounced: readonly AnnouncementChange[]
  widened: readonly AnnouncementChange[]
  /** Whether the speakers need --ignore-exclude-lb to announce what the old load balancer did. */
  needsExcludedNodes: boolean
}>

type SwitchSettings = Pick<SimulationSettings, 'compatibility' | 'features'>

/** With these annotations, Cilium serves a Service only on the matching nodes. The first overrides the second. */
export const CILIUM_NODE_ANNOTATIONS = ['service.cilium.io/node-selector', 'service.cilium.io/node']

const PROTOCOL_NAMES = { layer2: 'ARP or NDP', bgp: 'BGP' }

/** Returns what the switch would change. Throws a usage error if the resulting configuration is invalid. */
export function simulateSwitch(translation: Translation, settings: SwitchSettings): SwitchOutcome {
  const objects = listSimulatedObjects(translation)
  const services = translation.services.toSorted((a, b) => compareStrings(a.service.key, b.service.key))
  const run = (flags: Readonly<{ ignoreExcludeLabel?: true }> = {}) => {
    const snapshot = runSimulation(translation, objects, { ...settings, ...flags })
    const unannounced = services.flatMap((before) => findLostAnnouncements(translation, before, snapshot))
    return { snapshot, unannounced }
  }

  // The speakers need --ignore-exclude-lb only if fewer announcements are lost with that flag.
  const withoutFlag = run()
  const hasExcludedNode = translation.nodes.some(({ metadata }) => EXCLUDE_FROM_LB_LABEL in metadata.labels)
  const mayFlagHelp = hasExcludedNode && withoutFlag.unannounced.length > 0
  const withFlag = mayFlagHelp ? run({ ignoreExcludeLabel: true }) : withoutFlag
  const needsExcludedNodes = withFlag.unannounced.length < withoutFlag.unannounced.length
  const { snapshot, unannounced } = needsExcludedNodes ? withFlag : withoutFlag

  const changes = services.flatMap((before) => compareAddresses(translation, before, snapshot) ?? [])
  const changed = new Set(changes.map(({ service }) => service))
  // The remaining comparisons concern only the Services that we handle and that keep their addresses.
  const kept = services.filter(({ service, addresses }) => {
    return addresses.length > 0 && !changed.has(service.key) && snapshot.services.get(service.key)?.handled
  })
  changes.push(...simulateRecreation(translation, kept, { objects, settings }))

  const { model } = loadConfig(objects, { namespace: translation.input.namespace })
  // Null means that --ignore-exclude-lb is not given.
  const ignoreExcludeLabel = needsExcludedNodes ? true : null
  const handled = services.filter(
    ({ service }) => service.type === 'LoadBalancer' && snapshot.services.get(service.key)?.handled,
  )
  const widened = [
    ...compareAnnouncements(translation, kept, { model, ignoreExcludeLabel }),
    ...handled.flatMap(findNodeExposure),
  ]
  return { changes, unannounced, widened, needsExcludedNodes }
}

/**
 * Reports a Service that Cilium's data plane serves only on some nodes. The speakers would also elect the others, and
 * the outage would begin only when an ARP entry expires.
 */
function findNodeExposure({ service, addresses }: SourceService): readonly AnnouncementChange[] {
  const key = CILIUM_NODE_ANNOTATIONS.find((candidate) => Object.hasOwn(service.annotations, candidate))
  if (key === undefined) return []

  const reason = `Cilium serves it only on the nodes that ${key} selects, but any node could announce it; give it an advertisement of its own with the same nodeSelectors`
  return [{ service: service.key, addresses: addresses.map(formatIp), reason }]
}

/**
 * Returns the address changes that would follow if Services were deleted and created again. `kept` has the Services
 * that keep their addresses in the switch. Of these, only the Services that request an address are recreated.
 */
function simulateRecreation(
  translation: Translation,
  kept: readonly SourceService[],
  { objects, settings }: Readonly<{ objects: readonly KubeObject[]; settings: SwitchSettings }>,
): readonly AddressChange[] {
  const requesting = kept.filter(({ hasRequest }) => hasRequest)
  if (requesting.length === 0) return []

  // A recreated Service has an empty status, so it must get its address through its request.
  const services = kept.map(({ root: { object }, hasRequest }) => (hasRequest ? { ...object, status: {} } : object))
  const others = objects.filter(({ kind }) => kind !== 'Service' && kind !== 'EndpointSlice')
  const snapshot = runSimulation(translation, [...others, ...services], settings)

  return requesting.flatMap((before) => {
    const after = snapshot.services.get(before.service.key)
    if (!after || keepsAddresses(before, after)) return []
    const reason = `when the Service is recreated: ${explainChange(translation, before, after)}`
    return { service: before.service.key, from: before.addresses.map(formatIp), to: after.ips, reason }
  })
}

/**
 * Simulates a cluster that has `objects`, in one step. Throws a usage error if the configuration has an error. A
 * warning about a generated object becomes a note on the field from which that object was translated.
 */
function runSimulation(
  translation: Translation,
  objects: readonly KubeObject[],
  settings: SwitchSettings & Readonly<{ ignoreExcludeLabel?: true }>,
): StepSnapshot {
  const { namespace, locate } = translation.input
  const step = { ...toManifestObjects(objects), locate }
  const { problems, snapshot } = simulate([{ objects: step, deletions: [] }], {
    ignoreExcludeLabel: null,
    ...settings,
    namespace,
    classes: translation.classes,
    speakers: null,
    interfaces: new Map(),
    networks: new Map(),
    prefersReady: true,
  })

  for (const problem of problems) {
    const { kind, name } = problem.object
    const source = translation.findSource(kind, name)
    const message = `${kind} ${name}: ${problem.message}`

    if (problem.severity === 'error') {
      if (source) source.fail(`cannot be translated into a valid ${message}`)
      if (METALLB_KINDS.has(kind)) throw createUsageError(formatInputProblem(problem))
    } else if (source) {
      translation.review(source, message)
    }
  }
  return snapshot
}

/**
 * Returns the generated objects and those of the input, with stand-ins for absent Nodes, endpoints and Secrets. A
 * generated object replaces an existing one of the same kind and name, which adds a note if their specs differ.
 */
function listSimulatedObjects(translation: Translation): readonly KubeObject[] {
  const { objects, namespace } = translation.input
  const generated = translation.listManifests().map((manifest) => validateManifest(translation, manifest))

  const existing = objects.filter(({ kind }) => METALLB_KINDS.has(kind))
  for (const object of existing) {
    const { kind, metadata, spec } = object
    const replacement = generated.find((candidate) => getObjectKey(candidate) === getObjectKey(object))
    if (replacement && !isDeepStrictEqual(replacement.spec, spec)) {
      translation.reviewInput(`${kind} ${metadata.name} exists with another spec, which the output replaces`)
    }
  }

  const configByKey = new Map([...existing, ...generated].map((object) => [getObjectKey(object), object]))
  const config = [...configByKey.values()]
  const secrets = buildStandInSecrets(config, namespace)

  const nodes = translation.nodes.length > 0 ? translation.nodes : buildStandInNodes(config)

  // A Service without an endpoint that can serve is idle, and gets stand-in endpoints instead of its own slices.
  const slices = objects.filter((object) => {
    return object.kind === 'EndpointSlice' && parseEndpointSlice(object)?.endpoints.some(({ canServe }) => canServe)
  })
  const served = new Set(slices.map((slice) => parseEndpointSlice(slice)?.service))
  const idle = translation.services.filter(({ service }) => !served.has(service.key))

  return [
    ...config,
    ...secrets,
    ...nodes,
    ...slices,
    ...idle.map((service) => buildStandInEndpoints(service, nodes)),
    ...objects.filter(({ kind }) => kind === 'Namespace'),
    ...translation.services.map(({ root }) => root.object),
  ]
}

/** Converts a generated manifest into an object. Throws a usage error about its source field if it is invalid. */
function validateManifest(translation: Translation, { kind, apiVersion, metadata, spec }: Manifest): KubeObject {
  const result = validateAgainstCrdSchema(buildObject(apiVersion, kind, metadata, { spec }))
  if (result.ok) return result.object

  const reasons = result.problems.map(({ field, message }) => `${field}: ${message}`).join('; ')
  translation.findSource(kind, metadata.name)?.fail(`cannot be translated into a valid ${kind}: ${reasons}`)
  return result.rest
}

/** Returns a Secret with a dummy password for each BGPPeer that refers to one. */
function buildStandInSecrets(config: readonly KubeObject[], namespace: string): readonly KubeObject[] {
  return config.flatMap(({ spec }) => {
    const { name, key } = v.parse(PeerPasswordFields, spec).passwordSecret
    if (name === '') return []

    const stringData = { [key || 'password']: 'unknown' }
    return buildObject('v1', 'Secret', { name, namespace }, { stringData })
  })
}

function buildObject(apiVersion: string, kind: string, metadata: object, sections: object = {}): KubeObject {
  return {
    apiVersion,
    kind,
    metadata: { name: '', namespace: '', labels: {}, annotations: {}, ...metadata },
    ...sections,
  }
}

const Selector = lenientObject({
  matchLabels: StringMap,
  matchExpressions: listOf(lenientObject({ key: RawText, operator: RawText, values: RawList })),
})
const NodeSelection = lenientObject({ nodeSelectors: RawList })

/** Returns a Node for each node selector, so that absent Nodes do not look like lost announcements. */
function buildStandInNodes(config: readonly KubeObject[]): readonly KubeObject[] {
  const selectors = config.flatMap(({ spec }) => v.parse(NodeSelection, spec).nodeSelectors)

  // The empty selector adds a Node without labels.
  return [{}, ...selectors].map((selector, index) => {
    const { matchLabels, matchExpressions } = v.parse(Selector, selector)
    const labels = { ...matchLabels }
    for (const { key, operator, values } of matchExpressions) {
      const firstValue = typeof values[0] === 'string' ? values[0] : ''
      if (operator === 'In' || operator === 'Exists') labels[key] = firstValue
    }
    return buildObject('v1', 'Node', { name: `node-${index + 1}`, labels })
  })
}

/** Returns ready endpoints for a Service, because one that is idle today must be announced when it has Pods again. */
function buildStandInEndpoints({ service }: SourceService, nodes: readonly KubeObject[]): KubeObject {
  const { name, namespace, externalTrafficPolicy } = service
  const hosts = externalTrafficPolicy === 'Local' ? nodes : nodes.slice(0, 1)
  // The addresses only need to be distinct: 10.0.0.0, 10.0.0.1 and so on.
  const endpoints = hosts.map(({ metadata }, index) => ({
    addresses: [`10.0.${index >> 8}.${index & 255}`],
    nodeName: metadata.name,
  }))

  const metadata = { name: `${name}.stand-in`, namespace, labels: { 'kubernetes.io/service-name': name } }
  return buildObject('discovery.k8s.io/v1', 'EndpointSlice', metadata, { addressType: 'IPv4', endpoints })
}

/** Without any pool, a Service keeps its addresses only until the first pool is created. */
function listLastingAddresses({ ips, error }: SimulatedService): readonly string[] {
  return error?.code === 'noPools' ? [] : ips
}

function keepsAddresses({ addresses }: SourceService, after: SimulatedService): boolean {
  return addresses.length > 0 && addresses.every((ip) => listLastingAddresses(after).includes(formatIp(ip)))
}

/**
 * Returns the announcements of a Service that the switch would end: those of its externalIPs, and each protocol that no
 * longer announces the addresses that it keeps. A change of its addresses is reported by `compareAddresses` instead.
 */
function findLostAnnouncements(
  translation: Translation,
  before: SourceService,
  snapshot: StepSnapshot,
): readonly AnnouncementChange[] {
  const { service } = before
  const after = snapshot.services.get(service.key)
  const lost: AnnouncementChange[] = []

  const external = service.externalIps.filter((address) => !after?.ips.includes(address))
  if (external.length > 0 && translation.listOldProtocols(service, 'external').size > 0) {
    const reason = 'spec.externalIPs are not announced; request the address for a LoadBalancer Service instead'
    lost.push({ service: service.key, addresses: external, reason })
  }

  if (!after || !keepsAddresses(before, after)) return lost

  const newProtocols = snapshot.announcements.listProtocols(after)
  for (const protocol of translation.listOldProtocols(service, 'loadBalancer')) {
    // Any announcement replaces a protocol that has no equivalent.
    const isStillAnnounced = protocol === null ? newProtocols.length > 0 : newProtocols.includes(protocol)
    if (isStillAnnounced) continue

    const status = newProtocols.length === 0 ? snapshot.announcements.explainNotAnnounced(after) : null
    lost.push({ service: service.key, addresses: after.ips, reason: explainLostProtocol(protocol, status) })
  }
  return lost
}

/**
 * Says why a protocol is lost. A null `protocol` has no equivalent, and `status` is the result of
 * `explainNotAnnounced`.
 */
function explainLostProtocol(protocol: Protocol | null, status: Readonly<{ message: string }> | string | null): string {
  if (protocol === null) return 'only ARP, NDP and BGP exist'
  if (status && typeof status === 'object') return status.message
  return `no node would announce it with ${PROTOCOL_NAMES[protocol]}`
}

/** Returns the change of a Service's address. Smaller differences become notes. */
function compareAddresses(
  translation: Translation,
  before: SourceService,
  snapshot: StepSnapshot,
): AddressChange | null {
  const { service, root } = before
  const after = snapshot.services.get(service.key)
  if (!after?.handled) {
    const message = 'this class would not be handled; if the old load balancer serves it, add it to the Helm value'
    if (before.tool) translation.review(root.get('spec', 'loadBalancerClass'), `${message} loadBalancerClass`)
    return null
  }

  const from = before.addresses.map(formatIp)
  if (from.length > 0 && !keepsAddresses(before, after)) {
    return {
      service: service.key,
      from,
      to: listLastingAddresses(after),
      reason: explainChange(translation, before, after),
    }
  }

  if (after.error) {
    const outcome = from.length > 0 ? 'keeps its address, but with an error' : 'has no address, and would get none'
    translation.review(root, `${outcome}: ${after.error.message}`)
  } else if (from.length === 0 && service.type === 'LoadBalancer') {
    translation.review(root, 'has no address in the input, so it was not compared')
  }

  if (from.length === 0) return null
  const added = after.ips.filter((address) => !from.includes(address))
  if (added.length > 0) translation.review(root, `would also get ${added.join(', ')}`)

  const oldProtocols = translation.listOldProtocols(service, 'loadBalancer')
  if (oldProtocols.size === 0 && snapshot.announcements.listProtocols(after).length === 0) {
    translation.review(root, 'keeps its address, but nothing in the input announces it; add an advertisement')
  } else if (translation.oldAnnouncements.length === 0) {
    translation.reviewInput('the input does not say where the old load balancer announces, so that was not compared')
  }
  return null
}

function explainChange(translation: Translation, before: SourceService, after: SimulatedService): string {
  if (before.tool === 'k3s' && (!after.error || after.error.code === 'noPools')) {
    return "k3s ServiceLB uses the nodes' own addresses; update DNS records and port forwards"
  }
  if (before.usesDhcp) {
    return 'DHCP is not supported; reserve the address on the DHCP server, add it to a pool and request it'
  }

  const families = before.addresses.map(({ family }) => family)
  if (new Set(families).size < families.length) return 'a Service can have only one address of each family'

  const event = after.events.find(({ reason }) => reason === 'ClearAssignment')
  const cause = translation.changeReasons.get(before.service.key) ?? after.error?.message ?? event?.message
  return cause ?? 'its address is not the one that it requests'
}
