// SPDX-License-Identifier: Apache-2.0
/** Translates kube-vip's configuration in two phases, because advertisements refer to the pools of all tools. */
import { KUBE_VIP_IGNORE_ANNOTATION } from '../../../model/service/compatibility.ts'
import { NO_LB_CLASS, type Service } from '../../../model/service/service.ts'
import { convertIpToRange } from '../../../net/prefix.ts'
import { readPeers, translateKubeVipBgp, type WorkloadPools } from './kube-vip-bgp.ts'
import { deriveStaticPools, GLOBAL_SCOPE, isKubeVipConfigMap, translateKubeVipConfigMap } from './kube-vip-pools.ts'
import { DEFAULT_CLASS, formatWorkloadNodes, type KubeVipWorkload, readKubeVipWorkloads } from './kube-vip-workloads.ts'
import { isKubeVipPool, listUsers, type PoolDraft, removeRanges } from './pool-draft.ts'
import type { SourceField } from './source-field.ts'
import type { SourceService } from './source-services.ts'
import {
  ALL_INTERFACES,
  isInterfaceName,
  listPoolNames,
  type OldAnnouncement,
  type Translation,
} from './translation.ts'

export const INTERFACE_ANNOTATION = 'kube-vip.io/serviceInterface'

export type KubeVipSetup = Readonly<{
  /** All DaemonSets and static Pods, including those that only serve the control plane. */
  workloads: readonly KubeVipWorkload[]
  /** The cloud provider's interfaces by namespace or `global`. */
  interfaces: ReadonlyMap<string, SourceField>
  services: readonly SourceService[]
  /** Whether the workloads announce different load balancer classes. */
  isPerClass: boolean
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
    const isFromCluster = uid !== undefined
    if (!isFromCluster || namespace === 'kube-system') continue

    translation.reviewInput(
      `${object.kind} ${namespace}/${name} is outside of kube-system; check that no tenant wrote it`,
    )
  }

  const classes = readClasses(translation, serving)
  const services = listKubeVipServices(translation, classes)
  const vips = workloads.flatMap(({ controlPlaneVip }) => controlPlaneVip ?? [])
  for (const pool of translation.pools) {
    const hadVip = removeRanges(pool, vips.map(convertIpToRange))
    if (hadVip) {
      translation.review(pool.source, 'contains the VIP of the API server, which is left out of the pool')
    }
  }

  // Check whether the workloads handle different classes. `classes` is the union over all workloads, so the workloads
  // differ if one of them has fewer classes than the union.
  const isPerClass = serving.some((workload) => workload.readClasses().length < classes.size)
  deriveStaticPools(translation, services, { vips, isPerClass })
  return { workloads, interfaces, services, isPerClass }
}

/** Returns the Services of the given classes that kube-vip announces. */
function listKubeVipServices(translation: Translation, classes: ReadonlySet<string>): readonly SourceService[] {
  const { tools, pools, services } = translation
  const isOnlyTool = tools.has('kube-vip') && !tools.has('cilium')
  const inPools = new Set(pools.filter(isKubeVipPool).flatMap((pool) => listUsers(pool, services)))

  return services.filter((candidate) => {
    const { type, annotations, loadBalancerClass } = candidate.service
    if (type !== 'LoadBalancer' || annotations[KUBE_VIP_IGNORE_ANNOTATION] === 'true') return false
    if (!classes.has(loadBalancerClass ?? NO_LB_CLASS)) return false
    if (candidate.tool !== null) return candidate.tool === 'kube-vip'

    // The Service has no mark of any tool. It is kube-vip's if nothing else can have served it, if its address is in
    // one of kube-vip's pools, or if it has a class, which is one of kube-vip's at this point.
    return isOnlyTool || inPools.has(candidate) || loadBalancerClass !== null
  })
}

/**
 * Returns the load balancer classes that kube-vip handles. Also sets `translation.classes` if metallb-ts needs an
 * explicit list of classes, because the compatibility mode alone would select the wrong Services.
 */
function readClasses(translation: Translation, workloads: readonly KubeVipWorkload[]): ReadonlySet<string> {
  const classes = new Set(
    workloads.length === 0 ? [NO_LB_CLASS, DEFAULT_CLASS] : workloads.flatMap((workload) => workload.readClasses()),
  )

  // metallb-ts must also handle the Services without a class if it replaces another tool as well.
  const hasOtherTool = translation.tools.size > 1
  const neededClasses = hasOtherTool ? new Set([...classes, NO_LB_CLASS]) : classes

  // With the compatibility mode alone, metallb-ts handles the Services without a class and the Services of kube-vip's
  // default class.
  const hasCustomClass = [...neededClasses].some((name) => name !== NO_LB_CLASS && name !== DEFAULT_CLASS)
  if (!neededClasses.has(NO_LB_CLASS) || hasCustomClass) translation.classes = [...neededClasses].toSorted()

  return classes
}

