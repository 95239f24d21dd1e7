// SPDX-License-Identifier: Apache-2.0
/** Reads the VIP of the API server and the address of the status endpoint from the Pod of a control-plane speaker. */

import * as v from 'valibot'
import type { AnyObject } from '../../lib/kube-json.ts'
import { isPodReady } from '../../lib/kube-json.ts'
import { type KubeObject, MIRROR_POD_ANNOTATION } from '../../lib/kube-object.ts'
import { formatIp, type Ip, parseIp } from '../../net/ip.ts'
import { PodSpecFields, PodStatusFields } from '../object-schemas.ts'
import { CONTROL_PLANE_APP_NAME, CONTROL_PLANE_COMMAND, CONTROL_PLANE_PORTS } from './control-plane.ts'

export const STATIC_POD_NAMESPACE = 'kube-system'
const NAME_LABEL = 'app.kubernetes.io/name'
export const CONTROL_PLANE_POD_SELECTOR = `${NAME_LABEL}=${CONTROL_PLANE_APP_NAME}`

export type ControlPlanePod = Readonly<{
  /** The VIP in canonical form. */
  address: string
  /** The Pod's node, or '' if it is not scheduled. */
  node: string
  hostIp: Ip | null
  /** The port of /status, or 0 if there is none. */
  statusPort: number
  isReady: boolean
  /** Whether the Pod is the mirror of a static Pod. The kubelet of any node can create such a mirror. */
  isMirror: boolean
}>

/** Returns whether a Pod or DaemonSet has the label of the control-plane speakers. */
export function hasControlPlaneLabel(object: AnyObject): boolean {
  return object.metadata?.labels?.[NAME_LABEL] === CONTROL_PLANE_APP_NAME
}

/**
 * Parses the Pod of a control-plane speaker. Such a Pod is in kube-system or in `ownNamespace`, has the control-plane
 * label and runs the control-plane command. Returns null for any other object, or if --address is not an IP address.
 */
export function parseControlPlanePod(object: KubeObject, ownNamespace: string): ControlPlanePod | null {
  const { kind, metadata } = object
  if (kind !== 'Pod' || !hasControlPlaneLabel(object)) return null
  if (metadata.namespace !== STATIC_POD_NAMESPACE && metadata.namespace !== ownNamespace) return null

  const spec = v.parse(PodSpecFields, object['spec'])
  const status = v.parse(PodStatusFields, object['status'])
  const commandLine = spec.containers
    .map(({ command, args }) => [...command, ...args].map(String))
    .find((words) => words.includes(CONTROL_PLANE_COMMAND))
  if (!commandLine) return null

  const vip = parseIp(findFlagValue(commandLine, 'address') ?? '')
  if (!vip) return null

  // The port of the metrics also serves /status.
  const port = Number(findFlagValue(commandLine, 'port') ?? CONTROL_PLANE_PORTS.metrics)
  const hasStatusPort = Number.isInteger(port) && port > 0 && port <= 65_535

  return {
    address: formatIp(vip),
    node: spec.nodeName,
    hostIp: parseIp(status.hostIP) ?? null,
    statusPort: hasStatusPort ? port : 0,
    isReady: isPodReady({ status }),
    isMirror: metadata.annotations[MIRROR_POD_ANNOTATION] !== undefined,
  }
}

/** Returns the last value of a flag. Like the daemons, it accepts `-name value`, `-name=value`, and both with `--`. */
function findFlagValue(words: readonly string[], name: string): string | undefined {
  const pattern = new RegExp(`^--?${name}(?:=(.*))?$`)
  const index = words.findLastIndex((word) => pattern.test(word))
  if (index < 0) return undefined

  const inlineValue = pattern.exec(words[index] ?? '')?.[1]
  return inlineValue ?? words[index + 1]
}
