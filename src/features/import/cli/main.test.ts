// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parse } from 'yaml'
import {
  bgpResources,
  cilium,
  configMap,
  formatKubeVipPodSpec,
  type ImportCase,
  kubeVip,
  LAN,
  l2Policy,
  node,
  object,
  PASSWORD,
  pool,
  RANGE,
  registerImportCases,
  run,
  service,
} from '../../../../test/framework/builders/import-cases.ts'
import { runCommandLine } from '../../../../test/framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'
import { type ApiResource, CONFIG_MAPS, DAEMON_SETS, defineResource, SERVICES } from '../../../kube/api-resources.ts'

const CASES: readonly ImportCase[] = [
  {
    name: 'accepts a ClusterIP Service with two definitions',
    input: [LAN, ...[80, 81].map((port) => object('v1', 'Service', 'db', `spec: {ports: [{port: ${port}}]}`))],
  },
  {
    name: 'accepts objects that are repeated unchanged',
    input: [LAN, LAN, l2Policy(''), service('web', '10.1.0.12'), service('web', '10.1.0.12')],
  },
  {
    name: 'reserves the ends of CIDRs, but not those of ranges and /31s',
    input: [pool('allowFirstLastIPs: "No", blocks: [{cidr: 10.1.0.0/28}, {cidr: 10.2.0.0/31}, {start: 10.3.0.0}]')],
    specs: { 'IPAddressPool lan': 'addresses: [10.1.0.1-10.1.0.14, 10.2.0.0/31, 10.3.0.0/32]' },
    report: [/--set 'compatibility=\{cilium\}'/],
  },
  {
    name: "takes the default of allowFirstLastIPs from Cilium's version",
    input: [
      pool('blocks: [{cidr: 10.1.0.0/28}]'),
      object('apps/v1', 'DaemonSet', 'cilium', 'spec: {template: {spec: {containers: [{image: "cilium:v1.15.7"}]}}}'),
    ],
    specs: { 'IPAddressPool lan': 'addresses: [10.1.0.1-10.1.0.14]' },
  },
  {
    name: 'says which default of allowFirstLastIPs it assumes',
    input: [pool('cidrs: [{cidr: 10.1.0.0/28}]', 'old'), pool('blocks: [{cidr: 10.2.0.0/28}]', 'new')],
    specs: { 'IPAddressPool old': 'addresses: [10.1.0.1-10.1.0.14]', 'IPAddressPool new': 'addresses: [10.2.0.0/28]' },
    report: [/old spec.allowFirstLastIPs: .* No is assumed/, /new spec.allowFirstLastIPs: .* Yes is assumed/],
  },
  {
    name: 'gives the addresses of conflicting pools to the older one',
    input: [
      pool('blocks: [{start: 10.1.0.5, stop: 10.1.0.30}]', 'a, creationTimestamp: "2025-02-01T00:00:00Z"'),
      pool('blocks: [{start: 10.1.0.1, stop: 10.1.0.9}]', 'b, creationTimestamp: "2025-01-01T00:00:00Z"'),
    ],
    specs: { 'IPAddressPool a': 'addresses: [10.1.0.10-10.1.0.30], autoAssign: false' },
    report: [/a: overlaps pool b/],
  },
  {
    name: 'translates the selectors of a pool, and names unknown fields',
    input: [
      pool(
        'blocks: [{start: 10.1.0.1, size: 3}], serviceSelector: {matchLabels: {io.kubernetes.service.namespace: shop, io.kubernetes.service.name: web, tier: a}}',
      ),
    ],
    specs: {
      'IPAddressPool lan':
        'addresses: [10.1.0.1/32], autoAssign: false, serviceAllocation: {namespaces: [shop], serviceSelectors: [{matchLabels: {tier: a}}]}',
    },
    report: [
      /: a pool cannot select a Service by name, so the pool gets autoAssign: false\. Existing Services keep their addresses\. Before you recreate one, give it the annotation metallb\.io\/address-pool$/m,
      /spec.blocks\[0\].size: this field is not translated/,
    ],
  },
  {
    name: 'translates interface patterns that are names',
    input: [LAN, l2Policy(String.raw`interfaces: ['^(eno1|lan)$', '^bond0\.7$', eth0]`)],
    specs: { 'L2Advertisement l2': 'ipAddressPools: [lan], interfaces: [eno1, lan, bond0.7, eth0]' },
  },
  ...['^eth[0-9]+', '^enp', 'enp1', '^eth.$'].map((pattern) => ({
    name: `uses all interfaces for the pattern ${pattern}`,
    input: [LAN, l2Policy(`interfaces: ['^eno1$', '${pattern}']`)],
    specs: { 'L2Advertisement l2': 'ipAddressPools: [lan]' },
    report: [/is a regular expression/],
  })),
  {
    name: 'names a Service that a namespace selector kept unannounced',
    input: [
      LAN,
      l2Policy('serviceSelector: {matchLabels: {io.kubernetes.service.namespace: a}}'),
      service('web', '10.1.0.10'),
    ],
    report: [/cannot select Services by namespace/, /default\/web: 10.1.0.10: newly announced on all interfaces/],
    status: 1,
  },
  {
    name: 'names external IPs that would no longer be announced',
    input: [LAN, l2Policy('externalIPs: true'), service('web', '10.1.0.10', 'externalIPs: [10.9.0.1]')],
    report: [
      /no longer be announced:\n {2}default\/web: 10.9.0.1: spec.externalIPs/,
      /0 of 1 LoadBalancer.*\n1 would no longer be announced/,
    ],
    status: 1,
  },
  {
    name: 'translates a CiliumBGPClusterConfig',
    input: [
      pool('allowFirstLastIPs: "No", blocks: [{cidr: 10.1.0.0/24}]'),
      service('web', '10.1.0.10'),
      ...bgpResources(
        'ebgpMultihop: 4, authSecretRef: tor, timers: {holdTimeSeconds: 9, keepAliveTimeSeconds: 3, connectRetryTimeSeconds: 5}, gracefulRestart: {enabled: true, restartTimeSeconds: 15}, transport: {peerPort: 1179, sourceInterface: lo}',
        'selector: {}, service: {addresses: [LoadBalancerIP], aggregationLengthIPv4: 24}, attributes: {localPreference: 50, communities: {standard: ["1:2", "65537"], wellKnown: [no-export], large: ["1:2:3"]}}',
      ),
    ],
    specs: {
      'IPAddressPool lan': 'addresses: [10.1.0.0/24], avoidBuggyIPs: true',
      'BGPPeer c-tor':
        'myASN: 64500, peerASN: 64501, peerAddress: 10.0.0.1, peerPort: 1179, ebgpMultiHop: true, holdTime: 9s, keepaliveTime: 3s, connectTime: 5s, gracefulRestart: {enabled: true, restartTime: 15s}, passwordSecret: {name: tor}',
      'BGPAdvertisement a':
        'ipAddressPools: [lan], peers: [c-tor], aggregationLength: 24, localPref: 50, communities: ["1:2", "1:1", "65535:65281", "large:1:2:3"]',
    },
    report: [
      /advertisements\[0\]: PodCIDR/,
      /transport.sourceInterface: this field/,
      /kubectl create secret generic tor/,
    ],
  },
  ...[
    { from: '10.0.0.1', to: '"fe80::1%eth0"', reason: /peers\[0\]: .*named interface/ },
    { from: '10.0.0.1', to: '"fe80::1", peerInterface: eth0', reason: /peers\[0\]: .*named interface/ },
    { from: 'peerAddress: 10.0.0.1', to: 'autoDiscovery: {mode: DefaultGateway}', reason: /peers\[0\]: .*discovered/ },
    { from: 'localASN: 64500', to: 'localPort: 179', reason: /peers\[0\]: .*no localASN/ },
  ].map(({ from, to, reason }) => ({
    name: `names a Cilium peer with ${to} in place of ${from} as having no equivalent`,
    input: [LAN, ...bgpResources('', 'selector: {}').map((text) => text.replace(from, to))],
    specs: { 'BGPPeer c-tor': 'null' },
    report: [reason],
  })),
  {
    name: 'drops an aggregate that is wider than its pool',
    input: [
      LAN,
      ...bgpResources('', 'selector: {}, service: {addresses: [LoadBalancerIP], aggregationLengthIPv4: 24}'),
    ],
    specs: { 'BGPAdvertisement a': 'ipAddressPools: [lan], peers: [c-tor]' },
    report: [/aggregationLengthIPv4: an aggregate must not be wider/],
  },
  ...[
    { name: 'gives overlapping advertisements the highest local preference', operator: 'Exists', localPref: 200 },
    { name: 'keeps the local preferences of disjoint advertisements', operator: 'DoesNotExist', localPref: 100 },
  ].map(({ name, operator, localPref }) => ({
    name,
    input: [
      LAN,
      service('web, labels: {a: b}', '10.1.0.10'),
      ...bgpResources(
        '',
        `selector: {matchLabels: {a: b}}, attributes: {localPreference: 100}}, {advertisementType: Service, selector: {matchExpressions: [{key: a, operator: ${operator}}]}, attributes: {localPreference: 200}`,
      ),
    ],
    specs: {
      'BGPAdvertisement a': `ipAddressPools: [lan], peers: [c-tor], serviceSelectors: [{matchLabels: {a: b}}], localPref: ${localPref}`,
    },
  })),
  {
    name: 'advertises nothing without a selector, like Cilium',
    input: [LAN, ...bgpResources('', 'service: {addresses: [LoadBalancerIP]}')],
    specs: { 'BGPAdvertisement a': 'null' },
  },
  {
    name: 'translates a CiliumBGPPeeringPolicy',
    input: [
      LAN,
      service('web', '10.1.0.10'),
      cilium(
        'BGPPeeringPolicy',
        'p',
        'nodeSelector: {matchLabels: {rack: a}}, virtualRouters: [{localASN: 64500, exportPodCIDR: true, serviceSelector: {matchExpressions: [{key: k, operator: NotIn, values: [never-used-value]}]}, neighbors: [{peerAddress: 10.0.0.1/24, peerASN: 64500, eBGPMultihopTTL: 5, advertisedPathAttributes: [{selectorType: CiliumLoadBalancerIPPool, localPreference: 150}]}]}]',
      ),
    ],
    specs: {
      'BGPPeer p-10-0-0-1':
        'myASN: 64500, peerASN: 64500, peerAddress: 10.0.0.1, nodeSelectors: [{matchLabels: {rack: a}}]',
      'BGPAdvertisement p': 'ipAddressPools: [lan], peers: [p-10-0-0-1], localPref: 150',
      'BGPAdvertisement p-10-0-0-1': 'ipAddressPools: [lan], peers: [p-10-0-0-1], localPref: 150',
    },
    report: [/exportPodCIDR: only load balancer addresses/],
  },
  {
    name: "translates the ConfigMap of kube-vip's cloud provider",
    input: [
      configMap(
        'cidr-global: 10.1.0.0/28, cidr-shop: 10.1.0.8/30, range-blog: 10.2.0.1-10.2.0.5, skip-end-ips-in-cidr: "true", search-order: desc, allow-share-global: "true", interface-shop: eth1',
      ),
      kubeVip({ vip_arp: 'true', vip_interface: 'eth9', vip_servicesinterface: 'eth0', enable_upnp: 'true' }),
    ],
    specs: {
      'IPAddressPool kube-vip-global': 'addresses: [10.1.0.1-10.1.0.8, 10.1.0.11-10.1.0.14]',
      'IPAddressPool kube-vip-shop': 'addresses: [10.1.0.9-10.1.0.10], serviceAllocation: {namespaces: [shop]}',
      'L2Advertisement kube-vip-eth0': 'ipAddressPools: [kube-vip-blog, kube-vip-global], interfaces: [eth0]',
      'L2Advertisement kube-vip-eth1': 'ipAddressPools: [kube-vip-shop], interfaces: [eth1]',
    },
    report: [/search-order/, /allow-share-global/, /range-blog: the cloud provider prefers cidr-global/, /UPnP/],
  },
  {
    name: 'derives a pool without a cloud provider, and keeps a custom class',
    input: [
      kubeVip({ vip_arp: 'true', lb_class_name: 'example.com/vip' }),
      service(
        'web, annotations: {kube-vip.io/egress: "true"}',
        '10.1.0.7',
        'loadBalancerIP: 10.1.0.7, loadBalancerClass: example.com/vip',
      ),
    ],
    specs: { 'IPAddressPool kube-vip-static': 'addresses: [10.1.0.7/32], autoAssign: false' },
    report: [/--set 'loadBalancerClass=example.com\/vip\\,none'/, /kube-vip.io\/egress"\]: egress/],
  },
  {
    name: 'keeps the VIP of the API server out of the pools',
    input: [RANGE, kubeVip({ vip_arp: 'true', cp_enable: 'true', address: '10.1.0.10' }), service('web', '10.1.0.10')],
    specs: { 'IPAddressPool kube-vip-global': 'addresses: [10.1.0.11-10.1.0.20]' },
    report: [/migrate-control-plane-vip\.md/, /default\/web: 10.1.0.10 -> 10.1.0.11: 10.1.0.10 is the VIP/],
    status: 1,
  },
  {
    name: 'names a stored ConfigMap that a tenant may have written',
    input: [RANGE.replace('kubevip', 'kubevip, namespace: shop, uid: a')],
    report: [/ConfigMap shop\/kubevip is outside of kube-system/],
  },
  {
    name: 'names DHCP and sharing across namespaces',
    input: [
      RANGE,
      service('lease', '10.7.0.9', 'loadBalancerIP: 0.0.0.0'),
      service('web, namespace: a', '10.1.0.10', 'loadBalancerIP: 10.1.0.10'),
      service('web, namespace: b', '10.1.0.10', 'loadBalancerIP: 10.1.0.10').replace('80', '81'),
    ],
    report: [/default\/lease: 10.7.0.9 -> none: DHCP/, /b\/web: 10.1.0.10 -> none: .*namespace/, /2 of 3/],
    status: 1,
  },
  {
    name: 'names the Services that keep their address only until they are recreated',
    input: [
      RANGE,
      service('lease, annotations: {kube-vip.io/loadbalancerIPs: 0.0.0.0}', '10.1.0.11'),
      service('both, annotations: {metallb.io/loadBalancerIPs: 10.1.0.12}', '10.1.0.12', 'loadBalancerIP: 10.1.0.12'),
      service('last, annotations: {kube-vip.io/loadbalancerIPs: "10.1.0.13,10.1.0.14"}', '10.1.0.14'),
      service('pinned', '10.1.0.15', 'loadBalancerIP: 10.1.0.15'),
      service('any', '10.1.0.16'),
    ],
    report: [
      /lease: 10.1.0.11 -> none: when the Service is recreated: DHCP/,
      /both: 10.1.0.12 -> none: when the Service is recreated: .* both set/,
      /last: 10.1.0.14 -> 10.1.0.13: when the Service is recreated/,
      /3 of 5/,
    ],
    status: 1,
  },
  {
    name: 'names a Service of the old load balancer whose class would not be handled',
    input: [RANGE, service('web, labels: {implementation: kube-vip}', '10.1.0.10', 'loadBalancerClass: a.example/b')],
    report: [/default\/web spec.loadBalancerClass: .*Helm value loadBalancerClass/],
  },
  {
    name: 'names the Service that is left out if the Services on an address have no common node',
    input: [
      LAN,
      ...['a', 'b'].flatMap((id, at) => [
        node(id, `id: ${id}`, `10.0.0.${at + 1}`),
        l2Policy(`nodeSelector: {matchLabels: {id: ${id}}}, serviceSelector: {matchLabels: {id: ${id}}}`).replace(
          'l2',
          id,
        ),
        service(`${id}, labels: {id: ${id}}, annotations: {lbipam.cilium.io/sharing-key: k}`, '10.1.0.10').replace(
          '80',
          `8${at}`,
        ),
      ]),
    ],
    report: [/default\/b: .*shares its address with Services that need other nodes/],
    status: 1,
  },
  ...['service.cilium.io/node', 'service.cilium.io/node-selector'].map((key) => ({
    name: `stops at a Service that Cilium serves only on the nodes of ${key}`,
    input: [LAN, l2Policy(''), service(`web, annotations: {${key}: edge}`, '10.1.0.12')],
    report: [new RegExp(`more widely:\n  default/web: 10.1.0.12: .* ${key} selects, .* nodeSelectors`)],
    status: 1,
  })),
  {
    name: "keeps Cilium's pools out of kube-vip's advertisements",
    input: [
      pool('blocks: [{start: 10.2.0.1}]'),
      RANGE,
      kubeVip({ vip_arp: 'true', bgp_enable: 'true', bgp_peers: '10.0.0.1:1' }),
    ],
    specs: {
      'L2Advertisement kube-vip': 'ipAddressPools: [kube-vip-global]',
      'BGPAdvertisement kube-vip': 'ipAddressPools: [kube-vip-global], peers: [kube-vip-10-0-0-1]',
    },
    report: [/kube-vip chose the interface itself, and L2Advertisement kube-vip uses the interfaces/],
  },
  {
    name: 'says that an address family without advertisements now gets routes',
    input: [
      pool('blocks: [{start: 10.1.0.1}, {start: "2001:db8::1"}]'),
      ...bgpResources('', 'selector: {}').map((text) => text.replace('families: [', '$&{afi: ipv6, safi: unicast}, ')),
    ],
    report: [/selected for only one address family/],
  },
  {
    name: 'names an object of the input that its output replaces',
    input: [LAN, object('metallb.io/v1beta1', 'IPAddressPool', 'lan', 'spec: {addresses: [10.7.0.0/24]}')],
    report: [/IPAddressPool lan exists with another spec/],
  },
  {
    name: 'lets the control-plane nodes announce if kube-vip ran only there',
    input: [
      RANGE,
      kubeVip({ vip_arp: 'true' }, 'nodeSelector: {role: cp}'),
      node('a', 'role: cp, node.kubernetes.io/exclude-from-external-load-balancers: ""', '10.0.0.1'),
      node('b', '', '10.0.0.2'),
      service('web', '10.1.0.10'),
    ],
    report: [/--set 'speaker.ignoreExcludeLB=true'/],
  },
  {
    name: "names the Services of kube-vip's routing table mode",
    input: [RANGE, kubeVip({ vip_routingtable: 'true' }), service('web', '10.1.0.10')],
    report: [/vip_routingtable/, /no longer be announced:\n {2}default\/web: 10.1.0.10/],
    status: 1,
  },
  {
    name: "translates kube-vip's BGP peers without their passwords",
    input: [
      RANGE,
      kubeVip({
        bgp_enable: 'true',
        bgp_as: '64500',
        bgp_hold_time: '15',
        bgp_routerid: '10.0.0.9',
        bgp_peers: `10.0.0.1:64501:${PASSWORD}:true,[2001:db8::1]:64502::false:1179`,
        bgp_peeraddress: '10.0.0.2',
        bgp_peerpass: PASSWORD,
      }),
    ],
    specs: {
      'BGPPeer kube-vip-10-0-0-1':
        'myASN: 64500, peerASN: 64501, peerAddress: 10.0.0.1, ebgpMultiHop: true, holdTime: 15s, passwordSecret: {name: kube-vip-10-0-0-1-password}',
      'BGPPeer kube-vip-2001-db8-1':
        'myASN: 64500, peerASN: 64502, peerAddress: "2001:db8::1", peerPort: 1179, holdTime: 15s, dualStackAddressFamily: true',
    },
    report: [/create secret generic kube-vip-10-0-0-2-password/, /bgp_routerid/],
  },
  {
    name: 'gives the static Pods of two nodes one BGPPeer',
    input: ['a', 'b'].flatMap((name, index) => [
      node(name, `kubernetes.io/hostname: ${name}`, `10.0.1.${index + 1}`),
      object(
        'v1',
        'Pod',
        `kube-vip-${name}`,
        `spec: ${formatKubeVipPodSpec({ bgp_enable: 'true', bgp_peers: '10.0.0.1:1' }, `nodeName: ${name}`)}`,
      ),
    ]),
    specs: {
      'BGPPeer kube-vip-10-0-0-1':
        'myASN: 65000, peerASN: 1, peerAddress: 10.0.0.1, nodeSelectors: [{matchLabels: {kubernetes.io/hostname: a}}, {matchLabels: {kubernetes.io/hostname: b}}]',
    },
  },
  {
    name: 'says once for all static Pods that kube-vip keeps its sessions if it advertises the VIP by BGP',
    input: ['a', 'b'].map((name) => {
      const variables = { bgp_enable: 'true', bgp_peers: '10.0.0.1:1', cp_enable: 'true' }
      return object('v1', 'Pod', `kube-vip-${name}`, `spec: ${formatKubeVipPodSpec(variables)}`)
    }),
    report: [/kube-vip-a: cp_enable: .*must keep its sessions/, /^(?!.*kube-vip-b)/s],
  },
  {
    name: 'lists the Services of k3s ServiceLB with their addresses from a pool in the input',
    input: [
      node('a', '', '10.0.0.1'),
      service('traefik', '10.0.0.1'),
      object('metallb.io/v1beta1', 'IPAddressPool', 'lan', 'spec: {addresses: [10.1.0.5-10.1.0.9]}'),
    ],
    specs: { 'IPAddressPool lan': 'null' },
    report: [/Found: k3s ServiceLB/, /default\/traefik: 10.0.0.1 -> 10.1.0.5: .*DNS records/],
    status: 1,
  },
  {
    name: 'names the reason why a Service of k3s ServiceLB would get no address',
    input: [
      node('a', '', '10.0.0.1'),
      service('mqtt', '10.0.0.1'),
      service('traefik', '10.0.0.1'),
      object('metallb.io/v1beta1', 'IPAddressPool', 'lan', 'spec: {addresses: [10.1.0.5/32]}'),
    ],
    report: [
      /default\/mqtt: 10.0.0.1 -> 10.1.0.5: .*DNS records/,
      /default\/traefik: 10.0.0.1 -> none: .*Pool lan is full/,
    ],
    status: 1,
  },
]

registerImportCases(CASES)

const MALFORMED_CASES = [
  {
    input: pool('blocks: [{cidr: 10.1.0.0/33}]'),
    error: /:9: CiliumLoadBalancerIPPool lan spec.blocks\[0\].cidr: "10/,
  },
  { input: pool('blocks: [{start: 10.1.0.9, stop: 10.1.0.1}]'), error: /:9: .*blocks\[0\]: the range starts above/ },
  { input: pool('blocks: 10.1.0.0/24'), error: /:9: .*spec.blocks: expected a list/ },
  { input: pool('blocks: [{cidr: "$(LAN)"}]'), error: /:9: .*substitute the placeholder/ },
  { input: pool('blocks: [{cidr: 10.1.0.0/24}'), error: /in.yaml:\d+: / },
  { input: pool('blocks: []', 'Lan'), error: /:8: .*metadata.name: / },
  {
    input: l2Policy('nodeSelector: {matchExpressions: [{key: a, operator: Is}]}'),
    error: /:9: .*nodeSelector: The operator/,
  },
  {
    input: configMap('range-global: 10.1.0.1'),
    error: /:9: ConfigMap kubevip data.range-global: "10.1.0.1" is not a range/,
  },
  {
    input: service('a, annotations: {lbipam.cilium.io/ips: x}', '10.1.0.1'),
    error: /:8: Service a .*ips"\]: "x" is not/,
  },
  { input: service('a', '10.1.0.1').replace('80', 'http'), error: /:9: Service a spec.ports\[0\].port: / },
  {
    input: kubeVip({ bgp_enable: 'true', bgp_peers: `10.0.0.1:1:a,${PASSWORD}` }),
    error: /:9: .*env\[2\].value: bgp_peers/,
  },
  { input: kubeVip({ bgp_enable: 'true', bgp_peers: Number(PASSWORD) }), error: /:9: .*env\[2\].value: expected text/ },
]
for (const { input, error } of MALFORMED_CASES) {
  test(`import prints nothing but the error ${error}`, async () => {
    const { status, stdout, stderr } = await run(['import'], [pool('blocks: [{start: 10.9.0.1}]', 'good'), input])
    assert.deepEqual({ status, stdout }, { status: 2, stdout: '' })
    assert.match(stderr, error)
    assert(!stderr.includes(PASSWORD))
  })
}

test('import fails if the input has nothing to import', async () => {
  const { status, stderr } = await run(['import'], [service('web', '10.1.0.1')])
  assert.match(stderr, /found no objects of Cilium/)
  assert.equal(status, 2)
})

test('import reads a cluster without writing to it or reading its Secrets', async () => {
  const context = new FakeCommandContext()
  const { api } = context.cluster
  const put = (resource: ApiResource, text: string): void => {
    const { metadata, ...rest } = parse(text)
    api.put(resource, { ...rest, metadata: { ...metadata, ...(resource.namespaced && { namespace: 'kube-system' }) } })
  }

  const pools = defineResource('cilium.io/v2alpha1', 'ciliumloadbalancerippools', 'CiliumLoadBalancerIPPool')
  put({ ...pools, namespaced: false }, pool('blocks: [{start: 10.2.0.1}]'))
  api.fail(({ path }) => path.startsWith('/apis/cilium.io/v2/'), 'notFound')
  put(CONFIG_MAPS, RANGE)
  put(DAEMON_SETS, kubeVip({ vip_arp: 'true' }))
  put(SERVICES, service('web', '10.1.0.12'))

  assert.equal(await runCommandLine(context, ['import', '-n', 'lb', '-o', 'json']), 0, context.stderr)

  const { helmValues, manifests, services } = JSON.parse(context.stdout)
  assert.deepEqual([helmValues, services], [{ compatibility: ['cilium', 'kube-vip'], 'speaker.ping': true }, 1])
  assert.deepEqual(
    manifests.map(({ metadata }: { metadata: object }) => metadata),
    ['kube-vip-global', 'lan', 'kube-vip'].map((name) => ({ name, namespace: 'lb' })),
  )
  assert(api.requests.every(({ method, path }) => method === 'GET' && !path.includes('secrets')))
})

test("import names the namespace of a cluster's malformed object, and says how to continue", async () => {
  const context = new FakeCommandContext()
  context.cluster.api.put(CONFIG_MAPS, {
    metadata: { name: 'kubevip', namespace: 'shop' },
    data: { 'range-global': 'x' },
  })
  assert.equal(await runCommandLine(context, ['import']), 2)
  assert.match(context.stderr, /ConfigMap shop\/kubevip data.range-global: "x" is not .*import from files/)
})

test('import rejects a pool or a LoadBalancer Service whose definitions differ', async () => {
  for (const other of [pool('blocks: [{start: 10.9.0.1}]'), service('web', '10.1.0.13')]) {
    const { status, stderr } = await run(['import'], [LAN, service('web', '10.1.0.12'), other])
    assert.equal(status, 2)
    assert.match(stderr, /is defined at/)
  }
})

test("import rejects two different definitions of kube-vip's ConfigMap", async () => {
  const input = ['10.1.0.0/28', '10.2.0.0/28'].map((cidr) => configMap(`cidr-global: ${cidr}`))
  assert.match((await run(['import'], input)).stderr, /kubevip is defined at/)
})
