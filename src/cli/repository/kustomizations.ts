// SPDX-License-Identifier: Apache-2.0
/** Tells what kustomize does to the files of a repository, as far as that decides whether they are valid. */

import { existsSync } from 'node:fs'
import { basename, dirname, join, resolve, sep } from 'node:path'
import { getNestedList, getNestedString, isRecord } from '../../lib/unstructured.ts'
import { parseFirstDocument } from '../../manifests/parse-documents.ts'
import type { NamedFileContent } from '../../manifests/parse-manifest.ts'
import { searchObjects } from './search-objects.ts'

const FILE_NAMES = ['kustomization.yaml', 'kustomization.yml']
const PATCH_FIELDS = ['patches', 'patchesStrategicMerge', 'patchesJson6902']

/** A kustomization file. `namespace` is '' if it sets none. */
type Kustomization = Readonly<{ directory: string; namespace: string }>

/** The kustomization files and Flux Kustomizations among a set of files. */
export class Kustomizations {
  readonly #patches = new Set<string>()
  /** The kustomizations that list a file or a directory, by its absolute path. */
  readonly #parents = new Map<string, Kustomization[]>()
  /** The Flux Kustomizations that set a namespace. Their directories are relative to the root of their repository. */
  readonly #fluxTargets: readonly Kustomization[]
  readonly #namespaces = new Map<string, string>()

  constructor(contents: readonly NamedFileContent[]) {
    for (const content of contents) {
      if (FILE_NAMES.includes(basename(content.file))) this.#add(content)
    }

    const fluxObjects = searchObjects(contents, [/kustomize\.toolkit\.fluxcd\.io\/v\d/, /targetNamespace/])
    this.#fluxTargets = fluxObjects.map(({ object }) => ({
      directory: join(sep, getNestedString(object, 'spec', 'path'), sep),
      namespace: getNestedString(object, 'spec', 'targetNamespace'),
    }))
  }

  /** Reports whether a file is listed as a patch. A patch looks like an object, but is only a fragment. */
  isPatch(file: string): boolean {
    return this.#patches.has(resolve(file))
  }

  /** Reports whether a file is listed in a kustomization, or lies beside one. */
  includes(file: string): boolean {
    return this.#parents.has(resolve(file)) || FILE_NAMES.some((name) => existsSync(join(dirname(file), name)))
  }

  /** Returns the namespace that replaces those in a file. It is '' if there is none, or if overlays disagree. */
  findNamespace(file: string): string {
    const path = resolve(file)

    // For a directory without a kustomization, Flux generates one that lists all files.
    return this.#findOuterNamespace(this.#parents.has(path) ? path : dirname(path))
  }

  #findOuterNamespace(path: string): string {
    const known = this.#namespaces.get(path)
    if (known !== undefined) return known

    // This ends the recursion if kustomizations list each other.
    this.#namespaces.set(path, '')

    const parents = this.#parents.get(path) ?? []
    const targets = this.#fluxTargets.filter(
      ({ directory }) => directory !== sep && `${path}${sep}`.endsWith(directory),
    )
    const namespaces = new Set([
      ...parents.map(({ directory, namespace }) => this.#findOuterNamespace(directory) || namespace),
      ...targets.map(({ namespace }) => namespace),
    ])

    const [namespace = ''] = namespaces.size === 1 ? namespaces : []
    this.#namespaces.set(path, namespace)
    return namespace
  }

  #add({ file, bytes }: NamedFileContent): void {
    const parsed = parseFirstDocument(bytes)
    if (!parsed.ok) return

    const directory = resolve(dirname(file))
    const listPaths = (fields: readonly string[]): readonly string[] => {
      // An entry is an object with a path, a path by itself, or the text of an inline patch, which has several lines.
      const entries = fields.flatMap((field) => getNestedList(parsed.value, field))
      const texts = entries.map((entry) => (isRecord(entry) ? entry['path'] : entry))
      return texts.flatMap((text) => (typeof text === 'string' && !text.includes('\n') ? resolve(directory, text) : []))
    }

    const kustomization = { directory, namespace: getNestedString(parsed.value, 'namespace') }
    for (const path of listPaths(PATCH_FIELDS)) this.#patches.add(path)
    for (const path of listPaths(['resources', 'bases'])) this.#parents.getOrInsert(path, []).push(kustomization)
  }
}
