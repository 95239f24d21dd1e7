// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the container images for the e2e cluster: the project's images from `make image`, and test images that each
 * contain one static binary.
 */
import { existsSync, mkdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Fault } from '../../src/lib/fault.ts'
import { ownPlatform, PROGRAMS } from '../../tools/image.ts'
import { Layout } from '../../tools/oci.ts'
import { run } from '../command.ts'

export type ImageFault = Fault<{ code: 'notBuilt' }>

export const PAUSE = 'localhost/metallb-lab/pause:1'
export const WEB = 'localhost/metallb-lab/web:1'

const BUILT = join(import.meta.dirname, '../../build/image')

/** Suffix of the project's images: empty for the release images, or `-debug` for those with troubleshooting tools. */
export type ImageKind = '' | '-debug'

/**
 * Builds the pause and web images and returns the archives of all images that a node needs. Throws if the project's
 * images are not built.
 */
export async function imageArchives(directory: string, kind: ImageKind): Promise<string[]> {
  const ours = Object.keys(PROGRAMS).map((name) => join(BUILT, `${name}${kind}.tar`))
  const missing = ours.find((file) => !existsSync(file))
  if (missing) throw new Fault({ code: 'notBuilt' }, `there is no ${missing}; make image${kind} builds it`)
  return [await buildImage(directory, PAUSE), await buildImage(directory, WEB), ...ours]
}

/** Builds the demo web server under the given tag as a substitute for nginx, which cannot be pulled in the sandbox. */
export async function nginxImage(directory: string, tag: string): Promise<string> {
  return await buildImage(directory, tag, ['-DPORT=80', join(import.meta.dirname, 'web.c')])
}

/** Builds the image of the echo server that is used to test long-lived connections. */
export async function echoImage(directory: string): Promise<string> {
  return await buildImage(directory, 'localhost/metallb-lab/echo:1')
}

/** Builds a scratch image from a C program. `source` defaults to the C file named after the image in this directory. */
async function buildImage(directory: string, tag: string, source?: readonly string[]): Promise<string> {
  const name = nameOf(tag)
  const files = join(directory, `image-${name}`)
  mkdirSync(files)
  const input = source ?? [join(import.meta.dirname, `${name}.c`)]
  await run(['gcc', '-O2', '-Wall', '-static', '-s', '-o', join(files, name), ...input])
  return packImage(files, tag, `/${name}`)
}

function nameOf(tag: string): string {
  return tag.split('/').at(-1)?.split(':')[0] ?? ''
}

/** Packs a directory into an OCI image and returns the path of the archive, which is created next to the directory. */
export function packImage(files: string, tag: string, entrypoint: string): string {
  const [directory, name] = [dirname(files), nameOf(tag)]
  const archive = join(directory, `${name}.tar`)
  const layout = new Layout(join(directory, `layout-${name}`))
  const layers = [layout.addLayer(files, false)]
  layout.archive(layout.addImage(ownPlatform().architecture, layers, { entrypoint }), tag, archive)
  return archive
}
