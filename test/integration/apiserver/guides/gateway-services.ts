// SPDX-License-Identifier: Apache-2.0
/** Models the address-related fields of the Service that each Gateway API controller creates for a Gateway. */

import { getNestedField, getNestedList, getNestedString, toStringMap } from '../../../../src/lib/unstructured.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { buildService } from '../../../framework/apiserver/object-builders.ts'

/**
 * Describes how a Gateway controller maps spec.addresses to its Service. `status` means that it writes them to the
 * Service status.
 */
type GatewayQuirk = (ips: readonly string[]) => Readonly<{ spec?: object; annotations?: object; status?: true }>

export const NGINX_CLASS = 'gateway.nginx.org/nginx-gateway-controller'

export const GATEWAY_QUIRKS = {
  // istio/istio.io, pull request 10481
  istio: ([loadBalancerIP]) => ({ spec: { loadBalancerIP } }),
  // kgateway-dev/kgateway, SetLoadBalancerIPFromGateway
  kgateway: ([loadBalancerIP]) => ({ spec: { loadBalancerIP } }),
  // envoyproxy/gateway, pull requests 1322 and 2432
  envoy: (externalIPs) => ({ spec: { externalIPs, externalTrafficPolicy: 'Local' } }),
  // nginx/nginx-gateway-fabric, issues 5056, 5855 and 5963
  'nginx-2-6': (externalIPs) => ({ spec: { externalIPs } }),
  nginx: () => ({ spec: { loadBalancerClass: NGINX_CLASS }, status: true }),
  // cilium/cilium, Documentation/network/servicemesh/gateway-api/addresses.rst
  cilium: (ips) => ({ annotations: { 'io.cilium/lb-ipam-ips': ips.join() } }),
} as const satisfies Record<string, GatewayQuirk>

/** Returns the Service for a stored Gateway, and the status that the Gateway controller then writes, if any. */
export function buildGatewayService(
  { metadata, spec }: Manifest,
  quirk: GatewayQuirk,
): Readonly<{ made: Manifest; status: object | null }> {
  const ips = getNestedList(spec, 'addresses').map((address) => getNestedString(address, 'value'))
  const overrides = ips.length === 0 ? {} : quirk(ips)
  const ports = getNestedList(spec, 'listeners').map((one) => ({
    name: getNestedString(one, 'name'),
    port: getNestedField(one, 'port'),
  }))
  const annotations = {
    ...toStringMap(getNestedField(spec, 'infrastructure', 'annotations')),
    ...overrides.annotations,
  }
  const made = buildService(metadata.name, { ports, ...overrides.spec }, { annotations })
  return { made, status: overrides.status ? { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } } : null }
}
