// SPDX-License-Identifier: Apache-2.0
/**
 * Generates clusters of Cilium, kube-vip and k3s for the property test of `metallb import`. Each scenario says by
 * construction which of its Services cannot keep their address, so the oracle uses no code of the allocator.
 */
import { createSeededRandom } from '../framework/seeded-random.ts'

const NAMESPACES = ['shop', 'blog', 'dns']
const NODE_ADDRESSES = ['192.168.9.11', '192.168.9.12', '192.168.9.13']
const CILIUM_IPS = 'lbipam.cilium.io/ips'
const SHARING_KEY = 'lbipam.cilium.io/sharing-key'
const CROSS_NAMESPACE = 'lbipam.cilium.io/sharing-cross-namespace'
const KUBE_VIP_IPS = 'kube-vip.io/loadbalancerIPs'

type StringMap = Record<string, string>
type ServiceOptions = Readonly<{
  namespace?: string
  labels?: StringMap
  annotations?: StringMap
  spec?: object
  /** The addresses in the status. Without any, the Service is a manifest that was not applied yet. */
  held?: readonly string[]
}>
/** The addresses `10.subnet.0.x` and `2001:db8:subnet::x`, and what a Service needs to get them. */
type Pool = Readonly<{ subnet: number; namespace: string; labels: StringMap }>

/** A cluster under construction. Services are created in the order in which they are added. */
export class GeneratedCluster {
  readonly objects: object[] = []
  /** Keys of the Services whose address must change. */
  readonly changing: string[] = []
  /** Keys of the Services that must be announced more widely. */
  readonly widening: string[] = []
  hasCiliumBgp = false
  readonly #random: () => number
  #services = 0
  // Addresses are taken from the top, so that a Service that moves does not take one that a manifest requests.
  #host = 120

  constructor(seed: number) {
    this.#random = createSeededRandom(seed)
    for (const [index, address] of NODE_ADDRESSES.entries()) {
      const status = { addresses: [{ type: 'InternalIP', address }] }
      this.add('v1', 'Node', { name: `node-${index}`, labels: { rack: `r${index % 2}` } }, { status })
    }
  }

  chance(probability = 0.5): boolean {
    return this.#random() < probability
  }

  pick<T>(items: readonly T[]): T {
    const item = items[Math.floor(this.#random() * items.length)]
    if (item === undefined) throw new RangeError('nothing to pick')
    return item
  }

  takeAddress(subnet: number, family: 4 | 6 = 4): string {
    return family === 4 ? `10.${subnet}.0.${this.#host--}` : `2001:db8:${subnet}::${this.#host--}`
  }

  add(apiVersion: string, kind: string, metadata: object, sections: object): void {
    // The order of the input must not matter.
    const position = Math.floor(this.#random() * (this.objects.length + 1))
    this.objects.splice(position, 0, { apiVersion, kind, metadata, ...sections })
  }

  /** Adds a Service with a port and Pods of its own, and returns its key. */
  addService({ namespace = 'shop', labels, annotations, spec, held = [] }: ServiceOptions): string {
    const index = ++this.#services
    const name = `${this.pick(['api', 'web', 'zoo'])}-${index}`
    const stored = held.length > 0 && { uid: name, creationTimestamp: new Date(index * 60_000).toISOString() }
    const sections = {
      spec: { type: 'LoadBalancer', selector: { app: name }, ports: [{ port: 1000 + index }], ...spec },
      ...(stored && { status: { loadBalancer: { ingress: held.map((ip) => ({ ip })) } } }),
    }
    this.add('v1', 'Service', { name, namespace, labels, annotations, ...stored }, sections)
    return `${namespace}/${name}`
  }

  addChangingService(options: ServiceOptions): void {
    this.changing.push(this.addService(options))
  }
}

type Scenario = (cluster: GeneratedCluster, pool: Pool) => void

const DUAL_STACK = { ipFamilyPolicy: 'RequireDualStack', ipFamilies: ['IPv4', 'IPv6'] }
const LOCAL = { externalTrafficPolicy: 'Local' }

const addServiceOfOtherClass: Scenario = (cluster) => {
  cluster.addService({ spec: { loadBalancerClass: 'example.com/other' }, held: [cluster.takeAddress(200)] })
}

const CILIUM_KEEPING: readonly Scenario[] = [
  addServiceOfOtherClass,
  (cluster, pool) => void cluster.addService({ ...pool, held: [cluster.takeAddress(pool.subnet)] }),
  (cluster, pool) => {
    const ip = cluster.takeAddress(pool.subnet)
    const annotations = { [cluster.pick([CILIUM_IPS, 'io.cilium/lb-ipam-ips'])]: ip }
    const spec = cluster.pick([{}, { loadBalancerIP: ip }, { loadBalancerClass: 'io.cilium/l2-announcer' }, LOCAL])
    const key = cluster.addService({ ...pool, annotations, spec, held: cluster.chance() ? [ip] : [] })
    if (cluster.hasCiliumBgp && 'loadBalancerClass' in spec) cluster.widening.push(key)
  },
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet), cluster.takeAddress(pool.subnet, 6)]
    const annotations = cluster.chance() ? { [CILIUM_IPS]: held.join() } : {}
    cluster.addService({ ...pool, annotations, spec: DUAL_STACK, held })
  },
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet)]
    for (const _ of [1, 2, 3]) cluster.addService({ ...pool, annotations: { [SHARING_KEY]: held.join() }, held })
  },
  (cluster) => {
    const held = [cluster.takeAddress(1)]
    for (const namespace of ['shop', 'blog']) {
      const annotations = { [SHARING_KEY]: held.join(), [CROSS_NAMESPACE]: cluster.pick(['*', 'blog,shop']) }
      cluster.addService({ namespace, annotations, held })
    }
  },
]

