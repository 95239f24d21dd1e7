// SPDX-License-Identifier: Apache-2.0
import {
  bgpResources,
  formatKubeVipPodSpec,
  type ImportCase,
  kubeVip,
  LAN,
  l2Policy,
  node,
  object,
  RANGE,
  registerImportCases,
  service,
} from '../../../../test/framework/builders/import-cases.ts'

const ARP = { vip_arp: 'true', vip_interface: 'eth0' }
const BGP = { bgp_enable: 'true', bgp_peers: '10.0.0.1:1' }
const WEB = service('web', '10.1.0.10')
const ROLE = 'node-role.kubernetes.io/control-plane'
const kubeVipOfClass = (name: string, variables: object, rest = '') =>
  kubeVip({ lb_class_only: 'true', lb_class_name: `x.org/${name}`, ...variables }, rest).replace('kube-vip', name)
const CLASS_SERVICES = ['a', 'b'].map((name, at) => service(name, `10.1.0.1${at}`, `loadBalancerClass: x.org/${name}`))
const controlPlaneNode = (name: string, ip: string) => node(name, `kubernetes.io/hostname: ${name}, ${ROLE}: ""`, ip)
const staticPod = (name: string, variables: object) =>
  object('v1', 'Pod', `kube-vip-${name}`, `spec: ${formatKubeVipPodSpec(variables, `nodeName: ${name}`)}`)

