// SPDX-License-Identifier: Apache-2.0
/** Translates the objects of Cilium, kube-vip and k3s ServiceLB, and reports what the switch would change. */

import * as v from 'valibot'
import { createUsageError } from '../../../cli/exit-codes-and-output.ts'
import type { CliFeature } from '../../../cli/feature.ts'
import { formatList } from '../../../model/message-format.ts'
import { NodeSpecFields } from '../../../model/object-schemas.ts'
import { COMPATIBILITY_MODES, KUBE_VIP_IGNORE_ANNOTATION } from '../../../model/service/compatibility.ts'
import { translateCiliumBgp } from './cilium-bgp.ts'
import { translateCiliumL2Policies } from './cilium-l2.ts'
import { translateCiliumPools } from './cilium-pools.ts'
import type { AnnouncementChange } from './compare-announcements.ts'
import {
  INTERFACE_ANNOTATION,
  type KubeVipSetup,
  translateKubeVipAnnouncements,
  translateKubeVipPools,
} from './kube-vip.ts'
import { describeKubeVipSetting } from './kube-vip-workloads.ts'
import { type AddressChange, CILIUM_NODE_ANNOTATIONS, simulateSwitch } from './simulate-switch.ts'
import type { ImportInput } from './source-field.ts'
import {
  CILIUM_KEY_PATTERN,
  getServiceLbKey,
  IMPORT_TOOLS,
  type ImportTool,
  KUBE_VIP_KEY_PATTERN,
  REQUEST_ANNOTATIONS,
} from './source-services.ts'
import { type ImportNote, type Manifest, Translation } from './translation.ts'

/** The result of `metallb import`, which is also its JSON output. */
export type ImportResult = Readonly<{
  tools: readonly ImportTool[]
  /** The chart values to set. A nested value has a key with dots. */
  helmValues: Readonly<Record<string, string | boolean | readonly string[]>>
  manifests: readonly Manifest[]
  /** The number of LoadBalancer Services in the input. */
  services: number
  changes: readonly AddressChange[]
  unannounced: readonly AnnouncementChange[]
  /** The addresses that would be announced on more interfaces, to more peers or by more nodes. */
  widened: readonly AnnouncementChange[]
  notes: readonly ImportNote[]
}>

/** Annotations that the compatibility modes honor, or with which kube-vip records its state. */
const COVERED_ANNOTATION_PATTERN =
  /^(?:lbipam\.cilium\.io\/|io\.cilium\/lb-ipam-)sharing-(?:key|cross-namespace)$|^kube-vip\.io\/(?:vipHost|allow-reconcile-without-endpoints|active-endpoint.*)$/

/** Runs the import without any I/O. Throws a usage error for malformed input, or if there is nothing to import. */
export function importObjects(input: ImportInput, features: readonly CliFeature[]): ImportResult {
  const translation = new Translation(input)
  const { tools } = translation
  if (input.objects.some(({ kind }) => kind.startsWith('Cilium'))) tools.add('cilium')
  if (input.objects.some((object) => getServiceLbKey(object) !== null)) tools.add('k3s')

  translateCiliumPools(translation)
  const kubeVip = translateKubeVipPools(translation)
  if (tools.size === 0 && kubeVip.workloads.length === 0) {
    throw createUsageError(
      "found no objects of Cilium, kube-vip or k3s ServiceLB; expected Cilium's pools and policies, kube-vip's ConfigMap and DaemonSet, or the Services and Nodes of k3s. Helm values are not read. Without a path, import reads the current cluster",
    )
  }

  translation.addPools()
  translateCiliumL2Policies(translation)
  translateCiliumBgp(translation)
  translateKubeVipAnnouncements(translation, kubeVip)
  dropServiceSettings(translation)

  const services = translation.services.filter(({ service }) => service.type === 'LoadBalancer').length
  noteMissingInput(translation, services)
  const compatibility = COMPATIBILITY_MODES.filter((mode) => tools.has(mode))
  const { changes, unannounced, widened, needsExcludedNodes } = simulateSwitch(translation, { compatibility, features })

  const helmValues: Record<string, ImportResult['helmValues'][string]> = {}
  if (compatibility.length > 0) helmValues['compatibility'] = compatibility
  if (translation.classes.length > 0) helmValues['loadBalancerClass'] = translation.classes.join()
  if (needsExcludedNodes) helmValues['speaker.ignoreExcludeLB'] = true
  const speakerValues = noteSpeakerDifferences(translation, kubeVip)

  return {
    tools: IMPORT_TOOLS.filter((tool) => tools.has(tool)),
    helmValues: { ...helmValues, ...speakerValues },
    manifests: translation.listManifests(),
    services,
    changes,
    unannounced,
    widened,
    notes: translation.listNotes(),
  }
}