const CILIUM_CHANGING: readonly Scenario[] = [
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet), cluster.takeAddress(pool.subnet)]
    cluster.addChangingService({ ...pool, annotations: { [CILIUM_IPS]: held.join() }, held })
  },
  (cluster) => cluster.addChangingService({ held: [cluster.takeAddress(99)] }),
  (cluster) => cluster.addChangingService({ annotations: { [CILIUM_IPS]: cluster.takeAddress(99) } }),
  (cluster) => cluster.addChangingService({ namespace: 'blog', held: [cluster.takeAddress(2)] }),
  (cluster) => {
    const held = [cluster.takeAddress(2), cluster.takeAddress(1, 6)]
    cluster.addChangingService({ namespace: 'shop', spec: DUAL_STACK, held })
  },
  (cluster, pool) => {
    const [ip, other] = [cluster.takeAddress(pool.subnet), cluster.takeAddress(pool.subnet)]
    const annotations = { [CILIUM_IPS]: ip, 'metallb.io/loadBalancerIPs': other }
    cluster.addChangingService({ ...pool, annotations, held: [ip] })
  },
  (cluster) => {
    const held = [cluster.takeAddress(1)]
    cluster.addService({ namespace: 'shop', annotations: { [SHARING_KEY]: held.join() }, held })
    const annotations = { [SHARING_KEY]: held.join(), [CROSS_NAMESPACE]: '*' }
    cluster.addChangingService({ namespace: 'blog', annotations, held })
  },
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet)]
    const options = { ...pool, annotations: { [SHARING_KEY]: held.join() }, spec: LOCAL, held }
    cluster.addService(options)
    cluster.addChangingService(options)
  },
]

function addScenarios(
  cluster: GeneratedCluster,
  pools: Pool[],
  keeping: readonly Scenario[],
  changing: typeof keeping,
) {
  const count = (max: number) => Array.from({ length: cluster.pick([1, 2, max]) })
  for (const _ of count(7)) cluster.pick(keeping)(cluster, cluster.pick(pools))
  if (cluster.chance(0.4)) for (const _ of count(3)) cluster.pick(changing)(cluster, cluster.pick(pools))
}

