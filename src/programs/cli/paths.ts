// SPDX-License-Identifier: Apache-2.0
/**
 * Loads the PATH arguments of `simulate` and `check` (files, directories, and `-` for stdin) as objects with source
 * positions. Any content, even malformed or malicious, yields either a Problem or an object. See manifests/ for the
 * size limits.
 */
import { dirname, join, normalize } from 'node:path'
import { isRecord, listAt } from '../../lib/unchecked.ts'
import { reads } from '../../manifests/kinds.ts'
import { type FileBytes, type ManifestFile, readManifest, unreadFile } from '../../manifests/read.ts'
import { readYaml } from '../../manifests/yaml.ts'
import { openPath, unreadable } from './open-path.ts'

/**
 * Options for loading manifests. `namespace` is the namespace in which metallb.io objects take effect, or null to
 * detect it from the files.
 */
type ReadPathsOptions = Readonly<{ namespace: string | null; stdinName?: string }>

export type PathFiles = Readonly<{ files: readonly ManifestFile[]; namespace: string }>

/** Namespace in which metallb.io objects take effect unless --namespace overrides it. */
export const USUAL_NAMESPACE = 'metallb-system'

/**
 * Loads manifests in argument order. Directories are read recursively in bytewise path order (`*.yaml`, `*.yml` and
 * `*.json`, excluding hidden names). Files may also contain unrelated documents (see manifests/mixed.ts), and the
 * patches listed in a kustomization.yaml are skipped.
 *
 * An unreadable file inside a directory produces a warning. Throws an OperationalError with code `unreadablePath` if an
 * argument cannot be read.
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

/**
 * Parses manifests from file contents that are already in memory, skipping Kustomize patches. Detects the MetalLB
 * namespace if none is given.
 */
export function readContents(contents: readonly FileBytes[], { namespace }: ReadPathsOptions): PathFiles {
  const patches = new Set(contents.flatMap(patchesIn))
  const manifests = contents.filter(({ file }) => !patches.has(normalize(file)))
  const files = readAll(manifests, namespace ?? USUAL_NAMESPACE)
  const home = namespace ?? homeOf(files)
  const isUsual = home === (namespace ?? USUAL_NAMESPACE)
  return { files: isUsual ? files : readAll(manifests, home), namespace: home }
}

const LISTS_OF_PATCHES = ['patches', 'patchesStrategicMerge', 'patchesJson6902']

/** Returns the paths that a `kustomization.yaml` lists as patches. Patches look like objects but are only fragments. */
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

/**
 * Matches a `namespace: metallb-system` field in an object of any kind. A bare mention of the name, such as in a
 * policy, does not match.
 */
const IN_USUAL_NAMESPACE = new RegExp(`namespace["']?\\s*:\\s*["']?${USUAL_NAMESPACE}\\b`, 'i')

/**
 * Infers from the manifests the namespace in which MetalLB is installed. Never returns `default`, because objects end
 * up there only by omitting their namespace.
 */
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
