// SPDX-License-Identifier: Apache-2.0
/**
 * Generates a CycloneDX 1.6 software bill of materials (SBOM) for each image, which scanners use to find advisories.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import manifest from '../../package.json' with { type: 'json' }
import type { Architecture } from '../build/images.ts'

/** A Debian package in an image, with the fields of its dpkg status file. */
type SystemPackage = Readonly<{ Package: string; Source: string; Version: string }>
/** Software contained in an image, from which its SBOM is built. */
export type ImageContents = Readonly<{
  architecture: Architecture
  system: readonly SystemPackage[]
  /** Distribution ID and version, such as `debian-12`. */
  distribution: string
  /** Whether the image contains Node and the bundle. */
  hasNode: boolean
}>
type Component = Readonly<{
  type: 'application' | 'library' | 'container'
  name: string
  version: string
  purl: string
  cpe?: string
  components?: readonly Component[]
}>

/** Reads the package and OS metadata from the root directory of an unpacked image. */
export function readImageContents(architecture: Architecture, root: string): ImageContents {
  const status = join(root, 'var/lib/dpkg/status.d')
  const { ID, VERSION_ID } = parseKeyValues(readFileSync(join(root, 'etc/os-release'), 'utf8'), '=')
  return {
    architecture,
    distribution: `${ID}-${VERSION_ID}`,
    hasNode: existsSync(join(root, 'usr/lib/metallb/node')),
    system: readdirSync(status)
      .toSorted()
      .map((name) => readSystemPackage(status, name)),
  }
}

/** Reads a package from its file in the directory of dpkg status files. */
function readSystemPackage(directory: string, name: string): SystemPackage {
  const fields = parseKeyValues(readFileSync(join(directory, name), 'utf8'), ': ')
  const { Package = name, Source = name, Version = '' } = fields
  return { Package, Source, Version }
}

function parseKeyValues(text: string, separator: string): Readonly<Record<string, string>> {
  return Object.fromEntries(text.split('\n').map((line) => line.replaceAll('"', '').split(separator, 2)))
}

/** Builds the CycloneDX SBOM for one image. `name` has no tag. The document has no timestamp, so it is reproducible. */
export function buildSbom({
  name,
  digest,
  contents,
}: Readonly<{ name: string; digest: string; contents: ImageContents }>): object {
  const image = `pkg:oci/${name.split('/').at(-1)}@${encodeURIComponent(digest)}`
  const purl = `${image}?arch=${contents.architecture}&repository_url=${encodeURIComponent(name)}`
  return {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: { type: 'container', name, version: digest, purl } satisfies Component },
    components: [...listProjectComponents(contents), ...listSystemComponents(contents)],
  }
}

function listProjectComponents({ hasNode }: ImageContents): Component[] {
  const { name, version } = manifest
  const project = { type: 'application', name, version, purl: `pkg:generic/${name}@${version}` } as const
  return hasNode ? [project, ...listNpmComponents(), buildNodeComponent()] : [project]
}

/** Lists the packages that `make build` has bundled, including transitive dependencies. */
function listNpmComponents(): Component[] {
  const packages: readonly Readonly<{ name: string; version: string }>[] = JSON.parse(
    readFileSync(join(import.meta.dirname, '../../dist/packages.json'), 'utf8'),
  )
  return packages.map(({ name, version }) => buildLibraryComponent('npm', [name, version]))
}

function buildLibraryComponent(kind: 'npm' | 'generic', [name, version]: readonly [string, string]): Component {
  return { type: 'library', name, version, purl: `pkg:${kind}/${name.replace('@', '%40')}@${version}` }
}

/**
 * Describes Node and its bundled libraries, such as OpenSSL, which have separate advisories. This process runs the same
 * Node as the images.
 */
function buildNodeComponent(): Component {
  const { node: version, modules: _abi, napi: _api, ...linked } = process.versions
  const components = Object.entries(linked).flatMap(([name, libraryVersion]) =>
    libraryVersion ? [buildLibraryComponent('generic', [name, libraryVersion])] : [],
  )
  const cpe = `cpe:2.3:a:nodejs:node.js:${version}:*:*:*:*:*:*:*`
  return { type: 'application', name: 'node', version, purl: `pkg:generic/node@${version}`, cpe, components }
}

function listSystemComponents({ system, distribution, architecture }: ImageContents): Component[] {
  const [vendor = ''] = distribution.split('-')
  return system.map(({ Package: name, Source, Version: version }) => {
    const basePurl = `pkg:deb/${vendor}/${encodeURIComponent(name)}@${encodeURIComponent(version)}`
    const purl = `${basePurl}?arch=${architecture}&distro=${distribution}&upstream=${encodeURIComponent(Source)}`
    return { type: 'library', name, version, purl }
  })
}
