// SPDX-License-Identifier: Apache-2.0
/**
 * Judges the Services and password Secrets that the files of a step with `--prune` lack. Most of them come from
 * elsewhere, so the simulation keeps them. One counts as deleted only if it came from the same source as the files.
 * The same holds for a Namespace, whose deletion takes everything in it along.
 */

import { getObjectKey, type KubeObject } from '../../lib/kube-object.ts'
import { formatList } from '../../model/message-format.ts'
import { listPasswordSecretKeys } from '../../model/peer/bgp-passwords-secret.ts'
import { listSecretKeys } from '../../model/peer/parse-bgp-password.ts'
import { createDisruption, type Judgement } from './disruption.ts'
import { listOmittedObjects } from './prune.ts'
import { buildServiceDisruption } from './service-disruptions.ts'
import type { StepSnapshot } from './simulation.ts'

/** Yields a disruption for each object in use that a sync would delete, and an assumption that names the others. */
export function* judgeOmittedObjects(before: StepSnapshot, after: StepSnapshot): Generator<Judgement> {
  const { objects: files, prune } = after.step
  if (!prune) return

  // Several sources may apply the same Namespace.
  const keys = new Set(files.entries.flatMap(({ key, ref }) => (ref.kind === 'Namespace' ? [] : key)))
  const sources = new Set(before.objects.filter((object) => keys.has(getObjectKey(object))).map(findSource))
  sources.delete(undefined)

  const omitted = listOmittedObjects(after.cluster, files, prune)
  const deleted = new Set(omitted.filter((object) => sources.has(findSource(object))))
  const cause = 'It came from the same source as these files, which no longer contain it, so a sync deletes it.'
  const assumed: string[] = []

  const deletedNamespaces = new Set(
    [...deleted].flatMap(({ kind, metadata }) => (kind === 'Namespace' ? metadata.name : [])),
  )
  yield* listNamespaceLosses(before, deletedNamespaces)

  for (const object of omitted) {
    const { namespace, name } = object.metadata
    const running = object.kind === 'Service' && before.services.get(`${namespace}/${name}`)
    if (!running || running.pool === null || deletedNamespaces.has(namespace)) continue

    if (deleted.has(object)) yield buildServiceDisruption('address', running, cause)
    else assumed.push(`Service/${running.service.key}`)
  }

  const own = after.objects.filter(({ metadata }) => metadata.namespace === after.settings.namespace)
  const passwordKeys = listPasswordSecretKeys(own.filter(({ kind }) => kind === 'BGPPeer'))
  const secrets = own.filter(({ kind }) => kind === 'Secret')
  const unused = secrets.filter((secret) => keys.has(getObjectKey(secret)) && !passwordKeys.has(secret.metadata.name))

  for (const secret of secrets) {
    const needed = passwordKeys.get(secret.metadata.name)
    if (!needed || keys.has(getObjectKey(secret))) continue

    const object = `Secret/${secret.metadata.name}`
    const renamed = unused.find((other) => needed.isSubsetOf(new Set(listSecretKeys(other))))?.metadata.name
    if (deleted.has(secret)) {
      yield createDisruption('secret', object, cause)
    } else if (renamed) {
      const message = `A BGPPeer names it, but the files have only the unused Secret ${renamed}. If that is its new name, update passwordSecret.`
      yield createDisruption('unknown', object, message)
    } else {
      assumed.push(object)
    }
  }

  if (assumed.length === 0) return
  const message = `The files lack ${formatList(assumed)}. The simulation assumes that a sync of these files deletes none of them.`
  yield { code: 'omitted', message }
}

/** Yields the Services that are deleted with their Namespace, or that lose the speakers with the installation's. */
function* listNamespaceLosses(
  { services, settings }: StepSnapshot,
  deleted: ReadonlySet<string>,
): Generator<Judgement> {
  for (const running of services.values()) {
    if (running.pool === null) continue

    const { namespace } = running.service
    if (deleted.has(namespace)) {
      yield buildServiceDisruption('address', running, describeDeletion(namespace, 'this Service'))
    } else if (deleted.has(settings.namespace)) {
      const message = describeDeletion(settings.namespace, 'the speakers and the pools')
      yield buildServiceDisruption('announcement', running, message)
    }
  }
}

function describeDeletion(namespace: string, content: string): string {
  return `The files no longer contain Namespace ${namespace}, so a sync deletes it together with ${content}.`
}

/** Returns the Flux Kustomization, the Argo CD Application or the Helm release that has applied an object. */
function findSource({ metadata: { labels, annotations, ownerReferences } }: KubeObject): string | undefined {
  // An operator may copy the labels of an object to those that it creates.
  if (ownerReferences) return undefined

  const flux = labels['kustomize.toolkit.fluxcd.io/name']
  if (flux) return `${labels['kustomize.toolkit.fluxcd.io/namespace']}/${flux}`
  return annotations['argocd.argoproj.io/tracking-id']?.split(':')[0] ?? labels['app.kubernetes.io/instance']
}
