// SPDX-License-Identifier: Apache-2.0
/** Reads the settings of kube-vip's DaemonSets and static Pods, which are environment variables. */

import * as v from 'valibot'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { matchesAnySelector, type Selector } from '../../../model/label-selector.ts'
import { CONTROL_PLANE_LABELS } from '../../../model/node/node.ts'
import { ContainerFields, PodSpecFields, WorkloadFields } from '../../../model/object-schemas.ts'
import { COMPATIBILITY_CLASSES } from '../../../model/service/compatibility.ts'
import { NO_LB_CLASS } from '../../../model/service/service.ts'
import { type Ip, parseIp } from '../../../net/ip.ts'
import { formatSelectors, parseSelector, readSelector, readStrings } from './selectors.ts'
import type { SourceField } from './source-field.ts'
import { HOSTNAME_LABEL, type Translation } from './translation.ts'

const IMAGE_PATTERN = /(?:^|\/)(?:[\w-]+-)?kube-vip(?:-iptables)?(?:[:@]|$)/
export const [DEFAULT_CLASS = ''] = COMPATIBILITY_CLASSES['kube-vip']

/** Variables that configure only kube-vip's own process, leader election or control-plane VIP. */
const INTERNAL_VARIABLE_PATTERN =
  /^(?:vip_(?:lea|renew|retry|loglevel|nodename|cidr|subnet|interface)|cp_|svc_(?:election|leasename)|lb_(?:enable|port|fwdmethod)|port$|dns_mode|prometheus_|k8s_|kubernetes_|health_check)/i

const VARIABLE_MESSAGES: readonly Readonly<{ pattern: RegExp; message: string }>[] = [
  { pattern: /upnp/i, message: 'UPnP is not supported; forward the ports on the router' },
  { pattern: /egress/, message: 'egress through a load balancer address is not supported' },
  { pattern: /dhcp|ddns/, message: 'DHCP and dynamic DNS are not supported' },
  { pattern: /^bgp_(?:router|source)/, message: 'each speaker chooses its own; see routerID and sourceAddress' },
]

/** Returns why a kube-vip variable or annotation has no equivalent. */
export function describeKubeVipSetting(name: string): string {
  return VARIABLE_MESSAGES.find(({ pattern }) => pattern.test(name))?.message ?? 'this setting is not translated'
}

/** Parses the spellings of Go's strconv.ParseBool, and '' as false. Returns undefined for any other text. */
export function parseGoBoolean(text: string): boolean | undefined {
  if (/^(?:1|t|true)$/i.test(text)) return true
  return /^(?:0|f|false|)$/i.test(text) ? false : undefined
}

/** Reads a boolean setting of kube-vip. An absent one is false. */
export function readKubeVipFlag(field: SourceField | undefined): boolean {
  if (!field) return false
  return parseGoBoolean(field.getString()) ?? field.reject(field.getString(), '"true" or "false"')
}

/** Returns whether an object is a DaemonSet or a Pod that runs kube-vip. */
function isKubeVipWorkload(object: KubeObject): boolean {
  if (object.kind !== 'DaemonSet' && object.kind !== 'Pod') return false
  const { containers } =
    object.kind === 'Pod' ? v.parse(PodSpecFields, object['spec']) : v.parse(WorkloadFields, object).spec.template.spec
  return containers.some(isKubeVipContainer)
}

function isKubeVipContainer(container: unknown): boolean {
  const { image, name } = v.parse(ContainerFields, container)
  return IMAGE_PATTERN.test(image) || name === 'kube-vip'
}

/** One DaemonSet or static Pod of kube-vip. It tracks which of its variables were read. */
export class KubeVipWorkload {
  readonly container: SourceField
  readonly servesServices: boolean
  /** The VIP of the API server, if this workload serves one. */
  readonly controlPlaneVip: Ip | undefined
  readonly #translation: Translation
  readonly #pod: SourceField
  readonly #variables: ReadonlyMap<string, SourceField>
  readonly #readNames = new Set<string>()

  constructor(translation: Translation, root: SourceField) {
    this.#translation = translation
    this.#pod = root.object.kind === 'Pod' ? root.get('spec') : root.get('spec', 'template', 'spec')
    const containers = this.#pod.get('containers').getItems()
    this.container = containers.find(({ value }) => isKubeVipContainer(value)) ?? root
    const variables = this.container.get('env').getItems()
    this.#variables = new Map(variables.map((variable) => [variable.get('name').getString(), variable]))

    this.servesServices = this.isEnabled('svc_enable')
    const address = this.getText('address') || this.getText('vip_address')
    this.controlPlaneVip = this.isEnabled('cp_enable') ? parseIp(address) : undefined
    if (this.isEnabled('cp_enable')) {
      const message = 'cp_enable: the VIP of the API server is not imported, and goes down if you remove kube-vip'
      const advice = this.isEnabled('bgp_enable')
        ? 'metallb-ts cannot advertise it by BGP, so kube-vip must keep its sessions, and the BGPPeers for Services need other nodes or another sourceAddress'
        : 'see docs/guides/migrate-control-plane-vip.md'
      translation.review(root, `${message}; ${advice}`)
    }

    const flags = readStrings(this.container.get('args')).flatMap((arg) => /^--[\w-]+/.exec(arg)?.[0] ?? [])
    if (flags.length > 0) translation.drop(this.container.get('args'), `flags are not read: ${flags.join(', ')}`)
    if (this.container.get('envFrom').isSet) translation.drop(this.container.get('envFrom'), 'these are not read')
  }

  /** Returns whether a variable is set, even if its value is in another object. Marks the variable as read. */
  has(name: string): boolean {
    this.#readNames.add(name)
    const variable = this.#variables.get(name)
    return variable !== undefined && (variable.get('valueFrom').isSet || (variable.get('value').value ?? '') !== '')
  }

