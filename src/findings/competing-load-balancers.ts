// SPDX-License-Identifier: Apache-2.0
/** Identifies another load balancer that keeps overwriting the status of a Service, and says how to turn it off. */

import * as v from 'valibot'
import { formatNamedList } from '../model/message-format.ts'
import { lenientObject, listOf, RawText, RawValue } from '../model/schema.ts'
import type { Remediation } from './finding.ts'
import type { ServiceLbServer } from './servicelb.ts'

type KnownLoadBalancer = Readonly<{
  /** Matches its name in `metadata.managedFields`. */
  manager: RegExp
  /** If set, the entry applies only to Services that have, or lack, a loadBalancerClass. */
  hasClass?: boolean
  name: string
  hint: string
  /** The command for a default installation, or '' if there is none. */
  fix: string
}>

const K3S_CONFIG_DIRECTORY = '/etc/rancher/k3s/config.yaml.d'
/** With the plus sign, the line extends a list that the configuration already has. */
const K3S_CONFIG_LINE = 'disable+: [servicelb]'
const K3S_COMMAND = `sudo mkdir -p ${K3S_CONFIG_DIRECTORY} && echo '${K3S_CONFIG_LINE}' | sudo tee ${K3S_CONFIG_DIRECTORY}/servicelb.yaml && sudo systemctl restart k3s`

const SERVICELB_REMEDIES = {
  k3s: {
    product: 'k3s',
    steps: `add the line "${K3S_CONFIG_LINE}" to the configuration of k3s, and restart k3s`,
    fix: K3S_COMMAND,
  },
  rke2: {
    product: 'RKE2',
    steps: 'remove the option enable-servicelb and the variable RKE2_ENABLE_SERVICELB, and restart rke2-server',
    fix: '',
  },
}

function buildCiliumCommand(key: string, value: string): string {
  const patch = `kubectl -n kube-system patch configmap cilium-config -p '{"data":{"${key}":"${value}"}}'`
  return `${patch} && kubectl -n kube-system rollout restart deployment cilium-operator`
}

/** The first matching entry applies. */
const KNOWN_LOAD_BALANCERS: readonly KnownLoadBalancer[] = [
  { manager: /^k3s/, name: 'ServiceLB', hint: 'Start the k3s servers with --disable=servicelb.', fix: K3S_COMMAND },
  { manager: /^rke2/, name: 'ServiceLB', hint: 'Start the RKE2 servers without --enable-servicelb.', fix: '' },
  {
    manager: /^cilium/,
    hasClass: false,
    name: 'Cilium',
    hint: "Set defaultLBServiceIPAM=none in Cilium's Helm values, and restart its operator.",
    fix: buildCiliumCommand('default-lb-service-ipam', 'none'),
  },
  // defaultLBServiceIPAM has no effect on Services of Cilium's own classes.
  {
    manager: /^cilium/,
    name: 'Cilium',
    hint: "Set enableLBIPAM=false in Cilium's Helm values, and restart its operator.",
    fix: buildCiliumCommand('enable-lb-ipam', 'false'),
  },
  {
    manager: /^kube-vip-cloud/,
    name: "kube-vip's cloud provider",
    hint: "Stop the cloud provider's Deployment.",
    fix: 'kubectl -n kube-system scale deployment kube-vip-cloud-provider --replicas=0',
  },
  {
    manager: /^kube-vip/,
    name: 'kube-vip',
    hint: "Set svc_enable=false in kube-vip's DaemonSet or static Pods.",
    fix: 'kubectl -n kube-system set env daemonset kube-vip-ds svc_enable=false',
  },
  // An emptied status has no field manager. That may be the work of ServiceLB, against which a class does not help.
  { manager: /^$/, name: 'Another controller', hint: 'Turn off the other load balancer.', fix: '' },
]
const DEFAULT_HINT = 'Turn off the other load balancer, or give it a loadBalancerClass of its own.'

function buildRemediation({ name, hint, fix }: Pick<KnownLoadBalancer, 'name' | 'hint' | 'fix'>): Remediation {
  const message = `${name} keeps changing the address of the Service. The metallb controller leaves the Service alone, and tries again every 5 minutes. ${hint}`
  return { message, fix }
}

/**
 * Describes the load balancer with the given field manager name ('' if unknown), and how to turn it off for a Service
 * that has or lacks a loadBalancerClass.
 */
export function describeCompetingLoadBalancer(manager: string, hasClass: boolean): Remediation {
  const known = KNOWN_LOAD_BALANCERS.find((entry) => {
    const matchesClass = entry.hasClass === undefined || entry.hasClass === hasClass
    return entry.manager.test(manager) && matchesClass
  })
  return buildRemediation(known ?? { name: manager, hint: DEFAULT_HINT, fix: '' })
}

/** Says which servers of a distribution run ServiceLB, and how to turn it off. The command is for each of them. */
export function describeServiceLb(
  distribution: ServiceLbServer['distribution'],
  nodes: readonly string[],
): Remediation {
  const { product, steps, fix } = SERVICELB_REMEDIES[distribution]
  const message =
    `ServiceLB is enabled on the ${formatNamedList(`${product} server`, nodes)}. ` +
    'It replaces or removes the address of a Service when the Pods of that Service change. ' +
    `On each such server, ${steps}.`
  return { message, fix }
}

/** The controller's field manager name, which the API server derives from the User-Agent. */
const FIELD_MANAGER = 'metallb-controller'

const ManagedFieldsEntry = lenientObject({
  manager: RawText,
  time: RawText,
  fieldsV1: lenientObject({ 'f:status': lenientObject({ 'f:loadBalancer': RawValue }) }),
})
const ManagedObject = lenientObject({ metadata: lenientObject({ managedFields: listOf(ManagedFieldsEntry) }) })

/**
 * Returns the field manager, other than the controller, that last wrote status.loadBalancer of the Service, or '' if
 * there is none.
 */
export function findStatusFieldManager(service: unknown): string {
  const { managedFields } = v.parse(ManagedObject, service).metadata
  const otherWriters = managedFields.filter(
    ({ manager, fieldsV1 }) => fieldsV1['f:status']['f:loadBalancer'] !== undefined && manager !== FIELD_MANAGER,
  )

  const [latest] = otherWriters.toSorted((a, b) => b.time.localeCompare(a.time))
  return latest?.manager ?? ''
}
