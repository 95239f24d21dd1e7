// SPDX-License-Identifier: Apache-2.0
/** Values that install the fleet controller. */
export const FLEET = 'enabled: true, cluster: a'
/** Values that install the fleet controller with a DNS server. */
export const DNS = `${FLEET}, dns: {enabled: true, zones: [lb.example.com], nameServers: {a: "192.0.2.53,2001:db8::53", b: 198.51.100.53}}`
/** Values that add a balancer to the fleet controller. */
export const BALANCER =
  'balancer: {enabled: true, address: "2001:db8::80", ports: {80: default/shop, 443: "default/shop.v2:8443"}}'
