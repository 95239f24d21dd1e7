// SPDX-License-Identifier: Apache-2.0
/**
 * Recognizes the servers of k3s and RKE2 that run ServiceLB. ServiceLB writes a Service's status only when Pods or
 * endpoints change, so the Services show it too late. Each server publishes its arguments on its Node, including those
 * from its configuration files. The chart's notes apply the same rules in `_install.tpl`.
 */

import * as v from 'valibot'
import { tryParseJson } from '../lib/unstructured.ts'
import { lenientObject, RawObject, RawText, Strings } from '../model/schema.ts'

/** A server that runs ServiceLB. `distribution` is also the prefix of ServiceLB's field manager. */
export type ServiceLbServer = Readonly<{ node: string; distribution: 'k3s' | 'rke2' }>

/** A server has one of these labels, which a kubelet is not allowed to set. One with only etcd runs ServiceLB too. */
export const SERVER_ROLE_LABELS = ['node-role.kubernetes.io/control-plane', 'node-role.kubernetes.io/etcd']

const NodeFields = lenientObject({
  metadata: lenientObject({ name: RawText, labels: RawObject, annotations: RawObject }),
})

/** The spellings of a Boolean that Go's flags accept. */
const GO_TRUE = /^(1|t|true)$/i
const GO_FALSE = /^(0|f|false)$/i

/** Returns the server that an untrimmed Node describes if it runs ServiceLB. A malformed annotation yields null. */
export function parseServiceLbServer(node: unknown): ServiceLbServer | null {
  const { name, labels, annotations } = v.parse(NodeFields, node).metadata
  if (!SERVER_ROLE_LABELS.some((label) => Object.hasOwn(labels, label))) return null

  const readAnnotation = (key: string) => tryParseJson(v.parse(RawText, annotations[key]))
  const distribution = Object.hasOwn(annotations, 'rke2.io/node-args') ? 'rke2' : 'k3s'
  const args = v.parse(Strings, readAnnotation(`${distribution}.io/node-args`))
  if (!args.includes('server')) return null

  const disabled = listFlagValues(args, 'disable').flatMap((value) => value.split(','))
  if (disabled.some((component) => component.trim() === 'servicelb')) return null

  const isEnabled = distribution === 'k3s' || isEnabledInRke2(args, readAnnotation('rke2.io/node-env'))
  return isEnabled ? { node: name, distribution } : null
}

/** RKE2 runs ServiceLB only on request. The last flag wins, and any flag overrides the environment. */
function isEnabledInRke2(args: readonly string[], environment: unknown): boolean {
  const value = listFlagValues(args, 'enable-servicelb').at(-1)
  // The flag needs no value, so the next argument may be another flag.
  if (value !== undefined) return !GO_FALSE.test(value)

  return GO_TRUE.test(v.parse(RawText, v.parse(RawObject, environment)['RKE2_ENABLE_SERVICELB']))
}

/** Returns the argument after each use of a flag, or '' at the end. The annotation has `--a=b` as two arguments. */
function listFlagValues(args: readonly string[], flag: string): readonly string[] {
  return args.flatMap((arg, index) => (arg === `--${flag}` || arg === `-${flag}` ? (args[index + 1] ?? '') : []))
}
