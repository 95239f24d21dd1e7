// SPDX-License-Identifier: Apache-2.0
/** Finds the annotations of a Service, mostly those of other load balancers, that have no effect or only a partial one. */
import { formatIp, parseIp } from '../../net/ip.ts'
import { FLEET_ADDRESS_ANNOTATION } from '../fleet/fleet-annotations.ts'
import { RESERVATION_ANNOTATION } from '../pool/reservation.ts'
import {
  ADDRESS_ANNOTATIONS,
  COMPATIBILITY_MODES,
  type CompatibilityMode,
  formatCompatibilityHint,
  isAnnouncedWithoutEndpoints,
  KUBE_VIP_WITHOUT_ENDPOINTS_ANNOTATION,
  mayShareAddress,
  type PoolFinder,
  readAddressAnnotation,
  readCiliumSharing,
  resolveForeignRequest,
} from './compatibility.ts'
import { ANNOTATION_PREFIX, getAnnotation, hasAnnotation } from './service-annotations.ts'
import type { Service } from './service-types.ts'

/** The annotations with which Calico, PureLB, OpenELB and LoxiLB are asked for addresses. No mode honors them. */
const UNSUPPORTED_ADDRESS_ANNOTATIONS = [
  'projectcalico.org/loadBalancerIPs',
  'purelb.io/addresses',
  'eip.openelb.kubesphere.io/v1alpha1',
  'loxilb.io/staticIP',
]

/** All known annotations with which other load balancers are asked for addresses. */
export const FOREIGN_ADDRESS_ANNOTATIONS: readonly string[] = [
  ...Object.values(ADDRESS_ANNOTATIONS).flat(),
  ...UNSUPPORTED_ADDRESS_ANNOTATIONS,
]

/** Limits how much of an annotation is read, because a tenant writes it. A JSON list of two IPv6 addresses fits. */
const MAX_VALUE_CHARS = 128

/** A warning about the annotation `key`. Its message never contains a sharing key. */
export type ForeignAnnotationWarning = Readonly<{
  key: string
  code: 'foreignAddressAnnotation' | 'annotationNotHonored'
  message: string
  /**
   * The compatibility mode that would honor the annotation. If this field is set, the warning is valid only when that
   * mode is known to be off.
   */
  mode?: CompatibilityMode
}>

/** Returns all warnings about the Service's annotations for other load balancers, and about allow-different-backends. */
export function checkForeignAnnotations(service: Service, findPool?: PoolFinder): readonly ForeignAnnotationWarning[] {
  return [
    ...findIgnoredRequests(service, findPool),
    ...findIgnoredSharing(service),
    ...findIgnoredOptIn(service),
    ...checkDifferentBackends(service),
    ...checkCompatibleAnnotations(service, findPool),
  ]
}

/** Returns a warning for each annotation that --compatibility covers, but that is overridden or honored only in part. */
export function checkCompatibleAnnotations(
  service: Service,
  findPool?: PoolFinder,
): readonly ForeignAnnotationWarning[] {
  const code = 'annotationNotHonored'
  const warnings: ForeignAnnotationWarning[] = []

  const request = resolveForeignRequest(service, findPool)
  if (request?.warning) warnings.push({ key: request.key, code, message: request.warning })

  const sharing = service.compatibility?.includes('cilium') ? readCiliumSharing(service) : null
  const metallbSharingKey = getAnnotation(service, 'allow-shared-ip')
  if (sharing && metallbSharingKey !== undefined && metallbSharingKey !== sharing.value) {
    const message = `The annotation ${sharing.key} differs from the annotation ${ANNOTATION_PREFIX}allow-shared-ip, which takes precedence. Remove one of them.`
    warnings.push({ key: sharing.key, code, message })
  }

  return warnings
}

/**
 * Warns about annotations that request addresses from another load balancer and are ignored here. There is no warning
 * if another annotation requests addresses and takes effect.
 */
