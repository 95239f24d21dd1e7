// SPDX-License-Identifier: Apache-2.0
/**
 * Provides the container images for the e2e cluster: the project's images from `make image`, and test images that each
 * contain one static binary.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { OperationalError } from '../../../src/lib/errors.ts'
import { getHostArchitecture, IMAGE_NAMES } from '../../../tools/build/images.ts'
import { computeDigest, createReproducibleTar } from '../../../tools/release/oci-layout.ts'
import { run } from '../netns/run-command.ts'

export const PAUSE_IMAGE = 'localhost/metallb-lab/pause:1'
export const WEB_IMAGE = 'localhost/metallb-lab/web:1'
export const DOWNLOAD_IMAGE = 'localhost/metallb-lab/download:1'

const IMAGE_DIRECTORY = join(import.meta.dirname, '../../../build/image')
const UNPACK_GCC = join(import.meta.dirname, '../../../tools/third-party/unpack-gcc')

/** Suffix of the project's images: empty for the release images, or `-debug` for those with troubleshooting tools. */
export type ImageVariant = '' | '-debug'

/**
 * Builds the pause and web images and returns the archives of all images that a node needs. Throws if the project's
 * images are not built.
 */
export async function prepareImageArchives(directory: string, kind: ImageVariant): Promise<string[]> {
  const projectArchives = IMAGE_NAMES.map((name) => join(IMAGE_DIRECTORY, `${name}${kind}.tar`))
  const missing = projectArchives.find((file) => !existsSync(file))
  if (missing) {
    throw new OperationalError({ code: 'notBuilt' }, `${missing} does not exist; run make image${kind} to build it`)
  }

  return [...(await buildTestImages(directory)), ...projectArchives]
}

/** Builds the pause and web images and returns their archives. */
export async function buildTestImages(directory: string): Promise<string[]> {
  return [await buildImage(directory, PAUSE_IMAGE), await buildImage(directory, WEB_IMAGE)]
}

/** Builds the demo web server under the given tag as a substitute for nginx, which cannot be pulled in the sandbox. */
export async function buildFakeNginxImage(directory: string, tag: string): Promise<string> {
  return await buildImage(directory, tag, ['-DPORT=80', '-DDUAL_STACK', join(import.meta.dirname, 'web.c')])
}

/** Builds the image of the echo server that is used to test long-lived connections. */
export async function buildEchoImage(directory: string): Promise<string> {
  return await buildImage(directory, 'localhost/metallb-lab/echo:1')
}

/** Builds the image of the dual-stack TCP and UDP server whose replies have a requested size. */
export async function buildDownloadImage(directory: string): Promise<string> {
  return await buildImage(directory, DOWNLOAD_IMAGE)
}

/** Builds a scratch image from a C program. `source` defaults to the C file named after the image in this directory. */
async function buildImage(directory: string, tag: string, source?: readonly string[]): Promise<string> {
  const name = parseImageName(tag)
  const files = join(directory, `image-${name}`)
  mkdirSync(files)

  const input = source ?? [join(import.meta.dirname, `${name}.c`)]
  const gcc = (await run([UNPACK_GCC])).trim()
  await run([gcc, '-std=gnu23', '-O2', '-Wall', '-static', '-s', '-o', join(files, name), ...input])
  return packImage(files, tag, `/${name}`)
}

/**
 * Returns the path of the dynamic loader. The programs of conda-forge are position-independent, so a container needs it
 * to run them, although they use no library.
 */
export async function findDynamicLoader(): Promise<string> {
  const loader = /\/\S*\/ld-linux\S+/.exec(await run(['ldd', process.execPath]))?.[0]
  assert(loader, `ldd names no dynamic loader for ${process.execPath}`)
  return loader
}

function parseImageName(tag: string): string {
  return tag.split('/').at(-1)?.split(':')[0] ?? ''
}

/**
 * Packs a directory into a test image in the format of `docker save`, and returns the path of the archive, which is
 * created next to the directory. This takes milliseconds, and a container engine would take seconds.
 */
export function packImage(files: string, tag: string, entrypoint: string): string {
  const directory = dirname(files)
  const name = parseImageName(tag)
  const archive = join(directory, `${name}.tar`)
  const parts = join(directory, `parts-${name}`)

  const layer = createReproducibleTar(files)
  const config = {
    architecture: getHostArchitecture(),
    os: 'linux',
    config: { Env: ['PATH=/usr/sbin:/usr/bin:/sbin:/bin'], Entrypoint: [entrypoint] },
    rootfs: { type: 'layers', diff_ids: [computeDigest(layer)] },
  }
  const manifest = [{ Config: 'config.json', RepoTags: [tag], Layers: ['layer.tar'] }]

  mkdirSync(parts, { recursive: true })
  writeFileSync(join(parts, 'layer.tar'), layer)
  writeFileSync(join(parts, 'config.json'), JSON.stringify(config))
  writeFileSync(join(parts, 'manifest.json'), JSON.stringify(manifest))
  writeFileSync(archive, createReproducibleTar(parts))
  return archive
}
