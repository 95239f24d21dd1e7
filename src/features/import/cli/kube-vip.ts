// SPDX-License-Identifier: Apache-2.0
/** Translates kube-vip's configuration in two phases, because advertisements refer to the pools of all tools. */
import { COMPATIBILITY_CLASSES, KUBE_VIP_IGNORE_ANNOTATION } from '../../../model/service/compatibility.ts'
import { NO_LB_CLASS, type Service } from '../../../model/service/service.ts'
import { convertIpToRange } from '../../../net/prefix.ts'
import { translateKubeVipBgp } from './kube-vip-bgp.ts'
import { deriveStaticPool, GLOBAL_SCOPE, isKubeVipConfigMap, translateKubeVipConfigMap } from './kube-vip-pools.ts'
import { type KubeVipWorkload, readKubeVipWorkloads } from './kube-vip-workloads.ts'
import { containsIp, type PoolDraft, removeRanges } from './pool-draft.ts'
import { formatSelectors } from './selectors.ts'
import type { SourceField } from './source-field.ts'
import type { SourceService } from './source-services.ts'
import { isInterfaceName, listPoolNames, type Translation } from './translation.ts'

const [DEFAULT_CLASS = ''] = COMPATIBILITY_CLASSES['kube-vip']
export const INTERFACE_ANNOTATION = 'kube-vip.io/serviceInterface'

export type KubeVipSetup = Readonly<{
  /** All DaemonSets and static Pods, including those that only serve the control plane. */
  workloads: readonly KubeVipWorkload[]
  /** The cloud provider's interfaces by namespace or `global`. */
  interfaces: ReadonlyMap<string, SourceField>
  services: readonly SourceService[]
}>

/** Adds kube-vip's pools, and returns what its announcements depend on. */
export function translateKubeVipPools(translation: Translation): KubeVipSetup {
  const workloads = readKubeVipWorkloads(translation)
  const serving = workloads.filter(({ servesServices }) => servesServices)
  const configMaps = translation.list('ConfigMap').filter(({ object }) => isKubeVipConfigMap(object))
  if (serving.length + configMaps.length > 0) translation.tools.add('kube-vip')
  const interfaces = new Map(configMaps.flatMap((root) => [...translateKubeVipConfigMap(translation, root)]))
  for (const { object } of [...configMaps, ...workloads.map(({ container }) => container)]) {
    const { uid, namespace, name } = object.metadata
    if (uid === undefined || namespace === 'kube-system') continue
    translation.review(
      null,
      `${object.kind} ${namespace}/${name} is outside of kube-system; check that no tenant wrote it`,
    )
  }
  const classes = readClasses(translation, serving)
  const isAlone = translation.tools.has('kube-vip') && !translation.tools.has('cilium')
  const services = translation.services.filter(({ service, tool }) => {
    const isIgnored = service.type !== 'LoadBalancer' || service.annotations[KUBE_VIP_IGNORE_ANNOTATION] === 'true'
    const isMarked = tool === 'kube-vip' || (tool === null && (isAlone || service.loadBalancerClass !== null))
    return !isIgnored && isMarked && classes.has(service.loadBalancerClass ?? NO_LB_CLASS)
  })
  const vips = workloads.flatMap(({ controlPlaneVip }) => controlPlaneVip ?? [])
  for (const pool of translation.pools) {
    if (removeRanges(pool, vips.map(convertIpToRange)))
      translation.review(pool.source, 'contains the VIP of the API server, which is left out of the pool')
  }
  deriveStaticPool(translation, services, vips)
  return { workloads, interfaces, services }
}

/** Returns the classes that kube-vip handles, and sets ours if the compatibility mode does not give the same. */
function readClasses(translation: Translation, workloads: readonly KubeVipWorkload[]): ReadonlySet<string> {
  const classes = new Set(workloads.length === 0 ? [NO_LB_CLASS, DEFAULT_CLASS] : [])
  for (const workload of workloads) {
    const name = workload.getText('lb_class_name')
    if (!/^[\w./-]*$/.test(name)) workload.get('lb_class_name')?.reject(name, 'a loadBalancerClass')
    const isLegacy = !workload.has('lb_class_legacy_handling') || workload.isEnabled('lb_class_legacy_handling')
    const isClassOnly = workload.isEnabled('lb_class_only') || (!isLegacy && name !== '')
    classes.add(name || DEFAULT_CLASS)
    if (!isClassOnly) classes.add(NO_LB_CLASS)
  }
  const hasOtherTool = translation.tools.size > 1
  const ours = hasOtherTool ? new Set([...classes, NO_LB_CLASS]) : classes
  if (!ours.has(NO_LB_CLASS) || [...ours].some((name) => name !== NO_LB_CLASS && name !== DEFAULT_CLASS))
    translation.classes = [...ours].toSorted()
  return classes
}

