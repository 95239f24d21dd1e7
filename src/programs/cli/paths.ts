// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the PATH arguments of `simulate` and `check` (files, directories, and `-` for stdin) into objects that know
 * their place. Any content, however broken or hostile, results in a Problem or an object (limits: manifests/).
 */
import { dirname, join, normalize } from 'node:path'
import { isRecord, listAt } from '../../lib/unchecked.ts'
import { reads } from '../../manifests/kinds.ts'
import { type FileBytes, type ManifestFile, readManifest, unreadFile } from '../../manifests/read.ts'
import { readYaml } from '../../manifests/yaml.ts'
import { openPath, unreadable } from './open-path.ts'

/** Namespace of the metallb.io objects that count; null: the one that the files use. */
type ReadPathsOptions = Readonly<{ namespace: string | null; stdinName?: string }>

export type PathFiles = Readonly<{ files: readonly ManifestFile[]; namespace: string }>

/** Where metallb.io objects count unless --namespace says otherwise. */
export const USUAL_NAMESPACE = 'metallb-system'

/**
 * Reads files in the order of the arguments, and directories as a whole, in bytewise order of paths (`*.yaml`, `*.yml`,
 * `*.json`, no hidden names). Files may contain anything (manifests/mixed.ts); patches of a kustomization.yaml are
 * skipped. An unreadable file below a directory causes a warning. Throws PathFault for an unreadable argument.
 */
export async function readFiles(paths: readonly string[], options: ReadPathsOptions): Promise<PathFiles> {
  if (paths.filter((path) => path === '-').length > 1) throw unreadable('-', 'it is named twice, and can be read once')
  const contents: FileBytes[] = []
  const unread: ManifestFile[] = []
  for (const path of paths) {
    const files = openPath(path, ({ kind, message }) => {
      unread.push(unreadFile(kind.path, { severity: 'warning', code: 'unreadable', message }))
    })
    for await (const content of files)
      contents.push(path === '-' ? { ...content, file: options.stdinName ?? path } : content)
  }
  const { files, namespace } = readContents(contents, options)
  return { files: [...files, ...unread], namespace }
}

/** The same for files whose content is already here. */
export function readContents(contents: readonly FileBytes[], { namespace }: ReadPathsOptions): PathFiles {
  const patches = new Set(contents.flatMap(patchesIn))
  const manifests = contents.filter(({ file }) => !patches.has(normalize(file)))
  const files = readAll(manifests, namespace ?? USUAL_NAMESPACE)
  const home = namespace ?? homeOf(files)
  const isUsual = home === (namespace ?? USUAL_NAMESPACE)
  return { files: isUsual ? files : readAll(manifests, home), namespace: home }
}

const LISTS_OF_PATCHES = ['patches', 'patchesStrategicMerge', 'patchesJson6902']

/** Returns the files that a `kustomization.yaml` names as patches: they look like objects but are only parts. */
function patchesIn({ file, bytes }: FileBytes): readonly string[] {
  if (!/(?:^|\/)kustomization\.ya?ml$/.test(file)) return []
  const { value } = readYaml(String(bytes))
  const patches = LISTS_OF_PATCHES.flatMap((name) => listAt(value, name))
  const names = patches.map((patch) => (isRecord(patch) ? patch['path'] : patch))
  return names.flatMap((name) => (typeof name === 'string' && !name.includes('\n') ? join(dirname(file), name) : []))
}

function readAll(contents: readonly FileBytes[], namespace: string): readonly ManifestFile[] {
  return contents.map((content) => toEnd(readManifest(content, { namespace, reads, isMixed: true })))
}

/** Matches the namespace of any object, whatever its kind. The name alone, as in a policy, does not count. */
const IN_USUAL_NAMESPACE = new RegExp(`namespace["']?\\s*:\\s*["']?${USUAL_NAMESPACE}\\b`, 'i')

/** Returns the namespace in which MetalLB is installed. It is never `default`: objects there only lack a namespace. */
function homeOf(files: readonly ManifestFile[]): string {
  const strays = files.flatMap(({ problems }) => problems.filter(({ code }) => code === 'wrongNamespace'))
  const [home = USUAL_NAMESPACE, ...others] = new Set(strays.map(({ object }) => object.namespace))
  const isElsewhere = others.length === 0 && home !== 'default'
  return isElsewhere && !files.some(({ text }) => IN_USUAL_NAMESPACE.test(text.text)) ? home : USUAL_NAMESPACE
}

function toEnd<T>(steps: Generator<void, T>): T {
  for (;;) {
    const step = steps.next()
    if (step.done) return step.value
  }
}
