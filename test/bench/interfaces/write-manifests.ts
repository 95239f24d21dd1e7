// SPDX-License-Identifier: Apache-2.0
/** Writes the objects of a shape to files. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { stringify } from 'yaml'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import type { ShapeObject } from './objects.ts'

/** A JSON List, a stream of YAML documents, or a YAML List as kubectl prints it. */
export type ManifestFormat = 'json' | 'yaml' | 'yaml-list'

const FILES_PER_DIRECTORY = 10

/** Writes the objects to one file, which is alone in a new scratch directory. Returns the path of the file. */
export function writeManifests(objects: readonly ShapeObject[], format: ManifestFormat): string {
  const path = join(createScratchDirectory('manifests'), format === 'json' ? 'objects.json' : 'objects.yaml')
  writeFileSync(path, formatManifests(objects, format))
  return path
}

/** Writes each object to a YAML file of its own, as in a GitOps repository. Returns the path of the top directory. */
export function writeRepository(objects: readonly ShapeObject[]): string {
  const root = createScratchDirectory('repository')
  for (const [index, object] of objects.entries()) {
    const directory = join(root, `team-${Math.floor(index / FILES_PER_DIRECTORY)}`)
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, `${index}.yaml`), formatYaml(object))
  }
  return root
}

function formatManifests(items: readonly ShapeObject[], format: ManifestFormat): string {
  if (format === 'yaml') return items.map(formatYaml).join('---\n')

  const list = { apiVersion: 'v1', items, kind: 'List' }
  return format === 'json' ? JSON.stringify(list) : formatYaml(list)
}

/** Formats a value in kubectl's style, with the quotes that YAML 1.1 needs. */
function formatYaml(value: unknown): string {
  return stringify(value, { version: '1.1', aliasDuplicateObjects: false, indentSeq: false })
}