function findIgnoredRequests(service: Service, findPool?: PoolFinder): readonly ForeignAnnotationWarning[] {
  const { annotations, compatibility, loadBalancerIp } = service
  const hasMetallbRequest =
    annotations[RESERVATION_ANNOTATION] ||
    annotations[FLEET_ADDRESS_ANNOTATION] ||
    getAnnotation(service, 'loadBalancerIPs')
  if (hasMetallbRequest || resolveForeignRequest(service)) return []

  // Cilium's and kube-vip's annotations would work if their compatibility mode were on. They get a warning even if
  // spec.loadBalancerIP is set. kube-vip's cloud provider writes that field itself, so the field would be missing if
  // the Service were recreated.
  const modeOffWarnings = COMPATIBILITY_MODES.flatMap((mode) => {
    const found = compatibility?.includes(mode) ? null : readAddressAnnotation(service, mode)
    if (!found) return []

    const addresses = found.ips.map(formatIp).join(',') || 'ADDRESS'
    const removal = loadBalancerIp === '' ? '' : ' and remove spec.loadBalancerIP'
    const alternative = `set the annotation "${ANNOTATION_PREFIX}loadBalancerIPs: ${addresses}"${removal}`
    return buildModeOffWarning(found.key, mode, alternative)
  })
  if (modeOffWarnings.length > 0 || loadBalancerIp !== '') return modeOffWarnings

  // The annotations of the other load balancers get a warning only if they name an address of one of our pools.
  return UNSUPPORTED_ADDRESS_ANNOTATIONS.flatMap((key) => {
    // The value is a plain list or a JSON list such as `["192.0.2.1"]`.
    const words = annotations[key]?.slice(0, MAX_VALUE_CHARS).split(/[\s,"[\]]+/) ?? []
    const poolIps = words.flatMap((word) => parseIp(word) ?? []).filter((ip) => findPool?.(ip))
    if (poolIps.length === 0) return []

    const addresses = poolIps.map(formatIp).join(',')
    return buildIgnoredWarning(key, `Set the annotation "${ANNOTATION_PREFIX}loadBalancerIPs: ${addresses}" instead.`)
  })
}

function findIgnoredSharing(service: Service): readonly ForeignAnnotationWarning[] {
  const sharing = readCiliumSharing(service)
  if (!sharing || service.compatibility?.includes('cilium') || hasAnnotation(service, 'allow-shared-ip')) return []

  const alternative = `copy its value to the annotation ${ANNOTATION_PREFIX}allow-shared-ip`
  return [buildModeOffWarning(sharing.key, 'cilium', alternative)]
}

/** Warns if kube-vip's annotation for announcing a Service without endpoints is ignored because that mode is off. */
function findIgnoredOptIn(service: Service): readonly ForeignAnnotationWarning[] {
  if (isAnnouncedWithoutEndpoints(service)) return []
  const wouldModeApply = isAnnouncedWithoutEndpoints({ ...service, compatibility: ['kube-vip'] })
  if (!wouldModeApply) return []

  return [
    buildModeOffWarning(
      KUBE_VIP_WITHOUT_ENDPOINTS_ANNOTATION,
      'kube-vip',
      `set the annotation ${ANNOTATION_PREFIX}announce-without-endpoints: "true"`,
    ),
  ]
}

function checkDifferentBackends(service: Service): readonly ForeignAnnotationWarning[] {
  const value = getAnnotation(service, 'allow-different-backends')?.toLowerCase() ?? 'false'
  if (value === 'false' || (value === 'true' && mayShareAddress(service))) return []

  const key = `${ANNOTATION_PREFIX}allow-different-backends`
  const message = `The annotation ${key} has no effect. Set it to "true", and set a sharing key in the annotation ${ANNOTATION_PREFIX}allow-shared-ip.`
  return [{ key, code: 'annotationNotHonored', message }]
}

function buildModeOffWarning(key: string, mode: CompatibilityMode, alternative: string): ForeignAnnotationWarning {
  return {
    ...buildIgnoredWarning(key, `To make it work, ${formatCompatibilityHint(mode)}. Alternatively, ${alternative}.`),
    mode,
  }
}

function buildIgnoredWarning(key: string, remediation: string): ForeignAnnotationWarning {
  const message = `The annotation ${key} is for another load balancer and has no effect here. ${remediation}`
  return { key, code: 'foreignAddressAnnotation', message }
}
