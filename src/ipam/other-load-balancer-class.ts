// SPDX-License-Identifier: Apache-2.0
/** Diagnoses LoadBalancer Services of a foreign loadBalancerClass that appear to rely on this load balancer. */

import type { ConfigModel } from '../model/config/config-model.ts'
import { quoteUserString } from '../model/message-format.ts'
import { findModeOfClass, formatCompatibilityHint } from '../model/service/compatibility.ts'
import {
  describeLoadBalancerClass,
  NO_LB_CLASS,
  type Service,
  selectOtherClassAddressesToAnnounce,
} from '../model/service/service.ts'
import {
  ALLOCATED_FROM_POOL_ANNOTATION_NAME,
  getAnnotation,
  stripAnnotationPrefix,
} from '../model/service/service-annotations.ts'
import { parseIp } from '../net/ip.ts'
import { createWarningEvent, type ServiceEvent } from './validate-existing-addresses.ts'

const NO_ADDRESS_IS_PROTECTED = () => false

/**
 * A problem of a Service with another loadBalancerClass. `annotation` is the MetalLB annotation that has no effect on
 * the Service. `annotation` is null if the problem is that the status has no address, or an address that is not
 * announced. `wasAllocatedHere` is set if this load balancer allocated the unannounced address.
 */
export type OtherClassServiceProblem = Readonly<{ annotation: string | null; message: string; wasAllocatedHere?: true }>

/**
 * Returns why a Service with another loadBalancerClass might not be served by any load balancer, and how to fix that.
 * Returns null if nothing suggests that the Service relies on this load balancer, or if a pool lists its class in
 * announceClasses.
 */
export function checkOtherClassService(
  service: Service,
  { pools, poolIndex }: ConfigModel,
): OtherClassServiceProblem | null {
  const className = service.loadBalancerClass ?? NO_LB_CLASS
  const notHandled = `This load balancer does not handle Services with ${describeLoadBalancerClass(service)}`
  // The class may be that of Cilium or kube-vip, whose Services this load balancer takes over with --compatibility.
  const mode = findModeOfClass(className)
  const hint = mode ? ` If this load balancer replaces ${mode}, ${formatCompatibilityHint(mode)} instead.` : ''

  // First, look for a pool address in the status that no speaker announces. Only the class matters here, not whether
  // the address belongs to another Service.
  const announced = selectOtherClassAddressesToAnnounce(service, poolIndex, NO_ADDRESS_IS_PROTECTED)?.ingress ?? []
  for (const { ip: address } of service.ingress) {
    const ip = parseIp(address)
    const pool = ip && poolIndex.find(ip)
    if (!pool || announced.some((item) => item.ip === address)) continue

    const isClassListed = pool.announceClasses.includes(className)
    if (!isClassListed && getAnnotation(service, ALLOCATED_FROM_POOL_ANNOTATION_NAME) === pool.name) {
      // The class of a Service is immutable, so it is this load balancer's classes that have changed.
      const message = `${notHandled} any more. The address was allocated here, but no speaker announces it now. Undo the change of the Helm value loadBalancerClass (--lb-class), or add ${quoteUserString(className)} to it.${hint}`
      return { annotation: null, message, wasAllocatedHere: true }
    }

    const unannounced = `no speaker announces ${address} of pool ${pool.name}`
    const message = isClassListed
      ? `The addresses of a Service must be in one pool, so ${unannounced}. Put both networks into one pool.`
      : `${notHandled}, so ${unannounced}. Add ${quoteUserString(className)} to spec.announceClasses of the pool.${hint}`
    return { annotation: null, message }
  }

  if (pools.some(({ announceClasses }) => announceClasses.includes(className))) return null

  // Then look for other signs that the Service is meant for this load balancer: it is pending with the class of Cilium
  // or kube-vip, or it has a MetalLB annotation.
  const annotation = Object.keys(service.annotations).find(isUserSetMetalLbAnnotation)
  if (mode && annotation === undefined && service.ingress.length === 0) {
    return {
      annotation: null,
      message: `${notHandled}, so it gets no address here. If this load balancer replaces ${mode}, ${formatCompatibilityHint(mode)}.`,
    }
  }

  if (annotation === undefined) return null
  const remediation = `Add ${quoteUserString(className)} to --lb-class, or to spec.announceClasses of the pool if another controller writes the address.${hint}`
  return {
    annotation,
    message: `${notHandled}, so annotation ${quoteUserString(annotation)} has no effect. ${remediation}`,
  }
}

/** Returns whether `key` is a MetalLB annotation other than the one that the controller writes. */
function isUserSetMetalLbAnnotation(key: string): boolean {
  const name = stripAnnotationPrefix(key)
  return name !== null && name !== ALLOCATED_FROM_POOL_ANNOTATION_NAME
}

/**
 * Returns whether a Service with another loadBalancerClass has no address and its class name suggests that the author
 * meant MetalLB.
 */
export function isLoadBalancerClassLikelyWrong(
  { ingress, loadBalancerClass: name }: Service,
  { pools }: Pick<ConfigModel, 'pools'>,
): boolean {
  if (ingress.length > 0 || name === null) return false
  return /metal+-?lb/i.test(name) && !pools.some(({ announceClasses }) => announceClasses.includes(name))
}

/** Returns a message that explains why a Service with another loadBalancerClass has no address, and how to fix that. */
export function explainOtherClassServicePending(service: Service): string {
  const remediation =
    service.loadBalancerClass === null
      ? 'create it again with one of the classes in --lb-class'
      : 'create it again without spec.loadBalancerClass or with a handled class, or add its class to --lb-class'
  return `This load balancer does not handle Services with ${describeLoadBalancerClass(service)}. No other controller has assigned this Service an address. To get one here, ${remediation}.`
}

/**
 * Returns a Warning event for a Service without an address whose class is just `metallb` or a variant spelling of it. A
 * longer class name gets no event, because a second installation may handle that class. Every new Service of that
 * installation would otherwise get a false warning before its address is assigned.
 */
export function listOtherClassEvents(service: Service, pools: ConfigModel['pools']): readonly ServiceEvent[] {
  const isProductName = /^metal+-?lb$/i.test(service.loadBalancerClass ?? '')
  if (!isProductName || !isLoadBalancerClassLikelyWrong(service, { pools })) return []
  return [createWarningEvent('otherClass', explainOtherClassServicePending(service))]
}
