// SPDX-License-Identifier: Apache-2.0
/**
 * Writes OCI image layouts: content-addressed blobs and an index of named manifests. The output is reproducible, so it
 * contains no timestamps. Other registry artifacts, such as Helm charts, are stored the same way.
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'

export type Architecture = 'amd64' | 'arm64'
/** OCI content descriptor, which references a blob from a manifest or index. */
export type Descriptor = Readonly<{
  mediaType: string
  digest: string
  size: number
  platform?: Readonly<{ architecture: Architecture; os: 'linux' }>
  annotations?: Readonly<Record<string, string>>
}>
export type Layer = Readonly<{ blob: Descriptor; diffId: string }>
/** Config blob, layers and annotations of an OCI manifest. */
export type Contents = Readonly<{
  config: Descriptor
  layers: readonly Descriptor[]
  annotations?: Descriptor['annotations']
}>
export type Program = Readonly<{ entrypoint: string; user?: string; labels?: Readonly<Record<string, string>> }>

export const MANIFEST = 'application/vnd.oci.image.manifest.v1+json'
const INDEX = 'application/vnd.oci.image.index.v1+json'
const LAYER = 'application/vnd.oci.image.layer.v1.tar'
const CONFIG = 'application/vnd.oci.image.config.v1+json'
/** Buffer limit for tar output, larger than any directory that is packed. */
const MAX_BYTES = 1024 ** 3

export const digestOf = (content: Buffer) => `sha256:${createHash('sha256').update(content).digest('hex')}`
/** Returns the path of a blob relative to the root of its OCI layout. */
export const placeOf = ({ digest }: Descriptor) => `blobs/${digest.replace(':', '/')}`

/** Packs a directory into a tar archive that does not depend on time or user. `names` defaults to all entries. */
export function tarOf(directory: string, names: readonly string[] = readdirSync(directory)): Buffer {
  const same = ['--sort=name', '--format=gnu', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner']
  const args = ['--create', ...same, '--mode=u=rwX,go=rX', '--directory', directory, ...names.toSorted()]
  return execFileSync('tar', args, { maxBuffer: MAX_BYTES })
}

export class Layout {
  readonly directory: string

  /** Initializes an OCI layout in `directory`, which is created if necessary and should be empty. */
  constructor(directory: string) {
    this.directory = directory
    mkdirSync(join(directory, 'blobs/sha256'), { recursive: true })
    this.#write('oci-layout', { imageLayoutVersion: '1.0.0' })
  }

  /** Stores bytes, or an object as JSON, as a blob and returns its descriptor. */
  add(mediaType: string, content: Buffer | object): Descriptor {
    const bytes = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content))
    const blob = { mediaType, digest: digestOf(bytes), size: bytes.length }
    writeFileSync(join(this.directory, placeOf(blob)), bytes)
    return blob
  }

  /**
   * Stores a directory as a layer. Compression reduces it to a third of the size, but slows down building and loading.
   */
  addLayer(directory: string, compressed: boolean): Layer {
    const tar = tarOf(directory)
    const blob = compressed ? this.add(`${LAYER}+gzip`, gzipSync(tar)) : this.add(LAYER, tar)
    return { blob, diffId: digestOf(tar) }
  }

  /** Stores the config and manifest of a single-architecture image. */
  addImage(architecture: Architecture, layers: readonly Layer[], program: Program): Descriptor {
    const platform = { architecture, os: 'linux' } as const
    const config = this.add(CONFIG, {
      ...platform,
      config: {
        User: program.user,
        Env: ['PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'],
        Entrypoint: [program.entrypoint],
        Labels: program.labels,
      },
      rootfs: { type: 'layers', diff_ids: layers.map(({ diffId }) => diffId) },
    })
    return { ...this.addManifest({ config, layers: layers.map(({ blob }) => blob) }), platform }
  }

  /** Stores a manifest for an image or any other artifact. */
  addManifest(contents: Contents): Descriptor {
    return this.add(MANIFEST, { schemaVersion: 2, mediaType: MANIFEST, ...contents })
  }

  /** Stores a multi-architecture image index. */
  addIndex(manifests: readonly Descriptor[]): Descriptor {
    return this.add(INDEX, { schemaVersion: 2, mediaType: INDEX, manifests })
  }

  /**
   * Writes index.json, which maps references such as `registry.example.org/metallb-ts/speaker:v1.0.0` to their
   * manifests.
   */
  publish(named: Readonly<Record<string, Descriptor>>): void {
    const manifests = Object.entries(named).map(([name, blob]) => ({
      ...blob,
      // containerd reads the first annotation, and other tools read the second.
      annotations: { 'io.containerd.image.name': name, 'org.opencontainers.image.ref.name': name },
    }))
    this.#write('index.json', { schemaVersion: 2, mediaType: INDEX, manifests })
  }

  /** Writes a single-architecture image as a standalone tar archive, which Docker before version 25 can also load. */
  archive(image: Descriptor, name: string, file: string): void {
    const { config, layers }: Contents = JSON.parse(readFileSync(join(this.directory, placeOf(image)), 'utf8'))
    this.publish({ [name]: image })
    this.#write('manifest.json', [{ Config: placeOf(config), RepoTags: [name], Layers: layers.map(placeOf) }])
    const blobs = [image, config, ...layers].map(placeOf)
    writeFileSync(`${file}.part`, tarOf(this.directory, ['oci-layout', 'index.json', 'manifest.json', ...blobs]))
    renameSync(`${file}.part`, file)
  }

  #write(name: string, content: object): void {
    writeFileSync(join(this.directory, name), JSON.stringify(content))
  }
}
