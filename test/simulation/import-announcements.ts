// SPDX-License-Identifier: Apache-2.0
/**
 * Generates clusters with several kube-vip DaemonSets or Cilium policies, and evaluates the output of `metallb import`
 * without any code of the planner. An announcement is written `NODE INTERFACE` or `NODE PEER`.
 */
import type { ImportResult } from '../../src/features/import/cli/import-objects.ts'
import type { GeneratedCluster } from './import-clusters.ts'

const INTERFACES = ['eth0', 'eth1', 'wlan0']
const PEERS = ['192.168.9.1', '192.168.9.2']
const RACKS = { 'node-0': 'r0', 'node-1': 'r1', 'node-2': 'r0' }
const GROUPS = ['shop', 'blog', 'dns']

type Selector = Readonly<{ matchLabels: Readonly<Record<string, string>> }>
type Announced = Readonly<{ key: string; ip: string; group: string; announcements: readonly string[] }>
/** `isExact` says that our objects can express the old announcements, so that none may widen. */
type Generated = Readonly<{ services: readonly Announced[]; isExact: boolean }>

function selects(selectors: readonly Selector[] | undefined, key: string, value: string): boolean {
  return selectors?.some(({ matchLabels }) => (matchLabels[key] ?? value) === value) ?? true
}

function listAnnouncements(selectors: readonly Selector[] | undefined, targets: readonly string[]): readonly string[] {
  return Object.entries(RACKS).flatMap(([node, rack]) =>
    selects(selectors, 'rack', rack) ? targets.map((target) => `${node} ${target}`) : [],
  )
}

function pickAnnouncer(cluster: GeneratedCluster) {
  const isBgp = cluster.chance()
  const matchLabels = cluster.pick<Selector['matchLabels']>([{}, { rack: 'r0' }, { rack: 'r1' }])
  return { isBgp, nodeSelector: { matchLabels }, target: cluster.pick(isBgp ? PEERS : INTERFACES) }
}

function generateKubeVip(cluster: GeneratedCluster): Generated {
  const isExact = cluster.chance()
  if (cluster.chance()) cluster.add('v1', 'ConfigMap', { name: 'kubevip' }, { data: { 'cidr-global': '10.1.0.0/24' } })
  const services = GROUPS.slice(cluster.pick([0, 1, 2])).flatMap((group) => {
    const { isBgp, nodeSelector, target } = pickAnnouncer(cluster)
    const loadBalancerClass = group === 'shop' ? undefined : `example.com/${group}`
    const env = Object.entries({
      svc_enable: 'true',
      ...(loadBalancerClass && { lb_class_only: 'true', lb_class_name: loadBalancerClass }),
      ...(isBgp ? { bgp_enable: 'true', bgp_peers: `${target}:64501` } : { vip_arp: 'true', vip_interface: target }),
    }).map(([name, value]) => ({ name, value }))
    const spec = { nodeSelector: nodeSelector.matchLabels, containers: [{ name: 'kube-vip', env }] }
    cluster.add('apps/v1', 'DaemonSet', { name: group }, { spec: { template: { spec } } })
    return Array.from({ length: cluster.pick([0, 2, 3]) }, () => {
      const ip = cluster.takeAddress(1)
      const own = isExact || isBgp ? target : cluster.pick(INTERFACES)
      const annotations = own === target ? {} : { 'kube-vip.io/serviceInterface': own }
      const key = cluster.addService({ annotations, spec: { loadBalancerClass }, held: [ip] })
      return { key, ip, group, announcements: listAnnouncements([nodeSelector], [own]) }
    })
  })
  return { services, isExact }
}

function generateCilium(cluster: GeneratedCluster): Generated {
  const isExact = cluster.chance()
  cluster.add(
    'cilium.io/v2',
    'CiliumLoadBalancerIPPool',
    { name: 'lan' },
    { spec: { blocks: [{ cidr: '10.1.0.0/24' }] } },
  )
  const services = GROUPS.map((group, index) => {
    const { isBgp, nodeSelector, target } = pickAnnouncer(cluster)
    const serviceSelector = {
      matchLabels: { [isExact || cluster.chance() ? 'group' : 'io.kubernetes.service.namespace']: group },
    }
    const pattern = isExact || cluster.chance() ? `^${target}$` : '^eth[0-9]'
    const peer = `192.168.9.${index + 1}`
    const neighbors = [{ peerAddress: `${peer}/32`, peerASN: 64_501 }]
    const [kind, spec] = isBgp
      ? ['CiliumBGPPeeringPolicy', { nodeSelector, virtualRouters: [{ localASN: 64_500, serviceSelector, neighbors }] }]
      : ['CiliumL2AnnouncementPolicy', { nodeSelector, serviceSelector, interfaces: [pattern], loadBalancerIPs: true }]
    cluster.add('cilium.io/v2alpha1', kind, { name: group }, { spec })
    const ip = cluster.takeAddress(1)
    const key = cluster.addService({ namespace: group, labels: { group }, held: [ip] })
    const targets = isBgp ? [peer] : INTERFACES.filter((name) => name.match(pattern))
    return { key, ip, group, announcements: listAnnouncements([nodeSelector], targets) }
  })
  return { services, isExact }
}

export const ANNOUNCEMENT_GENERATORS = { cilium: generateCilium, 'kube-vip': generateKubeVip }

type Spec = Partial<
  Record<'addresses' | 'ipAddressPools' | 'interfaces' | 'peers', string[]> &
    Record<'nodeSelectors' | 'serviceSelectors', Selector[]> & { peerAddress: string }
>

/** Returns where the generated objects announce a Service. */
export function evaluateManifests({ manifests }: ImportResult, { ip, group }: Announced): ReadonlySet<string> {
  const list = (wanted: string): readonly (Spec & { name: string })[] =>
    manifests.filter(({ kind }) => kind === wanted).map(({ metadata, spec }) => ({ ...spec, name: metadata.name }))
  const pool = list('IPAddressPool').find(({ addresses }) =>
    addresses?.some((one) => [`${ip}/32`, '10.1.0.0/24'].includes(one)),
  )
  const applies = ({ ipAddressPools, serviceSelectors }: Spec) =>
    (ipAddressPools?.includes(pool?.name ?? '') ?? true) && selects(serviceSelectors, 'group', group)
  const l2 = list('L2Advertisement')
    .filter(applies)
    .flatMap(({ nodeSelectors, interfaces = INTERFACES }) => listAnnouncements(nodeSelectors, interfaces))
  const bgp = list('BGPAdvertisement')
    .filter(applies)
    .flatMap((ad) =>
      list('BGPPeer').flatMap(({ name, nodeSelectors, peerAddress = '' }) => {
        const sessions = ad.peers?.includes(name) === false ? [] : listAnnouncements(nodeSelectors, [peerAddress])
        return listAnnouncements(ad.nodeSelectors, [peerAddress]).filter((one) => sessions.includes(one))
      }),
    )
  return new Set([...l2, ...bgp])
}
