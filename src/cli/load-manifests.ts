// SPDX-License-Identifier: Apache-2.0
/**
 * Loads the PATH arguments of `simulate` and `check` (files, directories, and `-` for stdin) as objects with source
 * positions. Any content, even malformed or malicious, yields either a Problem or an object. See manifests/ for the
 * size limits.
 */

import type { Problem } from '../lib/config-problem.ts'
import { runToCompletion } from '../lib/steps.ts'
import type { ExtractOptions } from '../manifests/extract-objects.ts'
import { comparePaths } from '../manifests/find-files.ts'
import { isKindReadByMetallb } from '../manifests/kinds.ts'
import {
  createUnreadableManifest,
  type ManifestFile,
  type NamedFileContent,
  parseManifestFile,
} from '../manifests/parse-manifest.ts'
import { createUnreadablePathError, type PathErrorHandler, readManifestsAtPath } from './read-path-arguments.ts'
import { addChartObjects, listUnreadValues } from './repository/chart-objects.ts'
import { findChartReleases, findInstallNamespace } from './repository/chart-releases.ts'
import { Kustomizations } from './repository/kustomizations.ts'
import { maskUnrenderedSecrets } from './repository/unrendered-secrets.ts'

/**
 * Options for loading manifests. `namespace` is the namespace in which metallb.io objects take effect. `onHidden`
 * receives each hidden directory or link that is skipped.
 */
type ReadPathsOptions = Readonly<{
  namespace: string
  stdinName?: string
  otherObjects?: OtherObjects
  onHidden?: (path: string) => void
}>

/**
 * The kinds to load besides the kinds that MetalLB reads. `textPattern` matches the documents of these kinds, whose
 * errors are then reported too.
 */
type OtherObjects = Readonly<{ isRelevantKind(apiVersion: string, kind: string): boolean; textPattern: RegExp }>

/** The files that a list of paths names, before they are parsed. */
type ReadFiles = Readonly<{ contents: readonly NamedFileContent[]; unreadableFiles: readonly ManifestFile[] }>

/** `unreadValues` names the places that may set the Helm value `objects`, but were not read. */
type InstallationManifests = Readonly<{
  namespace: string
  fileGroups: readonly (readonly ManifestFile[])[]
  unreadValues: readonly string[]
}>

/** Namespace in which metallb.io objects take effect, unless a flag or the files name another. */
export const DEFAULT_METALLB_NAMESPACE = 'metallb-system'

/**
 * Loads manifests in argument order. Directories are read recursively in bytewise path order (`*.yaml`, `*.yml` and
 * `*.json`). Files may also contain unrelated documents (see
 * manifests/unrelated-and-template-documents.ts). The patches listed in a kustomization.yaml are skipped.
 *
 * An unreadable file inside a directory produces a warning. Throws an OperationalError with code `unreadablePath` if an
 * argument cannot be read.
 */
export async function loadManifests(
  paths: readonly string[],
  options: ReadPathsOptions,
): Promise<readonly ManifestFile[]> {
  return parseFiles(await readFiles(paths, options), options)
}

/**
 * Loads each group of paths as `loadManifests` does, as the configuration of one installation. Without a `namespace`,
 * it takes the one into which the files install the chart. Encrypted and templated Secrets get unknown passwords. The
 * entries of the Helm value `objects` count as manifests.
 */
export async function loadInstallationManifests(
  pathGroups: readonly (readonly string[])[],
  options: Omit<ReadPathsOptions, 'namespace'> & Readonly<{ namespace: string | undefined }>,
): Promise<InstallationManifests> {
  const groups: ReadFiles[] = []
  for (const paths of pathGroups) groups.push(await readFiles(paths, options))

  const allContents = groups.flatMap(({ contents }) => contents)
  // Several groups may have the same file, which must not count twice.
  const releases = findChartReleases([...new Map(allContents.map((content) => [content.file, content])).values()])
  const namespace = options.namespace || (findInstallNamespace(releases) ?? DEFAULT_METALLB_NAMESPACE)

  const fileGroups = groups.map((group) =>
    parseFiles(group, { ...options, namespace }).map((file) =>
      addChartObjects(maskUnrenderedSecrets(file), releases, namespace),
    ),
  )
  return { namespace, fileGroups, unreadValues: listUnreadValues(allContents, releases) }
}

