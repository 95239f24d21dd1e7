// SPDX-License-Identifier: Apache-2.0
/** Defines the types of a parsed Kubernetes Service. `parseService` in service.ts creates these values. */

import type { SizeLimitedField } from '../../lib/cached-field-size-limits.ts'
import type { IpFamily } from '../../net/ip.ts'
import type { Labels } from '../label-selector.ts'
import type { Endpoint } from './endpoint-slice.ts'

/** Another load balancer whose annotations and classes --compatibility makes this one honor (compatibility.ts). */
export type CompatibilityMode = 'cilium' | 'kube-vip'

export type ServicePort = Readonly<{ protocol: string; port: number }>

/**
 * The fields of a Service that speakers cache, which are all that is needed to decide which node announces it. The
 * addresses in `ingress` and in annotations are not validated.
 */
export type SpeakerCachedService = Readonly<{
  /** `namespace/name`, as in MetalLB. Also used as a tie-breaker. */
  key: string
  /**
   * Texts that stand in for the Service's key and first address in the messages of an announcement plan. The messages
   * can then be used as templates.
   */
  placeholders?: Readonly<{ key: string; ip: string }>
  namespace: string
  name: string
  labels: Labels
  annotations: Readonly<Record<string, string>>
  /** metadata.creationTimestamp in milliseconds since the Unix epoch; 0 if it is missing. */
  createdMs: number
  type: string
  loadBalancerClass: string | null
  externalTrafficPolicy: 'Cluster' | 'Local'
  /** Set if spec.sessionAffinity is `ClientIP`. */
  hasAffinity?: true
  healthCheckNodePort: number | null
  /**
   * The Service's spec.ports. In a cluster, a speaker caches only the ports that it needs for data path probes,
   * connection forwarding and traffic metrics.
   */
  ports: readonly ServicePort[]
  /** spec.loadBalancerSourceRanges, not validated; absent if empty. */
  sourceRanges?: readonly string[]
  /** status.loadBalancer.ingress. `ip` is '' for an entry that has only a hostname. */
  ingress: readonly Readonly<{ ip: string }>[]
  /** The fields that exceeded their size limits and are therefore empty or incomplete. Absent if there are none. */
  truncated?: readonly SizeLimitedField[]
  /** The value of --compatibility with which the Service was parsed. Absent if that is empty. */
  compatibility?: readonly CompatibilityMode[]
}>

export type ServiceWithEndpoints = Readonly<{ service: SpeakerCachedService; endpoints: readonly Endpoint[] }>

/** A Service with the additional fields that the controller needs to allocate its addresses. */
export type Service = SpeakerCachedService &
  Readonly<{
    /** metadata.resourceVersion, used to determine which Service changed last; '' in hand-written manifests. */
    version: string
    ipFamilyPolicy: 'SingleStack' | 'PreferDualStack' | 'RequireDualStack'
    /** spec.ipFamilies as written; the first one is the primary family. */
    ipFamilies: readonly IpFamily[]
    /**
     * The IP families of spec.clusterIPs in order, or those that the API server would assign. Empty if none is assigned
     * yet.
     */
    clusterFamilies: readonly IpFamily[]
    /** Whether spec.clusterIP is `None`. */
    headless: boolean
    /** spec.selector. With externalTrafficPolicy Local, it limits which Services may share an address with this one. */
    podSelector: Labels
    /** The deprecated spec.loadBalancerIP; '' if unset. */
    loadBalancerIp: string
    /** The first entries of spec.externalIPs (their number is limited), not validated. */
    externalIps: readonly string[]
  }>
