// SPDX-License-Identifier: Apache-2.0
/**
 * Parses the GlobalServices in a set of manifests and applies their addresses to Services, as the fleet controller
 * would.
 */

import type { ManifestEffects } from '../../../cli/feature.ts'
import type { Problem } from '../../../lib/config-problem.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { FLEET_ADDRESS_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import type { Service } from '../../../model/service/service.ts'
import { formatIp } from '../../../net/ip.ts'
import type { GlobalService } from '../policy/global-service.ts'
import { parseGlobalService } from '../policy/parse-global-service.ts'

type ParsedGlobalServices = Readonly<{
  /** Valid GlobalServices by `namespace/name`, which is also the key of the corresponding Service. */
  valid: ReadonlyMap<string, GlobalService>
  problems: readonly Problem[]
}>

/** Parses every GlobalService among `objects`. Returns the valid ones and the validation problems of the others. */
export function parseGlobalServices(objects: Iterable<KubeObject>): ParsedGlobalServices {
  const valid = new Map<string, GlobalService>()
  const problems: Problem[] = []

  for (const object of objects) {
    if (object.kind !== 'GlobalService') continue
    const parsed = parseGlobalService(object)
    if (parsed.ok) valid.set(`${parsed.service.namespace}/${parsed.service.name}`, parsed.service)
    else problems.push(...parsed.problems)
  }

  return { valid, problems }
}

/** Validates the GlobalServices among `objects`. Their Services get an annotation with the requested address. */
export function evaluateGlobalServices(objects: readonly KubeObject[]): ManifestEffects {
  const { valid, problems } = parseGlobalServices(objects)

  const mutateService = (service: Service): Service => {
    const address = valid.get(service.key)?.address
    if (!address) return service
    return { ...service, annotations: { ...service.annotations, [FLEET_ADDRESS_ANNOTATION]: formatIp(address) } }
  }

  return { problems, mutateService }
}