  /**
   * Returns the value of a variable, and marks the variable as read. Returns undefined if the value is empty, or if it
   * is in another object, which is also reported.
   */
  get(name: string): SourceField | undefined {
    const variable = this.has(name) ? this.#variables.get(name) : undefined
    if (!variable) return undefined

    if (variable.get('valueFrom').isSet) {
      this.#translation.drop(variable, `${name} comes from valueFrom, which is not read; import a copy with its value`)
      return undefined
    }
    return variable.get('value')
  }

  getText(name: string): string {
    return this.get(name)?.getString() ?? ''
  }

  isEnabled(name: string): boolean {
    return readKubeVipFlag(this.get(name))
  }

  /** Returns the load balancer classes of the Services that this workload announces. */
  readClasses(): readonly string[] {
    const name = this.getText('lb_class_name')
    if (!/^[\w./-]*$/.test(name)) this.get('lb_class_name')?.reject(name, 'a loadBalancerClass')

    const isLegacy = !this.has('lb_class_legacy_handling') || this.isEnabled('lb_class_legacy_handling')
    const isClassOnly = this.isEnabled('lb_class_only') || (!isLegacy && name !== '')
    const className = name || DEFAULT_CLASS
    return isClassOnly ? [className] : [className, NO_LB_CLASS]
  }

  /** Returns the selectors of the nodes that run kube-vip, one of which must match. */
  readNodeSelectors(): readonly Selector[] {
    const pod = this.#pod
    if (pod.object.kind === 'Pod') return [this.#readStaticPodSelector()]

    const labels = pod.get('nodeSelector').getEntries()
    const matchLabels = Object.fromEntries(labels.map(([key, value]) => [key, value.getString()]))
    const common = parseSelector({ matchLabels }, pod.get('nodeSelector'))

    const affinity = pod.get('affinity', 'nodeAffinity', 'requiredDuringSchedulingIgnoredDuringExecution')
    const terms = affinity.get('nodeSelectorTerms').getItems().map(readSelector)
    this.#translation.dropUnread(affinity)

    if (terms.length === 0) return [common]
    return terms.map(({ requirements }) => ({ requirements: [...common.requirements, ...requirements] }))
  }

  /** Returns a selector for the node of a static Pod, or for all nodes if that node is unknown. */
  #readStaticPodSelector(): Selector {
    const pod = this.#pod
    const name = pod.get('nodeName').getString()
    const node = this.#translation.nodes.find(({ metadata }) => metadata.name === name)
    const hostname = node?.metadata.labels[HOSTNAME_LABEL]
    if (hostname) return parseSelector({ matchLabels: { [HOSTNAME_LABEL]: hostname } }, pod)

    this.#translation.review(pod, 'the node of this static Pod is unknown and was not compared, so all nodes announce')
    return parseSelector({ matchLabels: {} }, pod)
  }

  /** Names the variables that no translator has read. Their values are never shown. */
  dropUnreadVariables(): void {
    const hasServices = this.#translation.services.length > 0

    // These variables need no note. Each Service that uses DHCP or egress gets a note of its own, and the BGP variables
    // have no effect while BGP is off.
    const needsNoNote = (name: string): boolean =>
      name.startsWith('dhcp_') ||
      (name.startsWith('egress_') && hasServices) ||
      (name.startsWith('bgp_') && !this.isEnabled('bgp_enable'))
    const unread = [...this.#variables].filter(([name, variable]) => {
      if (this.#readNames.has(name)) return false
      const isInEffect = this.has(name) && variable.get('value').value !== 'false'
      return isInEffect && !needsNoNote(name)
    })

    const internal = unread.map(([name]) => name).filter((name) => INTERNAL_VARIABLE_PATTERN.test(name))
    if (internal.length > 0) {
      this.#translation.drop(this.container.get('env'), `only kube-vip itself needs ${internal.join(', ')}`)
    }
    for (const [name, variable] of unread) {
      if (!internal.includes(name)) this.#translation.drop(variable, `${name}: ${describeKubeVipSetting(name)}`)
    }
  }
}

/** Returns kube-vip's DaemonSets and static Pods, without the Pods of those DaemonSets. */
export function readKubeVipWorkloads(translation: Translation): readonly KubeVipWorkload[] {
  const roots = translation.list('DaemonSet', 'Pod').filter(({ object }) => isKubeVipWorkload(object))
  const hasDaemonSet = roots.some(({ object }) => object.kind === 'DaemonSet')
  const isPodOfDaemonSet = ({ object }: SourceField) =>
    hasDaemonSet && Object.hasOwn(object.metadata.labels, 'controller-revision-hash')

  return roots.filter((root) => !isPodOfDaemonSet(root)).map((root) => new KubeVipWorkload(translation, root))
}

/**
 * Returns spec.nodeSelectors for the nodes of some workloads. If static Pods run on exactly the control-plane nodes,
 * the result selects that role instead of the host names, because the role survives the replacement of a node.
 */
export function formatWorkloadNodes({ nodes }: Translation, workloads: readonly KubeVipWorkload[]): unknown {
  const selectors = workloads.flatMap((workload) => workload.readNodeSelectors())
  const formatted = formatSelectors(...selectors)
  if (!formatted || workloads.some(({ container }) => container.object.kind !== 'Pod')) return formatted

  // A role fits if the nodes that have its label are exactly those that the selectors match.
  const role = CONTROL_PLANE_LABELS.find((key) =>
    nodes.every(({ metadata: { labels } }) => Object.hasOwn(labels, key) === matchesAnySelector(selectors, labels)),
  )
  return role ? [{ matchExpressions: [{ key: role, operator: 'Exists' }] }] : formatted
}