/** Adds the advertisements and BGPPeers for kube-vip. */
export function translateKubeVipAnnouncements(translation: Translation, setup: KubeVipSetup): void {
  const serving = setup.workloads.filter(({ servesServices }) => servesServices)
  const arp = serving.filter((workload) => workload.isEnabled('vip_arp'))
  const bgp = serving.filter((workload) => workload.isEnabled('bgp_enable'))
  const firstPool = translation.pools.find(isKubeVipPool)
  const pools = translation.pools.filter((pool) => isKubeVipPool(pool) || listUsers(pool, setup.services).length > 0)
  const { listPools, isIdle } = matchPoolsToWorkloads(translation, setup, pools)

  if (firstPool && serving.length === 0 && translation.oldAnnouncements.length === 0) {
    translation.reviewInput('the input has no kube-vip DaemonSet or Pod with svc_enable, so ARP mode is assumed')
    recordAnnouncements(translation, setup)
    addL2Advertisements(translation, setup, { pools, source: firstPool.source, device: '', nodeSelectors: undefined })
  }

  for (const workload of serving) {
    if (isIdle(workload)) translation.review(workload.container, 'has no addresses, so it gets no advertisement')
    recordAnnouncements(translation, { ...setup, services: listServed(workload, setup.services) }, workload)
  }

  // Workloads with the same interface and classes, such as the static Pods of several nodes, share advertisements.
  const arpGroups = Map.groupBy(arp, (workload) => `${readDevice(workload)} ${workload.readClasses().join()}`)
  for (const group of arpGroups.values()) {
    const [first] = group
    if (!first || isIdle(first)) continue

    const nodeSelectors = formatWorkloadNodes(translation, group)
    addL2Advertisements(translation, setup, {
      pools: listPools(first),
      source: first.container,
      device: readDevice(first),
      nodeSelectors,
    })
  }
  translateKubeVipBgp(translation, bgp, { listPools, isIdle })

  for (const workload of serving) workload.dropUnreadVariables()
  if (serving.length > 0 && arp.length === 0) {
    for (const field of setup.interfaces.values()) translation.drop(field, 'only an L2Advertisement has interfaces')
  }
}

/**
 * Determines which of the `pools` each workload announces. If the workloads handle different classes, each announces
 * the pools that its own Services use. Otherwise each announces all of them.
 */
function matchPoolsToWorkloads(
  translation: Translation,
  { services, isPerClass }: KubeVipSetup,
  pools: readonly PoolDraft[],
): WorkloadPools {
  const isAnnouncedBy = (workload: KubeVipWorkload, pool: PoolDraft): boolean => {
    const users = listUsers(pool, services)
    // The cloud provider's free addresses are for Services without a class.
    return users.length > 0 ? listServed(workload, users).length > 0 : workload.readClasses().includes(NO_LB_CLASS)
  }

  const listPools = (workload: KubeVipWorkload) => pools.filter((pool) => !isPerClass || isAnnouncedBy(workload, pool))

  // A workload without pools is idle and gets no advertisement. That advertisement would lack ipAddressPools, so it
  // would apply to the pools of Cilium and of other classes. It is harmless only if there are no such pools or classes.
  const needsPoolNames = isPerClass || translation.pools.length > 0
  return { listPools, isIdle: (workload) => needsPoolNames && listPools(workload).length === 0 }
}

/** Returns the interface in a field, or '' if kube-vip chooses it. */
function readInterface(field: SourceField | undefined): string {
  const name = field?.getString() ?? ''
  if (name !== '' && !isInterfaceName(name)) field?.reject(name, 'the name of an interface')
  return name === 'auto' || name === 'lo' ? '' : name
}

/** Returns the interface of a Service, or '' if kube-vip chooses it. `device` is the workload's default. */
function findInterface(
  { interfaces }: KubeVipSetup,
  { namespace, annotations }: Pick<Service, 'namespace' | 'annotations'>,
  device: string,
): string {
  const name = annotations[INTERFACE_ANNOTATION] ?? ''
  if (name === 'auto') return ''
  if (isInterfaceName(name)) return name

  const configured = interfaces.get(namespace) ?? interfaces.get(GLOBAL_SCOPE)
  return readInterface(configured) || device
}

function listServed(workload: KubeVipWorkload, services: readonly SourceService[]): readonly SourceService[] {
  const classes = workload.readClasses()
  return services.filter(({ service }) => classes.includes(service.loadBalancerClass ?? NO_LB_CLASS))
}

/**
 * Records where a workload announces the Services of `setup`. Without a workload, all nodes are assumed to use ARP.
 */
