// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `make image`: builds the controller, speaker and connections images for the host architecture as
 * build/image/*.tar, which `docker load`, `ctr images import` and `skopeo copy docker-archive:` can read. The argument
 * `debug` also builds the -debug tags. tools/release.ts builds the same images for both architectures.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import manifest from '../package.json' with { type: 'json' }
import { type ImageRuntimeConfig, type OciLayer, OciLayout } from './oci-layout.ts'

const ROOT = join(import.meta.dirname, '..')
const IMAGES = join(ROOT, 'build/image')

export const VERSION = `v${manifest.version}`
/** Default image repository, for images that are loaded locally instead of pulled from a registry. */
export const LOCAL_REPOSITORY = 'localhost/metallb-ts'
/** Supported image platforms, with their names in `uname -m`, OCI and Node. */
export const PLATFORMS = [
  { machine: 'x86_64', architecture: 'amd64', node: 'x64' },
  { machine: 'aarch64', architecture: 'arm64', node: 'arm64' },
] as const
export type ImagePlatform = (typeof PLATFORMS)[number]

/** Returns the image platform of the current machine. Throws if it is unsupported. */
export function getHostPlatform(): ImagePlatform {
  const platform = PLATFORMS.find(({ node }) => node === process.arch)
  if (!platform) throw new Error(`cannot build images for the unsupported architecture ${process.arch}`)
  return platform
}

const labels = {
  'org.opencontainers.image.title': manifest.name,
  'org.opencontainers.image.description': manifest.description,
  'org.opencontainers.image.version': manifest.version,
  'org.opencontainers.image.licenses': manifest.license,
}
/**
 * Configuration of each container image. Controller and speaker have the same content but different entry points, so
 * that `args` work without a `command`, as in MetalLB. Only the controller runs as non-root; the manifests limit the
 * speaker to NET_RAW and `connections` to NET_ADMIN. `folders` are outputs of tools/image-files, one per layer.
 */
export const IMAGE_CONFIGS = {
  controller: { entrypoint: '/controller', user: '65534:65534', labels, folders: ['system', 'metallb'] },
  speaker: { entrypoint: '/speaker', labels, folders: ['system', 'metallb'] },
  connections: { entrypoint: '/connections', labels, folders: ['connections'] },
} as const satisfies Record<string, ImageRuntimeConfig & { folders: readonly string[] }>

/** Collects the image files for an architecture in `directory`, with one subdirectory per layer. */
export function collectImageFiles(
  machine: ImagePlatform['machine'],
  directory: string,
  ...debug: readonly 'debug'[]
): void {
  const command = [machine, directory, ...debug]
  execFileSync(join(ROOT, 'tools/image-files'), command, { stdio: ['ignore', 'ignore', 'inherit'] })
}

/** Returns a function that converts subdirectories of `directory` to image layers, packing each only once. */
export function createLayerPacker(
  layout: OciLayout,
  directory: string,
  compressed: boolean,
): (folders: readonly string[]) => OciLayer[] {
  const packed = new Map<string, OciLayer>()
  return (folders) =>
    folders.map((folder) => {
      const layer = packed.get(folder) ?? layout.addLayer(join(directory, folder), compressed)
      packed.set(folder, layer)
      return layer
    })
}

function main(debug: readonly 'debug'[]): void {
  const { machine, architecture } = getHostPlatform()
  mkdirSync(IMAGES, { recursive: true })
  const work = mkdtempSync(join(IMAGES, 'work.'))
  try {
    const layout = new OciLayout(join(work, 'layout'))
    collectImageFiles(machine, work, ...debug)
    const getLayers = createLayerPacker(layout, work, false)
    for (const [name, config] of Object.entries(IMAGE_CONFIGS)) {
      for (const kind of ['', ...debug.map((variant) => `-${variant}`)]) {
        // `connections` has NET_ADMIN, so it gets no debug tools. It still gets the tag, because `image.tag` applies to
        // all three images.
        const tools = kind && name !== 'connections' ? debug : []
        const image = layout.addImage(architecture, getLayers([...config.folders, ...tools]), config)
        layout.writeArchive(image, `${LOCAL_REPOSITORY}/${name}:${VERSION}${kind}`, join(IMAGES, `${name}${kind}.tar`))
      }
      const bytes = getLayers(config.folders).reduce((sum, { blob }) => sum + blob.size, 0)
      process.stdout.write(
        `${LOCAL_REPOSITORY}/${name}:${VERSION}, ${Math.round(bytes / 2 ** 20)} MiB, in build/image/\n`,
      )
    }
  } finally {
    rmSync(work, { recursive: true })
  }
}

if (import.meta.main) main(process.argv.includes('debug') ? ['debug'] : [])