const CASES: readonly ImportCase[] = [
  {
    name: 'announces each class of kube-vip only on its interface, and nothing for a class without Services',
    input: [
      RANGE,
      ...CLASS_SERVICES,
      ...['a', 'b', 'c'].map((name) => kubeVipOfClass(name, { ...ARP, vip_interface: name })),
    ],
    specs: {
      'IPAddressPool kube-vip-x-org-a': 'addresses: [10.1.0.10/32], autoAssign: false',
      'IPAddressPool kube-vip-global': 'addresses: [10.1.0.12-10.1.0.20], autoAssign: false',
      'L2Advertisement kube-vip': 'ipAddressPools: [kube-vip-x-org-a], interfaces: [a]',
      'L2Advertisement kube-vip-2': 'ipAddressPools: [kube-vip-x-org-b], interfaces: [b]',
      'L2Advertisement kube-vip-3': 'null',
    },
    report: [/To review:.*new Services must request their pool/s, /default\/c .*gets no advertisement/],
  },
  {
    name: 'advertises each class of kube-vip to a common peer only from its nodes',
    input: [...CLASS_SERVICES, ...['a', 'b'].map((name) => kubeVipOfClass(name, BGP, `nodeSelector: {rack: ${name}}`))],
    specs: {
      'BGPAdvertisement kube-vip-2':
        'ipAddressPools: [kube-vip-x-org-b], peers: [kube-vip-10-0-0-1], nodeSelectors: [{matchLabels: {rack: b}}]',
    },
  },
  ...[
    {
      cause: 'the interface of another Service',
      input: [RANGE, kubeVip(ARP), service('dmz, annotations: {kube-vip.io/serviceInterface: eth1}', '10.1.0.11')],
      where: 'on eth1',
    },
    {
      cause: 'an unnamed interface beside that of another class',
      input: [kubeVip({ vip_arp: 'true' }), kubeVipOfClass('a', ARP)],
      where: 'on all interfaces',
    },
    {
      cause: 'an unnamed interface beside that of another Service',
      input: [
        RANGE,
        kubeVip({ vip_arp: 'true' }),
        service('dmz, annotations: {kube-vip.io/serviceInterface: eth1}', '10.1.0.11'),
      ],
      where: 'on all interfaces',
    },
    { cause: 'svc_namespace', input: [RANGE, kubeVip({ ...ARP, svc_namespace: 'shop' })], where: 'on eth0' },
    {
      cause: 'an existing advertisement',
      input: [RANGE, kubeVip(ARP), object('metallb.io/v1beta1', 'L2Advertisement', 'all', 'spec: {}')],
      where: 'on all interfaces',
    },
    {
      cause: "Cilium's interface pattern",
      input: [LAN, l2Policy("interfaces: ['^eth.+']")],
      where: 'on all interfaces',
    },
    {
      cause: "the address family of Cilium's peer",
      input: [LAN, ...bgpResources('', 'selector: {}').map((text) => text.replace('ipv4', 'ipv6'))],
      where: 'to peer 10.0.0.1',
    },
  ].map(({ cause, input, where }) => ({
    name: `fails if an announcement widens because of ${cause}`,
    input: [...input, WEB, node('n1', '', '10.0.1.1')],
    report: [new RegExp(`more widely:.*default/web: 10.1.0.10: newly announced ${where} by n1\n`, 's')],
    status: 1,
  })),
  {
    name: 'names tainted nodes as not compared',
    input: [kubeVip(ARP), WEB, object('v1', 'Node', 'edge', 'spec: {taints: [{key: edge, effect: NoSchedule}]}')],
    report: [/taints of edge were not compared.*speaker.tolerations/],
  },
  {
    name: 'names a node that stops announcing',
    input: [
      kubeVip(ARP),
      WEB,
      node('a', 'node.kubernetes.io/exclude-from-external-load-balancers: ""', '10.0.1.1'),
      node('b', '', '10.0.1.2'),
    ],
    report: [/10.1.0.10 would no longer be announced on eth0 by a\n/],
  },
  ...[
    'values: {service: {annotations: {kube-vip.io/loadbalancerIPs: 10.1.0.80}}}',
    'values: {service: {annotations: {lbipam.cilium.io/ips: 10.1.0.80}}}',
    'values: {service: {loadBalancerIP: 10.1.0.80}}',
    String.raw`values: "service:\n  type: LoadBalancer\n"`,
  ].map((spec) => ({
    name: `names a HelmRelease with ${spec} as not compared`,
    input: [kubeVip(ARP), WEB, object('helm.toolkit.fluxcd.io/v2', 'HelmRelease', 'proxy', `spec: {${spec}}`)],
    report: [/HelmRelease default\/proxy .* not compared/],
  })),
  {
    name: 'names a file of Helm values and a Service without an address as not compared',
    input: [RANGE, 'service: {type: LoadBalancer}\n', WEB.replace(/status.*/, '')],
    report: [/in.yaml .* not compared/, /default\/web: has no address .* not compared/],
  },
  {
    name: 'names what stops without kube-vip, with the values that restore it',
    input: [kubeVip(ARP), WEB],
    report: [
      /--set 'speaker.ping=true'/,
      /speaker\.gratuitousARPInterval/,
      /speaker.layer2.failback=manual/,
      /^(?!.*rejectUnusedPorts)/s,
    ],
  },
  {
    name: 'names the value that keeps unused ports from looping after kube-vip with BGP',
    input: [kubeVip({ ...ARP, ...BGP }), WEB],
    report: [/--set 'speaker.rejectUnusedPorts=true'/, /unused ports loop/],
  },
  {
    name: 'selects the control-plane role for static Pods on exactly these nodes',
    input: [WEB, controlPlaneNode('a', '10.0.1.1'), node('w', '', '10.0.1.2'), staticPod('a', { ...ARP, ...BGP })],
    specs: {
      'L2Advertisement kube-vip': `ipAddressPools: [kube-vip-static], interfaces: [eth0], nodeSelectors: [{matchExpressions: [{key: ${ROLE}, operator: Exists}]}]`,
    },
    report: [/^(?!.*hostname)/s],
  },
  {
    name: 'says that it selects the nodes of other static Pods by name',
    input: [WEB, controlPlaneNode('a', '10.0.1.1'), controlPlaneNode('b', '10.0.1.2'), staticPod('a', ARP)],
    report: [/L2Advertisement kube-vip selects nodes by kubernetes.io\/hostname/],
  },
  {
    name: "does not name kube-vip's unused settings",
    input: [WEB, kubeVip({ ...ARP, dhcp_mode: 'ipv4', bgp_as: '1', egress_podcidr: '10.244.0.0/16' })],
    report: [/^(?!.*No equivalent)/s],
  },
  {
    name: "does not name Cilium's unused settings, ping, or Helm values without a load balancer",
    input: [
      WEB,
      LAN,
      l2Policy("externalIPs: true, interfaces: ['.*']"),
      'service: {type: ClusterIP, loadBalancerIP: ""}\n',
    ],
    report: [/^(?!.*(?:No equivalent|ping|not compared))/s],
  },
]

registerImportCases(CASES)
