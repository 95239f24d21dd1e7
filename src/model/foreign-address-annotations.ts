// SPDX-License-Identifier: Apache-2.0
/** Recognizes an address request in the annotation of another load balancer, which has no effect here. */
import { formatIp, parseIp } from '../net/ip.ts'
import { FLEET_ADDRESS_ANNOTATION } from './fleet-annotations.ts'
import type { PoolIndex } from './pool-index.ts'
import { RESERVATION_ANNOTATION } from './reservation.ts'
import { ANNOTATION_PREFIX, getAnnotation } from './service-annotations.ts'
import type { Service } from './service-types.ts'

/** The annotations with which Cilium, kube-vip, Calico, PureLB, OpenELB and LoxiLB are asked for addresses. */
export const FOREIGN_ADDRESS_ANNOTATIONS: readonly string[] = [
  'lbipam.cilium.io/ips',
  'io.cilium/lb-ipam-ips',
  'kube-vip.io/loadbalancerIPs',
  'projectcalico.org/loadBalancerIPs',
  'purelb.io/addresses',
  'eip.openelb.kubesphere.io/v1alpha1',
  'loxilb.io/staticIP',
]

/** A tenant writes the value. Two IPv6 addresses in a JSON list fit. */
const MAX_VALUE_CHARS = 128

/**
 * Returns the key of another load balancer's annotation that requests addresses of our pools, and a message that names
 * the annotation to write. Returns null if there is none, or if the Service makes a request that takes effect.
 */
export function findForeignAddressRequest(
  service: Pick<Service, 'annotations' | 'loadBalancerIp'>,
  pools: Pick<PoolIndex, 'find'>,
): Readonly<{ key: string; addresses: readonly string[]; message: string }> | null {
  const { annotations, loadBalancerIp } = service
  const requests = [RESERVATION_ANNOTATION, FLEET_ADDRESS_ANNOTATION].map((key) => annotations[key])
  if ([...requests, loadBalancerIp, getAnnotation(service, 'loadBalancerIPs')].some(Boolean)) return null
  for (const key of FOREIGN_ADDRESS_ANNOTATIONS) {
    const words = annotations[key]?.slice(0, MAX_VALUE_CHARS).split(/[\s,"[\]]+/) ?? []
    const ips = words.flatMap((word) => parseIp(word) ?? []).filter((ip) => pools.find(ip))
    if (ips.length === 0) continue
    const addresses = ips.map(formatIp)
    const annotation = `${ANNOTATION_PREFIX}loadBalancerIPs: ${addresses.join(',')}`
    return {
      key,
      addresses,
      message: `annotation ${key} is for another load balancer and has no effect here; write ${annotation}`,
    }
  }
  return null
}
