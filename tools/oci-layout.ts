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
export type OciDescriptor = Readonly<{
  mediaType: string
  digest: string
  size: number
  platform?: Readonly<{ architecture: Architecture; os: 'linux' }>
  annotations?: Readonly<Record<string, string>>
}>
export type OciLayer = Readonly<{ blob: OciDescriptor; diffId: string }>
/** Config blob, layers and annotations of an OCI manifest. */
export type OciManifestContents = Readonly<{
  config: OciDescriptor
  layers: readonly OciDescriptor[]
  annotations?: OciDescriptor['annotations']
}>
export type ImageRuntimeConfig = Readonly<{
  entrypoint: string
  user?: string
  labels?: Readonly<Record<string, string>>
}>

export const OCI_MANIFEST_MEDIA_TYPE = 'application/vnd.oci.image.manifest.v1+json'
const INDEX = 'application/vnd.oci.image.index.v1+json'
const LAYER = 'application/vnd.oci.image.layer.v1.tar'
const CONFIG = 'application/vnd.oci.image.config.v1+json'
/** Buffer limit for tar output, larger than any directory that is packed. */
const MAX_BYTES = 1024 ** 3

export const computeDigest = (content: Buffer) => `sha256:${createHash('sha256').update(content).digest('hex')}`
/** Returns the path of a blob relative to the root of its OCI layout. */
export const getBlobPath = ({ digest }: OciDescriptor) => `blobs/${digest.replace(':', '/')}`

/** Packs a directory into a tar archive that does not depend on time or user. `names` defaults to all entries. */
export function createReproducibleTar(directory: string, names: readonly string[] = readdirSync(directory)): Buffer {
  const reproducibleFlags = ['--sort=name', '--format=gnu', '--mtime=@0', '--owner=0', '--group=0', '--numeric-owner']
  const args = ['--create', ...reproducibleFlags, '--mode=u=rwX,go=rX', '--directory', directory, ...names.toSorted()]
  return execFileSync('tar', args, { maxBuffer: MAX_BYTES })
}

export class OciLayout {
  readonly directory: string

  /** Initializes an OCI layout in `directory`, which is created if necessary and should be empty. */
  constructor(directory: string) {
    this.directory = directory
    mkdirSync(join(directory, 'blobs/sha256'), { recursive: true })
    this.#writeJson('oci-layout', { imageLayoutVersion: '1.0.0' })
  }

  /** Stores bytes, or an object as JSON, as a blob and returns its descriptor. */
  addBlob(mediaType: string, content: Buffer | object): OciDescriptor {
    const bytes = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content))
    const blob = { mediaType, digest: computeDigest(bytes), size: bytes.length }
    writeFileSync(join(this.directory, getBlobPath(blob)), bytes)
    return blob
  }

  /**
   * Stores a directory as a layer. Compression reduces it to a third of the size, but slows down building and loading.
   */
  addLayer(directory: string, compressed: boolean): OciLayer {
    const tar = createReproducibleTar(directory)
    const blob = compressed ? this.addBlob(`${LAYER}+gzip`, gzipSync(tar)) : this.addBlob(LAYER, tar)
    return { blob, diffId: computeDigest(tar) }
  }

  /** Stores the config and manifest of a single-architecture image. */
  addImage(architecture: Architecture, layers: readonly OciLayer[], runtime: ImageRuntimeConfig): OciDescriptor {
    const platform = { architecture, os: 'linux' } as const
    const config = this.addBlob(CONFIG, {
      ...platform,
      config: {
        User: runtime.user,
        Env: ['PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin'],
        Entrypoint: [runtime.entrypoint],
        Labels: runtime.labels,
      },
      rootfs: { type: 'layers', diff_ids: layers.map(({ diffId }) => diffId) },
    })
    return { ...this.addManifest({ config, layers: layers.map(({ blob }) => blob) }), platform }
  }

  /** Stores a manifest for an image or any other artifact. */
  addManifest(contents: OciManifestContents): OciDescriptor {
    return this.addBlob(OCI_MANIFEST_MEDIA_TYPE, { schemaVersion: 2, mediaType: OCI_MANIFEST_MEDIA_TYPE, ...contents })
  }

  /** Stores a multi-architecture image index. */
  addIndex(manifests: readonly OciDescriptor[]): OciDescriptor {
    return this.addBlob(INDEX, { schemaVersion: 2, mediaType: INDEX, manifests })
  }

  /**
   * Writes index.json, which maps references such as `registry.example.org/metallb-ts/speaker:v1.0.0` to their
   * manifests.
   */
  writeIndex(named: Readonly<Record<string, OciDescriptor>>): void {
    const manifests = Object.entries(named).map(([name, blob]) => ({
      ...blob,
      // containerd reads the first annotation, and other tools read the second.
      annotations: { 'io.containerd.image.name': name, 'org.opencontainers.image.ref.name': name },
    }))
    this.#writeJson('index.json', { schemaVersion: 2, mediaType: INDEX, manifests })
  }

  /** Writes a single-architecture image as a standalone tar archive, which Docker before version 25 can also load. */
  writeArchive(image: OciDescriptor, name: string, file: string): void {
    const { config, layers }: OciManifestContents = JSON.parse(
      readFileSync(join(this.directory, getBlobPath(image)), 'utf8'),
    )
    this.writeIndex({ [name]: image })
    this.#writeJson('manifest.json', [
      { Config: getBlobPath(config), RepoTags: [name], Layers: layers.map(getBlobPath) },
    ])
    const blobs = [image, config, ...layers].map(getBlobPath)
    writeFileSync(
      `${file}.part`,
      createReproducibleTar(this.directory, ['oci-layout', 'index.json', 'manifest.json', ...blobs]),
    )
    renameSync(`${file}.part`, file)
  }

  #writeJson(name: string, content: object): void {
    writeFileSync(join(this.directory, name), JSON.stringify(content))
  }
}
