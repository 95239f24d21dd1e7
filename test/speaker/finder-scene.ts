// SPDX-License-Identifier: Apache-2.0
/** Fixture for a speaker with connection forwarding on in-memory objects. Node `node-N` has the address 192.168.1.N. */
import { Responder } from '../../src/l2/responder.ts'
import { type Clock, systemClock } from '../../src/lib/clock.ts'
import { createLog } from '../../src/lib/log.ts'
import type { KubeObject } from '../../src/lib/object.ts'
import { Finder, type FinderOptions } from '../../src/programs/speaker/connections/finder.ts'
import { createForwardingHooks } from '../../src/programs/speaker/connections/forwarding-hooks.ts'
import { Speaker } from '../../src/programs/speaker/speaker.ts'
import { l2, NAMESPACE, node, pool } from '../model/objects.ts'
import { buildLink } from '../sim/link-builder.ts'
import { MemoryObjects } from '../sim/memory-objects.ts'
import { SimReflex } from '../sim/neighbor-reflex.ts'
import { SimLinks } from '../sim/wire.ts'

export const UPLINK = buildLink({ addresses: [{ address: '192.168.1.1', prefixBits: 24 }] })

/**
 * Builds the Service `default/web-N` with externalTrafficPolicy Local, and an EndpointSlice with one Pod on each given
 * node.
 */
export function served(number: number, nodes: readonly number[]): readonly [KubeObject, KubeObject] {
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

/** Creates the speaker of node-1 with connection forwarding enabled, without starting it. */
export function finderScene(nodes: number, rules: FinderOptions['rules'], clock: Clock = systemClock) {
  const objects = new MemoryObjects()
  objects.apply(pool('a', ['10.0.0.0/16']), l2('a'))
  for (let at = 1; at <= nodes; at++) {
    objects.apply(node(`node-${at}`, {}, { addresses: [{ type: 'InternalIP', address: `192.168.1.${at}` }] }))
  }
  const [links, log] = [new SimLinks([UPLINK]), createLog('error', () => {})]
  const responder = new Responder({ reflex: new SimReflex(), links, clock, log, excludeInterfaces: [] })
  const strictLinks = new Set<string>()
  const kernel = { isStrict: (link: string) => strictLinks.has(link), defaultLink: () => UPLINK.name }
  const finder = new Finder({
    node: 'node-1',
    finds: true,
    rules,
    links,
    excludeInterfaces: [],
    kernel,
    presence: null,
    clock,
  })
  const settings = {
    namespace: NAMESPACE,
    node: 'node-1',
    classes: [],
    ignoreExcludeLabel: false,
    drainOnCordon: false,
  }
  const speaker = new Speaker({ ...settings, source: objects.open(), responder, log, ...createForwardingHooks(finder) })
  return { objects, links, strictLinks, finder, speaker }
}