async function readFiles(paths: readonly string[], options: Omit<ReadPathsOptions, 'namespace'>): Promise<ReadFiles> {
  if (paths.filter((path) => path === '-').length > 1) {
    throw createUnreadablePathError('-', '"-" may be specified only once')
  }

  const contents: NamedFileContent[] = []
  const unreadableFiles: ManifestFile[] = []
  for (const path of paths) {
    const onUnreadableFile: PathErrorHandler = ({ kind, message }) => {
      unreadableFiles.push(createUnreadableManifest(kind.path, { severity: 'warning', code: 'unreadable', message }))
    }

    const isStdin = path === '-'
    for await (const content of readManifestsAtPath(path, onUnreadableFile, options.onHidden)) {
      contents.push(isStdin ? { ...content, file: options.stdinName ?? path } : content)
    }
  }

  return { contents, unreadableFiles }
}

function parseFiles({ contents, unreadableFiles }: ReadFiles, options: ReadPathsOptions): readonly ManifestFile[] {
  return [...parseManifestContents(contents, options), ...unreadableFiles]
}

/** Parses manifests from file contents that are already in memory, skipping Kustomize patches. */
function parseManifestContents(
  contents: readonly NamedFileContent[],
  { namespace, otherObjects, stdinName = '-' }: ReadPathsOptions,
): readonly ManifestFile[] {
  const kustomizations = new Kustomizations(contents)

  const isRelevantKind = (apiVersion: string, kind: string): boolean =>
    isKindReadByMetallb(apiVersion, kind) || (otherObjects?.isRelevantKind(apiVersion, kind) ?? false)
  const buildOptions = ({ file }: NamedFileContent): ExtractOptions => {
    const kustomize = { namespace: kustomizations.findNamespace(file) }
    const isKustomized = file !== stdinName && (kustomize.namespace !== '' || kustomizations.includes(file))
    return {
      namespace,
      isRelevantKind,
      allowForeignDocuments: true,
      relevantTextPattern: otherObjects?.textPattern,
      kustomize: isKustomized ? kustomize : undefined,
    }
  }

  const manifests = contents.filter(({ file }) => !kustomizations.isPatch(file))
  const parsed = manifests.map((content) => ({ content, result: parseContent(content, buildOptions(content)) }))
  if (!parsed.some(({ result }) => hasUnknownField(result))) return parsed.map(({ result }) => result)

  // Whether an unknown field matters depends on the installed CRDs, which can be in any of the files.
  const installedCrds = parsed
    .filter(({ result }) => result.foreign.includes(CRD_TYPE))
    .flatMap(({ content }) => parseContent(content, { namespace, isRelevantKind: isCrd }).entries)
    .flatMap(({ object }) => (object?.metadata.name.endsWith('.metallb.io') ? [object] : []))

  return parsed.map(({ content, result }) =>
    installedCrds.length > 0 && hasUnknownField(result)
      ? parseContent(content, { ...buildOptions(content), installedCrds })
      : result,
  )
}

/** Parses a file at once. The parser is a generator, so that a daemon can pause it, but the CLI has no other work. */
function parseContent(content: NamedFileContent, options: ExtractOptions): ManifestFile {
  return runToCompletion(parseManifestFile(content, options))
}

const CRD_TYPE = 'apiextensions.k8s.io/v1 CustomResourceDefinition'
const isCrd = (apiVersion: string, kind: string) => `${apiVersion} ${kind}` === CRD_TYPE
const hasUnknownField = ({ problems }: ManifestFile) => problems.some(({ code }) => code === 'unknownField')

/** Compares two problems by file, line and column, which is the order in which they are displayed. */
export function compareByPosition(a: Problem, b: Problem): number {
  return comparePaths(a.file ?? '', b.file ?? '') || (a.line ?? 0) - (b.line ?? 0) || (a.column ?? 0) - (b.column ?? 0)
}
