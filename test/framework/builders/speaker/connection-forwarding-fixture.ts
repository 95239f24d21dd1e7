// SPDX-License-Identifier: Apache-2.0
/** Fixture for a speaker with connection forwarding on in-memory objects. Node `node-N` has the address 192.168.1.N. */

import {
  ForwardingRuleSync,
  type ForwardingRuleSyncOptions,
} from '../../../../src/features/forwarding/speaker/rule-sync.ts'
import { L2Responder } from '../../../../src/l2/responder.ts'
import { systemClock } from '../../../../src/lib/clock.ts'
import type { KubeObject } from '../../../../src/lib/kube-object.ts'
import { createLog, type Log } from '../../../../src/lib/log.ts'
import type { NftablesAgentClient } from '../../../../src/nftables-agent/agent-client.ts'
import type { BgpAnnouncer } from '../../../../src/speaker/bgp/bgp-announcer.ts'
import type { NftablesFeature } from '../../../../src/speaker/nftables/feature.ts'
import { FeaturePlanHooks } from '../../../../src/speaker/nftables/feature-plan-hooks.ts'
import { Speaker } from '../../../../src/speaker/reconciler.ts'
import { buildLink } from '../../fake/link-builder.ts'
import { MemoryApiServer } from '../../fake/memory-api-server.ts'
import { SimNeighborFastPath } from '../../fake/neighbor-fast-path.ts'
import { SimLinks } from '../../fake/network-links.ts'
import { buildL2Advertisement, buildNodeObject, buildPoolObject, NAMESPACE } from '../model/kube-objects.ts'

export const UPLINK = buildLink({ addresses: [{ address: '192.168.1.1', prefixBits: 24 }] })

/**
 * Builds the Service `default/web-N` with externalTrafficPolicy Local, and an EndpointSlice with one Pod on each given
 * node.
 */
export function buildLocalService(number: number, nodes: readonly number[]): readonly [KubeObject, KubeObject] {
  const name = `web-${number}`
  const metadata = { name, namespace: 'default', labels: { 'kubernetes.io/service-name': name }, annotations: {} }
  const ports = [{ port: 80 }, { port: 443, protocol: 'UDP' }]
  const spec = { type: 'LoadBalancer', externalTrafficPolicy: 'Local', ports }
  const status = { loadBalancer: { ingress: [{ ip: `10.0.${number >> 8}.${number & 255}` }] } }
  const endpoints = nodes.map((at) => ({ addresses: ['10.244.0.1'], nodeName: `node-${at}` }))

  return [
    { apiVersion: 'v1', kind: 'Service', metadata, spec, status },
    { apiVersion: 'discovery.k8s.io/v1', kind: 'EndpointSlice', metadata, endpoints },
  ]
}

/** An announcer with which the speaker plans BGP routes but sends none. */
export const IDLE_BGP_ANNOUNCER: BgpAnnouncer = {
  isDraining: false,
  listens: false,
  unusablePeers: new Map(),
  onChange() {},
  applyConfig() {},
  set() {},
  onInitialPlanComplete() {},
  onPlansApplied() {},
  stop: () => Promise.resolve(),
}

export type ForwardingFixtureOptions = Partial<
  Pick<
    ForwardingRuleSyncOptions,
    'clock' | 'isForwardingEnabled' | 'rejectsUnusedPorts' | 'reachability' | 'excludeInterfaces'
  > & {
    /** Creates further features of the nftables agent. */
    createFeatures(node: Readonly<{ links: SimLinks; responder: L2Responder; log: Log }>): readonly NftablesFeature[]
  }
>

/** Creates the speaker of node-1 with connection forwarding enabled, without starting it. */
export function createForwardingFixture(
  nodes: number,
  rules: ForwardingRuleSyncOptions['rules'] & Pick<NftablesAgentClient, 'start' | 'waitUntilWritten'>,
  { clock = systemClock, createFeatures, ...overrides }: ForwardingFixtureOptions = {},
) {
  const objects = new MemoryApiServer()
  objects.apply(buildPoolObject('a', ['10.0.0.0/16']), buildL2Advertisement('a'))
  for (let at = 1; at <= nodes; at++) {
    objects.apply(
      buildNodeObject(`node-${at}`, {}, { addresses: [{ type: 'InternalIP', address: `192.168.1.${at}` }] }),
    )
  }

  const links = new SimLinks([UPLINK])
  const log = createLog('error', () => {})
  const { excludeInterfaces = [] } = overrides
  const responder = new L2Responder({ fastPath: new SimNeighborFastPath(), links, clock, log, excludeInterfaces })

  const strictLinks = new Set<string>()
  const kernel = { isStrict: (link: string) => strictLinks.has(link), defaultLink: () => UPLINK.name }
  const finder = new ForwardingRuleSync({
    node: 'node-1',
    isForwardingEnabled: true,
    rejectsUnusedPorts: true,
    reachability: null,
    excludeInterfaces,
    ...overrides,
    rules,
    responder,
    links,
    kernel,
    clock,
  })

  const settings = {
    namespace: NAMESPACE,
    node: 'node-1',
    classes: [],
    ignoreExcludeLabel: false,
    countsEndpoints: true,
    drainOnCordon: false,
  }

  const otherFeatures = createFeatures?.({ links, responder, log }) ?? []
  const planHooks = new FeaturePlanHooks(rules, clock)
  for (const feature of [...otherFeatures, finder]) planHooks.add(feature)

  const speaker = new Speaker({
    ...settings,
    source: objects.createClient(),
    responder,
    bgpAnnouncer: IDLE_BGP_ANNOUNCER,
    log,
    planHooks,
  })

  return { objects, links, strictLinks, finder, otherFeatures, responder, speaker }
}
