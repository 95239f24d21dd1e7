// SPDX-License-Identifier: Apache-2.0
/**
 * `make image`: the images controller, speaker and connections for this machine in build/image/*.tar, archives that
 * `docker load`, `ctr images import` and `skopeo copy docker-archive:` read. With the argument `debug`, each also with the
 * tag -debug. tools/release.ts makes the same images for both architectures.
 */
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import manifest from '../package.json' with { type: 'json' }
import { type Layer, Layout, type Program } from './oci.ts'

const ROOT = join(import.meta.dirname, '..')
const IMAGES = join(ROOT, 'build/image')

export const VERSION = `v${manifest.version}`
/** Where images are when nobody says where: on the machine. */
export const HERE = 'localhost/metallb-ts'
/** What `uname -m`, registries and Node call the machines that images are for. */
export const PLATFORMS = [
  { machine: 'x86_64', architecture: 'amd64', node: 'x64' },
  { machine: 'aarch64', architecture: 'arm64', node: 'arm64' },
] as const
export type Platform = (typeof PLATFORMS)[number]

/** That of this machine. */
export function ownPlatform(): Platform {
  const own = PLATFORMS.find(({ node }) => node === process.arch)
  if (!own) throw new Error(`there are no images for ${process.arch}`)
  return own
}

const labels = {
  'org.opencontainers.image.title': manifest.name,
  'org.opencontainers.image.description': manifest.description,
  'org.opencontainers.image.version': manifest.version,
  'org.opencontainers.image.licenses': manifest.license,
}
/**
 * Controller and speaker have the same content and different entry points, so that args work without a command, as in
 * MetalLB's. The others run as root, but the manifest leaves the speaker only NET_RAW, and `connections` only NET_ADMIN.
 * `folders` are those of tools/image-files, one for each layer.
 */
export const PROGRAMS = {
  controller: { entrypoint: '/controller', user: '65534:65534', labels, folders: ['system', 'metallb'] },
  speaker: { entrypoint: '/speaker', labels, folders: ['system', 'metallb'] },
  connections: { entrypoint: '/connections', labels, folders: ['connections'] },
} as const satisfies Record<string, Program & { folders: readonly string[] }>

/** Collects the files of the images for a machine in `directory`: a folder for each layer. */
export function collectFiles(machine: Platform['machine'], directory: string, ...debug: readonly 'debug'[]): void {
  const command = [machine, directory, ...debug]
  execFileSync(join(ROOT, 'tools/image-files'), command, { stdio: ['ignore', 'ignore', 'inherit'] })
}

/** Returns a function that gives the layers of folders in `directory`. It packs each folder once. */
export function packer(
  layout: Layout,
  directory: string,
  compressed: boolean,
): (folders: readonly string[]) => Layer[] {
  const packed = new Map<string, Layer>()
  return (folders) =>
    folders.map((folder) => {
      const layer = packed.get(folder) ?? layout.addLayer(join(directory, folder), compressed)
      packed.set(folder, layer)
      return layer
    })
}

function main(debug: readonly 'debug'[]): void {
  const { machine, architecture } = ownPlatform()
  mkdirSync(IMAGES, { recursive: true })
  const work = mkdtempSync(join(IMAGES, 'work.'))
  try {
    const layout = new Layout(join(work, 'layout'))
    collectFiles(machine, work, ...debug)
    const layersOf = packer(layout, work, false)
    for (const [name, program] of Object.entries(PROGRAMS)) {
      for (const kind of ['', ...debug.map((word) => `-${word}`)]) {
        // `connections` gets no tools beside NET_ADMIN. It has the tag, because `image.tag` names all three images.
        const tools = kind && name !== 'connections' ? debug : []
        const image = layout.addImage(architecture, layersOf([...program.folders, ...tools]), program)
        layout.archive(image, `${HERE}/${name}:${VERSION}${kind}`, join(IMAGES, `${name}${kind}.tar`))
      }
      const bytes = layersOf(program.folders).reduce((sum, { blob }) => sum + blob.size, 0)
      process.stdout.write(`${HERE}/${name}:${VERSION}, ${Math.round(bytes / 2 ** 20)} MiB, in build/image/\n`)
    }
  } finally {
    rmSync(work, { recursive: true })
  }
}

if (import.meta.main) main(process.argv.includes('debug') ? ['debug'] : [])
