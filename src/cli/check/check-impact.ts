// SPDX-License-Identifier: Apache-2.0
/** Warns in `check --cluster` about what running Services and BGP sessions would lose if the manifests were applied. */

import { analyzeImpact, formatImpact, type Impact, type Loss, mayHaveImpact } from '../../admission/impact-warnings.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { buildObjectKey, getObjectKey, type KubeObject } from '../../lib/kube-object.ts'
import { runToCompletion } from '../../lib/steps.ts'
import { buildLintWarning } from '../../lint/lint-context.ts'
import type { ManifestObjects } from '../../manifests/merge-objects.ts'
import { isHandledLoadBalancerClass, parseService, type Service } from '../../model/service/service.ts'
import { addNamespaceDefaults } from '../api-server-defaults.ts'
import type { CollectProblemsOptions } from './collect-problems.ts'

/**
 * Returns a warning for each manifest that contributes to the impact of all manifests together. Judging each one alone
 * would miss two edits that do harm only together, and would warn about an edit that another one makes up for.
 */
export function checkImpact(
  files: ManifestObjects,
  live: readonly KubeObject[],
  { namespace, classes, compatibility }: CollectProblemsOptions,
): readonly Problem[] {
  const manifests = files.entries.flatMap(({ object }) => object ?? [])
  const running = parseServices(live, compatibility)
  const updatedServices = new Map<string, Service>()
  for (const [key, service] of parseServices(manifests, compatibility)) {
    const { ingress, clusterFamilies } = running.get(key) ?? service
    updatedServices.set(key, { ...service, ingress, clusterFamilies })
  }

  const config = live.filter(({ kind }) => kind !== 'Service')
  const edits = manifests.filter(({ kind }) => kind !== 'Service')
  const services = running.values().filter((service) => isHandledLoadBalancerClass(classes, service))
  const total = runToCompletion(analyzeImpact(config, apply(config, edits), { namespace, services, updatedServices }))

  const problems: Problem[] = []
  const warn = (object: KubeObject, losses: readonly [Service, Loss][], sessions: Impact['sessions'] = []): void => {
    for (const message of formatImpact({ ...total, losses: new Map(losses), sessions }, object)) {
      problems.push(files.locate(buildLintWarning(object, { field: 'spec', code: 'inUse', message })))
    }
  }

  // The manifests are applied one by one, and each loss is reported on the first one that causes it.
  const liveByKey = new Map(config.map((object) => [getObjectKey(object), object]))
  let unexplained = [...total.losses]
  let before: readonly KubeObject[] = config
  for (const edit of edits) {
    if (unexplained.length === 0) break
    if (!mayHaveImpact({ old: liveByKey.get(getObjectKey(edit)) ?? null, updated: edit })) continue

    const after = apply(before, [edit])
    const { losses } = runToCompletion(
      analyzeImpact(before, after, { namespace, services: unexplained.map(([service]) => service) }),
    )
    warn(
      edit,
      unexplained.filter(([service]) => losses.has(service)),
    )
    unexplained = unexplained.filter(([service]) => !losses.has(service))
    before = after
  }

  // The remaining Services lose something through their own manifests.
  const manifestsByKey = new Map(manifests.map((object) => [getObjectKey(object), object]))
  for (const [service, loss] of unexplained) {
    const manifest = manifestsByKey.get(`Service/${service.key}`) ?? edits[0]
    if (manifest) warn(manifest, [[service, loss]])
  }

  for (const [peer, sessions] of Map.groupBy(total.sessions, (change) => change.peer)) {
    // A BGPPeer that is not in the files loses its sessions to one that replaces it, or through a Node's labels.
    const manifest =
      manifestsByKey.get(buildObjectKey('BGPPeer', namespace, peer)) ??
      edits.find(({ kind }) => kind === 'BGPPeer' || kind === 'Node')
    if (manifest) warn(manifest, [], sessions)
  }
  return problems
}

function parseServices(
  objects: readonly KubeObject[],
  compatibility: CollectProblemsOptions['compatibility'],
): ReadonlyMap<string, Service> {
  const services = new Map<string, Service>()
  for (const object of objects) {
    const parsed = object.kind === 'Service' ? parseService(object, { fillDefaults: true, compatibility }) : null
    if (parsed?.ok) services.set(parsed.service.key, parsed.service)
  }
  return services
}

function apply(objects: readonly KubeObject[], edits: readonly KubeObject[]): readonly KubeObject[] {
  const byKey = new Map([...objects, ...addNamespaceDefaults(edits)].map((object) => [getObjectKey(object), object]))
  return [...byKey.values()]
}