/** Adds the advertisements and BGPPeers for kube-vip. */
export function translateKubeVipAnnouncements(translation: Translation, setup: KubeVipSetup): void {
  const serving = setup.workloads.filter(({ servesServices }) => servesServices)
  const keys = new Set(setup.services.map(({ service }) => service.key))
  const common = { addresses: 'loadBalancer', selects: ({ key }: Service) => keys.has(key) } as const
  const arp = serving.filter((workload) => workload.isEnabled('vip_arp'))
  const bgp = serving.filter((workload) => workload.isEnabled('bgp_enable'))
  const pool = translation.pools.find(isKubeVipPool)
  const pools = translation.pools.filter((one) => isKubeVipPool(one) || listUsers(one, setup.services).length > 0)
  // Without ipAddressPools, an advertisement would apply to Cilium's pools too.
  const isIdle = pools.length === 0 && translation.pools.length > 0
  if (isIdle && serving.length > 0) translation.review(null, 'kube-vip has no addresses, so it gets no advertisement')
  if (pool && serving.length === 0 && translation.oldAnnouncements.length === 0) {
    translation.review(null, 'the input has no kube-vip DaemonSet or Pod with svc_enable, so ARP mode is assumed')
    translation.oldAnnouncements.push({ ...common, protocol: 'layer2', nodes: [] })
    addL2Advertisements(translation, setup, { pools, source: pool.source, device: '', nodeSelectors: undefined })
  }
  for (const workload of serving) {
    const protocol = arp.includes(workload) ? 'layer2' : bgp.includes(workload) ? 'bgp' : null
    const nodes = workload.readNodeSelectors()
    translation.oldAnnouncements.push({ ...common, protocol, nodes })
    if (protocol === 'layer2' && bgp.includes(workload))
      translation.oldAnnouncements.push({ ...common, protocol: 'bgp', nodes })
  }
  for (const [device, group] of Map.groupBy(isIdle ? [] : arp, readDevice)) {
    const nodeSelectors = formatSelectors(...group.flatMap((workload) => workload.readNodeSelectors()))
    for (const { container } of group.slice(0, 1))
      addL2Advertisements(translation, setup, { pools, source: container, device, nodeSelectors })
  }
  translateKubeVipBgp(translation, bgp, pools)
  for (const workload of serving) workload.dropUnreadVariables()
  if (serving.length > 0 && arp.length === 0)
    for (const field of setup.interfaces.values()) translation.drop(field, 'only an L2Advertisement has interfaces')
}

/** Returns the interface in a field, or '' if kube-vip chooses it. */
function readInterface(field: SourceField | undefined): string {
  const name = field?.getString() ?? ''
  if (name !== '' && !isInterfaceName(name)) field?.reject(name, 'the name of an interface')
  return name === 'auto' || name === 'lo' ? '' : name
}

function isKubeVipPool({ source }: PoolDraft): boolean {
  return !source.object.kind.startsWith('Cilium')
}

function listUsers(pool: PoolDraft, services: readonly SourceService[]): readonly SourceService[] {
  return services.filter(({ addresses }) => addresses.some((ip) => containsIp(pool, ip)))
}

type L2Settings = Readonly<{ pools: readonly PoolDraft[]; source: SourceField; device: string; nodeSelectors: unknown }>

/** Adds one L2Advertisement for each set of interfaces. kube-vip chooses them per Service, and we do per pool. */
function addL2Advertisements(
  translation: Translation,
  { interfaces, services }: KubeVipSetup,
  { pools, source, device, nodeSelectors }: L2Settings,
): void {
  const getDefault = (scope: string): string =>
    readInterface(interfaces.get(scope) ?? interfaces.get(GLOBAL_SCOPE)) || device
  const listInterfaces = (pool: PoolDraft): string => {
    const used = listUsers(pool, services).map(({ service }) => {
      const name = service.annotations[INTERFACE_ANNOTATION] ?? ''
      if (name === 'auto') return ''
      return isInterfaceName(name) ? name : getDefault(service.namespace)
    })
    const names = new Set([...(pool.autoAssign ? (pool.namespaces ?? [GLOBAL_SCOPE]).map(getDefault) : []), ...used])
    if (names.size > 1)
      translation.review(null, `the Services of pool ${pool.name} use different interfaces, and now each uses all`)
    return names.has('') ? '' : [...names].toSorted().join() || device
  }
  for (const [scope, field] of interfaces) {
    if (scope !== GLOBAL_SCOPE && !translation.pools.some(({ namespaces }) => namespaces?.includes(scope)))
      translation.drop(field, 'interfaces are chosen per pool, and this namespace has no pool of its own')
  }
  const groups = pools.length > 0 ? Map.groupBy(pools, listInterfaces) : new Map([[device, []]])
  for (const [names, group] of groups) {
    const name = translation.add('L2Advertisement', groups.size > 1 ? `kube-vip-${names}` : 'kube-vip', source, {
      ipAddressPools: listPoolNames(group),
      interfaces: names === '' ? undefined : names.split(','),
      nodeSelectors,
    })
    if (names === '')
      translation.review(null, `kube-vip chose the interface itself, and L2Advertisement ${name} uses all interfaces`)
  }
}

function readDevice(workload: KubeVipWorkload): string {
  const [services, general] = [workload.get('vip_servicesinterface'), workload.get('vip_interface')]
  return readInterface(services ?? general)
}
