// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb check --cluster`, which validates manifests as a change to the objects in a live cluster. */

import { warning } from '../../../advice/warnings/subject.ts'
import { hasCode } from '../../../kube/api.ts'
import {
  ADDRESS_RESERVATIONS,
  CONFIGURATION,
  NAMESPACES,
  NODES,
  SECRETS,
  SERVICE_CIDRS,
  SERVICES,
} from '../../../kube/resource.ts'
import { type KubeObject, keyOfObject, keyOfRef } from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import type { ManifestObjects } from '../../../manifests/objects.ts'
import { validateStructure } from '../../../manifests/schema.ts'
import { parseService } from '../../../model/service.ts'
import { askFor, listLive } from '../../controller/webhooks/admit.ts'
import { lossesBy } from '../../controller/webhooks/losses.ts'
import { openApi } from '../../daemon/open-api.ts'
import { type CollectOptions, collectProblems } from './collect.ts'

export type LiveObjects = Readonly<{ objects: readonly KubeObject[]; namespace: string }>

/**
 * Lists the cluster objects that the validation rules need, using the kubeconfig if one is given and in-cluster
 * credentials otherwise. Throws an OperationalError if a request fails.
 */
export async function readCluster(flags: Readonly<{ kubeconfig: string; namespace: string }>): Promise<LiveObjects> {
  const { api, namespace } = await openApi('controller', flags)
  const lists = [SERVICES, NODES, NAMESPACES, SERVICE_CIDRS, SECRETS, ADDRESS_RESERVATIONS, ...CONFIGURATION].map(
    async (resource) => {
      return await listLive(askFor(api), resource, resource === SERVICES ? '' : namespace).catch((thrown: unknown) => {
        // ServiceCIDRs do not exist before Kubernetes 1.33, and AddressReservations do not exist with MetalLB's CRDs.
        if ((resource === SERVICE_CIDRS || resource === ADDRESS_RESERVATIONS) && hasCode(thrown, 'notFound')) return []
        throw thrown
      })
    },
  )
  const objects = (await Promise.all(lists).finally(() => api.close())).flat().flatMap((object) => {
    const structure = validateStructure(object)
    return structure.ok ? structure.object : []
  })
  return { objects, namespace }
}

/**
 * Returns the problems of the objects in the manifests, and the new problems that applying them would cause for live
 * objects. Performs no I/O.
 */
export function problemsBeside(
  files: ManifestObjects,
  live: readonly KubeObject[],
  options: CollectOptions,
): readonly Problem[] {
  const own = new Set(files.entries.map(({ ref }) => keyOfRef(ref)))
  const others = live.filter((object) => !own.has(keyOfObject(object)))
  const known = collectProblems({ ...files, entries: [], problems: [] }, options, live)
  const before = new Set(known.map(gistOf))
  const caused = collectProblems(files, options, others).filter((problem) => {
    return problem.file !== undefined || !before.has(gistOf(problem))
  })
  return [...caused, ...lossWarnings(files, live, options.namespace)]
}

function gistOf({ object, field, code }: Problem): string {
  return `${keyOfRef(object)} ${field} ${code}`
}

function lossWarnings(files: ManifestObjects, live: readonly KubeObject[], namespace: string): readonly Problem[] {
  const services = live.flatMap((object) => {
    const parsed = object.kind === SERVICES.kind ? parseService(object, { fillDefaults: false }) : null
    return parsed?.ok ? parsed.service : []
  })
  const given = files.entries.flatMap(({ object }) => object ?? [])
  const running = new Map(live.map((object) => [keyOfObject(object), object]))
  const objects = [...new Map([...running, ...given.map((one) => [keyOfObject(one), one] as const)]).values()]
  return given.flatMap((fresh) => {
    const old = running.get(keyOfObject(fresh))
    const losses = old ? lossesBy({ old, fresh }, { objects, namespace, services }) : []
    return losses.map((message) => files.locate(warning(fresh, { field: 'spec', code: 'inUse', message })))
  })
}
