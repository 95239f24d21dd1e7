// SPDX-License-Identifier: Apache-2.0
/**
 * Serializes and parses the last valid configuration, for a daemon that starts while the current configuration has
 * errors. The serialized form contains no passwords: a BGPPeer gets its password from the current objects, and stays
 * unconfigured if they have none.
 *
 *   {"pools": [object…] | null, "layer2": [object…] | null, "newer": [snapshot…], "sound": snapshot | null}
 *   snapshot: {"objects": [object…], "unusable": [object…], "pools": [object…]}
 *
 * An object has apiVersion, kind, spec, and metadata with name, namespace, labels and the annotation
 * metallb.io/replaces. If a part that an older version wrote is invalid for this version, it is treated as if it had
 * never been valid.
 */
import { type KubeObject, keyOfObject } from '../../lib/object.ts'
import { type Fields, fieldsOf, isRecord, listAt, parsedJson, textAt, textsOf } from '../../lib/unchecked.ts'
import { validateStructure } from '../../manifests/schema.ts'
import type { Valid } from '../../model/compose.ts'
import type { Generation } from '../../model/compose-bgp.ts'
import { draftModel } from '../../model/load.ts'
import { culpritsOf } from '../../model/reach.ts'
import { readAnnotations } from '../../model/replaces.ts'

type Objects = readonly KubeObject[]

/** The placeholder that replaces the password in the spec of a saved BGPPeer. */
const REDACTED = ''

/**
 * Serializes the last valid configuration as JSON without passwords. Equal configurations produce the same text
 * regardless of the order of their objects.
 */
export function textOf({ pools, layer2, bgp }: Valid): string {
  return JSON.stringify({
    pools: pools && oursOf(pools),
    layer2: layer2 && oursOf(layer2),
    newer: bgp.newer.map(fieldsOfGeneration),
    sound: bgp.sound && fieldsOfGeneration(bgp.sound),
  })
}

function fieldsOfGeneration({ objects, unusable, around }: Generation): Fields {
  return { objects: oursOf(objects), unusable: oursOf(unusable), pools: oursOf(around) }
}

function oursOf(objects: Objects): readonly Fields[] {
  const ours = objects.filter(({ apiVersion }) => apiVersion.startsWith('metallb.io/'))
  return ours.toSorted((a, b) => (keyOfObject(a) < keyOfObject(b) ? -1 : 1)).map(trimmed)
}

function trimmed({ apiVersion, kind, metadata, spec }: KubeObject): Fields {
  const { name, namespace, labels } = metadata
  const { password = '', ...said } = fieldsOf(spec)
  const redacted = password === '' ? said : { ...said, password: REDACTED }
  const annotations = readAnnotations(metadata.annotations)
  const annotated = Object.keys(annotations).length > 0 && { annotations }
  return { apiVersion, kind, metadata: { name, namespace, labels, ...annotated }, spec: redacted }
}

/**
 * Parses the output of `serializeLastGoodConfig`, and tolerates any other text. Nodes and passwords are taken from the
 * current objects.
 */
export function validFrom(text: string, now: Objects, scope: { namespace: string }): Valid {
  const kept = fieldsOf(parsedJson(text))
  const generation = (from: unknown): Generation[] => {
    const [objects, pools] = [objectsIn(from, 'objects'), objectsIn(from, 'pools')]
    if (!objects || !pools) return []
    const secrets = now.filter(({ kind }) => kind === 'Secret')
    return [
      {
        objects: [...secrets, ...objects.flatMap((object) => unlocked(object, now))],
        unusable: listAt(from, 'unusable').flatMap((value) => unusableFrom(value)),
        around: [...now.filter(({ kind }) => kind === 'Node' || kind === 'Namespace'), ...pools],
      },
    ]
  }
  const [sound = null] = generation(kept['sound'])
  return {
    pools: objectsIn(kept, 'pools'),
    layer2: objectsIn(kept, 'layer2'),
    bgp: { newer: listAt(kept, 'newer').flatMap(generation), sound: sound && mended(sound, scope) },
  }
}

/**
 * Parses the list of saved objects under `key`. Returns null if the list is missing or any of its objects is invalid.
 */
function objectsIn(from: unknown, key: string): Objects | null {
  const values = fieldsOf(from)[key]
  if (!Array.isArray(values)) return null
  const objects = values.flatMap((value: unknown) => {
    const structure = structureOf(value)
    return structure?.ok ? structure.object : []
  })
  return objects.length === values.length ? objects : null
}

function unusableFrom(value: unknown): Objects {
  const structure = structureOf(value)
  return structure ? [structure.ok ? structure.object : structure.rest] : []
}

function structureOf(value: unknown): ReturnType<typeof validateStructure> | null {
  const { metadata, spec } = fieldsOf(value)
  const [apiVersion, kind] = [textAt(value, 'apiVersion'), textAt(value, 'kind')]
  if (!apiVersion.startsWith('metallb.io/') || !isRecord(metadata)) return null
  const [name, namespace] = [textAt(metadata, 'name'), textAt(metadata, 'namespace')]
  return validateStructure({
    apiVersion,
    kind,
    metadata: {
      name,
      namespace,
      labels: textsOf(metadata['labels']),
      annotations: readAnnotations(textsOf(metadata['annotations'])),
    },
    spec,
  })
}

/**
 * Restores the redacted password of a saved BGPPeer from the current object with the same name. Drops the BGPPeer if
 * there is no such password.
 */
function unlocked(object: KubeObject, now: Objects): Objects {
  const spec = fieldsOf(object.spec)
  if (spec['password'] !== REDACTED) return [object]
  const password = textAt(now.find((one) => keyOfObject(one) === keyOfObject(object))?.spec, 'password')
  return password === '' ? [] : [{ ...object, spec: { ...spec, password } }]
}

/**
 * Removes the objects of a saved BGP snapshot that have become invalid, because their password is gone or they conflict
 * on the current Nodes.
 */
function mended(generation: Generation, scope: { namespace: string }): Generation {
  const { objects, around } = generation
  const culprits = new Set(culpritsOf(draftModel([...around, ...objects], scope).problems, objects))
  return { ...generation, objects: objects.filter((object) => !culprits.has(object)) }
}