/** Notes what the old load balancer did and our speakers do not by default. Returns the Helm values to set for that. */
function noteSpeakerDifferences(translation: Translation, { workloads }: KubeVipSetup): ImportResult['helmValues'] {
  const { tools } = translation
  // The addresses of kube-vip and k3s are on the nodes' interfaces.
  const answersPing = tools.has('kube-vip') || tools.has('k3s')
  if (answersPing) {
    translation.reviewInput(
      'the addresses stop answering ping without speaker.ping=true, which needs a container with NET_ADMIN',
    )
  }

  const rejectsUnusedPorts = workloads.some((workload) => workload.servesServices && workload.isEnabled('bgp_enable'))
  if (rejectsUnusedPorts) {
    translation.reviewInput(
      'packets for unused ports loop between a node and its router without speaker.rejectUnusedPorts=true',
    )
  }

  if (workloads.some((workload) => workload.servesServices && workload.isEnabled('vip_arp'))) {
    translation.reviewInput('periodic gratuitous ARP stops; speaker.gratuitousARPInterval=3 restores it')
  }

  if (translation.oldAnnouncements.some(({ protocol }) => protocol === 'layer2')) {
    translation.reviewInput(
      'an address now moves back to a recovered node; speaker.layer2.failback=manual prevents that',
    )
  }

  return {
    ...(answersPing && { 'speaker.ping': true }),
    ...(rejectsUnusedPorts && { 'speaker.rejectUnusedPorts': true }),
  }
}

/** Reports the DHCP requests, annotations and labels of Services that will no longer have an effect. */
function dropServiceSettings(translation: Translation): void {
  for (const { root, service, usesDhcp } of translation.services) {
    if (usesDhcp) translation.drop(root.get('spec'), 'requests a DHCP lease; addresses come only from pools')

    for (const [key, field] of root.get('metadata', 'annotations').getEntries()) {
      const isCovered = REQUEST_ANNOTATIONS.includes(key) || COVERED_ANNOTATION_PATTERN.test(key)
      const isReportedElsewhere = key === INTERFACE_ANNOTATION || CILIUM_NODE_ANNOTATIONS.includes(key)
      if (isCovered || isReportedElsewhere || field.value === 'false') continue

      if (key === KUBE_VIP_IGNORE_ANNOTATION) {
        translation.drop(field, 'only a loadBalancerClass exempts a Service')
      } else if (KUBE_VIP_KEY_PATTERN.test(key)) {
        translation.drop(field, describeKubeVipSetting(key))
      } else if (CILIUM_KEY_PATTERN.test(key)) {
        translation.drop(
          field,
          'only Cilium reads this annotation, so it no longer affects allocation and announcements',
        )
      }
    }

    const k3sLabels = Object.keys(service.labels).filter((key) => key.startsWith('svccontroller.k3s.cattle.io/'))
    for (const key of k3sLabels) {
      translation.drop(root.get('metadata', 'labels', key), 'choose the nodes with nodeSelectors of an advertisement')
    }
  }
}

/** Notes what could not be compared, because the input lacks it. `serviceCount` counts the LoadBalancer Services. */
function noteMissingInput(translation: Translation, serviceCount: number): void {
  const { tools, pools, nodes, input } = translation
  if (tools.size === 0) return

  const tainted = nodes
    .filter(({ spec }) => v.parse(NodeSpecFields, spec).taints.length > 0)
    .map(({ metadata }) => metadata.name)
  if (tainted.length > 0) {
    translation.reviewInput(
      `the taints of ${formatList(tainted)} were not compared; speakers tolerate those of the control plane, and others only with speaker.tolerations`,
    )
  }

  if (pools.length === 0 && !input.objects.some(({ kind }) => kind === 'IPAddressPool')) {
    const advice = tools.has('k3s')
      ? 'write an IPAddressPool with free addresses and an L2Advertisement, and add them to the input to see the new addresses'
      : "add the old load balancer's pools and Services"
    translation.reviewInput(`the input has no pool; ${advice}`)
  }

  for (const name of input.serviceGenerators ?? []) {
    translation.reviewInput(
      `${name} may create a LoadBalancer Service, which was not compared and may be in no pool unless it is in the input; add the rendered Service, or import from the cluster`,
    )
  }

  if (serviceCount === 0) {
    translation.reviewInput('the input has no LoadBalancer Service, so no address was compared')
  } else if (nodes.length === 0) {
    translation.reviewInput('the input has no Nodes, so each node selector is assumed to match one that may announce')
  }
}