function generateCilium(cluster: GeneratedCluster): void {
  const selectors = [
    undefined,
    { matchLabels: { 'io.kubernetes.service.namespace': 'shop' } },
    cluster.pick([
      { matchLabels: { tier: 'edge' } },
      { matchExpressions: [{ key: 'io.kubernetes.service.namespace', operator: 'NotIn', values: ['blog'] }] },
    ]),
  ]
  const pools = selectors.map((serviceSelector, index): Pool => {
    const subnet = index + 1
    const range = { start: `10.${subnet}.0.10`, stop: `10.${subnet}.0.125` }
    const ipv4 = cluster.pick([{ cidr: `10.${subnet}.0.0/24` }, { cidr: `10.${subnet}.0.0/25` }, range])
    const ipv6 = { cidr: `2001:db8:${subnet}::/112` }
    const spec = { serviceSelector, disabled: cluster.chance(0.1), allowFirstLastIPs: cluster.pick(['Yes', 'No']) }
    for (const [part, blocks] of (cluster.chance() ? [[ipv4, ipv6]] : [[ipv4], [ipv6]]).entries()) {
      const apiVersion = cluster.pick(['cilium.io/v2', 'cilium.io/v2alpha1'])
      cluster.add(apiVersion, 'CiliumLoadBalancerIPPool', { name: `p${subnet}-${part}` }, { spec: { ...spec, blocks } })
    }
    return { subnet, namespace: subnet === 1 ? cluster.pick(NAMESPACES) : 'shop', labels: { tier: 'edge' } }
  })
  const nodeSelector = cluster.pick([{}, { matchLabels: { rack: 'r1' } }])
  const serviceSelector = cluster.pick([{}, { matchLabels: { tier: 'edge' } }])
  const neighbors = [{ peerAddress: '192.168.9.1/32', peerASN: 64_501 }]
  const [kind, spec] = cluster.chance()
    ? ['CiliumL2AnnouncementPolicy', { nodeSelector, serviceSelector, loadBalancerIPs: true }]
    : ['CiliumBGPPeeringPolicy', { nodeSelector, virtualRouters: [{ localASN: 64_500, serviceSelector, neighbors }] }]
  cluster.add('cilium.io/v2alpha1', kind, { name: 'policy' }, { spec })
  cluster.hasCiliumBgp = kind === 'CiliumBGPPeeringPolicy'
  addScenarios(cluster, pools, CILIUM_KEEPING, CILIUM_CHANGING)
}

function requestFromKubeVip(cluster: GeneratedCluster, held: readonly string[], spec: object = {}): ServiceOptions {
  const legacy = cluster.chance() && { loadBalancerIP: held[0] }
  return { annotations: { [KUBE_VIP_IPS]: held.join() }, spec: { ...legacy, ...spec }, held }
}

const KUBE_VIP_KEEPING: readonly Scenario[] = [
  addServiceOfOtherClass,
  (cluster, pool) => {
    const request = requestFromKubeVip(cluster, [cluster.takeAddress(pool.subnet)], cluster.pick([{}, LOCAL]))
    cluster.addService({ ...pool, ...request, ...(cluster.chance() && { held: [] }) })
  },
  (cluster, pool) => {
    const ip = cluster.takeAddress(pool.subnet)
    const spec = { loadBalancerIP: ip, ...(cluster.chance() && { loadBalancerClass: 'kube-vip.io/kube-vip-class' }) }
    cluster.addService({ ...pool, spec, held: [ip] })
  },
  // kube-vip announces any address: one outside of all pools, or in the pool of another namespace.
  (cluster) => {
    const request = requestFromKubeVip(cluster, [cluster.takeAddress(cluster.pick([2, 99]))])
    cluster.addService({ namespace: 'blog', ...request })
  },
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet), cluster.takeAddress(cluster.pick([pool.subnet, 99]), 6)]
    cluster.addService({ ...pool, ...requestFromKubeVip(cluster, held, DUAL_STACK) })
  },
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet)]
    for (const _ of [1, 2, 3]) cluster.addService({ ...pool, ...requestFromKubeVip(cluster, held) })
  },
]

