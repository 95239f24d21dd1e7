// SPDX-License-Identifier: Apache-2.0
/** Models the address-related fields of the Service that each Gateway API controller creates for a Gateway. */
import type { Manifest } from '../../lab/cluster/api-client.ts'
import { service } from '../../lab/cluster/objects.ts'
import { fieldAt, listAt, textAt, textsOf } from '../../src/lib/unchecked.ts'

/**
 * Describes how a Gateway controller maps spec.addresses to its Service. `status` means that it writes them to the
 * Service status.
 */
type Habit = (ips: readonly string[]) => Readonly<{ spec?: object; annotations?: object; status?: true }>

export const NGINX_CLASS = 'gateway.nginx.org/nginx-gateway-controller'

export const HABITS = {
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
} as const satisfies Record<string, Habit>

/** Returns the Service for a stored Gateway, and the status that the Gateway controller then writes, if any. */
export function serviceFor(
  { metadata, spec }: Manifest,
  habit: Habit,
): Readonly<{ made: Manifest; status: object | null }> {
  const ips = listAt(spec, 'addresses').map((address) => textAt(address, 'value'))
  const own = ips.length === 0 ? {} : habit(ips)
  const ports = listAt(spec, 'listeners').map((one) => ({ name: textAt(one, 'name'), port: fieldAt(one, 'port') }))
  const annotations = { ...textsOf(fieldAt(spec, 'infrastructure', 'annotations')), ...own.annotations }
  const made = service(metadata.name, { ports, ...own.spec }, { annotations })
  return { made, status: own.status ? { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } } : null }
}
