// SPDX-License-Identifier: Apache-2.0
/** Checks for `metallb status` on Service specs and on the Pods behind the Services. */
import type { Finding } from '../../../advice/finding.ts'
import { type Backends, remarksOn, withPods } from '../../../advice/pods.ts'
import type { ServiceRow } from '../../../advice/status-document.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { annotation, unknownAnnotations } from '../../../model/annotations.ts'
import type { Service } from '../../../model/service.ts'
import type { ControllerView } from '../controller.ts'
import type { ServiceEntry } from '../services.ts'

/** Returns whether the Service has both an address and a Pod selector, so that clients can reach Pods through it. */
export function hasPods({ service, held }: ServiceEntry): boolean {
  return held.ips.length > 0 && Object.keys(service.podSelector).length > 0
}

/**
 * Returns the Services whose Pods can be checked, in priority order: `focus`, then unannounced Services, then the most
 * recently changed.
 */
export function worthALook({ services }: ControllerView, focus: string | undefined): readonly KubeObject[] {
  const rank = ({ service, held }: ServiceEntry) =>
    service.key === focus ? 2 : Number(held.announced?.status === 'False')
  return [...services.values()]
    .filter(hasPods)
    .toSorted((a, b) => rank(b) - rank(a) || version(b) - version(a))
    .map(({ object }) => object)
}

function version({ object }: ServiceEntry): number {
  return Number(object.metadata.resourceVersion) || 0
}

/** Returns the status row of a Service with the findings about its Pods and source ranges added. */
export function withBackends(row: ServiceRow, all: ReadonlyMap<string, Backends>, view: ControllerView): ServiceRow {
  const behind = all.get(row.service)
  const remarks = remarksOn(view.services.get(row.service)?.object.spec, behind)
  const told = withPods(row, behind, view.configuration.model?.nodes.values() ?? [])
  return remarks.length === 0 ? told : { ...told, remarks }
}

/** Returns findings for Service annotations and labels that resemble MetalLB's but have no effect. */
export function misspeltIn({ services }: ControllerView): readonly Finding[] {
  return [...services.values()].flatMap(({ service }) =>
    service.type === 'LoadBalancer' ? misspeltOf(service) : wrongTypeOf(service),
  )
}

/**
 * Returns a finding if a Service that is not a LoadBalancer requests an address. Services with externalIPs already have
 * one and are exempt.
 */
function wrongTypeOf(service: Service): readonly Finding[] {
  const wish = (['loadBalancerIPs', 'address-pool'] as const).find((name) => annotation(service, name))
  if (wish === undefined || service.externalIps.length > 0) return []
  const message = `a Service of type ${service.type} gets no address; set spec.type: LoadBalancer, or remove the annotation ${wish}`
  return [{ code: 'notLoadBalancer', severity: 'warning', message, fix: '', concerns: [`Service ${service.key}`] }]
}

/**
 * Caches the findings per Service, because the UI polls constantly and a tenant controls how many keys must be
 * compared.
 */
const MISSPELT = new WeakMap<Service, readonly Finding[]>()

function misspeltOf(service: Service): readonly Finding[] {
  const found =
    MISSPELT.get(service) ??
    unknownAnnotations(service, 3).map(({ message }): Finding => {
      return { code: 'unknownAnnotation', severity: 'warning', message, fix: '', concerns: [`Service ${service.key}`] }
    })
  MISSPELT.set(service, found)
  return found
}
