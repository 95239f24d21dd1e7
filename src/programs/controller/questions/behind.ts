// SPDX-License-Identifier: Apache-2.0
/** What `status` finds in the Services themselves, and behind them. */
import type { Finding } from '../../../advice/finding.ts'
import { type Backends, remarksOn, withPods } from '../../../advice/pods.ts'
import type { ServiceRow } from '../../../advice/status-document.ts'
import type { KubeObject } from '../../../lib/object.ts'
import { annotation, unknownAnnotations } from '../../../model/annotations.ts'
import type { Service } from '../../../model/service.ts'
import type { ControllerView } from '../controller.ts'
import type { ServiceEntry } from '../services.ts'

/** Whether clients can reach Pods by this Service. */
export function hasPods({ service, held }: ServiceEntry): boolean {
  return held.ips.length > 0 && Object.keys(service.podSelector).length > 0
}

/** The Services whose Pods can be looked at: `focus`, then those that nobody announces, then those that changed last. */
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

/** The row with what is known about its Pods and its source ranges. */
export function withBackends(row: ServiceRow, all: ReadonlyMap<string, Backends>, view: ControllerView): ServiceRow {
  const behind = all.get(row.service)
  const remarks = remarksOn(view.services.get(row.service)?.object.spec, behind)
  const told = withPods(row, behind, view.configuration.model?.nodes.values() ?? [])
  return remarks.length === 0 ? told : { ...told, remarks }
}

/** Annotations and labels of our Services that look like ours and have no effect. */
export function misspeltIn({ services }: ControllerView): readonly Finding[] {
  return [...services.values()].flatMap(({ service }) =>
    service.type === 'LoadBalancer' ? misspeltOf(service) : wrongTypeOf(service),
  )
}

/** A Service of another type that asks for an address. With externalIPs, it has one already. */
function wrongTypeOf(service: Service): readonly Finding[] {
  const wish = (['loadBalancerIPs', 'address-pool'] as const).find((name) => annotation(service, name))
  if (wish === undefined || service.externalIps.length > 0) return []
  const message = `a Service of type ${service.type} gets no address; set spec.type: LoadBalancer, or remove the annotation ${wish}`
  return [{ code: 'notLoadBalancer', severity: 'warning', message, fix: '', concerns: [`Service ${service.key}`] }]
}

/** The page asks all the time, and a tenant decides how many keys have to be compared. */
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
