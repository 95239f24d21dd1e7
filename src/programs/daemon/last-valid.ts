// SPDX-License-Identifier: Apache-2.0
/**
 * The last valid configuration as text, for a daemon that starts while the current configuration has errors. The text
 * has no passwords: a BGPPeer gets its password from the current objects, and waits if they have none.
 *
 *   {"pools": [object…] | null, "layer2": [object…] | null, "newer": [generation…], "sound": generation | null}
 *   generation: {"objects": [object…], "unusable": [object…], "pools": [object…]}
 *
 * An object has apiVersion, kind, metadata with name, namespace, labels and the annotation metallb.io/replaces, and
 * spec. If a part that an older program wrote is not valid for this program, it counts as a part that was never
 * valid.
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

/** Stands for a password in the spec of a BGPPeer. */
const REDACTED = ''

/** Returns the same text for equal configurations, whatever the order of their objects. */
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

/** Reads what `textOf` returned, or any other text. Nodes and passwords are those of the current objects. */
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

/** Null if there is no such list, or if one of its objects is not valid. */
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

/** Adds the password of the current object with the same name; without one, leaves the BGPPeer out. */
function unlocked(object: KubeObject, now: Objects): Objects {
  const spec = fieldsOf(object.spec)
  if (spec['password'] !== REDACTED) return [object]
  const password = textAt(now.find((one) => keyOfObject(one) === keyOfObject(object))?.spec, 'password')
  return password === '' ? [] : [{ ...object, spec: { ...spec, password } }]
}

/** Leaves out objects that have an error only now: they lost their password or do not fit the Nodes. */
function mended(generation: Generation, scope: { namespace: string }): Generation {
  const { objects, around } = generation
  const culprits = new Set(culpritsOf(draftModel([...around, ...objects], scope).problems, objects))
  return { ...generation, objects: objects.filter((object) => !culprits.has(object)) }
}
