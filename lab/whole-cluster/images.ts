// SPDX-License-Identifier: Apache-2.0
/** The images of the cluster: ours as `make image` left them, and two of the lab's own, each one static program. */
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

/** Which of ours: as they are installed, or those with programs to look around. */
export type ImageKind = '' | '-debug'

/** Archives of all images that a node needs; throws ImageFault where ours are not there. */
export async function imageArchives(directory: string, kind: ImageKind): Promise<string[]> {
  const ours = Object.keys(PROGRAMS).map((name) => join(BUILT, `${name}${kind}.tar`))
  const missing = ours.find((file) => !existsSync(file))
  if (missing) throw new Fault({ code: 'notBuilt' }, `there is no ${missing}; make image${kind} builds it`)
  return [await buildImage(directory, PAUSE), await buildImage(directory, WEB), ...ours]
}

/** The web server of the demo in place of nginx, which no sandbox can fetch. */
export async function nginxImage(directory: string, tag: string): Promise<string> {
  return await buildImage(directory, tag, ['-DPORT=80', join(import.meta.dirname, 'web.c')])
}

/** The server for connections that stay open. */
export async function echoImage(directory: string): Promise<string> {
  return await buildImage(directory, 'localhost/metallb-lab/echo:1')
}

/** Builds the image of a C program from nothing; without `source`, of the one beside this file. */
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

/** Makes an image of a folder. Returns its archive, which is beside the folder. */
export function packImage(files: string, tag: string, entrypoint: string): string {
  const [directory, name] = [dirname(files), nameOf(tag)]
  const archive = join(directory, `${name}.tar`)
  const layout = new Layout(join(directory, `layout-${name}`))
  const layers = [layout.addLayer(files, false)]
  layout.archive(layout.addImage(ownPlatform().architecture, layers, { entrypoint }), tag, archive)
  return archive
}
