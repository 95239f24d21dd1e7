// SPDX-License-Identifier: Apache-2.0
/** Determines the version and the settings of the MetalLB to revert to from its speaker DaemonSet. */

import * as v from 'valibot'
import { OperationalError } from '../../../lib/errors.ts'
import { quoteUserString } from '../../../model/message-format.ts'
import { type ContainerFields, WorkloadFields } from '../../../model/object-schemas.ts'

const BGP_MODES = ['native', 'frr', 'frr-k8s'] as const
const OLDEST_VERSION = '0.13.2'
/** The newest version of MetalLB whose fields and rules the preflight knows. */
export const NEWEST_KNOWN_VERSION = '0.16.2'
/** Matches a tag such as `v0.16.1` or `0.16.1-rc1`, and captures `major.minor.patch`. */
const VERSION_TAG = /^v?(\d{1,4}\.\d{1,4}\.\d{1,4})(?:$|[-+])/

/** The MetalLB installation that replaces metallb-ts. */
export type RevertTarget = Readonly<{
  /** MetalLB's version as `major.minor.patch`. */
  version: string
  bgpMode: (typeof BGP_MODES)[number]
  /** The only loadBalancerClass that MetalLB handles. Null means Services without a class. */
  loadBalancerClass: string | null
  ignoresExcludeLabel: boolean
  /** Namespace of frr-k8s, or null if it is MetalLB's own. */
  frrK8sNamespace: string | null
  /** Whether MetalLB leaves it to frr-k8s to read the Secrets with BGP passwords. */
  passesSecretsThrough: boolean
  /** Whether the log is the only evidence of BGP sessions, and its level omits them. */
  hidesSessions: boolean
  /** Whether the speakers have --gratuitous-arp-interval, which MetalLB added in 0.16.2. */
  repeatsGratuitousArp: boolean
}>

/** Returns whether the target is at least the given MetalLB version. */
export function isAtLeast({ version }: Pick<RevertTarget, 'version'>, minimum: string): boolean {
  return version.localeCompare(minimum, 'en', { numeric: true }) >= 0
}

/** Returns whether the target is newer than every version that the preflight knows. */
export function isUnknownVersion({ version }: RevertTarget): boolean {
  return !isAtLeast({ version: NEWEST_KNOWN_VERSION }, version)
}

type Container = v.InferOutput<typeof ContainerFields>

/** Returns the container of a workload's Pod template that has the given name. */
export function findContainer(workload: unknown, name: string): Container | undefined {
  return v.parse(WorkloadFields, workload).spec.template.spec.containers.find((container) => container.name === name)
}

/**
 * Returns the value of a container's flag, given as `--name=value` or `--name value`, with one dash or two. Returns
 * `true` if the flag has no value, and null if it is absent.
 */
export function getContainerFlag(container: Container | undefined, name: string): string | null {
  const args = (container?.args ?? []).filter((arg) => typeof arg === 'string')
  const flagIndex = args.findLastIndex((arg) => /^--?([^=]+)/.exec(arg)?.[1] === name)
  if (flagIndex < 0) return null

  const [flag = '', next] = args.slice(flagIndex)
  if (flag.includes('=')) return flag.slice(flag.indexOf('=') + 1)
  return next === undefined || next.startsWith('-') ? 'true' : next
}

/**
 * Reads the target from MetalLB's speaker DaemonSet, rendered or live. `givenVersion` overrides the version in the
 * image tag and the labels. Throws an OperationalError with code `unknownTarget` if the version or the BGP mode is
 * unknown.
 */
export function parseTarget(daemonSet: unknown, givenVersion?: string): RevertTarget {
  const speaker = findContainer(daemonSet, 'speaker')
  const getVariable = (name: string): string => speaker?.env.find((item) => item.name === name)?.value ?? ''

  const modeName = getVariable('METALLB_BGP_TYPE') || 'native'
  const bgpMode = BGP_MODES.find((mode) => mode === modeName)
  if (bgpMode === undefined) {
    const message = `the speaker has METALLB_BGP_TYPE=${quoteUserString(modeName)}; expected ${BGP_MODES.join(', ')}`
    throw new OperationalError({ code: 'unknownTarget' }, message)
  }

  return {
    version: findVersion(daemonSet, givenVersion),
    bgpMode,
    loadBalancerClass: getContainerFlag(speaker, 'lb-class') || null,
    ignoresExcludeLabel: getContainerFlag(speaker, 'ignore-exclude-lb') === 'true',
    frrK8sNamespace: getContainerFlag(speaker, 'frrk8s-namespace') || getVariable('FRRK8S_NAMESPACE') || null,
    passesSecretsThrough: getContainerFlag(speaker, 'frrk8s-secret-passthrough') === 'true',
    // The event sessionUp is logged at level info.
    hidesSessions:
      bgpMode === 'native' && ['warn', 'error', 'none'].includes(getContainerFlag(speaker, 'log-level') ?? ''),
    repeatsGratuitousArp: (getContainerFlag(speaker, 'gratuitous-arp-interval') ?? '0') !== '0',
  }
}

/** Returns the given version, or else the first supported version in the speaker's image tag or the version label. */
function findVersion(daemonSet: unknown, givenVersion: string | undefined): string {
  const image = findContainer(daemonSet, 'speaker')?.image ?? ''
  const [imageWithoutDigest = ''] = image.split('@')
  const tag = imageWithoutDigest.split(':').at(-1) ?? ''
  const label = v.parse(WorkloadFields, daemonSet).metadata.labels['app.kubernetes.io/version'] ?? ''

  const sources = givenVersion === undefined ? [tag, label] : [givenVersion]
  const version = sources
    .flatMap((text) => VERSION_TAG.exec(text)?.[1] ?? [])
    .find((candidate) => isAtLeast({ version: candidate }, OLDEST_VERSION))
  if (version !== undefined) return version

  const message =
    givenVersion === undefined
      ? `the speaker image ${quoteUserString(image)} is not recognizable as MetalLB ${OLDEST_VERSION} or later. ` +
        "Check that the chart or the manifests are MetalLB's. If they are, name the version with --metallb-version"
      : `--metallb-version must be a version from ${OLDEST_VERSION} on, such as ${NEWEST_KNOWN_VERSION}`
  throw new OperationalError({ code: 'unknownTarget' }, message)
}