function recordAnnouncements(translation: Translation, setup: KubeVipSetup, workload?: KubeVipWorkload): void {
  const namespace = workload?.get('svc_namespace')
  if (namespace) translation.drop(namespace, 'svc_namespace: the Services of all namespaces are announced')

  const keys = new Set(setup.services.map(({ service }) => service.key))
  const selects = (service: Service) => keys.has(service.key) && (!namespace || namespace.value === service.namespace)
  const nodes = workload?.readNodeSelectors() ?? []
  const record = (how: Pick<OldAnnouncement, 'protocol' | 'listTargets'>): void => {
    translation.oldAnnouncements.push({ addresses: 'loadBalancer', selects, nodes, ...how })
  }

  const isArp = workload?.isEnabled('vip_arp') ?? true
  if (isArp) {
    const device = workload ? readDevice(workload) : ''
    // If no interface is set, kube-vip chooses one. If the input names no interface at all, the nodes may have only
    // that one, so it counts as all interfaces.
    const fallback = namesAnyInterface(setup) ? "the interface of kube-vip's choice" : ALL_INTERFACES
    record({ protocol: 'layer2', listTargets: (service) => [findInterface(setup, service, device) || fallback] })
  }

  if (workload?.isEnabled('bgp_enable')) {
    const peers = readPeers(translation, workload).flatMap(({ endpoint }) => Object.values(endpoint))
    record({ protocol: 'bgp', listTargets: () => peers })
  } else if (!isArp) {
    // The workload uses neither ARP nor BGP. A null protocol stands for a mode that has no equivalent.
    record({ protocol: null, listTargets: () => [] })
  }
}

/** Returns whether a workload, the cloud provider's ConfigMap or a Service names an interface. */
function namesAnyInterface(setup: KubeVipSetup): boolean {
  return (
    setup.workloads.some(
      (workload) => workload.servesServices && workload.isEnabled('vip_arp') && readDevice(workload),
    ) ||
    setup.interfaces.values().some(readInterface) ||
    setup.services.some(({ service }) => findInterface(setup, service, ''))
  )
}

type L2Settings = Readonly<{ pools: readonly PoolDraft[]; source: SourceField; device: string; nodeSelectors: unknown }>

/** Adds one L2Advertisement for each set of interfaces. kube-vip chooses them per Service, and we do per pool. */
function addL2Advertisements(
  translation: Translation,
  setup: KubeVipSetup,
  { pools, source, device, nodeSelectors }: L2Settings,
): void {
  // Returns the interfaces that a pool needs as a comma-separated list, or '' for all interfaces. A pool needs the
  // interfaces of its current Services. For each namespace that the pool serves, it also needs the interface that a
  // future Service without annotations would get there.
  const listInterfaces = (pool: PoolDraft): string => {
    const current = listUsers(pool, setup.services).map(({ service }) => service)
    const scopes = pool.autoAssign ? (pool.namespaces ?? [GLOBAL_SCOPE]) : []
    const future = scopes.map((namespace) => ({ namespace, annotations: {} }))
    const names = new Set([...current, ...future].map((service) => findInterface(setup, service, device)))

    if (names.size > 1) {
      translation.reviewInput(`the Services of pool ${pool.name} use different interfaces, and now each uses all`)
    }

    // An empty name means that kube-vip chooses the interface, so any one may be needed.
    if (names.has('')) return ''
    return [...names].toSorted().join() || device
  }

  for (const [scope, field] of setup.interfaces) {
    if (scope !== GLOBAL_SCOPE && !translation.pools.some(({ namespaces }) => namespaces?.includes(scope))) {
      translation.drop(field, 'interfaces are chosen per pool, and this namespace has no pool of its own')
    }
  }

  // If the input has no pools, there is a single advertisement for all pools, on the workload's interface.
  const groups = pools.length > 0 ? Map.groupBy(pools, listInterfaces) : new Map([[device, []]])
  for (const [names, group] of groups) {
    const preferredName = groups.size > 1 ? `kube-vip-${names}` : 'kube-vip'
    const name = translation.add('L2Advertisement', preferredName, source, {
      ipAddressPools: listPoolNames(group),
      interfaces: names === '' ? undefined : names.split(','),
      nodeSelectors,
    })
    if (names === '') {
      translation.reviewInput(
        `kube-vip chose the interface itself, and L2Advertisement ${name} uses the interfaces in the network of each address; set its spec.interfaces, because that choice was not compared`,
      )
    }
  }
}

function readDevice(workload: KubeVipWorkload): string {
  const servicesInterface = workload.get('vip_servicesinterface')
  const generalInterface = workload.get('vip_interface')
  return readInterface(servicesInterface ?? generalInterface)
}