const KUBE_VIP_CHANGING: readonly Scenario[] = [
  (cluster) =>
    cluster.addChangingService({ ...requestFromKubeVip(cluster, ['0.0.0.0']), held: [cluster.takeAddress(77)] }),
  (cluster) => cluster.addChangingService(requestFromKubeVip(cluster, [cluster.pick(NODE_ADDRESSES)])),
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet), cluster.takeAddress(pool.subnet)]
    cluster.addChangingService({ ...pool, ...requestFromKubeVip(cluster, held) })
  },
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet)]
    cluster.addService({ ...requestFromKubeVip(cluster, held), namespace: 'shop' })
    cluster.addChangingService({ ...requestFromKubeVip(cluster, held), namespace: 'dns' })
  },
  (cluster, pool) => {
    const held = [cluster.takeAddress(pool.subnet)]
    const spec = cluster.pick([LOCAL, { ports: [{ port: 80 }] }])
    cluster.addService({ ...pool, ...requestFromKubeVip(cluster, held, spec) })
    cluster.addChangingService({ ...pool, ...requestFromKubeVip(cluster, held, spec) })
  },
]

function generateKubeVip(cluster: GeneratedCluster): void {
  const pools = ['global', 'shop'].map((scope, index) => ({ scope, subnet: index + 1, namespace: 'shop', labels: {} }))
  const entries = pools.map(({ scope, subnet }) =>
    cluster.chance()
      ? [`cidr-${scope}`, `10.${subnet}.0.0/24,2001:db8:${subnet}::/112`]
      : [`range-${scope}`, `10.${subnet}.0.10-10.${subnet}.0.125`],
  )
  const data = { ...Object.fromEntries(entries), 'skip-end-ips-in-cidr': String(cluster.chance()) }
  if (cluster.chance(0.7)) cluster.add('v1', 'ConfigMap', { name: 'kubevip', namespace: 'kube-system' }, { data })
  const mode = cluster.chance() ? { vip_arp: 'true' } : { bgp_enable: 'true', bgp_peers: '192.168.9.1:64501::false' }
  const env = Object.entries({ svc_enable: 'true', ...mode }).map(([name, value]) => ({ name, value }))
  const spec = { template: { spec: { containers: [{ name: 'vip', image: 'ghcr.io/kube-vip/kube-vip:v1.0.1', env }] } } }
  cluster.add('apps/v1', 'DaemonSet', { name: 'kube-vip', namespace: 'kube-system' }, { spec })
  addScenarios(cluster, pools, KUBE_VIP_KEEPING, KUBE_VIP_CHANGING)
}

/** A Service of ServiceLB changes unless it is pending, for example because its host port is taken. */
function generateK3s(cluster: GeneratedCluster): void {
  const addDaemonSet = (key: string): void => {
    const [svcnamespace, svcname] = key.split('/')
    const labels = {
      'svccontroller.k3s.cattle.io/svcname': svcname,
      'svccontroller.k3s.cattle.io/svcnamespace': svcnamespace,
    }
    cluster.add('apps/v1', 'DaemonSet', { name: `svclb-${svcname}`, namespace: 'kube-system', labels }, {})
  }
  if (cluster.chance()) {
    cluster.add('metallb.io/v1beta1', 'IPAddressPool', { name: 'lan' }, { spec: { addresses: ['10.1.0.0/24'] } })
  }
  addDaemonSet(cluster.addService({}))
  const addServed: Scenario = () => {
    cluster.addChangingService({
      namespace: cluster.pick(NAMESPACES),
      held: NODE_ADDRESSES.slice(cluster.pick([0, 1, 2])),
    })
    if (cluster.chance()) addDaemonSet(cluster.changing.at(-1) ?? '')
  }
  addScenarios(cluster, [{ subnet: 1, namespace: 'shop', labels: {} }], [addServiceOfOtherClass], [addServed])
}

export const CLUSTER_GENERATORS = { cilium: generateCilium, 'kube-vip': generateKubeVip, k3s: generateK3s }
